"""Combine the arguments `time=` and `zone=` of a source into one function that returns an item's event time.

An event time is in seconds since 1970. `time=` is a function, or names fields. `picker` turns names into a function
of an item, and `expression_of` gives the `Expression` behind that function, or None for a function of the user's. The
expression for a list of names has the symbol "tuple".

The function that is made here carries up to three attributes for the engine:

- `named_time`: the expression and the zone, if `time=` names fields. With them, times can be computed from columns.
  A SetTime with `date_format=` calls it `formatted_time`, because its fields must be parsed first.
- `changing_zone`: the zone, if its offset changes, as for summer time.
- `event_times_at_once`: a faster version for a whole list of items.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import date, datetime, time, timedelta, tzinfo
from math import isfinite
from typing import Any, NamedTuple

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.user_functions import function_name, kind_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import function_of
from streamweave_lab.graph.fields.picking import Names, expression_of, picker
from streamweave_lab.graph.items.event_time import seconds_since, time_of_text, to_seconds
from streamweave_lab.graph.values.time_parser import from_iso, parse_clock
from streamweave_lab.helpers.clock import NAIVE_EPOCH, UTC_EPOCH
from streamweave_lab.helpers.showing import show

Zone = str | tzinfo
"""The name of a time zone, such as "Europe/Berlin"; an offset, such as "+01:00"; or a ZoneInfo."""

_subtract = datetime.__sub__  # also for a pandas Timestamp, whose own operators are ten times as slow


class NamedTime(NamedTuple):
    """The fields that `time=` names, as an expression, and the `zone=` that goes with them."""

    expression: Expression
    zone: tzinfo | None
    date_format: str | None = None

    def seconds_of_value(self) -> Callable[[Any], float]:
        """Return the function that gives the event time for a value of the expression, which must not be a list."""
        return _in_zone(lambda value: in_format(value, self.date_format), self.zone, has_parts=False)


def time_function(
    owner: object, pick: Callable[[Any], Any] | Names | None, zone: Zone | None
) -> Callable[[Any], Any] | None:
    """Return the function for `Source.time`. Without `zone`, a function of the user's is returned as it is.

    `pick` is the argument `time=`. A time without a zone is in `zone`; in an hour that the clocks repeat, it counts as
    the earlier of the two. A list of names gives the parts of a time: a date and a time of day, or numbers from the
    year on.

    Raises: GraphError if `pick` is not a function or name, or if `zone` is unknown or is given without `pick`.
    """
    if kind_of(pick) is not None:  # it is async or a generator function
        raise not_plain_error(owner, pick)
    read = picker(owner, "time", pick)
    if read is None:
        if zone is not None:
            raise GraphError(f"{owner}: zone= is the zone of event times; add time=")
        return None
    expression = expression_of(read)
    if expression is None and zone is None:
        return read
    resolved_zone = None if zone is None else _resolve_zone(owner, zone)
    if expression is not None and expression._clock.is_from_epoch:  # like the number that it comes from
        resolved_zone = expression._clock.zone
    # An expression normally "settles" an ambiguous time, by giving it a fixed offset, so that it can serve as a key.
    # Conversion to seconds does not need that.
    read_raw = read if expression is None else function_of(expression, settle=False)
    function = _in_zone(read_raw, resolved_zone, has_parts=expression is not None and expression._is_tuple)
    if expression is not None:
        vars(function)["named_time"] = NamedTime(expression, resolved_zone)
    if resolved_zone is not None and resolved_zone.utcoffset(None) is None:  # its offset depends on the date
        vars(function)["changing_zone"] = resolved_zone
    function.__name__ = function_name(read)
    return function


def in_format(value: Any, date_format: str | None) -> Any:
    """Read a value as a time in this format. The values of several fields are joined by spaces. Raises: ValueError."""
    if date_format is None or value is None or isinstance(value, date):
        return value
    text = " ".join(map(str, value)) if isinstance(value, tuple) else str(value)
    return time_of_text(text, date_format)


def not_plain_error(owner: object, f: object) -> GraphError:
    """Return the error for a `time` that is a coroutine function or a generator function."""
    return GraphError(
        f"{owner}: time= needs a plain function that returns seconds, and {function_name(f)!r} is async or has yield "
        f"in it; read the time from the item itself"
    )


def changing_zone_of(f: object) -> tzinfo | None:
    """Return the `zone=` of a source's `time`, unless its clocks never change."""
    zone: tzinfo | None = getattr(f, "__dict__", {}).get("changing_zone")
    return zone


def has_own_zone(f: object, item: Any) -> bool:
    """Return whether an item's time needs no `zone=`, because it is a number or has a zone of its own.

    `f` is a source's `time`. The answer is False unless that names a single field.
    """
    named = named_time_of(f)
    if named is None or named.expression._is_tuple:
        return False
    moment = _as_datetime(named.expression.function(item))
    return not isinstance(moment, datetime) or moment.tzinfo is not None


