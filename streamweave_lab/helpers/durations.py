"""Convert a duration that a user has given to seconds: a number, text such as "5min", or a timedelta.

Constructors and methods call these functions for each argument that is a length of time. They pass `owner` (such as
the node's name) and `argument` (the parameter's name), which only serve to begin the error message:

    as_seconds("flush", "timeout", "1h30m")  # 5400

Text is calculated with fractions, so that "100ms" is exactly the float 0.1. Months and years are refused.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import timedelta
from fractions import Fraction
from math import inf
from typing import Any, SupportsFloat, TypeVar

from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.showing import show

T = TypeVar("T")

HOUR = 3600
DAY = 86_400

Duration = float | str | timedelta
"""A number of seconds, text such as "5min", "1h30m" or "PT5M", or a timedelta of Python, pandas or NumPy."""

Seconds = float | Any
"""The type of an attribute that is read as seconds. `Any` lets type checkers accept every Duration assigned to it."""

_SECONDS_BY_UNIT: dict[str, Fraction] = {
    name: Fraction(length)
    for length, names in (
        ("1e-9", "ns nanosecond nanoseconds"),
        ("1e-6", "us µs μs microsecond microseconds"),
        ("1e-3", "ms millisecond milliseconds"),
        ("1", "s sec secs second seconds"),
        ("60", "m min mins minute minutes"),
        ("3600", "h hr hrs hour hours"),
        ("86400", "d day days"),
        ("604800", "w week weeks"),
    )
    for name in names.split()
}
_CALENDAR_UNITS = frozenset(
    ["mo", "mon", "month", "months", "q", "quarter", "quarters", "y", "yr", "yrs", "year", "years"]
)
_PANDAS_CALENDAR_UNITS = frozenset(["MS", "ME", "QS", "QE", "YS", "YE"])
"""The codes of pandas for the start and end of a month, quarter or year. Case matters: "ms" is milliseconds."""
_MAX_TEXT_LENGTH = 100
_HIGHEST_RATE = 1_000_000

_NUMBER = r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)"
_NUMBER_AND_UNIT = rf"{_NUMBER}\s*([^\W\d_]+)\s*"
_ISO_8601 = rf"P(?:{_NUMBER}W)?(?:{_NUMBER}D)?(?:T(?=.)(?:{_NUMBER}H)?(?:{_NUMBER}M)?(?:{_NUMBER}S)?)?"

_EXAMPLES = 'write a number of seconds, or text such as "500ms", "5min", "1h30m" or "2 days"'
_NO_FIXED_LENGTH = (
    'months and years have no fixed length, so write days, such as "30d"; '
    'for windows, use the size sw.Calendar("month"), "quarter" or "year"'
)


class NotSecondsError(GraphError, ValueError, TypeError):
    """An argument that must be a duration is something else, or is out of range."""


def as_seconds(owner: object, argument: str, value: Any) -> float:
    """Return a duration in seconds. Text or a timedelta of whole seconds gives an int, so that "1min" prints as 60.

    Raises: NotSecondsError, which names the owner, the argument, the value, and what to write instead.
    """
    if type(value) in (int, float):
        number: float = value
        return number
    try:
        return _convert(value)
    except (ValueError, TypeError, ArithmeticError) as error:
        raise NotSecondsError(f"{owner}: {argument} must be a duration, not {show(value, 80)}; {error}") from None


def seconds_if_duration(owner: object, argument: str, value: T | str | timedelta) -> T | float:
    """Return text or a timedelta in seconds, and anything else as it is, for the caller to check.

    Raises: NotSecondsError.
    """
    if isinstance(value, str | timedelta) or _is_timedelta64(value):
        return as_seconds(owner, argument, value)
    return value


def seconds_from_zero(owner: object, argument: str, value: Any) -> float:
    """Return a duration in seconds. It may be 0 or infinite. Raises: NotSecondsError."""
    seconds = _seconds_or_bool(owner, argument, value)
    if not seconds >= 0:  # also true for NaN
        problem = "negative" if seconds < 0 else "NaN"
        raise NotSecondsError(f"{owner}: {argument} cannot be {problem}; give 0 seconds or more, not {show(value, 80)}")
    return seconds


def seconds_above_zero(owner: object, argument: str, value: Any) -> float:
    """Return a duration in seconds. It is finite and more than 0. Raises: NotSecondsError."""
    seconds = _seconds_or_bool(owner, argument, value)
    if not 0 < seconds < inf:
        raise NotSecondsError(f"{owner}: {argument} must be more than 0 seconds and finite, not {show(value, 80)}")
    return seconds


def parse_duration(text: str) -> float:
    """Return the seconds that text such as "5min" stands for. Raises: ValueError, whose message is the remedy."""
    text = text.strip()
    sign = -1 if text.startswith("-") else 1
    unsigned = text[1:] if text.startswith(("-", "+")) else text
    if len(unsigned) > _MAX_TEXT_LENGTH:
        raise ValueError(_EXAMPLES)
    if re.fullmatch(_NUMBER, unsigned):
        raise ValueError(f'it has no unit, so write "{text}s" or the number {text}')
    is_iso = unsigned.startswith(("P", "p"))
    parts = _split_iso_text(unsigned.upper()) if is_iso else _split_text(unsigned)
    seconds = sum((Fraction(number) * _seconds_per_unit(number, unit) for number, unit in parts), Fraction())
    return _int_or_float(sign * seconds)


def parse_rate(rate: Any) -> float:
    """Return the calls of a second for a number or text such as "300/min". Raises: ValueError, with the rule."""
    calls, seconds = amount_and_period(rate, _HIGHEST_RATE)
    return calls / seconds


def amount_and_period(rate: Any, highest: int = 10**12) -> tuple[float, float]:
    """Return 300 and 60 for "300/min", and a number with 1 second. Raises: ValueError, with the rule."""
    with suppress(ValueError, TypeError, ArithmeticError):
        seconds = 1.0
        if isinstance(rate, str):
            amount, period = re.split("/| per ", rate)
            rate = float(amount)
            seconds = parse_duration(f"1{period}" if period.strip().isalpha() else period)
        if not isinstance(rate, bool) and rate > 0 and 0 < float(rate) / seconds <= highest:
            return float(rate), seconds
    raise ValueError(f'must be like "300/min", "5/s" or "20/10s", above 0 and at most {highest:,} a second')


def rate_text(rate: float) -> str:
    """Return the calls of a second as text for `parse_rate`, such as "200/s", "300/min" or "10/h"."""
    for unit in ("s", "min", "h", "day"):
        calls = round(float(rate * _SECONDS_BY_UNIT[unit]), 9)
        if calls.is_integer() and calls >= (10 if unit == "s" else 1):
            return f"{calls:.0f}/{unit}"
    return f"{rate}/s"


def _seconds_or_bool(owner: object, argument: str, value: Any) -> float:
    """Return the same as `as_seconds`, but let True and False pass as 1 and 0 instead of refusing them."""
    return value if isinstance(value, bool) else as_seconds(owner, argument, value)


def _convert(value: Any) -> float:
    """Return the seconds of anything but a plain int or float. Raises: ValueError, whose message is the remedy."""
    if isinstance(value, str):
        return parse_duration(value)
    if _is_timedelta64(value):
        return _convert_timedelta64(value)
    if isinstance(value, timedelta):
        nanoseconds = value.microseconds * 1000 + getattr(value, "nanoseconds", 0)  # pandas has them
        return _int_or_float(value.days * 86_400 + value.seconds + Fraction(nanoseconds, 10**9))
    if isinstance(value, SupportsFloat) and type(value).__name__ not in ("bool", "bool_", "datetime64"):
        return float(value)  # a number of NumPy, a fraction or a Decimal
    raise ValueError(_EXAMPLES)


def _convert_timedelta64(value: Any) -> float:
    """Return the seconds of NumPy's timedelta: a count of steps, whose size is in its type, as in timedelta64[15m]."""
    match = re.search(r"\[(\d*)(\w+)\]", value.dtype.name)
    if match is None or value != value:  # only NaT, "not a time", differs from itself
        raise ValueError(_EXAMPLES)
    units_per_step = int(match[1] or 1)
    unit = "months" if match[2] == "M" else match[2]
    return _int_or_float(int(value.astype("int64")) * units_per_step * _seconds_per_unit("", unit))


