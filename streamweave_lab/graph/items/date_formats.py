"""Check a `date_format=`. strptime takes many formats from which it gets wrong times without an error.

It ignores %p beside %H, reads the month in "%Y-%M-%d" as minutes, and takes January for a month that is not given.
Every node that has a `date_format=` calls `check_date_format` when it is made. Errors about an unrecognised
date call `format_advice`, which finds the formats that read it.
"""

from __future__ import annotations

import re
import warnings
from contextlib import suppress

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.number_dates import EXCEL
from streamweave_lab.graph.values.time_parser import parse_time, plain_formats
from streamweave_lab.helpers.showing import show

NO_YEAR = (
    "has no year, so all times would be in 1900; add %Y, and the year to the value, as in "
    'time=lambda row: "2024 " + row["at"] of a SetTime. For a syslog, sw.connectors.Syslog finds the years'
)
_USUAL = "%Y-%m-%d %H:%M:%S"
_PERCENT = "\0"
"""Stands for "%%" during the check, so that each other % begins a directive."""
_SLIPS = (
    (r"(%[HI][:.]?)%m(?!\W?%d)", r"\1%M", "%m is the month, and %M the minute"),
    (r"^(?!.*%[mbBj])((?:.*%[^HI%])?[^%]*)%M(?=[^%:]*(%[dYy]|$))", r"\1%m", "%M is the minute, and %m the month"),
    (r"^(?=.*%p)(?!.*%I)(.*)%H", r"\1%I", "%H ignores AM and PM, and %I heeds them"),
    (r"^(?!.*%p)(.*)%I", r"\1%H", "%I without %p has no afternoon, and %H counts to 23"),
)
"""Each has the pattern of a wrong directive, its correction, and the reason."""
_NEEDS = (
    ("f", "STXc", "a fraction but no seconds (%S)"),
    ("S", "MR", "seconds but no minutes (%M)"),
    ("M", "HI", "minutes but no hour (%H)"),
    ("p", "IXc", "AM or PM but no hour (%I)"),
    ("d", "mbBj", "a day but no month (%m)"),
    ("UW", "aAwudj", "a week but no weekday (%w)"),
)
"""Each has directives that mean nothing without one of some others, and the words for that."""
_LONGEST_DATE = 60
_WORDS = (
    (r"\b[a-z]{3,6}day\b", "%A"),
    (r"\b(mon|tue|wed|thu|fri|sat|sun)\b", "%a"),
    (r"january|february|march|april|june|july|august|september|october|november|december", "%B"),
    (r"jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec", "%b"),
    (r"[ap]m\b", "%p"),
    (r"\b(utc|gmt)$", "%Z"),
    (r"(?<=[-+]\d{4} )[a-z]{3,5}$", "%Z"),
    (r"(?<=\d)z$|\+\d\d:?\d\d\b", "%z"),
    (r"(:[\d.,]+ ?|\s)-\d\d:?\d\d\b", r"\1%z"),
)
"""The patterns of those parts of a date that are not plain numbers, and their directives."""
_ORDERS = ("Ymd", "dmY", "mdY", "dmy", "mdy", "ymd", "mdHMSY", "mY")
"""The usual orders of the numbers in a date. Those of the time of day follow."""
_DOUBTFUL = re.compile(
    r"\+|(?<![.,:])%f|:%M(?!:)[^%]*%S|(?<![%a-zA-Z])(?!at |[Thms]\b|[A-Z]{3,5}\b)[a-zA-Z]|%.[a-z]{2}"
)
"""In a format: an offset that is taken for seconds, or a word such as "p.m." whose meaning would be lost."""


