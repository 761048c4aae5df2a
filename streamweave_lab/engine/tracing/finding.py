"""Find the items or results of a trace that a user means.

Users seldom have the very object. They have a row of their DataFrame, a result of another run or only some fields. So
an equal item is looked for first, and then any that *fits*. All are returned; none is preferred.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, datetime
from functools import cached_property
from math import isclose
from numbers import Number
from typing import Any

from streamweave_lab.engine.tracing.steps import TraceStep
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.time_parser import from_iso
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.operators.contents.dataframes import columns_of_items
from streamweave_lab.operators.replay.tables import table_in


@dataclass(eq=False, repr=False)
class Finder:
    """Looks among the items or the results of a trace, which it gets by their numbers."""

    steps: Mapping[int, TraceStep]

    def numbers(self, wanted: Any) -> list[int]:
        """Return the numbers of all that `wanted` may mean. Raises: ValueError for a table without exactly one row."""
        alike = self._by_digest.get(_digest(wanted), [])
        same = [n for n in alike if self.steps[n].item is wanted]
        if same and isinstance(wanted, dict | list):  # equal numbers, texts and tuples may be one object by chance
            return same
        if equal := [n for n in alike if _fits(self.steps[n].item, wanted)]:
            return equal
        changes = {n: step.item for n, step in self.steps.items() if type(step.item) is RowChange}
        if became := [n for n, change in changes.items() if _fits(change.after, wanted)]:
            return became
        if (cells := _table_row(wanted)) is not None:
            return [n for n, rows in self._rows.items() if any(_is_row(row, cells) for row in rows)]
        forms = ((n, [step.item, *self._rows[n]]) for n, step in self.steps.items())
        return [n for n, values in forms if any(_fits(value, wanted) for value in values)]

    @cached_property
    def _rows(self) -> dict[int, list[dict[Any, Any]]]:
        """The rows that each would have in `run["out"].to_pandas()`."""
        tables = {n: columns_of_items([step.item]) for n, step in self.steps.items()}
        return {
            n: [dict(zip(table, cells, strict=True)) for cells in zip(*table.values(), strict=True)]
            for n, table in tables.items()
        }

    @cached_property
    def _by_digest(self) -> dict[Hashable, list[int]]:
        return grouped((_digest(step.item), n) for n, step in self.steps.items())


def _table_row(wanted: Any) -> dict[Any, Any] | None:
    """Return the cells of a table of one row, of a row from `iloc` or of one from `itertuples`; None for others."""
    if isinstance(wanted, str):  # `table_in` would warn of one that looks like the name of a file
        return None
    if (table := table_in("a trace", wanted, None)) is not None:
        if len(table) != 1:
            raise ValueError(f"the table has {len(table):,} rows; give one, as in frame.iloc[0] or frame[:1]")
        return next(iter(table))
    if hasattr(wanted, "iloc"):
        cells = {"Index": wanted.name, **wanted}
    elif type(wanted).__name__ == "Pandas":
        cells = wanted._asdict()
    else:
        return None
    if isinstance(cells.get("Index"), Number | tuple):  # probably only its position
        del cells["Index"]
    return cells


def _is_row(row: dict[Any, Any], cells: dict[Any, Any]) -> bool:
    """Return whether these cells of a table are of this row. The table may have fewer columns, or more."""
    if not all(_fits(row[name], cell) for name, cell in cells.items() if name in row):
        return False
    # A cell under another name, such as the index or `_1` of `itertuples`, must be in one of the remaining fields.
    remaining = [value for name, value in row.items() if name not in cells]
    others = [cell for name, cell in cells.items() if name not in row and not is_missing(cell)]
    return not remaining or all(any(_fits(value, cell) for value in remaining) for cell in others)


def _digest(value: Any, depth: int = 3) -> Hashable:
    """Return a key that equal values share, and that most others do not."""
    if isinstance(value, tuple | list):
        return tuple(_digest(part, depth - 1) for part in value[:50] if depth)
    if fields := fields_or_none(value):
        return frozenset((name, _digest(part, depth - 1)) for name, part in fields.items() if depth)
    return value if isinstance(value, Number | str | date) and not is_missing(value) else None


def _fits(value: Any, wanted: Any) -> bool:
    """Return whether a value is the wanted one, perhaps written in another way, or has all the wanted fields."""
    if value is wanted:
        return True
    if type(value) is type(wanted) and hasattr(type(value), "equals"):  # the items are whole tables
        return bool(value.equals(wanted))
    if isinstance(value, tuple | list) and isinstance(wanted, tuple | list):
        return len(value) == len(wanted) and all(map(_fits, value, wanted))
    if wanted_fields := fields_or_none(wanted):
        fields = fields_or_none(value) or {}
        return all(name in fields and _fits(fields[name], each) for name, each in wanted_fields.items())
    with suppress(ArithmeticError, TypeError, ValueError):
        return _is_same_cell(_read_like(value, wanted), _read_like(wanted, value))
    return False


def _read_like(value: Any, other: Any) -> Any:
    """Return an array as a list, and a text as the kind of value that `other` is. Raises: ValueError."""
    if getattr(value, "ndim", 0) and hasattr(value, "tolist"):
        return value.tolist()
    if not isinstance(value, str) or isinstance(other, str):
        return value
    if not value:
        return None
    if isinstance(other, date):
        return from_iso(value)
    return int(value) if value.isdigit() else float(value)


def _is_same_cell(one: Any, other: Any) -> bool:
    if is_missing(one) or is_missing(other):
        return is_missing(one) and is_missing(other)
    if isinstance(one, date) and isinstance(other, date):
        one, other = (datetime.fromisoformat(each.isoformat()) for each in (one, other))  # a date is its midnight
        if one.tzinfo is None or other.tzinfo is None:
            return bool(one.replace(tzinfo=None) == other.replace(tzinfo=None))
    if one == other:
        return True
    are_fractions = all(isinstance(each, float) and not each.is_integer() for each in (one, other))
    return are_fractions and isclose(one, other, rel_tol=1e-12)  # a run may have added them up in another order
