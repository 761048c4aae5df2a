"""Turn an Arrow array into Python values as its `to_pylist` does, but faster. This works without NumPy too."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta, tzinfo
from typing import Any
from zoneinfo import ZoneInfo

import pyarrow as pa

from streamweave_lab.graph.checks.zones import find_zone
from streamweave_lab.helpers.clock import UTC_EPOCH

_TICK_BY_UNIT = {"s": timedelta(seconds=1), "ms": timedelta(milliseconds=1), "us": timedelta(microseconds=1)}
_MAX_TICKS = {unit: timedelta(days=4_000_000) // tick for unit, tick in _TICK_BY_UNIT.items()}
"""The largest raw timestamp, by unit, that NumPy may convert. It is more than any datetime needs.

Far beyond it, NumPy would silently give a number or None in the place of a timedelta.
"""
_MAX_WITHOUT_NUMPY = 32
"""Up to this many timestamps are converted more quickly without NumPy."""


def python_values(column: Any) -> list[Any]:
    """Return the values of an array."""
    return timestamps(column) if pa.types.is_timestamp(column.type) else _by_pyarrow(column)


def _by_pyarrow(column: Any) -> list[Any]:
    if pa.types.is_dictionary(column.type) and pa.types.is_string(column.type.value_type):
        column = column.dictionary_decode()  # several times as fast
    values: list[Any] = column.to_pylist()
    return values


def timestamps(column: Any, zone: tzinfo | None = None) -> list[Any]:
    """Convert a column of timestamps. `zone` is the object for its zone, instead of the one that its type names."""
    kind = column.type
    if kind.unit == "ns":
        with suppress(pa.ArrowInvalid):  # the cast fails if a time has nanoseconds; only then is pandas needed
            return timestamps(column.cast(pa.timestamp("us", kind.tz)), zone)
        return _by_pyarrow(column)
    if zone is None and kind.tz is not None:
        # Older versions of pyarrow would ask pytz, whose zones cannot be stored and have no summer time after 2037.
        zone = ZoneInfo("UTC") if kind.tz == "UTC" else find_zone(kind.tz)
    if kind.tz in (None, "UTC"):
        epoch = UTC_EPOCH.replace(tzinfo=zone)
        return [None if each is None else epoch + each for each in _since_epoch(column)]
    return [None if each is None else (UTC_EPOCH + each).astimezone(zone) for each in _since_epoch(column)]


def _since_epoch(column: Any) -> list[timedelta | None]:
    """Return each timestamp as the time since 1970."""
    unit = column.type.unit
    if len(column) > _MAX_WITHOUT_NUMPY and not column.null_count:
        with suppress(ImportError):
            import numpy as np

            # Buffer 0 of an Arrow array marks the nulls, and buffer 1 has the values, of 8 bytes each.
            ticks = np.frombuffer(column.buffers()[1], np.int64, count=len(column), offset=8 * column.offset)
            if -_MAX_TICKS[unit] < ticks.min() and ticks.max() < _MAX_TICKS[unit]:
                spans: list[timedelta | None] = ticks.view(f"timedelta64[{unit}]").tolist()
                return spans
    return [None if each is None else _TICK_BY_UNIT[unit] * each for each in column.view(pa.int64()).to_pylist()]
