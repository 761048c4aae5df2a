"""Recognise event times that are dates written as numbers, such as 20240301 or Excel's 45352, and not seconds."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime

from streamweave_lab.clock import SYSTEM_CLOCK

EXCEL = "excel"
"""The `date_format` of Excel's serial dates, which count days since 1899-12-30."""

_FORMATS = {4: "%Y", 6: "%Y%m", 8: "%Y%m%d", 10: "%Y%m%d%H", 12: "%Y%m%d%H%M", 14: "%Y%m%d%H%M%S"}
"""By the number of digits."""
_NEED_A_SIGN = ("%Y", "%Y%m")
"""Counters pass these numbers too."""
_YEARS = range(1900, 2100)
_DAY = 86_400
_EXCEL_1970, _EXCEL_2010, _EXCEL_2100 = 25_569, 40_179, 73_051
_DATE_WORDS = frozenset({"date", "datetime", "day", "month", "year", "period", "datum", "tag", "fecha", "jour"})
_COUNTER_WORDS = frozenset({"t", "s", "sec", "secs", "second", "seconds", "elapsed", "tick", "n", "i", "id"})


def digits_format(number: float) -> str | None:
    """Return the format, such as "%Y%m%d", in which the digits of a number are a likely date; None if there is none."""
    if number % 1 or not 0 < number < 10 ** max(_FORMATS):
        return None
    digits = str(int(number))
    form = _FORMATS.get(len(digits))
    if form is None or int(digits[:4]) not in _YEARS:
        return None
    if form == "%Y%m%d%H" and number < SYSTEM_CLOCK.wall() + _DAY:  # from 2030 on, real seconds have such digits
        return None
    try:
        is_date = datetime.strptime(digits, form).strftime(form) == digits
    except ValueError:
        return None
    return form if is_date else None


def likely_format(numbers: Sequence[float], field: str, *, expects_dates: bool) -> tuple[str, float] | None:
    """Return the date format that the first event times of a source seem to have, and one of them as an example.

    Small numbers may well be seconds. They need a sign: the name of the `field`, or that the source `expects_dates`.
    """
    words = {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+", field)}
    may_count = bool(words & _COUNTER_WORDS or words >= {"time", "of", "day"}) and not expects_dates
    has_sign = expects_dates or (bool(words & _DATE_WORDS) and not may_count)
    forms = [digits_format(number) for number in numbers]
    for form, number in zip(forms, numbers, strict=True):
        is_common = 2 * forms.count(form) > len(forms)  # a few may stand for "unknown", as 99999999 does
        if form is not None and is_common and (has_sign or form not in _NEED_A_SIGN):
            return form, number
    if has_sign:
        first, last = _EXCEL_1970, float(_EXCEL_2100)
    else:
        first, last = _EXCEL_2010, _EXCEL_1970 + SYSTEM_CLOCK.wall() / _DAY + 366
    if not may_count and all(first <= number <= last for number in numbers):
        return EXCEL, numbers[0]
    return None


def date_advice(form: str, number: float, field: str, *, takes_format: bool) -> str:
    """Return the sentences of a warning about such dates. A source that `takes_format` has `date_format=`."""
    column = f'sw.col("{field}")'
    if takes_format:
        remedy = f'date_format="{form}" and a zone='
    elif form == EXCEL:
        remedy = f"time=({column} - {_EXCEL_1970}) * {_DAY}"
    elif form == "%Y%m%d":
        remedy = f"time={column}.cast(date) and a zone="
    else:
        remedy = f'time=lambda row: datetime.strptime(str(int(row["{field}"])), "{form}") and a zone='
    kind = "Excel's serial dates" if form == EXCEL else "dates"
    year = 1970 + int(number / _DAY / 365.2425)
    return (
        f"the numbers in {field!r} look like {kind}, but they count as seconds since 1970, so {number:.15g} is in the "
        f"year {year}. To read them as dates, give {remedy}; if they are seconds, give time={column}.cast(float)"
    )
