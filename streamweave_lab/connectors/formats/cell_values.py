"""Reads numbers, dates and truth values as people write them in tables, and refuses those that have two meanings."""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime, time, timedelta
from typing import TYPE_CHECKING

from streamweave_lab.graph.values.casting import TRUTH_WORDS

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence

MISSING = frozenset({"", "NA", "N/A", "n/a", "#N/A", "NULL", "null", "None", "\\N"})
"""The texts that stand for a missing value."""
EXCEL = "excel"
"""The `date_format` of serial dates such as 45352.5, which count the days since 1900."""

_NUMBER = {
    decimal: re.compile(
        rf"[-+]?(?=[{decimal}]?\d)(?:\d*|[1-9]\d{{0,2}}([{group} '’\xa0\u202f])(?:\d{{3}}\1{lakh})*\d{{3}})"
        rf"(?:[{decimal}]\d*)?(?:[eE][-+]?\d{{1,3}})?",
        re.ASCII,
    )
    for decimal, group, lakh in ((".", ",", r"|(?<=,)\d\d,"), (",", ".", ""))
}
_LONGEST_NUMBER = 4300
"""How many digits Python's `int` reads, because more take quadratic time."""
_TO_ASCII = str.maketrans("０１２３４５６７８９．，－−", "0123456789.,--")
_TO_ONES = str.maketrans("23456789", "1" * 8)
_NOT_FINITE = re.compile(r"[-+]?(?:nan|NaN|inf|Inf|Infinity)")
_NEGATIVE = re.compile(r"\(([\d.,][^()]*)\)|([\d.,].*)-")
"""How accountants write a negative number."""
_CODE = re.compile(r"0\d+-?|\(0\d+\)|0\d\.\d\d|\+\d{7,}|\+\d+(?: \d{3}){2,}|\d{20,}|\d+[eE]\d+")
_DOTTED_DATE = re.compile(r"\d\d?\.\d\d?\.\d{4}\b")
_LAST_ROWS = 20
"""How many rows of a sample are searched for signs of a country."""
_DATE = re.compile(r"(\d{4}|\d\d?)([-./])(\d\d?)\2(\d{4}|\d\d?)(?:,?[ T](\d\d?:\d\d.*))?", re.ASCII)
TRUTH = TRUTH_WORDS
_MONTHS = "january february march april may june july august september october november december".split()  # noqa: SIM905 - one line
_MONTH_NUMBERS = {name[:length]: number for number, name in enumerate(_MONTHS, 1) for length in (3, 9)} | {"sept": 9}
_MONTH, _DAY = rf"(?P<month>{'|'.join(_MONTH_NUMBERS)})\.?", r"(?P<day>\d\d?)(?:st|nd|rd|th|\.)?"
_DATES_IN_WORDS = [
    re.compile(
        rf"(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?{date}(?:(?:,? +| at |[T:])(?P<clock>\d\d?:\d\d.*))?",
        re.ASCII | re.IGNORECASE,
    )
    for date in (
        rf"{_DAY}[-/ ]?{_MONTH},?[-/ ]?(?P<year>\d{{4}}|\d\d)",
        rf"{_MONTH}[-/ ]+{_DAY}(?:, ?|[-/ ])(?P<year>\d{{4}})",
        rf"(?P<year>\d{{4}})[-/ ]{_MONTH}[-/ ]{_DAY}",
    )
]
_SERIAL_DATE = re.compile(r"\d{1,7}(?:[.,](\d+))?", re.ASCII)
# `fromisoformat` takes more than these two: it reads 10.30 as ten o'clock and 0.3 seconds, the zone of 2024-01-02+01:00
# as a time of day, the week 2024-W01 as its Monday, the span 10:00-11:00 as a time with a zone, and some Unix times.
_ISO_TIME = re.compile(
    r"(?!\d\d:\d\d ?-\d\d:\d\d$)\d\d(?:(:?)\d\d(?:\1\d\d(?:[.,]\d+)?)?)?(?: ?(?:Z|[-+]\d\d(?::?[0-5]\d){0,2}))?",
    re.ASCII,
)
_ISO_MOMENT = re.compile(
    rf"\d{{4}}(?:-\d\d-\d\d|\d{{4}}|-?W\d\d-?\d)(?:[Tt_ ]{_ISO_TIME.pattern}|T\d\d:\d\d-\d\d:[0-5]\d)?", re.ASCII
)
_PLAIN_MOMENTS = re.compile(r"(?:\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[-+]\d\d:[0-5]\d)?;)+", re.ASCII)


