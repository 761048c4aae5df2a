"""Read times from text. Sources, `time=`, SetTime, expressions and comparisons all do that with these functions.

Python's own parsers give wrong times without an error. `fromisoformat` reads 10.30 as ten o'clock and 0.3 seconds, and
`strptime` skips the name of a zone. The message of a ValueError lacks its subject, which the caller puts in front.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import UTC, datetime, time, tzinfo
from functools import lru_cache

DIRECTIVE = re.compile(r"%(\.?[369]?f|[:#]z|-[dmHIMSj]|.?)", re.DOTALL)
_PORTABLE = frozenset("aAbBcdfGHIjmMpSuUVwWxXyYzZ%")
"""The last letters of the directives that Python has on every system."""
_SHORT_FORMS = {"F": "%Y-%m-%d", "T": "%H:%M:%S", "R": "%H:%M", "D": "%m/%d/%y", "+": "%Y-%m-%dT%H:%M:%S%.f%:z"}
_PADDED = {"e": "%d", "k": "%H", "l": "%I"}
"""Directives for numbers with a space in front, which strptime reads like those with a zero."""
_UTC_NAMES = ("UTC", "GMT", "UT", "Z")
"""Other letters have several meanings: IST is a zone of India, of Ireland and of Israel."""
_MOST_WORDS = 8
"""No date has more."""

# These patterns are compiled on first use, which keeps the import quick.
ISO_DAY = r"\d{4}(?:-\d\d-\d\d|\d{4}|-?W\d\d-?\d)"
ISO_CLOCK = r"\d\d(?:(?P<colon>:?)\d\d(?:(?P=colon)\d\d(?:[.,]\d+)?)?)?(?: ?(?:Z|[-+]\d\d(?::?[0-5]\d){0,2}))?"
_ISO = rf"\d{{4}}-?W\d\d|{ISO_DAY}(?:(?:[^\d+-]|-(?=\d\d:\d\d:)){ISO_CLOCK})?"
SPAN = r"\d\d:\d\d ?-\d\d:\d\d$"
"""Such as 10:00-11:00, which could also be a time with an offset."""
_MONTHS = "january february march april may june july august september october november december".split()  # noqa: SIM905 - one line
_MONTH_NUMBERS = {name[:length]: number for number, name in enumerate(_MONTHS, 1) for length in (3, 9)} | {"sept": 9}
"""By short name, such as "jan", and by full name, which has at most 9 letters."""
_MONTH = rf"(?P<month>{'|'.join(_MONTH_NUMBERS)})\.?"
_DAY = r"(?P<day>\d\d?)(?:st|nd|rd|th|\.)?"
_CLEAR_DATES = [  # each may have a weekday before it, and a time of day after it
    rf"(?ai)(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?{date}(?:(?:,? +| at |[T:])(?P<clock>\d\d?:\d\d.*))?"
    for date in (
        r"(?P<year>\d{4})(?P<mark>[-./])(?P<month>\d\d?)(?P=mark)(?P<day>\d\d?)",  # 2026/3/1
        rf"{_DAY}[-/ ]?{_MONTH},?[-/ ]?(?P<year>\d{{4}}|\d\d)",  # 1 Mar 2026, 01-Mar-26
        rf"{_MONTH}[-/ ]+{_DAY}(?:, ?|[-/ ])(?P<year>\d{{4}})",  # March 1st, 2026
        rf"(?P<year>\d{{4}})[-/ ]{_MONTH}[-/ ]{_DAY}",  # 2026-Mar-01
    )
]


class ZoneNameError(ValueError):
    """A text fits its format, but names a zone by letters that have several meanings."""


def from_iso(text: str) -> datetime:
    """Return the time that ISO 8601 text stands for. Digits beyond the microsecond are cut. Raises: ValueError."""
    has_seconds = text[16:17] == ":" and text[10] in "T " and (text[-3] != ":" or text[-2] < "6")
    if not has_seconds and not re.fullmatch(_ISO, text, re.ASCII):  # most texts have them, and the pattern is slow
        raise ValueError("is not ISO text")
    return datetime.fromisoformat(text)


def clear_date_in(text: str) -> re.Match[str] | None:
    """Return the parts of a text that begins with the year or has the month's name; None for any other text."""
    return next(filter(None, (re.fullmatch(pattern, text) for pattern in _CLEAR_DATES)), None)


