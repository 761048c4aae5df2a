"""Update the accumulators of many groups of rows at once: the NumPy version of each built-in fold (aggregate).

A group is the rows of one key in one window, and `groups.of_row` has the group of each row. Each function in `_STEPS`
takes the accumulator of every group `before` the batch, and returns those after it. For a sum, `before` = [10, 0] and
the values [1, 2, 3] in the groups [0, 1, 0] give [14, 2].

The result must be exactly that of `Fold.step` on each row, with accumulators of the same shape. So numbers are added in
the order of their rows: merged partial sums would round differently for each size of batch. Where a function cannot
promise that, it raises a bare exception, which `folded` turns into `NeedsRows`; the engine then uses rows.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Sequence
from functools import cached_property, partial
from itertools import pairwise
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.groups import Groups, values_at
from streamweave_lab.columns.vector import EXACT, Array, distinct_of, largest
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import is_condition
from streamweave_lab.graph.fields.picking import expression_of, may_be_mistaken_text
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.comparing import may_be_misordered
from streamweave_lab.graph.values.node_warnings import note_tie
from streamweave_lab.operators.windows.folds.arithmetic import warn_of_counted_false
from streamweave_lab.operators.windows.folds.folds import Fold, written
from streamweave_lab.operators.windows.folds.quantiles import QuantileSketch


def folded(fold: Fold[Any, Any], before: Sequence[Any], groups: Groups, columns: Columns) -> list[Any]:
    """Return the accumulator of each group after its rows. Raises: NeedsRows, before any accumulator has changed."""
    # A fold with `parts` stands for several aggregates, and its accumulator is a tuple of theirs.
    parts = [fold] if fold.parts is None else list(fold.parts.values())
    befores = [before] if fold.parts is None else members_of(before, len(parts))
    values_by_expression: dict[str, Values] = {}  # so that aggregates of the same field share its values
    afters: list[Sequence[Any]] = []
    for part, accumulators in zip(parts, befores, strict=True):
        # `part.of` reads the value to aggregate from a row, and was made from a field name or a `sw.col` expression.
        if (expression := expression_of(part.of)) is None:  # sw.count(), which reads no field
            afters.append(list(map(operator.add, accumulators, groups.sizes.tolist())))
            continue
        if part.name in ("first_by", "last_by"):
            by, value = expression.operands  # as in sw.first(value, by=by)
            values = Values(by, groups, columns, skipped=values_of(value, columns).missing)
        else:
            values = shared_values(values_by_expression, expression, groups, columns)
        step = partial(_STEPS_WITH_FOLD[part.name], part) if part.name in _STEPS_WITH_FOLD else _STEPS[part.name]
        try:
            with np.errstate(all="ignore"):
                afters.append(step(accumulators, values))
        except user_failure():
            raise NeedsRows(f"sw.{part.name} must take these values of {expression} row by row") from None
    for index, part in enumerate(parts):
        if part.name in _IN_PLACE:  # only now that nothing can fail
            for accumulator, new_values in zip(befores[index], afters[index], strict=True):
                _IN_PLACE[part.name](accumulator, new_values)
            afters[index] = befores[index]
    return list(afters[0]) if fold.parts is None else list(zip(*afters, strict=True))


def shared_values(known: dict[str, Values], expression: Expression, groups: Groups, columns: Columns) -> Values:
    """Return the values of an expression. Aggregates of one plain field share them, through the cache `known`."""
    if not expression._is_field:
        return Values(expression, groups, columns)
    if (name := repr(expression)) not in known:
        known[name] = Values(expression, groups, columns)
    return known[name]


def picked(values: Sequence[Any], indexes: Array) -> list[Any]:
    """Return the values with these indexes."""
    return list(map(values.__getitem__, indexes.tolist()))


def members_of(tuples: Sequence[Any], width: int) -> list[Sequence[Any]]:
    """Return the first member of each tuple, the second, and so on. `zip` would make an iterator for each tuple."""
    return [list(map(operator.itemgetter(index), tuples)) for index in range(width)]


def rows_by_group(group_of_row: Array, group_count: int) -> Array:
    """Return the rows of the first group in their order, then those of the second, and so on."""
    return group_of_row.astype(np.min_scalar_type(group_count)).argsort(kind="stable")  # linear for up to 16 bits


class Values:
    """The values of an expression, in the rows that have one and are not `skipped`.

    Row indexes in the methods count only these rows. `first_of` and `last_of` give one for each group in `filled`.
    """

    def __init__(self, expression: Expression, groups: Groups, columns: Columns, skipped: Array | None = None) -> None:
        vector = values_of(expression, columns)
        of_row = groups.of_row
        missing = vector.missing  # a mask of rows, or None if no value is missing
        vector = vector._replace(missing=None)
        if skipped is not None:
            missing = skipped if missing is None else missing | skipped
        if missing is not None and missing.any():
            present = np.flatnonzero(~missing)
            vector = vector.at(present)
            of_row = of_row[present]
            columns = columns.at(present)
        self.expression = expression
        self.vector = vector
        """The values, as an array with their kind. Texts and the like are codes into `vector.labels`."""
        self.of_row = of_row
        """The group of each value."""
        self.columns = columns
        """The rows that the values come from."""
        self.group_count = len(groups.first_rows)
        self._all_groups = groups
        """The groups with all their rows, including those that were left out."""

    @cached_property
    def counts(self) -> Array:
        """How many values each group has."""
        has_all_rows = self.of_row is self._all_groups.of_row
        return self._all_groups.sizes if has_all_rows else np.bincount(self.of_row, minlength=self.group_count)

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

    def counted(self) -> Array:
        """Return `counts` for an aggregate that counts, and warn if it counts False."""
        if is_condition(self.expression) and not self.vector.values.all():
            warn_of_counted_false(written("count", self.expression))
        return self.counts

    def differences(self, counts: Array, shifts: Array) -> Array:
        """Return each value less the shift of its group. A group whose count is 0 gets its first value as the shift."""
        is_new = counts[self.filled] == 0
        shifts[self.filled[is_new]] = self.floats[self.first_of()[is_new]]
        differences: Array = self.floats - shifts[self.of_row]
        return differences

    def extremes(self, keep: np.ufunc) -> Array:
        """Return the greatest or least number of each group that has one."""
        numbers = self.vector.values
        extremes: Array = _extremes(self, numbers, keep)[self.filled]
        # 0.0 and -0.0 are equal, and the earlier one must win.
        return extremes if extremes.all() else numbers[self.first_of(_extreme_rows(self, keep))]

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
        first = np.full(self.group_count, len(self.of_row))
        if rows is None:
            np.minimum.at(first, self.of_row, np.arange(len(self.of_row)))
        else:
            np.minimum.at(first, self.of_row[rows], rows)
        return np.asarray(first[self.filled])

    def last_of(self, rows: Array) -> Array:
        """Return the last of these rows in each group that has a value."""
        last = np.zeros(self.group_count, int)
        np.maximum.at(last, self.of_row[rows], rows)
        return last[self.filled]

    def at(self, rows: Array) -> list[Any]:
        """Return the values of some rows."""
        return values_at(rows, self.vector, self.expression, self.columns)

    def by_group(self, rows: Array) -> list[list[Any]]:
        """Return for each group its values in these rows."""
        of_row = self.of_row[rows]
        values = self.at(rows[rows_by_group(of_row, self.group_count)])
        ends = np.bincount(of_row, minlength=self.group_count).cumsum().tolist()
        return [values[start:end] for start, end in pairwise([0, *ends])]


def _count(before: Sequence[int], values: Values) -> list[int]:
    return list(map(operator.add, before, values.counted().tolist()))


def _sum(before: Sequence[Any], values: Values) -> list[Any]:
    numbers = values.vector.values
    if values.vector.kind in ("bool", "int") and {int}.issuperset(map(type, before)):
        if largest(numbers) * len(numbers) > EXACT:  # `bincount` adds in floats, which round above 2**53
            raise OverflowError
        totals = np.bincount(values.of_row, weights=numbers, minlength=values.group_count)
        return list(map(operator.add, before, totals.astype(int).tolist()))
    if values.vector.kind != "float" and int in map(type, before):
        raise TypeError  # some totals must stay whole numbers, and others are floats
    after = values.added_to(before, values.floats)
    # A group without values keeps its old total, which may be the integer 0.
    return [new if count else old for old, new, count in zip(before, after, values.counts.tolist(), strict=True)]


def _mean(before: Sequence[tuple[int, float]], values: Values) -> list[tuple[int, float]]:
    """Continue `(count, total)`."""
    counts, totals = members_of(before, 2)
    return list(zip(_count(counts, values), values.added_to(totals, values.floats), strict=True))


def _std(before: Sequence[tuple[int, float, float, float]], values: Values) -> list[tuple[int, float, float, float]]:
    """Continue `(count, shift, sum, sum of squares)`. The sums are of differences from `shift`, the first value."""
    counts, old_shifts, sums, squares = members_of(before, 4)
    shifts = np.array(old_shifts)
    differences = values.differences(np.array(counts), shifts)
    totals = values.added_to(sums, differences), values.added_to(squares, differences * differences)
    return list(zip(_count(counts, values), shifts.tolist(), *totals, strict=True))


def _first(before: Sequence[Any], values: Values) -> list[Any]:
    after = list(before)
    is_new = np.array([after[group] is None for group in values.filled.tolist()], bool)
    for group, value in zip(values.filled[is_new].tolist(), values.at(values.first_of()[is_new]), strict=True):
        after[group] = value
    return after


def _last(before: Sequence[Any], values: Values) -> list[Any]:
    after = list(before)
    last = values.last_of(np.arange(len(values.of_row)))
    for group, value in zip(values.filled.tolist(), values.at(last), strict=True):
        after[group] = value
    return after


def _extremes(values: Values, order: Array, keep: np.ufunc) -> Array:
    """Return the greatest or least number of `order` in each group. `keep` is `np.maximum` or `np.minimum`."""
    # Begin with a number that every value beats or equals.
    start = order.min(initial=0) if keep is np.maximum else order.max(initial=0)
    extremes = np.full(values.group_count, start)
    keep.at(extremes, values.of_row, order)
    return extremes


def _extreme_rows(values: Values, keep: np.ufunc) -> Array:
    """Return all rows that have the greatest or least value of their group."""
    order = _sort_keys(values)
    return np.flatnonzero(order == _extremes(values, order, keep)[values.of_row])


def _best_rows(values: Values, keep: np.ufunc) -> Array:
    """Return the `_extreme_rows` for an aggregate that chooses one row of each group."""
    rows = _extreme_rows(values, keep)
    if len(rows) > len(values.filled):
        note_tie()
    return rows


def _extreme_values(values: Values, keep: np.ufunc) -> list[Any]:
    """Return the greatest or least value of each group that has one."""
    if values.vector.kind in ("int", "float"):
        return list(values.extremes(keep).tolist())
    return values.at(values.first_of(_extreme_rows(values, keep)))


def _sort_keys(values: Values) -> Array:
    """Return numbers that are in the same order as the values."""
    vector = values.vector
    if vector.is_cut:  # times whose nanoseconds the array lacks
        raise ValueError
    if vector.labels is None:
        return vector.values
    used_codes, codes = distinct_of(vector.values)
    labels = [vector.labels[code] for code in used_codes.tolist()]
    if may_be_mistaken_text(values.expression.function) and any(map(may_be_misordered, labels)):
        raise ValueError  # texts that look like numbers or times; only the code for rows warns of their order
    sorted_indexes = sorted(range(len(labels)), key=labels.__getitem__)
    rank_of_label = np.argsort(sorted_indexes)
    ranks: Array = rank_of_label[codes]
    return ranks


def _extreme(keep: np.ufunc, beats: Callable[[Any, Any], bool], before: Sequence[Any], values: Values) -> list[Any]:
    """Continue a minimum or maximum. `keep` is `np.minimum` or `np.maximum`, and `beats` is `<` or `>`."""
    extremes = _extreme_values(values, keep)
    if len(extremes) < len(before):
        spread = np.full(len(before), None)
        spread[values.filled] = np.fromiter(extremes, object, len(extremes))
        extremes = spread.tolist()
    pairs = zip(before, extremes, strict=True)
    return [new if old is None or (new is not None and beats(new, old)) else old for old, new in pairs]


def _extreme_item(part: Fold[Any, Any], before: Sequence[Any], values: Values) -> list[Any]:
    """Continue `min_by` or `max_by`, whose accumulator is `(value, item)`.

    Making an item is slow, so the fold's own step gets only the best row of each group. A new accumulator gets the
    first row too, on which the step checks the field that it is to pick.
    """
    keep, beats = (np.maximum, operator.gt) if part.name == "max_by" else (np.minimum, operator.lt)
    after = list(before)
    best = values.first_of(_best_rows(values, keep))
    chosen: list[int] = []
    for group, first, row, value in zip(
        values.filled.tolist(), values.first_of().tolist(), best.tolist(), values.at(best), strict=True
    ):
        if after[group] is None:
            chosen += (first, row)
        elif beats(value, after[group][0]):
            chosen.append(row)
        elif value == after[group][0]:
            note_tie()
    rows = np.array(chosen, int)
    for group, item in zip(values.of_row[rows].tolist(), values.columns.at(rows), strict=True):
        after[group] = part.step(after[group], item)
    return after


def _best_items(part: Fold[Any, Any], before: Sequence[Any], values: Values) -> list[Any]:
    """Continue `top` or `bottom`. Making an item is slow, so the fold's own step gets only the best rows of each group.

    It gets one more than it keeps, to see a tie for the last place, and the first row, as in `_extreme_item`.
    """
    keys, of_row = _sort_keys(values), values.of_row
    if part.name == "top":  # sorted backwards, so that the earlier of equal rows stays first
        order = len(keys) - 1 - np.lexsort((keys[::-1], -of_row[::-1].astype(int)))[::-1]
    else:
        order = np.lexsort((keys, of_row))
    places = np.arange(len(order)) - np.repeat(values.counts.cumsum() - values.counts, values.counts)
    rows = np.union1d(order[places <= part.places], values.first_of())
    after = list(before)
    for group, item in zip(of_row[rows].tolist(), values.columns.at(rows), strict=True):
        after[group] = part.step(after[group], item)
    return after


def _in_order(part: Fold[Any, Any], before: Sequence[Any], places: Values) -> list[Any]:
    """Continue `first` or `last` with `by=`, whose accumulator is `(place, value)`; the place is the field `by`.

    Of equal places, `first` keeps the earlier row and `last` the later.
    """
    if part.name == "last_by":
        rows, beats = places.last_of(_best_rows(places, np.maximum)), operator.ge
    else:
        rows, beats = places.first_of(_best_rows(places, np.minimum)), operator.lt
    pair_expression: Any = expression_of(part.of)
    _, value_expression = pair_expression.operands
    chosen = places.columns.at(rows)
    values: list[Any] = []
    if len(rows):
        values = values_at(np.arange(len(rows)), values_of(value_expression, chosen), value_expression, chosen)
    after = list(before)
    for group, pair in zip(places.filled.tolist(), zip(places.at(rows), values, strict=True), strict=True):
        if after[group] is not None and pair[0] == after[group][0]:
            note_tie(pair[1], after[group][1])
        if after[group] is None or beats(pair[0], after[group][0]):
            after[group] = pair
    return after


def _distinct_values(_before: Sequence[set[Any]], values: Values) -> list[list[Any]]:
    """Return the distinct values of each group's rows. Labels may come several times."""
    labels = values.vector.labels
    if labels is not None and len(labels) * values.group_count > len(values.of_row):  # few may be repeated
        return values.by_group(np.arange(len(values.of_row)))
    return values.by_group(Groups.of_codes(values.of_row, values.group_count).divided_by(values.vector).first_rows)


