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
    tick, ticks = _TICKS[kind.unit], column.view(pa.int64()).to_pylist()
    if kind.tz in (None, "UTC"):
        epoch = _EPOCH.replace(tzinfo=kind.tz and pa.lib.string_to_tzinfo(kind.tz))  # `as_py` would import pandas
        return [None if each is None else epoch + tick * each for each in ticks]
    zone = pa.scalar(0, kind).as_py().tzinfo
    return [None if each is None else (_EPOCH + tick * each).astimezone(zone) for each in ticks]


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