class AmbiguousError(ValueError):
    """A text may be two different numbers or dates."""


class Exact(str):
    """The text of a value that no locale has spelled, such as a number in a workbook: 1.5, or ISO 8601."""

    __slots__ = ()


def _plain(text: str, decimal: str) -> str | None:
    """Return a number as Python writes it, or None if the text is not a number with this decimal mark."""
    if len(text) > _LONGEST_NUMBER:
        return None
    found = _NUMBER[decimal].fullmatch(text := text.translate(_TO_ASCII))
    if found is None:
        if text.endswith((")", "-")) and (negative := _NEGATIVE.fullmatch(text)):
            digits = negative[1] or negative[2]
            return _plain(f"-{digits}", decimal)
        return text if _NOT_FINITE.fullmatch(text) else None
    return (text.replace(found[1], "") if found[1] else text).replace(decimal, ".")


def plain_number(text: str, decimal: str | None, *, prefer_point: bool) -> str:
    """Return a number as Python writes it. Without `decimal`, 1.234 is read only with `prefer_point`.

    Raises: ValueError if the text is not a number, or may be two different ones.
    """
    readings = {plain for mark in decimal or ".," if (plain := _plain(text, mark))}
    if len(readings) == 1:
        return readings.pop()
    if not readings:
        other = f" with decimal={decimal!r}, which was given or which other values prove" if is_number(text) else ""
        raise ValueError(f"is not a number{other}")
    if prefer_point and "." in text and (plain := _plain(text, ".")):
        return plain
    raise AmbiguousError(f"may be {' or '.join(sorted(readings))}; give decimal='.' or decimal=','")


def number_shapes(texts: Iterable[str]) -> set[str]:
    """Return the texts with 1 for each digit but 0. Few different ones remain, and numbers stay numbers."""
    return set("\0".join(texts).translate(_TO_ONES).split("\0"))


def decimal_marks(texts: Iterable[str]) -> set[str]:
    """Return the decimal marks that some of the numbers prove, and "" if one of them can have either."""
    marked = (text for text in number_shapes(texts) if "." in text or "," in text)
    fitting = {"".join(mark for mark in ".," if _plain(text, mark)) for text in marked} - {""}
    return {marks if len(marks) == 1 else "" for marks in fitting}


def is_continental(rows: Sequence[Sequence[str]]) -> bool:
    """Return whether a column has dates with dots or decimal commas, as where 1.234 is more than a thousand."""
    cells = {cell.strip() for row in rows[-_LAST_ROWS:] for cell in row}
    return any(map(_DOTTED_DATE.match, cells)) or "," in decimal_marks(cells)


def is_number(text: str) -> bool:
    """Return whether the text is a number with either decimal mark."""
    return (text.isascii() and text.isdecimal()) or bool(_plain(text, ".") or _plain(text, ","))


def is_code(text: str) -> bool:
    """Return whether digits would lose something as a number, as a postal code or a telephone number would."""
    return bool(_CODE.fullmatch(text))


def is_date(text: str) -> bool:
    """Return whether the text has the form of a date with a year of four digits or a month's name, and any time."""
    if (found := _DATE.fullmatch(text)) is None:
        return _date_in_words(text) is not None
    return (len(found[1]) == 4) != (len(found[4]) == 4)


def _date_in_words(text: str) -> re.Match[str] | None:
    for pattern in _DATES_IN_WORDS:
        if found := pattern.fullmatch(text):
            return found
    return None


def fit_format(texts: Collection[str], date_format: str, *, is_time: bool) -> bool:
    """Return whether the texts of a column are dates of this format. `is_time` says that they are event times."""
    if date_format == EXCEL:  # any number would fit
        return is_time and all(map(_SERIAL_DATE.fullmatch, texts))
    try:
        moments = {text: datetime.strptime(text, date_format) for text in texts}
    except ValueError:
        return False
    # strptime also takes the amount 202411 for a date of "%Y%m%d".
    return is_time or any(not text.isdecimal() or text == each.strftime(date_format) for text, each in moments.items())


