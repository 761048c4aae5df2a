"""Read a duration wherever seconds go: a number, text such as "5min", or a timedelta."""

from __future__ import annotations

import re
from datetime import timedelta
from fractions import Fraction
from math import inf
from typing import Any, SupportsFloat, TypeVar

from streamweave_lab.errors import GraphError
from streamweave_lab.showing import show

T = TypeVar("T")

Duration = float | str | timedelta
"""A number of seconds, text such as "5min", "1h30m" or "PT5M", or a timedelta of Python, pandas or NumPy."""

Seconds = float | Any
"""The type of an attribute that may be set to any duration, and that has a number of seconds when it is read."""

_UNITS: dict[str, Fraction] = {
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
_CALENDAR = frozenset(["mo", "mon", "month", "months", "q", "quarter", "quarters", "y", "yr", "yrs", "year", "years"])
_CALENDAR_OF_PANDAS = frozenset(["MS", "ME", "QS", "QE", "YS", "YE"])
_LONGEST_TEXT = 100

_NUMBER = r"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)"
_PART = rf"{_NUMBER}\s*([^\W\d_]+)\s*"
_ISO = rf"P(?:{_NUMBER}W)?(?:{_NUMBER}D)?(?:T(?=.)(?:{_NUMBER}H)?(?:{_NUMBER}M)?(?:{_NUMBER}S)?)?"

_EXAMPLES = 'write a number of seconds, or text such as "500ms", "5min", "1h30m" or "2 days"'
_NO_FIXED_LENGTH = (
    'months and years have no fixed length, so write days, such as "30d"; '
    'for windows, use the size sw.Calendar("month"), "quarter" or "year"'
)


class NotSecondsError(GraphError, ValueError, TypeError):
    """An argument that must be a duration is something else, or is out of range."""


def as_seconds(owner: object, argument: str, value: Any) -> float:
    """Return a duration in seconds. Whole seconds of a text or timedelta are an int, as if they were written so.

    Raises: NotSecondsError, which names the owner, the argument, the value, and what to write instead.
    """
    if type(value) in (int, float):
        number: float = value
        return number
    try:
        return _seconds_in(value)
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
    seconds = value if isinstance(value, bool) else as_seconds(owner, argument, value)
    if not seconds >= 0:
        problem = "negative" if seconds < 0 else "NaN"
        raise NotSecondsError(f"{owner}: {argument} cannot be {problem}; give 0 seconds or more, not {show(value, 80)}")
    return seconds


def seconds_above_zero(owner: object, argument: str, value: Any) -> float:
    """Return a duration in seconds. It is finite and more than 0. Raises: NotSecondsError."""
    seconds = value if isinstance(value, bool) else as_seconds(owner, argument, value)
    if not 0 < seconds < inf:
        raise NotSecondsError(f"{owner}: {argument} must be more than 0 seconds and finite, not {show(value, 80)}")
    return seconds


def parse_duration(text: str) -> float:
    """Return the seconds that text such as "5min" stands for. Raises: ValueError, whose message is the remedy."""
    text = text.strip()
    sign, rest = (-1, text[1:]) if text.startswith("-") else (1, text.removeprefix("+"))
    if len(rest) > _LONGEST_TEXT:
        raise ValueError(_EXAMPLES)
    if re.fullmatch(_NUMBER, rest):
        raise ValueError(f'it has no unit, so write "{text}s" or the number {text}')
    parts = _iso_parts(rest.upper()) if rest[:1] in ("P", "p") else _parts(rest)
    return _plain(sign * sum((Fraction(number) * _unit(number, unit) for number, unit in parts), Fraction()))


def _seconds_in(value: Any) -> float:
    if isinstance(value, str):
        return parse_duration(value)
    if _is_timedelta64(value):  # it counts as a whole number, of any unit
        found = re.search(r"\[(\d*)(\w+)\]", value.dtype.name)
        if found is None or value != value:
            raise ValueError(_EXAMPLES)
        step, unit = int(found[1] or 1), "months" if found[2] == "M" else found[2]
        return _plain(int(value.astype("int64")) * step * _unit("", unit))
    if isinstance(value, timedelta):
        nanoseconds = value.microseconds * 1000 + getattr(value, "nanoseconds", 0)  # pandas has them
        return _plain(value.days * 86_400 + value.seconds + Fraction(nanoseconds, 10**9))
    if isinstance(value, SupportsFloat) and type(value).__name__ not in ("bool", "bool_", "datetime64"):
        return float(value)  # a number of NumPy, a fraction or a Decimal
    raise ValueError(_EXAMPLES)


def _parts(text: str) -> list[tuple[str, str]]:
    if not re.fullmatch(f"(?:{_PART})+", text):
        raise ValueError(_EXAMPLES)
    return re.findall(_PART, text)


def _iso_parts(text: str) -> list[tuple[str, str]]:
    if re.match(rf"P{_NUMBER}[YM]", text):
        raise ValueError(f'{_NO_FIXED_LENGTH}; minutes are written like "PT5M"')
    found = re.fullmatch(_ISO, text)
    if found is None or not any(found.groups()):
        raise ValueError(_EXAMPLES)
    return [(number, unit) for number, unit in zip(found.groups(), "wdhms", strict=True) if number]


def _unit(number: str, name: str) -> Fraction:
    if name == "M":
        raise ValueError(
            f'M may mean minutes or months; write "{number}min" for minutes, or days for months; '
            f'for windows of a month, use the size sw.Calendar("month")'
        )
    if name in _CALENDAR_OF_PANDAS or name.lower() in _CALENDAR:
        raise ValueError(_NO_FIXED_LENGTH)
    if name.lower() not in _UNITS:
        raise ValueError(f"the unit {show(name, 20)} is unknown; use ms, s, min, h, d or w")
    return _UNITS[name.lower()]


def _plain(seconds: Fraction) -> float:
    return int(seconds) if seconds.denominator == 1 else float(seconds)


def _is_timedelta64(value: object) -> bool:
    return type(value).__name__ == "timedelta64"


__all__ = [
    "Duration",
    "NotSecondsError",
    "Seconds",
    "as_seconds",
    "parse_duration",
    "seconds_above_zero",
    "seconds_from_zero",
    "seconds_if_duration",
]