def _split_text(text: str) -> list[tuple[str, str]]:
    """Return the (number, unit) pairs of text such as "1h 30min"."""
    if not re.fullmatch(f"(?:{_NUMBER_AND_UNIT})+", text):
        raise ValueError(_EXAMPLES)
    return re.findall(_NUMBER_AND_UNIT, text)


def _split_iso_text(text: str) -> list[tuple[str, str]]:
    """Return the (number, unit) pairs of an ISO 8601 duration such as "PT1H30M"."""
    if re.match(rf"P{_NUMBER}[YM]", text):
        raise ValueError(f'{_NO_FIXED_LENGTH}; minutes are written like "PT5M"')
    match = re.fullmatch(_ISO_8601, text)
    if match is None or not any(match.groups()):
        raise ValueError(_EXAMPLES)
    return [(number, unit) for number, unit in zip(match.groups(), "wdhms", strict=True) if number]


def _seconds_per_unit(number: str, name: str) -> Fraction:
    """Return the length of the unit `name`. `number` is only quoted in an error message. Raises: ValueError."""
    if name == "M":
        raise ValueError(
            f'M may mean minutes or months; write "{number}min" for minutes, or days for months; '
            f'for windows of a month, use the size sw.Calendar("month")'
        )
    if name in _PANDAS_CALENDAR_UNITS or name.lower() in _CALENDAR_UNITS:
        raise ValueError(_NO_FIXED_LENGTH)
    if name.lower() not in _SECONDS_BY_UNIT:
        raise ValueError(f"the unit {show(name, 20)} is unknown; use ms, s, min, h, d or w")
    return _SECONDS_BY_UNIT[name.lower()]


def _int_or_float(seconds: Fraction) -> float:
    return int(seconds) if seconds.denominator == 1 else float(seconds)


def _is_timedelta64(value: object) -> bool:
    """Return whether the value is a timedelta of NumPy, without importing NumPy."""
    return type(value).__name__ == "timedelta64"
