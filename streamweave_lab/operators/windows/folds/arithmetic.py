"""The calculations behind the built-in aggregates (folds) such as `sw.sum("price")`, `sw.std` and `sw.max`.

An `Arithmetic` says how an accumulator starts, takes values, and gives a result. A mean goes from (0, 0.0) to (2, 8.0)
with the values 3 and 5, and gives 4.0. `folds.py` makes a Fold of it, which reads the value from each item and leaves
out missing ones. So no value here is None, and an accumulator of None means "no value yet".

`owner` names the fold in messages, such as `sw.sum('price')`. Folds that compare get None instead if the user has
chosen to compare texts, and then do not warn of it. The usual types take a fast path, and others, such as Decimal and
timedelta, are handled after a TypeError.

Checkpoints hold these accumulators, and the NumPy code for windows continues them bit for bit. So neither their shapes
nor the order of the operations may change.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from datetime import timedelta
from decimal import Decimal
from functools import reduce
from math import sqrt
from operator import add, gt, lt, or_
from typing import Any, NamedTuple

from streamweave_lab.graph.values.comparing import warn_if_texts_misordered
from streamweave_lab.graph.values.kinds import alike
from streamweave_lab.graph.values.node_warnings import note_tie, wants_ties, warn_once
from streamweave_lab.graph.values.ordering import check_order, check_orders
from streamweave_lab.helpers.showing import show


class Arithmetic(NamedTuple):
    """How a fold calculates with values."""

    initial: Any
    add: Callable[[Any, Any], Any]
    """Returns the accumulator after one more value."""
    take: Callable[[Any, list[Any]], Any]
    """The same for a list of one or more values. If `add` or `take` raises, the accumulator has not changed."""
    result: Callable[[Any], Any] | None = None
    """Returns the result for an accumulator. Without this function, the accumulator is the result."""
    merge: Callable[[Any, Any], Any] | None = None
    """Returns the accumulator for the values of two, as when two session windows become one."""
    check: Callable[[list[Any]], object] | None = None
    """Raises if `take` would, but changes nothing. Only accumulators that change in place need it."""


def as_float(owner: str, value: Any) -> float:
    """Return any kind of number as a float. Raises: TypeError for other values."""
    if not hasattr(value, "__float__") or isinstance(value, str | bytes):  # `float` would parse text
        raise not_a_number(owner, value)
    return float(value)


def not_a_number(owner: str, value: object) -> TypeError:
    """Return the error for a value that `owner` cannot calculate with."""
    if isinstance(value, str | bytes):
        return TypeError(
            f"{owner} needs numbers, not the text {show(value, 80)}; "
            f"if it comes from a CSV file, give the column's type, as in types={{'name': float}}"
        )
    if isinstance(value, timedelta):
        return TypeError(
            f"{owner} needs numbers here, not the duration {show(value, 80)}; "
            f"for seconds, divide the field, as in sw.col('name') / datetime.timedelta(seconds=1)"
        )
    return TypeError(f"{owner} needs numbers that can be added to each other, not {show(value, 80)}")


COUNT = Arithmetic(initial=0, add=lambda n, _value: n + 1, take=lambda n, values: n + len(values), merge=add)
# Merged sessions do not show whose value arrived first, so these two, `item_with` and `best_items` have no `merge`.
FIRST = Arithmetic(
    initial=None,
    add=lambda kept, value: value if kept is None else kept,
    take=lambda kept, values: values[0] if kept is None else kept,
)
LAST = Arithmetic(initial=None, add=lambda _known, value: value, take=lambda _known, values: values[-1])


def warn_of_counted_false(owner: str) -> None:
    """Warn that a count of a condition has met False, because `count` in many languages would not count that."""
    warn_once(
        "data.false_counted",
        f"{owner} counts every value that is not missing, False too; to count where the condition is true, write "
        f"sw.sum in the place of sw.count; to count all items, write sw.count()",
    )


def counting_conditions(owner: str) -> Arithmetic:
    """Return the arithmetic of a count that warns if a value is False."""

    def take(n: int, values: list[Any]) -> int:
        if any(value is False for value in values):
            warn_of_counted_false(owner)
        return n + len(values)

    return COUNT._replace(add=lambda n, value: take(n, [value]) if value is False else n + 1, take=take)


def _add_totals(one: Any, other: Any) -> Any:
    """Add two totals. An empty total is the number 0, even if the other is a timedelta."""
    try:
        return one + other
    except TypeError:
        if one != 0 and other != 0:
            return add(*alike(one, other))  # converts a Decimal and a float to one type
        return other if one == 0 else one


def summing(owner: str) -> Arithmetic:
    """Return the arithmetic of a sum. Values are added one by one, so that batches do not change the rounding."""

    def plus(total: Any, value: Any) -> Any:
        try:
            return total + value
        except TypeError:
            if isinstance(value, timedelta) and total == 0:
                return value
            if {type(total), type(value)} == {Decimal, float}:
                return _add_totals(total, value)
            raise not_a_number(owner, value) from None

    def take(total: Any, values: list[Any]) -> Any:
        try:
            return reduce(add, values, total)
        except TypeError:
            return reduce(plus, values, total)

    return Arithmetic(0, plus, take, merge=_add_totals)


def averaging(owner: str) -> Arithmetic:
    """Return the arithmetic of a mean, whose accumulator is `(n, total)`."""

    def plus(accumulator: tuple[int, Any], value: Any) -> tuple[int, Any]:
        try:
            return accumulator[0] + 1, accumulator[1] + value
        except TypeError:
            if isinstance(value, Decimal):
                return accumulator[0] + 1, accumulator[1] + float(value)
            if isinstance(value, timedelta) and not accumulator[0]:
                return 1, value
            raise not_a_number(owner, value) from None

    def take(accumulator: tuple[int, float], values: list[Any]) -> tuple[int, float]:
        try:
            return accumulator[0] + len(values), reduce(add, values, accumulator[1])
        except TypeError:
            return reduce(plus, values, accumulator)

    def merge(one: tuple[int, float], other: tuple[int, float]) -> tuple[int, float]:
        return one[0] + other[0], _add_totals(one[1], other[1])

    def result(accumulator: tuple[int, float]) -> float | None:
        count, total = accumulator
        return total / count if count else None

    return Arithmetic((0, 0.0), plus, take, result, merge)


_Moments = tuple[int, float, float, float]
"""`(n, shift, total, squares)`: the count, the first value, and the sums of `value - shift` and of its square.

