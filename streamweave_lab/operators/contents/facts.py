"""The types in which a node describes its state to a user, and the redaction of that state.

When a user looks up a key, the node answers with `Held` values and `Due` timers. A graph may have a function
`redact(port, item)` that hides private data, and `Shown` applies it. So a node wraps each value to say how it must be
treated: an `Item` or `Items` is redacted like an item of that port, a `Fact` is always shown, `Parts` are treated one
by one, and any unwrapped value is hidden unless `redact` reveals it. For example:

    Held(Parts(time=Fact("12:00"), item=Item("left", order)))
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from math import isfinite
from typing import Any, Literal, NamedTuple

from streamweave_lab.graph.items.redaction import Redact, redact_item, redact_withheld, show_item
from streamweave_lab.graph.items.redaction import Withheld as Withheld

MOST_ITEMS = 21
"""How many items of a list are read. 20 are displayed, and one more tells that the list goes on."""


class Held(NamedTuple):
    """A value that a node holds for a key."""

    value: Any
    bounds: tuple[float, float] | None = None
    """The start and end of the open window to which the value belongs, if it belongs to one."""
    items: int | None = None
    """How many items are in the value, if that is known."""
    basis: str = ""
    """The calculation behind the value, such as "15 / 3" for a mean."""

    @property
    def window(self) -> tuple[float, float] | None:
        """Its `bounds`, if these are times. A window that counts items without event times has none."""
        if self.bounds and all(map(isfinite, self.bounds)):
            return self.bounds
        return None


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


class Shown:
    """Applies the graph's `redact` to the keys and values of one node.

    Lists are cut after `most_items` items; with None they stay whole.
    """

    def __init__(self, node: str, redact: Redact, most_items: int | None = MOST_ITEMS) -> None:
        self._node_name = node
        self.redact = redact
        self._most_items = most_items
        self.is_open = redact is show_item
        """Whether everything is shown, because the graph has no `redact` of its own."""

    def key(self, key: Any) -> Any:
        """Return a key as it may be shown."""
        return self._unless_withheld("key", key)

    def reveals(self, key: Any) -> bool:
        """Return whether a key is shown as it is. Only then may a look-up tell whether the node has it."""
        return self.key(key) is key

    def value(self, value: Any) -> Any:
        """Return the value of a `Held` as it may be shown, without its wrappers."""
        kind = type(value)
        if kind is Item:
            return self._redacted_item(*value)
        if kind is Items:
            first_items = [*islice(value.items, self._most_items)]  # in one step, because the node may change them
            return [self._redacted_item(value.port, item) for item in first_items]
        if kind is Parts:
            return {name: self.value(part) for name, part in value.items()}
        if kind is Fact:
            return value.value
        return self._unless_withheld("value", value)

    def _redacted_item(self, port: str, item: Any) -> Any:
        return item if self.is_open else redact_item(self.redact, f"{self._node_name}.{port}", item)

    def _unless_withheld(self, role: str, value: Any) -> Any:
        """Offer a key or value to `redact` as a Withheld, and return its answer. `role` is "key" or "value"."""
        return value if self.is_open else redact_withheld(self.redact, f"{self._node_name}.{role}", value)
