"""Sums from which a value can be taken again without a trace, and the sum, mean and deviation that they give.

With floats, `1e16 + 1.0 - 1e16` is 0. So each kind of number has a total of its own, in which nothing is rounded.
Floats are counted in multiples of the smallest one, as an int. Only a result is rounded, and only once.

Checkpoints hold these totals, so their form must not change.
"""

from __future__ import annotations

from datetime import timedelta
from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal
from math import inf, isinf, nan, sqrt
from operator import index
from typing import Any

from streamweave_lab.operators.windows.folds.arithmetic import as_float, not_a_number

Totals = dict[str, tuple[int, Any]]
"""By kind of number: how many there are, and their total. It is never changed in place."""
Moments = tuple[int, int, int, int]
"""How many values there are, how many are infinite, and the totals of the others and of their squares."""

_BITS = 1074
"""The smallest float is `2 ** -_BITS`."""
_EXACT = Context(prec=MAX_PREC, Emax=MAX_EMAX, Emin=MIN_EMIN)
_NONE = 0, 0


class NeverAddedError(ValueError):
    """A value is to be taken out of an aggregate that does not have it."""


def with_value(owner: str, totals: Totals, value: Any, sign: int) -> Totals:
    """Return the totals with a value more, or with `sign=-1` less. Raises: TypeError; NeverAddedError."""
    kind, number = _kind_and_number(owner, value)
    count, total = totals.get(kind, _NONE)
    if not count and sign < 0:
        raise NeverAddedError
    if not count and totals and "duration" in (kind, *totals):
        raise not_a_number(owner, value)
    if kind == "decimal":
        total = _EXACT.fma(number, sign, total)
    else:
        total += number if sign > 0 else -number
    if count + sign:
        return {**totals, kind: (count + sign, total)}
    if total:
        raise NeverAddedError
    return {other: each for other, each in totals.items() if other != kind}


def _kind_and_number(owner: str, value: Any) -> tuple[str, Any]:
    if type(value) is int:
        return "int", value
    if type(value) is not float:
        if isinstance(value, timedelta):
            return "duration", value // timedelta(microseconds=1)
        if isinstance(value, Decimal) and value.is_finite():
            return "decimal", value
        if hasattr(value, "__index__"):  # a bool, or an integer of NumPy
            return "int", index(value)
        value = as_float(owner, value)
    return (repr(value), 0) if isinf(value) else ("float", _multiples(value))


def _multiples(value: float) -> int:
    numerator, denominator = value.as_integer_ratio()
    return numerator << (_BITS + 1 - denominator.bit_length())


def sum_of(totals: Totals) -> Any:
    """Return the sum. It is a float if any value is one, and otherwise has the type of the values."""
    if "duration" in totals:
        return timedelta(microseconds=totals["duration"][1])
    if not totals.keys() <= {"int", "decimal"}:
        return _divided(totals, 1)
    whole = totals.get("int", _NONE)[1]
    return _EXACT.add(totals["decimal"][1], whole) if "decimal" in totals else whole


def mean_of(totals: Totals) -> Any:
    """Return the mean as a float or a duration; None without values."""
    count = sum(count for count, _ in totals.values())
    if not count:
        return None
    return sum_of(totals) / count if "duration" in totals else _divided(totals, count)


def _divided(totals: Totals, divisor: int) -> float:
    if "inf" in totals:
        return nan if "-inf" in totals else inf
    if "-inf" in totals:
        return -inf
    multiples = totals.get("float", _NONE)[1] + (totals.get("int", _NONE)[1] << _BITS)
    numerator, denominator = totals.get("decimal", _NONE)[1].as_integer_ratio()
    return _quotient(multiples * denominator + (numerator << _BITS), divisor * denominator << _BITS)


def _quotient(numerator: int, denominator: int) -> float:
    try:
        return numerator / denominator
    except OverflowError:
        return inf if numerator > 0 else -inf


def moments_with(owner: str, moments: Moments, value: Any, sign: int) -> Moments:
    """Do what `with_value` does, for a deviation."""
    count, infinite, total, squares = moments
    number = as_float(owner, value)
    if count + sign < 0:
        raise NeverAddedError
    if isinf(number):
        return count + sign, infinite + sign, total, squares
    multiples = _multiples(number)
    return count + sign, infinite, total + sign * multiples, squares + sign * multiples * multiples


def deviation_of(moments: Moments) -> float | None:
    """Return the standard deviation of the sample; None for fewer than two values."""
    count, infinite, total, squares = moments
    if count < 2:
        return None
    spread = max(0, count * squares - total * total)
    return nan if infinite else sqrt(_quotient(spread, count * (count - 1) << 2 * _BITS))
