"""Read and write times as text. A format is one of Python's, with the usual directives that Polars has besides."""

# ruff: noqa: A001, A002 - Polars calls the parameter `format`

from __future__ import annotations

import re
from contextlib import suppress
from datetime import date, datetime
from functools import lru_cache, partial
from typing import Any

from streamweave_lab.clock import NAIVE_EPOCH
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.date_formats import check_date_format
from streamweave_lab.graph.items.event_time import from_iso
from streamweave_lab.graph.values.dates import as_datetime, convert_time_zone, day_of, replace_time_zone
from streamweave_lab.graph.values.texts import as_text
from streamweave_lab.showing import show

DIRECTIVE = re.compile(r"%(\.?[369]?f|:z|-[dmHIMSj]|.?)", re.DOTALL)
_PORTABLE = frozenset("aAbBcdfGHIjmMpSuUVwWxXyYzZ%")
"""The last letters of the directives that Python has on every system."""
_SHORT_FORMS = {"F": "%Y-%m-%d", "T": "%H:%M:%S", "R": "%H:%M", "D": "%m/%d/%y", "+": "%Y-%m-%dT%H:%M:%S%.f%:z"}

strptime = lru_cache(maxsize=1024)(datetime.strptime)  # it is slow, and the lines of a log repeat their times


def as_text_or_time(value: Any) -> str | date:
    """Return a text, or a time that the source has read already. Raises: TypeError for any other value."""
    if type(value) is int:  # a source that guesses types reads 20240301 as a number
        return str(value)
    return value if isinstance(value, date) else as_text(value)


@lru_cache(maxsize=256)
def spelt_out(format: str) -> str:
    """Return a format without short forms such as %F. Raises: ValueError for an unknown directive."""
    if not isinstance(format, str) or "%" not in format:
        raise ValueError('format must be like "%d/%m/%Y %H:%M"')
    format = DIRECTIVE.sub(lambda match: _SHORT_FORMS.get(match[1], match[0]), format)
    if unknown := [each for each in DIRECTIVE.findall(format) if each[-1:] not in _PORTABLE]:
        raise ValueError(f"the directive %{unknown[0]} is unknown; use those of Python's strftime, and %% for a %")
    return format


def strftime(value: date, format: str) -> str:
    """Return a time as text."""
    moment = as_datetime(value)
    return moment.strftime(DIRECTIVE.sub(partial(_filled_in, moment), spelt_out(format)))


def _filled_in(moment: datetime, match: re.Match[str]) -> str:
    """Return the text for a directive that Python lacks, and any other directive as it is."""
    directive = match[1]
    if len(directive) == 1:
        return match[0]
    if directive == ":z":
        return (offset := moment.strftime("%z")) and f"{offset[:3]}:{offset[3:5]}"
    if directive.startswith("-"):
        return str(int(moment.strftime(f"%{directive[1]}")))
    digits = f"{moment.microsecond:06}{getattr(moment, 'nanosecond', 0):03}"
    if directive == ".f":
        return re.sub(r"\.?(000)*$", "", f".{digits}")
    return directive[:-2] + digits[: int(directive[-2])]


@lru_cache(maxsize=256)
def formats_for_strptime(format: str) -> tuple[str, ...]:
    """Return the formats to try: two if the fraction is optional. Raises: ValueError if times would be wrong."""

    def plain(match: re.Match[str], fraction: str) -> str:
        return fraction if match[1].startswith(".") else f"%{match[1][-1]}"

    formats = [DIRECTIVE.sub(partial(plain, fraction=each), spelt_out(format)) for each in (".%f", "")]
    try:
        check_date_format("", formats[0], reads_event_time=False, zone=None)
    except GraphError as error:
        raise ValueError(str(error).removeprefix(": date_")) from None
    return tuple(dict.fromkeys(formats))


def _parsed(value: str | date, format: str | None, *, strict: bool) -> date | None:
    formats = (None,) if format is None else formats_for_strptime(format)
    if isinstance(value, date):
        return value
    text = value.strip()
    for each in formats:
        with suppress(ValueError):
            return from_iso(text) if each is None else strptime(text, each)
    if text and strict:
        problem = (
            'is not ISO text; give a format such as "%d/%m/%Y"' if format is None else "does not fit; change format"
        )
        raise ValueError(f"{show(value, 80)} {problem}, or give strict=False for a missing value")
    return None


def to_date(value: str | date, format: str | None = None, strict: bool = True) -> date | None:
    """Return the date that a text shows; None if it is blank. Raises: ValueError."""
    return (moment := _parsed(value, format, strict=strict)) and day_of(moment)


def to_datetime(
    value: str | date,
    format: str | None = None,
    time_zone: str | None = None,
    strict: bool = True,
    ambiguous: str = "raise",
) -> datetime | None:
    """Return the time that a text shows; None if it is blank. Raises: ValueError."""
    if (moment := _parsed(value, format, strict=strict)) is None:
        replace_time_zone(NAIVE_EPOCH, time_zone, ambiguous, "null")  # wrong arguments are refused for a blank text too
        return None
    if as_datetime(moment).tzinfo is None:
        return replace_time_zone(moment, time_zone, ambiguous)
    return convert_time_zone(moment, time_zone or "UTC")
