"""Recognise event times that are dates written as numbers, such as 20240301 or Excel's 45352, and not seconds.

A number from `time=` always counts as seconds since 1970, so such dates would silently all land in 1970. The engine
passes the first event times of a source to `likely_format`, and warns with `date_advice` if it finds a format.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from streamweave_lab.graph.values.node_warnings import quoted
from streamweave_lab.graph.values.time_parser import parse_time
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import DAY

EXCEL = "excel"
"""The `date_format` of Excel's serial dates, which count days since 1899-12-30."""

_FORMATS = {4: "%Y", 6: "%Y%m", 8: "%Y%m%d", 10: "%Y%m%d%H", 12: "%Y%m%d%H%M", 14: "%Y%m%d%H%M%S"}
"""The date format by the number of digits."""
_AMBIGUOUS_FORMATS = ("%Y", "%Y%m")
"""Counters reach such numbers too, so these formats are only reported if something else hints at dates."""
_YEARS = range(1900, 2100)
# The serial numbers that Excel has for 1 January of these years.
_EXCEL_1970 = 25_569
_EXCEL_2010 = 40_179
_EXCEL_2100 = 73_051
_DATE_WORDS = frozenset({"date", "datetime", "day", "month", "year", "period", "datum", "tag", "fecha", "jour"})
_COUNTER_WORDS = frozenset({"t", "s", "sec", "secs", "second", "seconds", "elapsed", "tick", "n", "i", "id"})


def digits_format(number: float) -> str | None:
    """Return the format, such as "%Y%m%d", in which the digits of a number are a likely date; None if there is none."""
    if number % 1 or not 0 < number < 10 ** max(_FORMATS):
        return None
    digits = str(int(number))
    date_format = _FORMATS.get(len(digits))
    if date_format is None or int(digits[:4]) not in _YEARS:
        return None
    if date_format == "%Y%m%d%H" and number < SYSTEM_CLOCK.wall() + DAY:
        return None  # from 2030 on, real seconds since 1970 have such digits
    try:
        is_date = parse_time(digits, date_format).strftime(date_format) == digits
    except ValueError:
        return None
    return date_format if is_date else None


def likely_format(numbers: Sequence[float], field: str, *, expects_dates: bool) -> tuple[str, float] | None:
    """Return the date format that the first event times of a source seem to have, and one of them as an example.

    Return None if they look like seconds. Small numbers may well be seconds, so they need a further hint: a word such
    as "date" in the name of the `field`, or that the source `expects_dates`.
    """
    words = {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+", field)}  # of snake_case or camelCase
    is_named_like_counter = bool(words & _COUNTER_WORDS) or words >= {"time", "of", "day"}
    may_be_counter = is_named_like_counter and not expects_dates
    has_date_hint = expects_dates or (bool(words & _DATE_WORDS) and not may_be_counter)
    formats = [digits_format(number) for number in numbers]
    for date_format, number in zip(formats, numbers, strict=True):
        is_majority = 2 * formats.count(date_format) > len(formats)  # a few may stand for "unknown", as 99999999 does
        if date_format is not None and is_majority and (has_date_hint or date_format not in _AMBIGUOUS_FORMATS):
            return date_format, number
    # Without a hint, only the Excel dates from 2010 until a year from now are likely enough.
    if has_date_hint:
        first, last = _EXCEL_1970, float(_EXCEL_2100)
    else:
        first, last = _EXCEL_2010, _EXCEL_1970 + SYSTEM_CLOCK.wall() / DAY + 366
    if not may_be_counter and all(first <= number <= last for number in numbers):
        return EXCEL, numbers[0]
    return None


def date_advice(date_format: str, number: float, field: str, *, takes_format: bool) -> str:
    """Return the sentences of a warning about such dates. A source that `takes_format` has `date_format=`."""
    column = f'sw.col("{field}")'
    if takes_format:
        remedy = f'date_format="{date_format}" and a zone='
    elif date_format == EXCEL:
        remedy = f"time=({column} - {_EXCEL_1970}) * {DAY}"
    elif date_format == "%Y%m%d":
        remedy = f"time={column}.cast(date) and a zone="
    else:
        remedy = f'time=lambda row: datetime.strptime(str(int(row["{field}"])), "{date_format}") and a zone='
    kind = "Excel's serial dates" if date_format == EXCEL else "dates"
    year = 1970 + int(number / DAY / 365.2425)
    example = quoted(f", so {number:.15g} is in the year {year}", instead="")
    return (
        f"the numbers in {field!r} look like {kind}, but they count as seconds since 1970{example}. "
        f"To read them as dates, give {remedy}; if they are seconds, give time={column}.cast(float)"
    )