def _finite_values(_before: Sequence[QuantileSketch], values: Values) -> list[list[Any]]:
    """Return the values of each group's rows, for quantiles."""
    if not np.isfinite(values.floats).all():
        raise ValueError
    return values.by_group(np.arange(len(values.of_row)))


_IN_PLACE: dict[str, Callable[[Any, list[Any]], object]] = {
    "count_distinct": set.update,
    "quantiles": QuantileSketch.take,
}
"""These accumulators change in place. Their `_STEPS` only return the values, which `folded` adds with this function."""
_STEPS: dict[str, Callable[[Sequence[Any], Values], list[Any]]] = {
    "count": _count,
    "sum": _sum,
    "mean": _mean,
    "std": _std,
    "first": _first,
    "last": _last,
    "min": partial(_extreme, np.minimum, operator.lt),
    "max": partial(_extreme, np.maximum, operator.gt),
    "count_distinct": _distinct_values,
    "quantiles": _finite_values,
}
_STEPS_WITH_FOLD = {
    **dict.fromkeys(("min_by", "max_by"), _extreme_item),
    **dict.fromkeys(("first_by", "last_by"), _in_order),
    **dict.fromkeys(("top", "bottom"), _best_items),
}
"""Like `_STEPS`, by the name of the fold, but these take the fold itself as their first argument."""
