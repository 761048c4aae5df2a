"""What a node can hold for a key, and how much of that the graph's `redact` lets people see."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from math import isfinite
from typing import Any, Literal, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.redaction import Redact, redact_item, show_item

MOST_ITEMS = 21
"""How many items of a list are read. A text has 20 of them, and then says that there are more."""


class Remark(str):
    """Stands in the place of a value, and is written without quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str.__str__(self)


NOT_SHOWN = Remark("<not shown>")


class Held(NamedTuple):
    """A value of a key; with `bounds`, its value so far in an open window."""

    value: Any
    bounds: tuple[float, float] | None = None
    items: int | None = None
    """How many items are in the value, if that is known."""
    basis: str = ""
    """How the value comes about, such as "15 / 3"."""

    @property
    def window(self) -> tuple[float, float] | None:
        """Its `bounds`, if these are times. A window that counts items without event times has none."""
        return self.bounds if self.bounds and all(map(isfinite, self.bounds)) else None


class Due(NamedTuple):
    """A timer of a key: what will happen, and when."""

    what: str
    time: float
    by: Literal["event time", "clock"] = "clock"


class Item(NamedTuple):
    """A value that is an item of one of the node's ports, so that `redact` knows its form."""

    port: str
    item: Any


class Items(NamedTuple):
    """A list of items, which is read only as far as it is shown."""

    port: str
    items: Iterable[Any]


class Parts(dict[str, Any]):
    """A value whose parts are redacted one by one."""


class Fact(NamedTuple):
    """A part of a value that says nothing about the contents of items, such as a time."""

    value: Any


class Withheld:
    """A key or a value of a node's state, as the graph's `redact` gets it. It is shown only if `redact` reveals it.

        def redact(port, item):
            if isinstance(item, sw.Withheld):
                return item.reveal() if port in ("totals.key", "totals.value") else item
            return {**item, "email": "…"}

    It is wrapped because it is not an item: a `redact` that passes on what it does not know would show it.
    """

    __slots__ = ("reveal",)

    def __init__(self, value: Any) -> None:
        self.reveal = lambda: value
        """Returns the key or the value."""

    def __repr__(self) -> str:
        return str(NOT_SHOWN)


class Shown:
    """Gives the keys and values of one node as far as `redact` allows."""

    def __init__(self, node: str, redact: Redact, most_items: int | None = MOST_ITEMS) -> None:
        self._node, self.redact, self._most_items = node, redact, most_items
        self.is_open = redact is show_item
        """Whether the graph has no `redact` of its own."""

    def key(self, key: Any) -> Any:
        """Return what may be shown of a key."""
        return self._withheld("key", key)

    def reveals(self, key: Any) -> bool:
        """Return whether a key is shown as it is. Only then may a look-up tell whether the node has it."""
        return self.key(key) is key

    def value(self, value: Any) -> Any:
        """Return what may be shown of the value of a `Held`."""
        kind = type(value)
        if kind is Item:
            return self._item(*value)
        if kind is Items:
            return [self._item(value.port, item) for item in [*islice(value.items, self._most_items)]]
        if kind is Parts:
            return {name: self.value(part) for name, part in value.items()}
        return value.value if kind is Fact else self._withheld("value", value)

    def _item(self, port: str, item: Any) -> Any:
        return item if self.is_open else redact_item(self.redact, f"{self._node}.{port}", item)

    def _withheld(self, what: str, value: Any) -> Any:
        if self.is_open:
            return value
        try:
            shown = self.redact(f"{self._node}.{what}", Withheld(value))
        except user_failure():  # most functions expect an item
            return NOT_SHOWN
        return NOT_SHOWN if isinstance(shown, Withheld) else shown