def named_time_of(f: object, *, or_formatted: bool = False) -> NamedTime | None:
    """Return the field and zone of a `time`; None if it is a function of the user's, or has a `date_format=`.

    With `or_formatted`, the latter is returned too.
    """
    attributes = getattr(f, "__dict__", {})
    found = attributes.get("named_time") or (or_formatted and attributes.get("formatted_time"))
    # A decorator that uses functools.wraps copies the attribute to another function.
    return found if isinstance(found, NamedTime) and not hasattr(f, "__wrapped__") else None


def _resolve_zone(owner: object, zone: Zone) -> tzinfo:
    # Few programs need zoneinfo, whose import takes milliseconds.
    from streamweave_lab.graph.checks.zones import find_zone

    if isinstance(zone, tzinfo) and type(zone).__module__ in ("datetime", "zoneinfo"):
        return zone
    try:
        return find_zone(zone)
    except ValueError as error:
        raise GraphError(f"{owner}: {error}") from None


def _in_zone(read: Callable[[Any], Any], zone: tzinfo | None, *, has_parts: bool) -> Callable[[Any], float]:
    """Return a function that gives an item's event time in seconds. Times without a zone are taken to be in `zone`.

    `read` gets the raw value from the item. With `has_parts`, that is a tuple, such as a date and a time of day.
    """
    # The offset of the zone if it never changes; otherwise None.
    fixed: timedelta | None = None if zone is None else zone.utcoffset(None)
    epoch = NAIVE_EPOCH + (fixed or timedelta())  # what a clock with that offset showed when 1970 began in UTC

    def event_time(item: Any) -> float:
        return seconds_of(read(item))

    def at_once(items: list[Any]) -> list[float]:
        values = [read(item) for item in items]
        kinds = set(map(type, values))
        if kinds <= {float, int} and isfinite(sum(values, 0.0)):
            return values
        if kinds == {str}:
            with suppress(ValueError):  # `seconds_of` knows further forms
                values = [*map(from_iso, values)]
        is_local = fixed is not None and bool(values) and getattr(values[0], "tzinfo", None) is None
        seconds = seconds_since(epoch if is_local else UTC_EPOCH, values)
        # That shortcut gives None unless all values are datetimes of the same kind.
        return [seconds_of(each) for each in values] if seconds is None else seconds

    def seconds_of(value: Any) -> float:
        if type(value) is not datetime:
            if type(value) is float or type(value) is int:
                return to_seconds(value)
            value = _as_datetime(_join_parts(value) if has_parts else value)
            if not isinstance(value, datetime):
                return to_seconds(value)
        if value.tzinfo is not None:
            return datetime.timestamp(value)
        if zone is None:
            return to_seconds(value)  # raises, with the advice to give a zone
        since: Any = _subtract(value, epoch)
        if fixed is None:  # then `epoch` has no offset in it yet
            since -= zone.utcoffset(value)
        seconds: float = since.total_seconds()
        return seconds

    vars(event_time)["event_times_at_once"] = at_once
    return event_time


def _as_datetime(value: Any) -> Any:
    """Return ISO text, a date or a NumPy time as a datetime, and other values as they are. Raises: ValueError."""
    if isinstance(value, str):
        return time_of_text(value)
    if type(value).__name__ == "datetime64":
        value = value.astype("datetime64[us]").item()
    if value is None or (isinstance(value, datetime) and value != value):  # the latter is NaT of pandas
        raise ValueError("the event time is missing; connect the port error to keep such items")
    is_day = isinstance(value, date) and not isinstance(value, datetime)
    return datetime(value.year, value.month, value.day) if is_day else value


def _join_parts(parts: tuple[Any, ...]) -> Any:
    """Return the time that several fields give together; None if one is missing."""
    if None in parts:
        return None
    if len(parts) == 1:
        return parts[0]
    if len(parts) == 2 and isinstance(parts[0], str | date) and isinstance(parts[1], str | time):
        day, hour = _as_datetime(parts[0]), parts[1]
        return datetime.combine(day, _time_of_day(hour) if isinstance(hour, str) else hour)
    if 3 <= len(parts) <= 6 and all(isinstance(each, int) for each in parts):
        return datetime(*parts)
    raise TypeError(
        f"the fields of time= must be a date and a time of day, or 3 to 6 whole numbers from the year on, "
        f"not {show(parts, 120)}"
    )


def _time_of_day(text: str) -> time:
    try:
        return parse_clock(text.strip())
    except ValueError as error:
        raise ValueError(f"{show(text, 80)} in time= {error}, such as 17:05 or 5:05 PM") from None