def check_date_format(
    owner: object, date_format: object, *, reads_event_time: bool, zone: object, takes_excel: bool = True
) -> None:
    """Raise GraphError, with the right format, unless `date_format` is None or strptime gets right times from it.

    A format that `reads_event_time` must also have a year. One whose own letters say UTC gives a warning beside another
    `zone`.
    """
    if date_format is None or (takes_excel and date_format == EXCEL):
        return
    if not isinstance(date_format, str) or "%" not in date_format:
        raise GraphError(f'{owner}: date_format= must be like "%d/%m/%Y %H:%M", not {show(date_format, 80)}')
    try:
        corrected, reasons = plain_formats(date_format)[0].replace("%%", _PERCENT), []
    except ValueError as error:
        raise GraphError(f"{owner}: in date_format={date_format!r}, {error}") from None
    for pattern, correction, reason in _SLIPS:
        corrected, count = re.subn(pattern, correction, corrected)
        reasons += [reason] * bool(count)
    directives = re.findall("%(.)", corrected)
    if flaw := _flaw(directives):
        raise GraphError(f"{owner}: date_format={date_format!r} has {flaw}; write a format such as {_USUAL!r}")
    if reasons:
        raise GraphError(
            f"{owner}: date_format={date_format!r} would give wrong times: {'; '.join(reasons)}; "
            f"write {corrected.replace(_PERCENT, '%%')!r}"
        )
    if reads_event_time and not has_year(date_format):
        raise GraphError(f"{owner}: date_format= {NO_YEAR}")
    says_utc = re.search(r"(?<![%A-Za-z])(UTC|GMT)\b|(?<=%[MSf])Z", corrected) and "z" not in directives
    if says_utc and zone is not None and not is_utc(zone):
        message = f"the format {date_format!r} skips letters that mean UTC, and the zone is {zone}; write %Z for them"
        warnings.warn_explicit(message, RuntimeWarning, "streamweave_lab", 0)


def is_utc(zone: object) -> bool:
    """Return whether a zone, or its name, is a way to say UTC."""
    return re.fullmatch(r"(?i)(etc/)?(utc|gmt|z)|\+00:?(00)?", str(zone)) is not None


def has_year(date_format: str) -> bool:
    """Return whether a valid format reads a year."""
    return not set("YyGcx").isdisjoint(re.findall("%(.)", plain_formats(date_format)[0]))


def format_advice(text: str) -> str:
    """Return the words for the `date_format=` that reads a text. If it has several meanings, all are offered."""
    formats = _formats_of(text.strip()) if len(text) <= _LONGEST_DATE else []
    if not formats:
        return "a date_format= that fits it, in the notation of strptime"
    advice = f"date_format={' or '.join(map(repr, formats))}"
    zone = re.search(r"\b[A-Z]{3,5}\b(?!%z)", formats[0])  # strptime only skips these letters
    return f"{advice} (with the zone= that {zone[0]} stands for)" if zone else advice


def _formats_of(text: str) -> list[str]:
    """Return the usual formats in which a text is a date with a year."""
    shape = text.replace("%", "%%")
    for pattern, directive in _WORDS:
        shape = re.sub(pattern, directive, shape, count=1, flags=re.IGNORECASE)
    numbers = re.findall(r"\d+", shape)
    first, *separators = re.split(r"\d+", shape)
    formats = []
    for order in _ORDERS:
        letters = order.replace("m", "") if "%b" in shape.lower() else order
        letters += "HMSf" if len(order) == 3 else ""
        by_letter = dict(zip(letters, numbers, strict=False))
        # Two numbers such as 10:30 are hardly a year and a month.
        has_short_year = len(by_letter.get("y", "")) == 2 and "d" in by_letter and ":" not in separators[:2]
        if len(by_letter) == len(numbers) and (has_short_year or len(by_letter.get("Y", "")) == 4):
            found = first + "".join(map("%{}{}".format, letters, separators))
            found = found.replace("%H", "%I") if "%p" in found else found
            with suppress(ValueError, GraphError):
                parse_time(text, found)
                check_date_format(None, found, reads_event_time=True, zone=None)
                formats.append(found)
    return [each for each in dict.fromkeys(formats) if not _DOUBTFUL.search(each)]


def _flaw(directives: list[str]) -> str | None:
    """Return the words for a directive that is there twice, or that lacks another one; None if there is none."""
    given = set(directives)
    flaws = [f"%{each} twice" for each in directives if directives.count(each) > 1]
    flaws += [words for some, needed, words in _NEEDS if given & set(some) and not given & set(needed)]
    return flaws[0] if flaws else None