def _from_serial(text: str) -> datetime:
    """Read a serial date of Excel. It is a whole second if its digits allow that. Raises: ValueError."""
    found = _SERIAL_DATE.fullmatch(text)
    if found is None:
        raise ValueError("is not a serial date")
    days = float(text.replace(",", "."))
    seconds, uncertainty = days * 86_400, 43_200 / 10 ** len(found[1] or "")
    seconds = round(seconds) if abs(seconds - round(seconds)) <= uncertainty else round(seconds, 3)
    first = datetime(1899, 12, 31 if days < 60 else 30)  # Excel counts a 29 February 1900
    try:
        return first + timedelta(seconds=seconds)
    except OverflowError:
        raise ValueError("is after the year 9999") from None


def is_iso(text: str) -> bool:
    """Return whether the text has the form of a date in ISO 8601, with or without a time."""
    return bool(_ISO_MOMENT.fullmatch(text))


def date_orders(texts: Iterable[str]) -> dict[str, set[bool]]:
    """Return, for each separator of dates with the year at the end, what they prove: whether the day comes first."""
    proven: dict[str, set[bool]] = {}
    for found in map(_DATE.fullmatch, texts):
        if found and len(found[1]) < len(found[4]) == 4:
            first, second, orders = int(found[1]), int(found[3]), proven.setdefault(found[2], set())
            if (first > 12) != (second > 12):
                orders.add(first > 12)
    return proven


def read_moment(text: str, date_format: str | None, day_first: bool | None) -> datetime:
    """Read a date with or without a time. ISO 8601 is always understood. Raises: ValueError."""
    if date_format:
        with suppress(ValueError):
            return _from_serial(text) if date_format == EXCEL else datetime.strptime(text, date_format)
    if _ISO_MOMENT.fullmatch(text):
        try:
            return datetime.fromisoformat(text)
        except ValueError:
            pass
    if date_format:
        raise ValueError(f"does not fit date_format={date_format!r}")
    readings = set()
    if (found := _DATE.fullmatch(text)) and is_date(text):
        first, second, last = int(found[1]), int(found[3]), int(found[4])
        orders = [(last, second, first), (last, first, second)]
        if len(found[1]) == 4:
            orders = [(first, second, last)]
        elif day_first is not None or found[2] == ".":
            orders = [orders[day_first is False]]
        for order in orders:
            with suppress(ValueError):
                readings.add(datetime.combine(datetime(*order), read_time(found[5] or "00:00")))
    elif found := _date_in_words(text):
        year, month = int(found["year"]), _MONTH_NUMBERS[found["month"].lower()]
        if len(found["year"]) == 2:
            year += 2000 if year < 69 else 1900  # as strptime does
        with suppress(ValueError):
            day = datetime(year, month, int(found["day"]))
            readings.add(datetime.combine(day, read_time(found["clock"] or "00:00")))
    if len(readings) == 1:
        return readings.pop()
    problem = "may begin with the day or with the month" if readings else "is not a date in a known form"
    raise (AmbiguousError if readings else ValueError)(f"{problem}; give date_format=, such as '%d/%m/%Y'")


def read_plain_moments(texts: Sequence[str]) -> list[datetime] | None:
    """Read many times in the most usual form of ISO 8601 at once. Return None for other forms. Raises: ValueError."""
    different = set(texts)
    if not _PLAIN_MOMENTS.fullmatch(";".join(different) + ";"):
        return None
    moments = dict(zip(different, map(datetime.fromisoformat, different), strict=True))
    return list(map(moments.__getitem__, texts))


def read_time(text: str) -> time:
    """Read a time of day such as 17:05:30 or 5:05 PM. Raises: ValueError."""
    text = ("0" + text if text[1:2] == ":" else text).upper().replace(" UTC", "Z").replace(" GMT", "Z")
    digits = text[:-2].strip() if text.endswith(("AM", "PM")) else text
    if _ISO_TIME.fullmatch(digits):
        with suppress(ValueError):
            clock = time.fromisoformat(digits)
            if digits == text:
                return clock
            if clock.hour <= 12:
                return clock.replace(hour=clock.hour % 12 + 12 * text.endswith("PM"))
    raise ValueError("is not a time of day")


def read_truth(text: str) -> bool:
    """Read true or false, yes or no, their first letters, or 1 or 0. Raises: ValueError."""
    if (truth := TRUTH.get(text.lower())) is None:
        raise ValueError("is not true or false")
    return truth
