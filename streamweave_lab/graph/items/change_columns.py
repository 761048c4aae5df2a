"""The columns in which tables and data frames show a RowChange. Its `key` is in none of them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from streamweave_lab.graph.changes.row_change import RowChange, is_same_row, newest_row

Split = Callable[[Any], Mapping[Any, Any]]
"""Returns the values of a row by column."""


def kind_of(change: RowChange[Any]) -> str:
    """Return "insert", "update", "delete" or "delete all"."""
    if change.after is None:
        return "delete all" if change.before is None else "delete"
    return "insert" if change.before is None else "update"


def earlier_values(change: RowChange[Any], split: Split) -> dict[Any, Any] | None:
    """Return the old values of the fields that an update has changed; None for other changes."""
    if change.before is None or change.after is None:
        return None
    new = split(change.after)
    return {name: old for name, old in split(change.before).items() if not is_same_row(old, new.get(name, ...))}


def change_columns(change: RowChange[Any], split: Split) -> dict[Any, Any]:
    """Return its kind as `change`, the fields of its row, and its `earlier_values` as `before`.

    If the row has a field with one of these names, our column gets an underscore at its end.
    """
    fields = {} if (row := newest_row(change)) is None else split(row)

    def unused(name: str) -> str:
        return unused(f"{name}_") if name in fields else name

    return {unused("change"): kind_of(change), **fields, unused("before"): earlier_values(change, split)}


def with_halves(change: RowChange[Any], convert: Callable[[Any], Any]) -> RowChange[Any]:
    """Return a change of the converted halves, without the key."""
    before, after = change.before, change.after
    return RowChange(None if before is None else convert(before), None if after is None else convert(after))
