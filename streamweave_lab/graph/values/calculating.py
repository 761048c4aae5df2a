"""Arithmetic for `sw.col` expressions, on single values. It follows SQL where Python's own operators would mislead.

For example, a Decimal and a float can be added, and the root of -1 is a missing value (None), not a complex number.
"""

from __future__ import annotations

import math
import operator
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from decimal import MAX_PREC, ROUND_HALF_UP, Context, Decimal
from numbers import Integral
from typing import Any

from streamweave_lab.graph.values.dates import as_time, on_clock_of, stepped_in
from streamweave_lab.graph.values.equality import disambiguate_time
from streamweave_lab.graph.values.kinds import GIVE_TYPES, INSTANT, NUMBER, alike, kind_of_value
from streamweave_lab.graph.values.missing import is_missing

_DAY = timedelta(days=1)
_PROBES = datetime(2001, 1, 1), datetime(2004, 2, 18, 13, 7, 9)
_HALF_UP = Context(MAX_PREC, ROUND_HALF_UP)


def calculated(apply: Callable[[Any, Any], Any], one: Any, other: Any) -> Any:
    """Return `apply(one, other)` for two values that are not missing; None if it has no value, as the root of -1.

    Times with a zone are instants: an hour later is 3,600 seconds later, also across a clock change. A step of the
    calendar, such as pandas' `DateOffset(months=1)`, is made on the clock of their zone.
    """
    one, other = alike(one, other)  # a Decimal beside a float becomes a float, and a date beside a time a time
    if apply is operator.pow and (isinstance(one, Decimal) or isinstance(other, Decimal)) and other % 1:
        one, other = float(one), float(other)  # a fractional power of a Decimal is calculated in floats
    if isinstance(other, date) and not isinstance(one, date) and apply is operator.add:
        one, other = other, one  # the cases below expect the time on the left
    if type(one) is date and isinstance(other, timedelta) and other % _DAY:  # Python would leave out the hours
        one = datetime.combine(one, time())
    if kind_of_value(one) == INSTANT:  # a time with a zone
        one = as_time(one)
        result = apply(one.astimezone(UTC) if _has_fixed_length(other) else one, other)
        # `disambiguate_time` gives a time a fixed offset if it lies in the hour that the clocks repeat.
        return (
            disambiguate_time(result.astimezone(UTC).astimezone(one.tzinfo)) if isinstance(result, datetime) else result
        )
    result = apply(one, other)
    if isinstance(result, complex) and not isinstance(one, complex) and not isinstance(other, complex):
        return None
    return None if is_missing(result) else result


def calculated_in(zone: tzinfo, apply: Callable[[Any, Any], Any], one: Any, other: Any, *, both: bool) -> Any:
    """Like `calculated`, if a time without a zone is in a source's `zone=`. Of two times, that must hold for `both`."""
    one_is_local, other_is_local = (isinstance(each, datetime) and each.tzinfo is None for each in (one, other))
    if one_is_local and isinstance(other, timedelta):
        return stepped_in(zone, lambda start: calculated(apply, start, other), one)
    if other_is_local and isinstance(one, timedelta):
        return stepped_in(zone, lambda start: calculated(apply, one, start), other)
    if one_is_local and other_is_local and both:
        return calculated(apply, on_clock_of(zone, one), on_clock_of(zone, other))
    return calculated(apply, one, other)


def _has_fixed_length(step: Any) -> bool:
    """Return whether a step always has the same length. An offset of a library is tried on two times to find out."""
    if kind_of_value(step) is not None or type(step).__module__ == "numpy":
        return True
    one, other = ((each + step) - each for each in _PROBES)
    return bool(one == other and abs(one) < _DAY)


def bits_of(value: Any) -> int | None:
    """Return an operand of `&` or `|` as an int; None if it is not a number. Raises: TypeError for a fraction.

    A float such as 4.0 is accepted, because pandas keeps whole numbers as floats if some are missing.
    """
    if kind_of_value(value) != NUMBER:
        return None
    if not isinstance(value, Integral) and (not math.isfinite(value) or value % 1):
        raise TypeError("& and | work on the bits of whole numbers; for a condition, compare each side, as in != 0")
    return int(value)


def rounded(value: Any, digits: int) -> Any:
    """Return a number of the same type with so many digits after the point. A half goes away from zero."""
    if kind_of_value(value) != NUMBER:
        raise TypeError(f"only numbers can be rounded, not {type(value).__name__}")
    if isinstance(value, Integral):
        return value if digits >= 0 else int(rounded(Decimal(int(value)), digits))
    exact = value if isinstance(value, Decimal) else Decimal(float(value))
    if not exact.is_finite() or -int(exact.as_tuple().exponent) <= digits:  # it has no more digits than wanted
        return value
    nearest = exact.quantize(Decimal(1).scaleb(-digits), context=_HALF_UP)
    return nearest if isinstance(value, Decimal) else float(nearest)


def as_number(value: Any) -> Any:
    """Return a number as it is. Raises: TypeError for any other value."""
    if type(value) is not float and kind_of_value(value) != NUMBER:
        raise TypeError(f"it needs a number, not {type(value).__name__}; {GIVE_TYPES}")
    return value


def floor(value: Any) -> Any:
    """Round down to a number of the same type."""
    return _whole(value, math.floor)


def ceil(value: Any) -> Any:
    """Round up to a number of the same type."""
    return _whole(value, math.ceil)


def _whole(value: Any, to_int: Callable[[Any], int]) -> Any:
    if isinstance(value, Integral) or not math.isfinite(value):
        return value
    return Decimal(to_int(value)) if isinstance(value, Decimal) else math.copysign(to_int(value), value)


def sqrt(value: Any) -> float | None:
    """Return the square root; None below 0."""
    return None if value < 0 else math.sqrt(value)


def exp(value: Any) -> float:
    """Return e to the power of a number; infinity if that is too large."""
    try:
        return math.exp(value)
    except OverflowError:
        return math.inf if value > 0 else 0.0


def log(value: Any, base: float = math.e) -> float | None:
    """Return the logarithm; minus infinity for 0, and None below that."""
    if not 0 < base < math.inf or base == 1:
        raise ValueError("base must be above 0, and not 1")
    natural = _logarithm(math.log, value, 0)
    return None if natural is None else natural / math.log(base)


def log10(value: Any) -> float | None:
    """Like `log` for the base 10, but exact for its powers."""
    return _logarithm(math.log10, value, 0)


def log1p(value: Any) -> float | None:
    """Like `log` of 1 more, but exact near 0."""
    return _logarithm(math.log1p, value, -1)


def _logarithm(function: Callable[[float], float], value: Any, pole: int) -> float | None:
    if value > pole:
        return function(value)
    return -math.inf if value == pole else None
