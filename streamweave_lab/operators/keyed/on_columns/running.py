"""The running aggregates of Reduce for a batch of columns: the result after each row, and the accumulators at the end.

Each key gets a *run* of places in one array: first its value before the batch, and then its rows in their order. With
the totals a = 10 and b = 0, the rows a 1, b 2, a 3 are laid out as [10, 1, 3 | 0, 2], and become [10, 11, 14 | 0, 2].

Floats are added in the order of their rows, so each bit is as in `folds/arithmetic.py`. Where a function of `_RUNNING`
cannot promise the values and types of rows, it raises a bare exception, which `running_rows` turns into `NeedsRows`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import repeat
from types import NoneType
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.derived import NewColumn, assigned, selected, with_columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.groups import Groups
from streamweave_lab.columns.vector import Array, Vector, largest
from streamweave_lab.graph.fields.on_rows import is_condition
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.windows.folds.arithmetic import warn_of_counted_false
from streamweave_lab.operators.windows.folds.folds import Fold, written
from streamweave_lab.operators.windows.folds.result_rows import RowMaker
from streamweave_lab.operators.windows.on_columns.folding import members_of, rows_by_group

_Outcome = tuple[Vector, list[Any]]
"""The result after each row, and the accumulator of each key after the batch."""
_TYPE_BY_KIND = {"bool": bool, "int": int, "float": float}


def running_rows(
    batch: KeyedBatch, fold: Fold[Any, Any], table: KeyedTable, maker: RowMaker, key_names: Sequence[str]
) -> Columns:
    """Add the rows to the accumulators in `table`, and return the rows that Reduce sends. Raises: NeedsRows."""
    parts = fold.parts or {}
    befores = members_of(list(map(table.values.get, batch.keys, repeat(fold.initial))), len(parts))
    zeros = maker.snapshot() or {}
    runs = _KeyRuns(batch.groups)
    results = {}
    afters = []
    for (name, part), before in zip(parts.items(), befores, strict=True):
        running = partial(_sum, zeros[name]) if part.name == "sum" else _RUNNING[part.name]
        try:
            with np.errstate(all="ignore"):
                vector, after = running(runs, before, _values(part, batch.columns))
        except (ArithmeticError, TypeError):
            raise NeedsRows(f"sw.{part.name} must take these values of {name!r} row by row") from None
        results[name] = NewColumn.of(vector)
        afters.append(after)
    rows = with_columns(_key_columns(batch, key_names), results)
    table.values.update(zip(batch.keys, zip(*afters, strict=True), strict=True))
    table.touch(batch.keys)
    return rows


def _values(part: Fold[Any, Any], columns: Columns) -> Vector:
    if (expression := expression_of(part.of)) is None:  # sw.count()
        return Vector("bool", np.ones(len(columns), bool))
    vector = values_of(expression, columns)
    if part.name != "count":
        if vector.kind not in _TYPE_BY_KIND:
            raise TypeError
    elif is_condition(expression) and not vector.values[_present(vector)].all():
        warn_of_counted_false(written("count", expression))
    return vector


def _key_columns(batch: KeyedBatch, names: Sequence[str]) -> Columns:
    columns = batch.columns
    if (key := batch.key) is not None:
        parts = key._members
        columns = assigned(columns, dict(zip(names, parts, strict=False)))
    return selected(columns, {name: name for name in names})


class _KeyRuns:
    """The places of the keys and of their rows in one array."""

    def __init__(self, groups: Groups) -> None:
        self.groups = groups
        sizes = groups.sizes
        self.ends = (sizes + 1).cumsum() - 1
        """The place of each key's last row."""
        self.heads = self.ends - sizes
        """The place of each key's value before the batch."""
        order = rows_by_group(groups.of_row, len(sizes))
        self.rows = np.empty(len(order), int)
        """The place of each row."""
        self.rows[order] = np.arange(1, len(order) + 1) + groups.of_row[order]

    def laid_out(self, before: Sequence[Any] | Array, values: Array) -> Array:
        """Return an array with a value for each key and for each row."""
        laid = np.empty(len(before) + len(values), values.dtype)
        laid[self.heads] = before
        laid[self.rows] = values
        return laid

    def accumulated(self, combine: np.ufunc, before: Sequence[Any] | Array, values: Array) -> Array:
        """Return `laid_out`, with each value combined with the result before it in its run.

        A long run takes one call of NumPy. The short ones advance together, by one row in each call.
        """
        laid, sizes = self.laid_out(before, values), self.groups.sizes
        longer_runs = len(sizes) - np.bincount(sizes).cumsum()  # for each size
        steps = int((longer_runs + 4 * np.arange(len(longer_runs))).argmin())  # a step costs as much as four runs
        is_long = sizes > steps
        for head, end in zip(self.heads[is_long].tolist(), self.ends[is_long].tolist(), strict=True):
            run = laid[head : end + 1]
            combine.accumulate(run, out=run)
        short = np.flatnonzero(~is_long)
        for step in range(1, steps + 1):
            places = self.heads[short] + step
            laid[places] = combine(laid[places - 1], laid[places])
            short = short[sizes[short] > step]
        return laid

    def counted(self, before: Sequence[int] | Array, vector: Vector) -> Array:
        """Return for each place how many values its key has had."""
        return self.accumulated(np.add, before, _present(vector).astype(int))

    def added(self, before: Sequence[float], values: Array, missing: Array | None) -> Array:
        """Return for each place the sum of its key's values, as floats."""
        if not {int, float}.issuperset(map(type, before)):
            raise TypeError
        floats = values.astype(float, copy=False)
        totals = self.accumulated(np.add, before, floats if missing is None else np.where(missing, -0.0, floats))
        if not np.isfinite(totals[self.ends]).all():  # a result could be NaN, which a Vector takes for missing
            raise OverflowError
        return totals

    def at_ends(self, *members: Array) -> list[Any]:
        """Return for each key a tuple of its last values in these arrays."""
        return list(zip(*(each[self.ends].tolist() for each in members), strict=True))

    def result(self, kind: Any, values: Array, is_missing: Array) -> Vector:
        """Return the results of the rows, given those of all places."""
        results, missing = values[self.rows], is_missing[self.rows]
        results[missing] = 0
        return Vector(kind, results, missing if missing.any() else None)


