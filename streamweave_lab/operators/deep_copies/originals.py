"""Keep an item as it is before the user's code gets it, for a retry or a resume that calls the code again.

The first call gets the item itself, and so does a later one unless the item has changed. So a copy shows only where it
makes a difference.
"""

from __future__ import annotations

from functools import lru_cache
from operator import is_
from typing import Any

from streamweave_lab.graph.copying.imprints import Imprint, is_handle
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.operators.deep_copies.copies import copy_data, copy_state

MAX_WORK = 32_000_000
"""An item is not copied if it has more than 32 MB of arrays, or 4 MB of other data."""
MAKE_A_NEW_ITEM = "let the code make a new item, as in {**row, 'price': 0}"


class _FlatRow:
    """A quicker Imprint for a dict of scalars."""

    __slots__ = ("_row",)
    is_complete = True

    def __init__(self, row: dict[Any, Any]) -> None:
        self._row = row.copy()

    def matches(self, row: dict[Any, Any]) -> bool:
        return [*row] == [*self._row] and all(map(is_, row.values(), self._row.values()))  # 1 equals 1.0

    def copy(self, otherwise: Any) -> Any:
        return self._row.copy()


class Original:
    """An item, and a record of what it was."""

    __slots__ = ("_record", "item")

    def __init__(self, item: Any) -> None:
        self.item = item
        is_flat = type(item) is dict and SCALARS.issuperset(map(type, item.values()))
        self._record = _FlatRow(item) if is_flat else imprint_of_items(item)

    @property
    def is_whole(self) -> bool:
        """Whether the item was small enough to be copied."""
        return self._record.is_complete

    def has_changed(self) -> bool:
        """Return whether the item is seen to differ from what it was."""
        return not self._record.matches(self.item)

    def value(self, *, is_in_use: bool = False) -> Any:
        """Return the item as it was; itself if it cannot be copied. `is_in_use` says that a call may yet change it."""
        return self._record.copy(otherwise=self.item) if is_in_use or self.has_changed() else self.item


def imprint_of_items(items: Any, max_work: int = MAX_WORK) -> Imprint:
    """Record an item or a list of items, so that it can be copied."""
    return Imprint(items, max_work=max_work, for_copies=True, is_opaque=_is_handle_in_item)


def copy_for_trial(item: Any) -> Any:
    """Return a copy of the data in a source's item, so that a run still finds the user's list as it was.

    An object that equals only itself is not copied, because the program may look it up.
    """
    kind: Any = type(item)
    return item if kind.__hash__ is object.__hash__ else copy_data(item)


def is_mutable(item: Any) -> bool:
    """Return whether an item has data that can be changed in place."""
    return type(item) not in SCALARS and copy_state(item) is not item


@lru_cache(maxsize=1024)
def _is_handle_in_item(kind: Any) -> bool:
    # Some classes of this package are data, such as Pane and Failure.
    is_frozen = getattr(getattr(kind, "__dataclass_params__", None), "frozen", False)
    return is_handle(kind) and not is_frozen and not issubclass(kind, tuple)
