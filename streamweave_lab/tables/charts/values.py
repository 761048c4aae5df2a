"""Turn the values of a column into the floats that a chart draws. NaN stands for a value that cannot be drawn."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from itertools import repeat
from math import nan
from typing import Any

import numpy as np
from numpy.typing import NDArray

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.graph.items.event_time import seconds_since
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.showing import DATES_BEGIN, DATES_END
from streamweave_lab.tables.cells import EventTime, amount, order_of

Floats = NDArray[np.float64]

_PLAIN = {float, int, bool, type(None), EventTime, np.float64}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_WALL_EPOCH = _EPOCH.replace(tzinfo=None)
_LARGEST = 1e300
"""The distance between two larger numbers may not be a float."""


def number_of(value: Any) -> float | None:
    """Return a number, a truth value, or the seconds of a duration; None for everything else."""
    if isinstance(value, timedelta):
        return value.total_seconds()
    return float(value) if isinstance(value, bool | np.bool_ | EventTime) else amount(value)


def time_of(value: Any) -> datetime | None:
    """Return a datetime, a date, ISO text or the seconds since 1970 as a datetime; None for everything else."""
    if is_missing(value):
        return None
    if isinstance(value, np.datetime64):
        value = value.astype("datetime64[us]").item()
    if isinstance(value, datetime):
        return value
    if isinstance(value, date):
        return datetime.combine(value, datetime.min.time())
    if isinstance(value, str) and value[4:5] == "-":  # ISO also allows 20240101, which may well be an id
        with suppress(ValueError):
            return datetime.fromisoformat(value)
    if (seconds := number_of(value)) is not None and DATES_BEGIN < seconds < DATES_END:
        return _EPOCH + timedelta(seconds=seconds)
    return None


def natural_order(value: Any) -> tuple[Any, ...]:
    """Return a key by which any two values can be compared, and "s2" comes before "s10"."""
    if isinstance(value, str):
        return order_of(value.rstrip("0123456789")), len(value), value
    return (order_of(value) or (2, 0),)


def numbers(column: Sequence[Any], secrets: Secrets) -> tuple[Floats, int]:
    """Return a column of numbers, and how many of its values are there but cannot be drawn."""
    found, unfit = None, 0
    if (kinds := set(map(type, column))) == {float}:
        found = np.fromiter(column, np.float64, len(column))
    elif kinds <= _PLAIN:
        with suppress(OverflowError):
            found = np.array(column, dtype=np.float64)
    if found is None:
        read = list(map(number_of, column))
        unfit = sum(number is None and not is_missing(value) for number, value in zip(read, column, strict=True))
        found = np.array(read, dtype=np.float64)
    refused = np.abs(found) > _LARGEST
    if secrets.any and secrets.hide(text := " ".join(texts := list(map(repr, found.tolist())))) != text:
        refused |= np.array([secrets.hide(each) != each for each in texts])  # a secret may be a number
    found[refused] = nan
    return found, unfit + int(refused.sum())


def milliseconds(column: list[Any], offset: timedelta) -> Floats:
    """Return times as BokehJS wants them: what a clock at `offset` from UTC shows, in milliseconds since 1970."""
    shift = offset.total_seconds()
    if since := seconds_since(_EPOCH, column):  # as windows send them
        return _scaled(np.fromiter(since, np.float64, len(since)), shift)
    kinds = set(map(type, column))
    if kinds <= {float, int, EventTime}:
        with suppress(OverflowError):
            seconds = np.array(column, dtype=np.float64)
            seconds[np.abs(seconds) > DATES_END] = nan
            return _scaled(seconds, shift)
    if kinds == {str}:
        with suppress(ValueError):
            column, kinds = list(map(datetime.fromisoformat, column)), {datetime}
    if all(issubclass(kind, datetime) and kind.__name__ != "NaTType" for kind in kinds):
        for epoch, ahead in ((_EPOCH, shift), (_WALL_EPOCH, 0.0)):
            with suppress(TypeError):  # these have a zone and the epoch has none, or the other way round
                spans = map(datetime.__sub__, column, repeat(epoch))  # many times faster than that of pandas
                return _scaled(np.fromiter(map(timedelta.total_seconds, spans), np.float64), ahead)
    return _scaled(np.array([_seconds(time_of(each), shift) for each in column], dtype=np.float64), 0.0)


def _scaled(seconds: Floats, ahead: float) -> Floats:
    seconds += ahead
    seconds *= 1000
    return seconds


def _seconds(time: datetime | None, shift: float) -> float:
    if time is None:
        return nan
    return (time - _WALL_EPOCH).total_seconds() if time.tzinfo is None else (time - _EPOCH).total_seconds() + shift
