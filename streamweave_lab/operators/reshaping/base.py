"""What Assign, Select and Lookup share: each makes one new dict of each item, on rows and on columns."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.fields.fields import doubt_hidden_fields
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.on_columns import TakesColumns

Row = dict[str, Any]


class RowStep(Step[Any, dict[str, Any]], TakesColumns):
    """Sends a new dict for every item, with the item's event time."""

    keeps_times = True
    _sends_columns = True

    spread = "anywhere"

    def _new_row(self, item: Any) -> Row:
        """Return the row for an item, which stays as it is."""
        raise NotImplementedError

    def _new_columns(self, columns: Any) -> Any:
        """Return the columns of the rows that `_new_row` would make. Raises: NeedsRows."""
        raise NotImplementedError

    def _take_columns(self, columns: Any, times: Any) -> None:
        self.send("out", self._new_columns(columns), times)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send the row of each item. An item that has none leaves by `error`."""
        new_row, times = self._new_row, batch.times
        rows: list[Row] = []
        failed: set[int] = set()
        for index, item in enumerate(batch.items):
            try:
                rows.append(new_row(item))
            except user_failure() as error:
                failed.add(index)
                self.reject(item, error, None if times is None else times[index])
        if failed and times is not None:
            times = [time for index, time in enumerate(times) if index not in failed]
        self.send("out", rows, times)


def row_of(item: Any) -> Row:
    """Return the fields of an item as a new dict. A Message has those of its value too. Raises: TypeError."""
    if type(item) is dict:
        return item.copy()
    row = _fields(item)
    if row is None:
        raise TypeError(
            f"the {type(item).__name__} has no named fields; draw a Map before this node that returns a dict, "
            f"such as {{'value': item}}"
        )
    if isinstance(item, tuple) and hasattr(item, "_inner"):
        doubt_hidden_fields(item)
        return (_fields(item._inner()) or {}) | row
    return row


def _fields(item: Any) -> Row | None:
    if (row := fields_or_none(item)) is not None:
        return row
    if has_keys(item):
        return dict(item)
    slots = [name for kind in type(item).__mro__ for name in vars(kind).get("__slots__", ())]
    names = [name for name in (*slots, *getattr(item, "__dict__", ())) if not name.startswith("_")]
    return {name: getattr(item, name) for name in names if hasattr(item, name)} or None


def has_keys(item: Any) -> bool:
    """Return whether the fields of an item are its keys, as for a mapping, a pandas Series or a row of sqlite3."""
    kind = type(item)
    return isinstance(item, Mapping) or (callable(getattr(kind, "keys", None)) and hasattr(kind, "__getitem__"))
