"""Turn the values of a column into the floats that a chart draws. NaN stands for a value that cannot be drawn."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta
from itertools import repeat
from math import nan
from typing import Any

import numpy as np
from numpy.typing import NDArray

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.graph.items.event_time import seconds_since
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.time_parser import from_iso
from streamweave_lab.helpers.clock import NAIVE_EPOCH, UTC_EPOCH
from streamweave_lab.helpers.showing import DATES_BEGIN, DATES_END
from streamweave_lab.tables_and_charts.cells import EventTime, amount, order_of

Floats = NDArray[np.float64]

_PLAIN = {float, int, bool, type(None), EventTime, np.float64}
"""The types that NumPy converts to floats by itself; None becomes NaN. EventTime is a float of seconds since 1970."""
_LARGEST = 1e300
"""Larger numbers are not drawn, because the distance between two of them could overflow."""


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
            return from_iso(value)
    if (seconds := number_of(value)) is not None and DATES_BEGIN < seconds < DATES_END:
        return UTC_EPOCH + timedelta(seconds=seconds)
    return None


def natural_order(value: Any) -> tuple[Any, ...]:
    """Return a key by which any two values can be compared, and "s2" comes before "s10"."""
    if isinstance(value, str):  # of texts that differ only in their last digits, the shorter has the lower number
        return order_of(value.rstrip("0123456789")), len(value), value
    key = order_of(value)  # begins with 0 for numbers and 1 for text; None for a missing value
    return ((2, 0),) if key is None else (key,)  # missing values come last


def numbers(column: Sequence[Any], secrets: Secrets) -> tuple[Floats, int]:
    """Return a column as floats, and how many of its values are present but cannot be drawn, such as text."""
    floats, unfit = None, 0
    if (kinds := set(map(type, column))) == {float}:
        floats = np.fromiter(column, np.float64, len(column))
    elif kinds <= _PLAIN:
        with suppress(OverflowError):
            floats = np.array(column, dtype=np.float64)
    if floats is None:
        read = list(map(number_of, column))
        unfit = sum(number is None and not is_missing(value) for number, value in zip(read, column, strict=True))
        floats = np.array(read, dtype=np.float64)
    is_undrawable = np.abs(floats) > _LARGEST
    # A secret of the configuration may be a number, which must not be drawn. `hide` changes a text that has one.
    if secrets.any:
        texts = list(map(repr, floats.tolist()))
        all_texts = " ".join(texts)
        if secrets.hide(all_texts) != all_texts:
            is_undrawable |= np.array([secrets.hide(each) != each for each in texts])
    floats[is_undrawable] = nan
    return floats, unfit + int(is_undrawable.sum())


def milliseconds(column: list[Any], offset: timedelta) -> Floats:
    """Return times as BokehJS wants them: what a clock at `offset` from UTC shows, in milliseconds since 1970.

    Times without a zone are not shifted. Each branch is a fast path for a column of one type; the end takes any.
    """
    shift = offset.total_seconds()
    if elapsed := seconds_since(UTC_EPOCH, column):  # datetimes with a zone, as windows send them
        return _to_milliseconds(np.fromiter(elapsed, np.float64, len(elapsed)), shift)
    kinds = set(map(type, column))
    if kinds <= {float, int, EventTime}:
        with suppress(OverflowError):
            seconds = np.array(column, dtype=np.float64)
            seconds[np.abs(seconds) > DATES_END] = nan
            return _to_milliseconds(seconds, shift)
    if kinds == {str}:
        with suppress(ValueError):
            column, kinds = list(map(from_iso, column)), {datetime}
    if all(issubclass(kind, datetime) and kind.__name__ != "NaTType" for kind in kinds):
        for epoch, added_seconds in ((UTC_EPOCH, shift), (NAIVE_EPOCH, 0.0)):
            with suppress(TypeError):  # these have a zone and the epoch has none, or the other way round
                spans = map(datetime.__sub__, column, repeat(epoch))  # many times faster than that of pandas
                return _to_milliseconds(np.fromiter(map(timedelta.total_seconds, spans), np.float64), added_seconds)
    shifted = np.array([_shifted_seconds(time_of(each), shift) for each in column], dtype=np.float64)
    return _to_milliseconds(shifted, ahead=0.0)


def _to_milliseconds(seconds: Floats, ahead: float) -> Floats:
    """Turn seconds into milliseconds, in place, after adding `ahead` seconds."""
    seconds += ahead
    seconds *= 1000
    return seconds


def _shifted_seconds(time: datetime | None, shift: float) -> float:
    if time is None:
        return nan
    return (time - NAIVE_EPOCH).total_seconds() if time.tzinfo is None else (time - UTC_EPOCH).total_seconds() + shift
