"""The arithmetic of the folds that skip missing values. Nothing here is given a missing value.

Checkpoints hold these accumulators, and windows on columns continue them bit for bit. So neither may change.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from decimal import Decimal
from functools import reduce
from math import sqrt
from operator import add, ge, gt, lt, or_
from typing import Any, NamedTuple

from streamweave_lab.graph.values.comparing import doubt_order_of_texts
from streamweave_lab.graph.values.kinds import alike
from streamweave_lab.graph.values.ordering import check_order, check_orders
from streamweave_lab.showing import show


class Arithmetic(NamedTuple):
    """How a fold calculates with values. `result`, `merge` and `check` are those of `Fold`."""

    initial: Any
    add: Callable[[Any, Any], Any]
    """Returns the accumulator after one more value."""
    take: Callable[[Any, list[Any]], Any]
    """The same for one or more values. If either raises, nothing has changed."""
    result: Callable[[Any], Any] | None = None
    merge: Callable[[Any, Any], Any] | None = None
    check: Callable[[list[Any]], object] | None = None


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


COUNT = Arithmetic(0, lambda n, _value: n + 1, lambda n, values: n + len(values), merge=add)
# Merged sessions do not show whose value arrived first, so these two and `item_with` have no `merge`.
FIRST = Arithmetic(
    None, lambda known, value: value if known is None else known, lambda known, new: new[0] if known is None else known
)
LAST = Arithmetic(None, lambda _known, value: value, lambda _known, values: values[-1])


def _total_of(one: Any, other: Any) -> Any:
    """Add two totals. Each begins as the number 0, also one of timedeltas."""
    try:
        return one + other
    except TypeError:
        if one != 0 and other != 0:
            return add(*alike(one, other))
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
                return _total_of(total, value)
            raise not_a_number(owner, value) from None

    def take(total: Any, values: list[Any]) -> Any:
        try:
            return reduce(add, values, total)
        except TypeError:
            return reduce(plus, values, total)

    return Arithmetic(0, plus, take, merge=_total_of)


def averaging(owner: str) -> Arithmetic:
    """Return the arithmetic of a mean, whose accumulator is `(n, total)`."""

    def plus(seen: tuple[int, Any], value: Any) -> tuple[int, Any]:
        try:
            return seen[0] + 1, seen[1] + value
        except TypeError:
            if isinstance(value, Decimal):
                return seen[0] + 1, seen[1] + float(value)
            if isinstance(value, timedelta) and not seen[0]:
                return 1, value
            raise not_a_number(owner, value) from None

    def take(seen: tuple[int, float], values: list[Any]) -> tuple[int, float]:
        try:
            return seen[0] + len(values), reduce(add, values, seen[1])
        except TypeError:
            return reduce(plus, values, seen)

    def merge(one: tuple[int, float], other: tuple[int, float]) -> tuple[int, float]:
        return one[0] + other[0], _total_of(one[1], other[1])

    return Arithmetic((0, 0.0), plus, take, lambda seen: seen[1] / seen[0] if seen[0] else None, merge)


_Moments = tuple[int, float, float, float]
"""How many values there are, the first of them, and the sums of their differences from it and of the squares of these.

With squares of the values themselves, rounding would swallow the spread of large values such as event times.
"""


def deviating(owner: str) -> Arithmetic:
    """Return the arithmetic of the standard deviation of a sample."""

    def number(value: Any) -> float:
        if not hasattr(value, "__float__") or isinstance(value, str | bytes):  # `float` would parse text
            raise not_a_number(owner, value)
        return float(value)

    def plus(seen: _Moments, value: Any) -> _Moments:
        n, shift, s1, s2 = seen
        if type(value) is not float:
            value = number(value)
        if not n:
            shift = value
        d = value - shift
        return n + 1, shift, s1 + d, s2 + d * d

    def take(seen: _Moments, values: list[Any]) -> _Moments:
        n, shift, s1, s2 = seen
        if not n:
            shift = number(values[0])
        for value in values:
            d = (value if type(value) is float else number(value)) - shift
            s1 += d
            s2 += d * d
        return n + len(values), shift, s1, s2

    return Arithmetic((0, 0.0, 0.0, 0.0), plus, take, _deviation, _merged_moments)


def _deviation(seen: _Moments) -> float | None:
    n, _, s1, s2 = seen
    if n < 2:
        return None
    variance = (s2 - s1 * (s1 / n)) / (n - 1)
    return 0.0 if variance < 0 else sqrt(variance)


def _merged_moments(one: _Moments, other: _Moments) -> _Moments:
    if not one[0] or not other[0]:
        return one if one[0] else other
    n, shift, s1, s2 = other
    by = shift - one[1]
    return one[0] + n, one[1], one[2] + s1 + n * by, one[3] + s2 + by * (2 * s1 + n * by)


def _check(owner: str | None, value: Any, known: Any) -> None:
    """Check a value before it is compared with `known`. With `owner`, warn if numbers are ordered as text."""
    if type(value) is not str:
        check_order(value)
    elif owner is not None:
        doubt_order_of_texts(owner, value, known)


def extreme(owner: str | None, *, greatest: bool) -> Arithmetic:
    """Return the arithmetic of a maximum or a minimum. Of equal values the earlier one stays."""
    beats, best = (gt, max) if greatest else (lt, min)

    def plus(known: Any, value: Any) -> Any:
        if type(value) is not float:
            _check(owner, value, known)
        return value if known is None or beats(value, known) else known

    def take(known: Any, values: list[Any]) -> Any:
        if type(values[0]) is str:
            return reduce(plus, values, known)
        check_orders(values)
        return best(values if known is None else [known, *values])

    return Arithmetic(None, plus, take, merge=lambda one, other: one if other is None else plus(one, other))


def item_with(owner: str | None, pick: Callable[[Any], Any] | None, *, greatest: bool) -> Arithmetic:
    """Return the arithmetic that keeps the greatest or least of pairs `(value, item)`, and gives `pick(item)`."""
    beats = gt if greatest else lt

    def plus(known: Any, pair: tuple[Any, Any]) -> Any:
        if type(pair[0]) is not float:
            _check(owner, pair[0], known and known[0])
        if known is None and pick is not None:
            pick(pair[1])  # so that a misspelt name fails now, and not when the window ends
        return pair if known is None or beats(pair[0], known[0]) else known

    def result(known: Any) -> Any:
        if known is None:
            return None
        return known[1] if pick is None else pick(known[1])

    return Arithmetic(None, plus, lambda known, pairs: reduce(plus, pairs, known), result)


def in_order(owner: str | None, *, last: bool) -> Arithmetic:
    """Return the arithmetic that keeps the first or last of pairs `(place, value)` by their places."""
    beats = ge if last else lt

    def plus(known: Any, pair: tuple[Any, Any]) -> Any:
        if type(pair[0]) is not float:
            _check(owner, pair[0], known and known[0])
        return pair if known is None or beats(pair[0], known[0]) else known

    def merge(one: Any, other: Any) -> Any:
        return one if other is None else plus(one, other)

    def result(known: Any) -> Any:
        return None if known is None else known[1]

    return Arithmetic(None, plus, lambda known, pairs: reduce(plus, pairs, known), result, merge)


def _with_value(seen: set[Any], value: Any) -> set[Any]:
    seen.add(value)
    return seen


def _with_values(seen: set[Any], values: list[Any]) -> set[Any]:
    seen |= set(values)  # `update` would keep the values before one that cannot be hashed
    return seen


DISTINCT = Arithmetic(set(), _with_value, _with_values, len, or_, check=set)
