"""Turn Arrow columns into Python values. A value that would not be exact raises ValueError or OverflowError."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

import pyarrow as pa

from streamweave_lab.connectors.formats.arrow.pandas_metadata import period_frequency, period_texts

Values = Callable[..., list[Any]]

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_TICKS = {"s": timedelta(seconds=1), "ms": timedelta(milliseconds=1), "us": timedelta(microseconds=1)}
_MOST_TICKS = {unit: timedelta(days=4_000_000) // tick for unit, tick in _TICKS.items()}
"""More than any datetime needs. Far beyond this, NumPy gives a number or None in the place of a timedelta."""
_FEW = 32
"""Up to so many times are converted more quickly without NumPy."""


def values_for(field: Any) -> Values:
    """Return the function that gives the values of a column."""
    if frequency := period_frequency(field):
        return partial(period_texts, frequency)
    if pa.types.is_timestamp(field.type):
        return _moments
    return _with_times if any(pa.types.is_time(each.type) for each in fields_in(field)) else _plain


def fields_in(field: Any) -> Iterator[Any]:
    """Yield a field and all that are nested in it."""
    yield field
    for index in range(field.type.num_fields):
        yield from fields_in(field.type.field(index))


def int96_values(values: Values, coarse: Any, fine: Any) -> list[Any]:
    """Return the values of a Parquet column with INT96 times, which was read in microseconds and in nanoseconds.

    The first loses nanoseconds. The second wraps around outside the years 1677 to 2262.
    """
    if not int96_has_nanoseconds(coarse, fine):
        return values(coarse)
    try:
        for micro, nano in _int96_pairs(coarse, fine):
            micro.cast(nano.type)
    except pa.ArrowInvalid:
        raise ValueError("times with nanoseconds must be from the years 1677 to 2262") from None
    return values(fine)


def int96_has_nanoseconds(coarse: Any, fine: Any) -> bool:
    """Return whether the first of the two readings of INT96 times has lost something."""
    return not all(micro.cast(nano.type, safe=False).equals(nano) for micro, nano in _int96_pairs(coarse, fine))


def _int96_pairs(coarse: Any, fine: Any) -> list[tuple[Any, Any]]:
    return [pair for pair in zip(leaves(coarse), leaves(fine), strict=True) if pair[0].type != pair[1].type]


def _plain(column: Any) -> list[Any]:
    if pa.types.is_dictionary(column.type) and pa.types.is_string(column.type.value_type):
        column = column.dictionary_decode()  # several times as fast
    values: list[Any] = column.to_pylist()
    return values


def _moments(column: Any) -> list[Any]:
    """Do what pyarrow does for each single value, several times as fast."""
    kind = column.type
    if kind.unit == "ns":
        with suppress(pa.ArrowInvalid):  # only times that do have nanoseconds need pandas
            return _moments(column.cast(pa.timestamp("us", kind.tz)))
        return _plain(column)
    if kind.tz in (None, "UTC"):
        epoch = _EPOCH.replace(tzinfo=kind.tz and pa.lib.string_to_tzinfo(kind.tz))  # `as_py` would import pandas
        return [None if each is None else epoch + each for each in _since_epoch(column)]
    zone = pa.scalar(0, kind).as_py().tzinfo
    return [None if each is None else (_EPOCH + each).astimezone(zone) for each in _since_epoch(column)]


def _since_epoch(column: Any) -> list[timedelta | None]:
    unit = column.type.unit
    if len(column) > _FEW and not column.null_count:
        with suppress(ImportError):
            import numpy as np

            ticks = np.frombuffer(column.buffers()[1], np.int64, len(column), 8 * column.offset)
            if -_MOST_TICKS[unit] < ticks.min() and ticks.max() < _MOST_TICKS[unit]:
                spans: list[timedelta | None] = ticks.view(f"timedelta64[{unit}]").tolist()
                return spans
    return [None if each is None else _TICKS[unit] * each for each in column.view(pa.int64()).to_pylist()]


def _with_times(column: Any) -> list[Any]:
    for leaf in leaves(column):
        if pa.types.is_time(leaf.type):
            leaf.validate(full=True)  # pyarrow would turn 24:00 into 00:00
            leaf.cast(pa.time64("us"))  # and cut off nanoseconds
    return _plain(column)


def leaves(column: Any) -> Iterator[Any]:
    """Yield the arrays of the single values in a column."""
    kind = column.type
    if pa.types.is_map(kind):
        column = column.view(pa.list_(kind.field(0)))
    if pa.types.is_struct(kind):
        for each in column.flatten():
            yield from leaves(each)
    elif kind.num_fields and hasattr(column, "flatten"):
        yield from leaves(column.flatten())
    else:
        yield column


__all__ = ["Values", "fields_in", "int96_has_nanoseconds", "int96_values", "leaves", "values_for"]
