"""Check the limits of a preview, so that every kind of run refuses them in the same words."""

from __future__ import annotations

from streamweave_lab.helpers.durations import Duration, as_seconds
from streamweave_lab.helpers.showing import show

USUAL_ITEMS = 2000
MOST_ITEMS = 100_000
USUAL_SECONDS = 10.0
MOST_SECONDS = 600.0


def checked_timeout(items: int, timeout: Duration, calls: bool) -> float:
    """Return the seconds of `timeout`. Raises: ValueError or TypeError if any of these arguments is wrong."""
    if type(items) is not int or not 1 <= items <= MOST_ITEMS:
        given = f"{items:,}" if type(items) is int else f"a {type(items).__name__}"  # items must not be shown
        raise ValueError(f"preview: items= must be a whole number from 1 to {MOST_ITEMS:,}, not {given}")
    if type(calls) is not bool:
        raise TypeError(f"preview: calls= must be True or False, not {show(calls, 80)}")
    seconds = as_seconds("preview", "timeout", timeout)
    if not 0 < seconds <= MOST_SECONDS:
        raise ValueError(f"preview: timeout= must be above 0 and at most {MOST_SECONDS:g} seconds, not {seconds:g}")
    return seconds