With squares of the values themselves, rounding would swallow the spread of large values such as event times.
"""


def deviating(owner: str) -> Arithmetic:
    """Return the arithmetic of the standard deviation of a sample."""

    def plus(accumulator: _Moments, value: Any) -> _Moments:
        n, shift, total, squares = accumulator
        if type(value) is not float:
            value = as_float(owner, value)
        if not n:
            shift = value
        difference = value - shift
        return n + 1, shift, total + difference, squares + difference * difference

    def take(accumulator: _Moments, values: list[Any]) -> _Moments:
        n, shift, total, squares = accumulator
        if not n:
            shift = as_float(owner, values[0])
        for value in values:
            difference = (value if type(value) is float else as_float(owner, value)) - shift
            total += difference
            squares += difference * difference
        return n + len(values), shift, total, squares

    return Arithmetic((0, 0.0, 0.0, 0.0), plus, take, _deviation, _merged_moments)


def _deviation(accumulator: _Moments) -> float | None:
    """Return the standard deviation of the sample; None for fewer than two values."""
    n, _, total, squares = accumulator
    if n < 2:
        return None
    variance = (squares - total * (total / n)) / (n - 1)
    return 0.0 if variance < 0 else sqrt(variance)  # rounding may make it slightly negative


def _merged_moments(one: _Moments, other: _Moments) -> _Moments:
    """Return the moments of both, after moving the sums of `other` to the first value of `one`."""
    one_n, one_shift, one_total, one_squares = one
    n, shift, total, squares = other
    if not one_n:
        return other
    if not n:
        return one
    delta = shift - one_shift
    return one_n + n, one_shift, one_total + total + n * delta, one_squares + squares + delta * (2 * total + n * delta)


def _check_comparable(owner: str | None, value: Any, kept: Any) -> None:
    """Raise if a value cannot be ordered, before it is compared with the best one so far, `kept`.

    With `owner`, warn if texts that look like numbers or times are compared. Callers skip this for floats, for speed.
    """
    if type(value) is not str:
        check_order(value)
    elif owner is not None:
        warn_if_texts_misordered(owner, value, kept)


def extreme(owner: str | None, *, greatest: bool) -> Arithmetic:
    """Return the arithmetic of a maximum or a minimum. Of equal values the earlier one stays."""
    beats, best = (gt, max) if greatest else (lt, min)

    def plus(kept: Any, value: Any) -> Any:
        if type(value) is not float:
            _check_comparable(owner, value, kept)
        return value if kept is None or beats(value, kept) else kept

    def take(kept: Any, values: list[Any]) -> Any:
        if type(values[0]) is str:
            return reduce(plus, values, kept)
        check_orders(values)
        return best(values if kept is None else [kept, *values])

    return Arithmetic(None, plus, take, merge=lambda one, other: one if other is None else plus(one, other))


def item_with(
    owner: str | None, pick: Callable[[Any], Any] | None, *, greatest: bool, later_wins_tie: bool = False
) -> Arithmetic:
    """Return the arithmetic that keeps the greatest or least of pairs `(value, item)`, and gives `pick(item)`."""

    def plus(kept: Any, pair: tuple[Any, Any]) -> Any:
        if type(pair[0]) is not float:
            _check_comparable(owner, pair[0], None if kept is None else kept[0])
        if kept is None:
            if pick is not None:
                pick(pair[1])  # so that a misspelt name fails now, and not when the window ends
            return pair
        if pair[0] > kept[0]:
            return pair if greatest else kept
        if pair[0] < kept[0]:
            return kept if greatest else pair
        if wants_ties():
            note_tie(pair[1], kept[1])
        return pair if later_wins_tie else kept

    def result(kept: Any) -> Any:
        if kept is None:
            return None
        return kept[1] if pick is None else pick(kept[1])

    return Arithmetic(None, plus, lambda kept, pairs: reduce(plus, pairs, kept), result)


def in_order(owner: str | None, *, last: bool) -> Arithmetic:
    """Return the arithmetic that keeps the first or last of pairs `(by, value)`, as for `sw.first(…, by=…)`."""
    how = item_with(owner, None, greatest=last, later_wins_tie=last)
    return how._replace(merge=lambda one, other: one if other is None else how.add(one, other))


def best_items(owner: str | None, n: int, pick: Callable[[Any], Any] | None, *, greatest: bool) -> Arithmetic:
    """Return the arithmetic that keeps the `n` greatest or least of pairs `(value, item)` in a tuple, best first."""
    beats, loses = (gt, lt) if greatest else (lt, gt)

    def plus(kept: tuple[Any, ...], pair: tuple[Any, Any]) -> tuple[Any, ...]:
        value, item = pair
        if type(value) is not float:
            _check_comparable(owner, value, kept[-1][0] if kept else None)
        if len(kept) == n and loses(value, kept[-1][0]):  # most do, and need only this comparison
            return kept
        if not kept and pick is not None:
            pick(item)  # so that a misspelt name fails now, and not when the window ends
        place = bisect_left(kept, True, key=lambda each: bool(beats(value, each[0])))
        if place and wants_ties() and value == kept[place - 1][0]:
            note_tie(item, kept[place - 1][1])
        return kept if place == n else (*kept[:place], pair, *kept[place : n - 1])

    def result(kept: tuple[Any, ...]) -> list[Any]:
        return [item if pick is None else pick(item) for _, item in kept]

    return Arithmetic((), plus, lambda kept, pairs: reduce(plus, pairs, kept), result)


def _with_value(accumulator: set[Any], value: Any) -> set[Any]:
    accumulator.add(value)
    return accumulator


def _with_values(accumulator: set[Any], values: list[Any]) -> set[Any]:
    accumulator |= set(values)  # `update` would keep the values before one that cannot be hashed
    return accumulator


DISTINCT = Arithmetic(initial=set(), add=_with_value, take=_with_values, result=len, merge=or_, check=set)
