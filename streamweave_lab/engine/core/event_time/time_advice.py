"""Word the warnings about event times that a source has probably misread.

Event times must be seconds since 1970. The runner of a source calls these functions when its times look like dates
that are written as numbers, like milliseconds, or like local times in the hour that the clocks repeat.
"""

from __future__ import annotations

from datetime import datetime, tzinfo
from numbers import Real
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.items.event_time import UNITS
from streamweave_lab.graph.items.number_dates import date_advice, likely_format
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.graph.values.node_warnings import quoted
from streamweave_lab.helpers.showing import DATES_END

_TIMES_CHECKED = 32
"""So many of the first event times show whether they are dates written as numbers."""


def check_number_dates(source: TimeOrigin, items: list[Any]) -> tuple[bool, str | None]:
    """Check whether the field that `time=` names has numbers such as 20240301 in the first items.

    Returns: whether any of these items had a value in that field, and the advice if the values look like dates.
    """
    named = named_time_of(source.time)
    if named is None or not named.expression._is_field:  # a function or a calculation, not a plain field
        return False, None
    has_values = False
    numbers: list[float] = []
    for item in items[:_TIMES_CHECKED]:
        try:
            value = named.expression.function(item)
            if isinstance(value, Real):
                numbers.append(float(value))
        except user_failure():  # such an item is refused when it gets its event time
            continue
        has_values |= value is not None
    field = named.expression.operands[0]  # its name
    # A zone means nothing for seconds, so a user who gave one expects dates.
    if numbers and (guess := likely_format(numbers, field, expects_dates=named.zone is not None)):
        date_format, example = guess
        takes_format = getattr(source, "_takes_date_format", False)  # whether it has the option `date_format=`
        return has_values, date_advice(date_format, example, field, takes_format=takes_format)
    return has_values, None


def repeated_hour_advice(time: float, zone: tzinfo) -> str:
    """Return the warning for a time that the clocks of `zone` have shown twice."""
    which = quoted(f"the time {datetime.fromtimestamp(time, zone):%Y-%m-%d %H:%M}", instead="the time of an item")
    return (
        f"{which} came twice in {zone}, "
        f"because the clocks went back. Times without a zone count as the first, so those of the second hour "
        f"are late or join the first; record times in UTC or with their offset"
    )


def unit_advice(time: float) -> str:
    """Return the warning for a time that seems to be in milliseconds or less. Windows are then far too short."""
    # The coarsest unit in which the time is before the year 10000.
    unit = next((unit for unit, per_second in UNITS.items() if time / per_second < DATES_END), None)
    remedy = f"; if these are {unit}, divide them by {UNITS[unit]:,}" if unit else ""
    which = quoted(f"{time:.4g} s", instead="the time of an item")
    return f"event times must be seconds, and {which} is after the year 10000{remedy}"
