"""Read the dates of HTTP headers, and how long a server asks to wait."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC
from email.utils import parsedate_to_datetime

from streamweave_lab.clock import SYSTEM_CLOCK


def seconds_of(date: str | None) -> float | None:
    """Return an HTTP date in seconds since 1970; None if the text is not a date."""
    with suppress(ValueError, OverflowError):
        moment = parsedate_to_datetime(date or "")
        return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
    return None


def retry_after(headers: Mapping[str, str]) -> float:
    """Return the seconds that Retry-After asks for, as a number or a date; 0 if it asks for none."""
    asked = headers.get("Retry-After", "").strip()
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", asked):
        return float(asked)
    then = seconds_of(asked)  # by the server's clock, which may differ from ours
    return 0.0 if then is None else max(0.0, then - (seconds_of(headers.get("Date")) or SYSTEM_CLOCK.wall()))


__all__ = ["retry_after", "seconds_of"]
