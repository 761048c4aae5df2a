"""Read and write times as text. A format is one of Python's, with the usual directives that Polars has besides."""

# ruff: noqa: A002 - Polars calls the parameter `format`

from __future__ import annotations

import re
from datetime import date, datetime
from functools import lru_cache, partial
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.date_formats import check_date_format
from streamweave_lab.graph.values.dates import as_datetime, convert_time_zone, day_of, replace_time_zone
from streamweave_lab.graph.values.texts import as_text
from streamweave_lab.graph.values.time_parser import DIRECTIVE, ZoneNameError, parse_time, spelt_out
from streamweave_lab.helpers.clock import NAIVE_EPOCH
from streamweave_lab.helpers.showing import show


def as_text_or_time(value: Any) -> str | date:
    """Return a text, or a time that the source has read already. Raises: TypeError for any other value."""
    if type(value) is int:  # a source that guesses types reads 20240301 as a number
        return str(value)
    return value if isinstance(value, date) else as_text(value)


def strftime(value: date, format: str) -> str:
    """Return a time as text."""
    moment = as_datetime(value)
    return moment.strftime(DIRECTIVE.sub(partial(_filled_in, moment), spelt_out(format)))


def _filled_in(moment: datetime, match: re.Match[str]) -> str:
    """Return the text for a directive that Python lacks, and any other directive as it is."""
    directive = match[1]
    if len(directive) == 1:
        return match[0]
    if directive.endswith("z"):
        return (offset := moment.strftime("%z")) and f"{offset[:3]}:{offset[3:5]}"
    if directive.startswith("-"):
        return str(int(moment.strftime(f"%{directive[1]}")))
    digits = f"{moment.microsecond:06}{getattr(moment, 'nanosecond', 0):03}"
    if directive == ".f":
        return re.sub(r"\.?(000)*$", "", f".{digits}")
    return directive[:-2] + digits[: int(directive[-2])]


@lru_cache(maxsize=256)
def _check(format: str | None, zone: str | None) -> None:
    """Raise ValueError for a format that a source would refuse too."""
    try:
        check_date_format("", format, reads_event_time=False, zone=zone, takes_excel=False)
    except GraphError as error:
        raise ValueError(str(error).removeprefix(": ").replace("date_format=", "format=")) from None


def _parsed(value: str | date, format: str | None, zone: str | None, *, strict: bool) -> date | None:
    _check(format, zone)
    if isinstance(value, date):
        return value
    try:
        return parse_time(value, format)
    except ZoneNameError as error:  # all texts of that zone would go missing
        raise ValueError(f"{show(value, 80)} {error}") from None
    except ValueError:
        if not (strict and value.strip()):
            return None
    problem = 'is not ISO text; give a format such as "%d/%m/%Y"' if format is None else "does not fit; change format"
    raise ValueError(f"{show(value, 80)} {problem}, or give strict=False for a missing value")


def to_date(value: str | date, format: str | None = None, strict: bool = True) -> date | None:
    """Return the date that a text shows; None if it is blank. Raises: ValueError."""
    return (moment := _parsed(value, format, None, strict=strict)) and day_of(moment)


def to_datetime(
    value: str | date,
    format: str | None = None,
    time_zone: str | None = None,
    strict: bool = True,
    ambiguous: str = "raise",
) -> datetime | None:
    """Return the time that a text shows; None if it is blank. Raises: ValueError."""
    if (moment := _parsed(value, format, time_zone, strict=strict)) is None:
        replace_time_zone(NAIVE_EPOCH, time_zone, ambiguous, "null")  # wrong arguments are refused for a blank text too
        return None
    if as_datetime(moment).tzinfo is None:
        return replace_time_zone(moment, time_zone, ambiguous)
    return convert_time_zone(moment, time_zone or "UTC")