def parse_time(text: str, date_format: str | None = None) -> datetime:
    """Return the time that a text shows. Raises: ValueError.

    Without a format, the text must have only one meaning: it is ISO 8601, begins with the year, or names the month.
    """
    text = text.strip()
    if date_format is not None:
        return _in_format(text, date_format)
    try:
        return from_iso(text)
    except ValueError:
        if (match := clear_date_in(text)) is None:
            raise ValueError("is not a date in a known form") from None
    year, month = int(match["year"]), _MONTH_NUMBERS.get(match["month"].lower()) or int(match["month"])
    if len(match["year"]) == 2:
        year += 2000 if year < 69 else 1900  # as %y does
    return datetime.combine(datetime(year, month, int(match["day"])), parse_clock(match["clock"] or "00:00"))


def parse_clock(text: str) -> time:
    """Return a time of day such as 17:05:30, 5:05 PM or 12:00 GMT. Raises: ValueError."""
    if text[1:2] == ":":  # an hour of one digit
        text = "0" + text
    text = text.upper().replace(" UTC", "Z").replace(" GMT", "Z")
    digits = text[:-2].strip() if text.endswith(("AM", "PM")) else text
    if re.fullmatch(f"(?!{SPAN})T?{ISO_CLOCK}", digits, re.ASCII):
        with suppress(ValueError):
            clock = time.fromisoformat(digits)
            if digits == text:  # without AM or PM
                return clock
            if clock.hour <= 12:
                return clock.replace(hour=clock.hour % 12 + (12 if text.endswith("PM") else 0))
    raise ValueError("is not a time of day")


@lru_cache(maxsize=256)
def spelt_out(date_format: str) -> str:
    """Return a format without short forms such as %F. Raises: ValueError for an unknown directive."""
    if not isinstance(date_format, str) or "%" not in date_format:
        raise ValueError('format must be like "%d/%m/%Y %H:%M"')
    date_format = DIRECTIVE.sub(lambda match: _SHORT_FORMS.get(match[1], match[0]), date_format)
    if unknown := [each for each in DIRECTIVE.findall(date_format) if each[-1:] not in _PORTABLE]:
        remedy = "sw.from_epoch(…)" if unknown[0] == "s" else "those of Python's strftime, and %% for a %"
        raise ValueError(f"the directive %{unknown[0]} is unknown; use {remedy}")
    return date_format


@lru_cache(maxsize=256)
def plain_formats(date_format: str) -> tuple[str, ...]:
    """Return a format in Python's directives: twice if the fraction is optional. Raises: as `spelt_out`."""
    whole = spelt_out(DIRECTIVE.sub(lambda match: _PADDED.get(match[1], match[0]), date_format))
    plain = DIRECTIVE.sub(lambda match: "\0" if match[1].startswith(".") else f"%{match[1][-1]}", whole)
    return tuple(dict.fromkeys(plain.replace("\0", fraction) for fraction in (".%f", "")))


@lru_cache(maxsize=1024)  # strptime is slow, and the lines of a log repeat their times
def _in_format(text: str, date_format: str) -> datetime:
    nanoseconds = r"(?<=\d{6})\d{3}(?!\d)" if "%9f" in date_format else r"(?<=\d[.,:]\d{6})\d+"
    for each in plain_formats(date_format):
        mended = re.sub(nanoseconds, "", text) if "%f" in each else text
        mended = re.sub(r"[-+]\d\d$", r"\g<0>00", mended) if each.endswith("%z") else mended  # as PostgreSQL writes it
        for variant in dict.fromkeys((text, mended)):
            if moment := _with_zone_name(variant, each):
                return moment
    raise ValueError(f"does not fit the format {date_format!r}")


def _with_zone_name(text: str, plain_format: str) -> datetime | None:
    """Return the time, or None if the text does not fit. Each of its words is tried for %Z. Raises: ZoneNameError."""
    if "%d" in plain_format and not re.search("%[YyGcx]", plain_format):  # Python 3.13 warns, and may later refuse
        text, plain_format = f"1900 {text}", f"%Y {plain_format}"
    before, has_name, after = plain_format.partition("%Z")
    last_words = re.findall(r"[A-Za-z]+(?:/[A-Z][\w+-]*)*|[-+]\d+$", text)[-_MOST_WORDS:] if has_name else [""]
    for name in reversed(last_words):
        try:
            moment = datetime.strptime(text, before + name + after)
        except ValueError:
            continue
        if not name or moment.tzinfo is not None:
            return moment
        return moment.replace(tzinfo=_zone_for(name))
    return None


def _zone_for(name: str) -> tzinfo:
    if name.upper() in _UTC_NAMES:
        return UTC
    if not name.isalpha():
        from streamweave_lab.graph.checks.zones import find_zone  # the import of zoneinfo takes milliseconds

        with suppress(ValueError):
            return find_zone(name)
    raise ZoneNameError(
        "names its zone by letters that are unknown or have several meanings; write these letters in the place of %Z, "
        'and give the zone that they stand for, such as "America/New_York"'
    )