def _present(vector: Vector) -> Array:
    return np.ones(len(vector.values), bool) if vector.missing is None else ~vector.missing


def _count(runs: _KeyRuns, before: Sequence[int], vector: Vector) -> _Outcome:
    counts = runs.counted(before, vector)
    return Vector("int", counts[runs.rows]), counts[runs.ends].tolist()


def _sum(zero: Any, runs: _KeyRuns, before: Sequence[Any], vector: Vector) -> _Outcome:
    """Continue a sum. A row shows the total 0 as `zero`, which has the type of the sums before it."""
    present = _present(vector)
    if vector.kind != "float":
        if not {int}.issuperset(map(type, before)) or type(zero) is not int:
            raise TypeError
        earlier, values = np.array(before, np.int64), vector.values.astype(np.int64) * present
        if largest(earlier) + largest(values) * len(values) >= 2**63:
            raise OverflowError
        totals = runs.accumulated(np.add, earlier, values)
        return Vector("int", totals[runs.rows]), totals[runs.ends].tolist()
    if type(zero) is not float or any(each for each in before if type(each) is int):
        raise TypeError
    totals = runs.added(before, vector.values, vector.missing)
    after = totals[runs.ends].tolist()
    for group in np.flatnonzero(np.bincount(runs.groups.of_row, present) == 0).tolist():
        after[group] = before[group]  # it may be the whole number 0
    return Vector("float", totals[runs.rows]), after


def _mean(runs: _KeyRuns, before: Sequence[tuple[int, float]], vector: Vector) -> _Outcome:
    old_counts, old_totals = members_of(before, 2)
    counts, totals = runs.counted(old_counts, vector), runs.added(old_totals, vector.values, vector.missing)
    return runs.result("float", totals / counts, counts == 0), runs.at_ends(counts, totals)


def _std(runs: _KeyRuns, before: Sequence[tuple[int, float, float, float]], vector: Vector) -> _Outcome:
    old_counts, old_shifts, old_totals, old_squares = members_of(before, 4)
    counts, floats = runs.counted(old_counts, vector), vector.values.astype(float)
    shifts = _kept(runs, old_shifts, floats, is_taken=_present(vector) & (counts[runs.rows] == 1))
    differences = floats - shifts[runs.rows]
    totals = runs.added(old_totals, differences, vector.missing)
    squares = runs.added(old_squares, differences * differences, vector.missing)
    variances = (squares - totals * (totals / counts)) / (counts - 1)
    deviations = np.sqrt(np.where(variances < 0, 0.0, variances))
    return runs.result("float", deviations, counts < 2), runs.at_ends(counts, shifts, totals, squares)


def _kept(runs: _KeyRuns, before: Sequence[Any] | Array, values: Array, is_taken: Array) -> Array:
    """Return for each place the value of the last taken row of its key, or else the one before the batch."""
    origins = np.maximum.accumulate(runs.laid_out(runs.heads, runs.rows * is_taken))
    return np.asarray(runs.laid_out(before, values).take(origins))


def _one_value(name: str, runs: _KeyRuns, before: Sequence[Any], vector: Vector) -> _Outcome:
    """Continue `first`, `last`, `min` or `max`, whose accumulator is one of the values, or None."""
    if not {NoneType, _TYPE_BY_KIND[vector.kind]}.issuperset(map(type, before)):
        raise TypeError
    values, present = vector.values, _present(vector)
    had_one = np.array([each is not None for each in before])
    earlier = np.array([0 if each is None else each for each in before], values.dtype)
    counts = runs.counted(had_one, vector)
    is_taken = present if name == "last" else present & (counts[runs.rows] == 1)
    if name in ("min", "max"):
        best_of, worst_of = (np.maximum, np.minimum) if name == "max" else (np.minimum, np.maximum)
        worst = worst_of(worst_of.reduce(values), worst_of.reduce(earlier))
        best = runs.accumulated(best_of, np.where(had_one, earlier, worst), np.where(present, values, worst))
        is_taken |= best[runs.rows] != best[runs.rows - 1]  # `best` itself may have the later one of 0.0 and -0.0
    kept = _kept(runs, earlier, values, is_taken)
    after = Vector(vector.kind, kept[runs.ends], counts[runs.ends] == 0).tolist()
    return runs.result(vector.kind, kept, counts == 0), after


_RUNNING: dict[str, Callable[[_KeyRuns, Sequence[Any], Vector], _Outcome]] = {
    "count": _count,
    "mean": _mean,
    "std": _std,
    **{name: partial(_one_value, name) for name in ("first", "last", "min", "max")},
}
