"""Turn Arrow columns into lists of Python values, for the sources that read Parquet and Arrow files.

`values_for` picks the function for a column. Unlike pyarrow's own `to_pylist`, it never changes a value silently: one
that Python cannot hold exactly raises ValueError or OverflowError. It is also faster for timestamps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Any

import pyarrow as pa

from streamweave_lab.clock import UTC_EPOCH
from streamweave_lab.connectors.formats.arrow.pandas_metadata import period_frequency, period_texts

Values = Callable[..., list[Any]]
"""Takes an Arrow array, and returns its values."""

_TICK_BY_UNIT = {"s": timedelta(seconds=1), "ms": timedelta(milliseconds=1), "us": timedelta(microseconds=1)}
_MAX_TICKS = {unit: timedelta(days=4_000_000) // tick for unit, tick in _TICK_BY_UNIT.items()}
"""The largest raw timestamp, by unit, that NumPy may convert. It is more than any datetime needs.

Far beyond it, NumPy would silently give a number or None in the place of a timedelta.
"""
_MAX_WITHOUT_NUMPY = 32
"""Up to this many timestamps are converted more quickly without NumPy."""


def values_for(field: Any) -> Values:
    """Return the function that gives the values of a column."""
    if frequency := period_frequency(field):  # a column of pandas Periods, such as months
        return partial(period_texts, frequency)
    if pa.types.is_timestamp(field.type):
        return _timestamps
    return _with_times_of_day if any(pa.types.is_time(each.type) for each in fields_in(field)) else _by_pyarrow


def fields_in(field: Any) -> Iterator[Any]:
    """Yield a field and all that are nested in it."""
    yield field
    for index in range(field.type.num_fields):
        yield from fields_in(field.type.field(index))


def int96_values(values: Values, in_microseconds: Any, in_nanoseconds: Any) -> list[Any]:
    """Return the values of a column with INT96, Parquet's old type for timestamps. `values` is from `values_for`.

    No Arrow type holds all such times, so the caller reads the column twice. The reading in microseconds loses
    nanoseconds, and the one in nanoseconds wraps around outside the years 1677 to 2262.
    """
    if not int96_has_nanoseconds(in_microseconds, in_nanoseconds):
        return values(in_microseconds)
    try:
        for micro, nano in _int96_pairs(in_microseconds, in_nanoseconds):
            micro.cast(nano.type)  # fails if it would wrap around
    except pa.ArrowInvalid:
        raise ValueError("times with nanoseconds must be from the years 1677 to 2262") from None
    return values(in_nanoseconds)


def int96_has_nanoseconds(in_microseconds: Any, in_nanoseconds: Any) -> bool:
    """Return whether any INT96 time has nanoseconds, which the reading in microseconds has lost."""
    return not all(
        micro.cast(nano.type, safe=False).equals(nano) for micro, nano in _int96_pairs(in_microseconds, in_nanoseconds)
    )


def _int96_pairs(in_microseconds: Any, in_nanoseconds: Any) -> list[tuple[Any, Any]]:
    """Return the two readings of each INT96 array in a column. They are the only arrays whose types differ."""
    return [
        pair
        for pair in zip(leaves(in_microseconds), leaves(in_nanoseconds), strict=True)
        if pair[0].type != pair[1].type
    ]


def _by_pyarrow(column: Any) -> list[Any]:
    if pa.types.is_dictionary(column.type) and pa.types.is_string(column.type.value_type):
        column = column.dictionary_decode()  # several times as fast
    values: list[Any] = column.to_pylist()
    return values


def _timestamps(column: Any) -> list[Any]:
    """Convert a column of timestamps as pyarrow does, but several times as fast."""
    kind = column.type
    if kind.unit == "ns":
        with suppress(pa.ArrowInvalid):  # the cast fails if a time has nanoseconds; only then is pandas needed
            return _timestamps(column.cast(pa.timestamp("us", kind.tz)))
        return _by_pyarrow(column)
    if kind.tz in (None, "UTC"):
        zone = None if kind.tz is None else pa.lib.string_to_tzinfo(kind.tz)  # `as_py` would import pandas
        epoch = UTC_EPOCH.replace(tzinfo=zone)
        return [None if each is None else epoch + each for each in _since_epoch(column)]
    zone = pa.scalar(0, kind).as_py().tzinfo  # the zone as pyarrow would give it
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


def _with_times_of_day(column: Any) -> list[Any]:
    """Convert a column that has times of day, after raising an error for any that pyarrow would change."""
    for leaf in leaves(column):
        if pa.types.is_time(leaf.type):
            leaf.validate(full=True)  # pyarrow would turn 24:00 into 00:00
            leaf.cast(pa.time64("us"))  # and cut off nanoseconds
    return _by_pyarrow(column)


def leaves(column: Any) -> Iterator[Any]:
    """Yield the flat arrays inside a column of lists, maps or structs; or the column itself if it is flat."""
    kind = column.type
    if pa.types.is_map(kind):
        column = column.view(pa.list_(kind.field(0)))  # a map is a list of (key, value) structs
    if pa.types.is_struct(kind):
        for each in column.flatten():
            yield from leaves(each)
    elif kind.num_fields and hasattr(column, "flatten"):
        yield from leaves(column.flatten())
    else:
        yield column
