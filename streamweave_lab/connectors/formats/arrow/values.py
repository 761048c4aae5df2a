"""Turn Arrow columns into lists of Python values, for the sources that read Parquet and Arrow files.

`values_for` picks the function for a column. Unlike pyarrow's own `to_pylist`, it never changes a value silently: one
that Python cannot hold exactly raises ValueError or OverflowError. It is also faster for timestamps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import pyarrow as pa

from streamweave_lab.columns.python_values import python_values
from streamweave_lab.connectors.formats.arrow.pandas_metadata import period_frequency, period_texts

Values = Callable[..., list[Any]]
"""Takes an Arrow array, and returns its values."""


def values_for(field: Any) -> Values:
    """Return the function that gives the values of a column."""
    if frequency := period_frequency(field):  # a column of pandas Periods, such as months
        return partial(period_texts, frequency)
    return _with_times_of_day if any(pa.types.is_time(each.type) for each in fields_in(field)) else python_values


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


def _with_times_of_day(column: Any) -> list[Any]:
    """Convert a column that has times of day, after raising an error for any that pyarrow would change."""
    for leaf in leaves(column):
        if pa.types.is_time(leaf.type):
            leaf.validate(full=True)  # pyarrow would turn 24:00 into 00:00
            leaf.cast(pa.time64("us"))  # and cut off nanoseconds
    return python_values(column)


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
