"""Continue the accumulators of many panes at once. Numbers are added in the order of their rows, as `Fold.step` does.

Partial sums that are merged would round differently for each size of batch, and so differently in each run.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Sequence
from functools import cached_property, partial
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.groups import Groups, values_at
from streamweave_lab.columns.vector import EXACT, Array, distinct_of, largest
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import expression_of, may_be_mistaken_text
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.comparing import may_be_misordered
from streamweave_lab.operators.windows.folds.folds import Fold


def folded(fold: Fold[Any, Any], before: Sequence[Any], groups: Groups, columns: Columns) -> list[Any]:
    """Return the accumulator of each group after its rows. Raises: NeedsRows, before any accumulator has changed."""
    parts = [fold] if fold.parts is None else list(fold.parts.values())
    befores = [before] if fold.parts is None else list(zip(*before, strict=True))
    known: dict[str, _Values] = {}
    afters: list[Sequence[Any]] = []
    for part, accumulators in zip(parts, befores, strict=True):
        if (expression := expression_of(part.of)) is None:
            afters.append(list(map(operator.add, accumulators, groups.sizes.tolist())))
            continue
        if part.name in ("first_by", "last_by"):
            place, value = expression.operands
            values = _Values(place, groups, columns, values_of(value, columns).missing)
        elif (name := repr(expression)) in known and expression.symbol == known[name].expression.symbol == "field":
            values = known[name]
        else:
            values = known[name] = _Values(expression, groups, columns)
        take = partial(_STEPS_WITH_FOLD[part.name], part) if part.name in _STEPS_WITH_FOLD else _STEPS[part.name]
        try:
            with np.errstate(all="ignore"):
                afters.append(take(accumulators, values))
        except user_failure():
            raise NeedsRows(f"sw.{part.name} must take these values of {expression} row by row") from None
    for index, part in enumerate(parts):
        if part.name == "count_distinct":  # sets change in place, so only now that nothing can fail
            afters[index] = list(map(operator.ior, befores[index], afters[index]))
    return list(afters[0]) if fold.parts is None else list(zip(*afters, strict=True))


class _Values:
    """The values of an expression in the rows that have one and are not `skipped`."""

    def __init__(self, expression: Expression, groups: Groups, columns: Columns, skipped: Array | None = None) -> None:
        vector, of_row = values_of(expression, columns), groups.of_row
        missing, vector = vector.missing, vector._replace(missing=None)
        if skipped is not None:
            missing = skipped if missing is None else missing | skipped
        if missing is not None and missing.any():
            there = np.flatnonzero(~missing)
            vector, of_row, columns = vector.at(there), of_row[there], columns.at(there)
        self.expression, self.vector, self.of_row, self.columns = expression, vector, of_row, columns
        self.groups, self._all = len(groups.first_rows), groups

    @cached_property
    def counts(self) -> Array:
        """How many values each group has."""
        has_all_rows = self.of_row is self._all.of_row
        return self._all.sizes if has_all_rows else np.bincount(self.of_row, minlength=self.groups)

    @cached_property
    def filled(self) -> Array:
        """The groups that have a value."""
        return np.flatnonzero(self.counts)

    @cached_property
    def floats(self) -> Array:
        """The values, which must be numbers."""
        if self.vector.kind not in ("bool", "int", "float"):
            raise TypeError
        return self.vector.values.astype(float, copy=False)

    def added_to(self, totals: Sequence[Any], values: Array) -> list[float]:
        """Return the total of each group after adding its `values` one by one."""
        if not {int, float}.issuperset(map(type, totals)):
            raise TypeError
        after = np.array(totals, float)
        np.add.at(after, self.of_row, values)
        added: list[float] = after.tolist()
        return added

    def first_of(self, rows: Array | None = None) -> Array:
        """Return the first of these rows, by default all, in each group that has a value."""
        first = np.full(self.groups, len(self.of_row))
        if rows is None:
            np.minimum.at(first, self.of_row, np.arange(len(self.of_row)))
        else:
            np.minimum.at(first, self.of_row[rows], rows)
        return first[self.filled]

    def last_of(self, rows: Array) -> Array:
        """Return the last of these rows in each group that has a value."""
        last = np.zeros(self.groups, int)
        np.maximum.at(last, self.of_row[rows], rows)
        return last[self.filled]

    def at(self, rows: Array) -> list[Any]:
        """Return the values of some rows."""
        return values_at(rows, self.vector, self.expression, self.columns)


def _count(before: Sequence[int], values: _Values) -> list[int]:
    return list(map(operator.add, before, values.counts.tolist()))


def _sum(before: Sequence[Any], values: _Values) -> list[Any]:
    numbers = values.vector.values
    if values.vector.kind in ("bool", "int") and {int}.issuperset(map(type, before)):
        if largest(numbers) * len(numbers) > EXACT:
            raise OverflowError
        return list(map(operator.add, before, np.bincount(values.of_row, numbers, values.groups).astype(int).tolist()))
    if values.vector.kind != "float" and int in map(type, before):
        raise TypeError  # some totals must stay whole numbers, and others are floats
    after = values.added_to(before, values.floats)
    return [new if count else old for old, new, count in zip(before, after, values.counts.tolist(), strict=True)]


def _mean(before: Sequence[tuple[int, float]], values: _Values) -> list[tuple[int, float]]:
    counts, totals = zip(*before, strict=True)
    return list(zip(_count(counts, values), values.added_to(totals, values.floats), strict=True))


def _std(before: Sequence[tuple[int, float, float, float]], values: _Values) -> list[tuple[int, float, float, float]]:
    counts, known, sums, squares = zip(*before, strict=True)
    shifts, is_new = np.array(known), np.array(counts)[values.filled] == 0
    shifts[values.filled[is_new]] = values.floats[values.first_of()[is_new]]
    away = values.floats - shifts[values.of_row]
    totals = values.added_to(sums, away), values.added_to(squares, away * away)
    return list(zip(_count(counts, values), shifts.tolist(), *totals, strict=True))


def _first(before: Sequence[Any], values: _Values) -> list[Any]:
    after = list(before)
    is_new = np.array([after[group] is None for group in values.filled.tolist()], bool)
    for group, value in zip(values.filled[is_new].tolist(), values.at(values.first_of()[is_new]), strict=True):
        after[group] = value
    return after


def _last(before: Sequence[Any], values: _Values) -> list[Any]:
    after, last = list(before), values.last_of(np.arange(len(values.of_row)))
    for group, value in zip(values.filled.tolist(), values.at(last), strict=True):
        after[group] = value
    return after


def _extremes(values: _Values, order: Array, keep: np.ufunc) -> Array:
    """Return the greatest or least number of `order` in each group."""
    start = order.min(initial=0) if keep is np.maximum else order.max(initial=0)
    extremes = np.full(values.groups, start)
    keep.at(extremes, values.of_row, order)
    return extremes


def _extreme_rows(values: _Values, keep: np.ufunc) -> Array:
    """Return all rows that have the greatest or least value of their group."""
    order = _ordered(values)
    return np.flatnonzero(order == _extremes(values, order, keep)[values.of_row])


def _extreme_values(values: _Values, keep: np.ufunc) -> list[Any]:
    """Return the greatest or least value of each group that has one."""
    if values.vector.kind in ("int", "float"):
        found: list[Any] = _extremes(values, values.vector.values, keep)[values.filled].tolist()
        if 0 not in found:  # of 0.0 and -0.0, the earlier one must stay
            return found
    return values.at(values.first_of(_extreme_rows(values, keep)))


def _ordered(values: _Values) -> Array:
    """Return numbers that are in the same order as the values."""
    vector = values.vector
    if vector.is_cut:
        raise ValueError
    if vector.labels is None:
        return vector.values
    found, codes = distinct_of(vector.values)
    labels = [vector.labels[code] for code in found.tolist()]
    if may_be_mistaken_text(values.expression.function) and any(map(may_be_misordered, labels)):
        raise ValueError  # rows warn if the order of such texts is not that of their numbers or instants
    ranks: Array = np.argsort(sorted(range(len(labels)), key=labels.__getitem__))[codes]
    return ranks


def _extreme(keep: np.ufunc, beats: Callable[[Any, Any], bool], before: Sequence[Any], values: _Values) -> list[Any]:
    after = list(before)
    for group, value in zip(values.filled.tolist(), _extreme_values(values, keep), strict=True):
        if after[group] is None or beats(value, after[group]):
            after[group] = value
    return after


def _extreme_item(part: Fold[Any, Any], before: Sequence[Any], values: _Values) -> list[Any]:
    """Give the fold only the rows that it may keep: the best of each group, and the first of a new pane."""
    keep, beats = (np.maximum, operator.gt) if part.name == "max_by" else (np.minimum, operator.lt)
    after, best = list(before), values.first_of(_extreme_rows(values, keep))
    chosen: list[int] = []
    for group, first, row, value in zip(
        values.filled.tolist(), values.first_of().tolist(), best.tolist(), values.at(best), strict=True
    ):
        if after[group] is None:
            chosen += (first, row)
        elif beats(value, after[group][0]):
            chosen.append(row)
    rows = np.array(chosen, int)
    for group, item in zip(values.of_row[rows].tolist(), values.columns.at(rows), strict=True):
        after[group] = part.step(after[group], item)
    return after


def _in_order(part: Fold[Any, Any], before: Sequence[Any], places: _Values) -> list[Any]:
    """Keep the first or last pair of place and value. Of equal places, `first` keeps the earlier, `last` the later."""
    if part.name == "last_by":
        rows, beats = places.last_of(_extreme_rows(places, np.maximum)), operator.ge
    else:
        rows, beats = places.first_of(_extreme_rows(places, np.minimum)), operator.lt
    both: Any = expression_of(part.of)
    chosen, value = places.columns.at(rows), both.operands[1]
    values = values_at(np.arange(len(rows)), values_of(value, chosen), value, chosen) if len(rows) else []
    after = list(before)
    for group, pair in zip(places.filled.tolist(), zip(places.at(rows), values, strict=True), strict=True):
        if after[group] is None or beats(pair[0], after[group][0]):
            after[group] = pair
    return after


def _new_values(before: Sequence[set[Any]], values: _Values) -> list[set[Any]]:
    """Return the distinct values of each group's rows."""
    pairs = Groups.of_codes(values.of_row, values.groups).divided_by(values.vector).first_rows
    found: list[set[Any]] = [set() for _ in before]
    for group, value in zip(values.of_row[pairs].tolist(), values.at(pairs), strict=True):
        found[group].add(value)
    return found


_STEPS: dict[str, Callable[[Sequence[Any], _Values], list[Any]]] = {
    "count": _count,
    "sum": _sum,
    "mean": _mean,
    "std": _std,
    "first": _first,
    "last": _last,
    "min": partial(_extreme, np.minimum, operator.lt),
    "max": partial(_extreme, np.maximum, operator.gt),
    "count_distinct": _new_values,
}
_STEPS_WITH_FOLD = {"min_by": _extreme_item, "max_by": _extreme_item, "first_by": _in_order, "last_by": _in_order}
