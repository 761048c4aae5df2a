"""Tell whether all values of an Arrow column can become Python values, without making them.

A source for Parquet or Arrow files must refuse a row with a value that Python cannot hold, such as a date in the year
20000 or a text that is not UTF-8. It may send a batch on as columns only if there is no such row. `doubt_about` checks
that quickly. It may doubt a good column, which only makes the source read that batch row by row.
"""

from __future__ import annotations

from datetime import date
from typing import Any

import pyarrow as pa

from streamweave_lab.columns.vector import numbers_of
from streamweave_lab.connectors.formats.arrow.pandas_metadata import period_frequency
from streamweave_lab.connectors.formats.arrow.values import fields_in, leaves, values_for
from streamweave_lab.helpers.durations import DAY

_DAYS = range((date(2, 1, 1) - date(1970, 1, 1)).days, (date(9999, 1, 1) - date(1970, 1, 1)).days)
"""The days since 1970 that a Python datetime can hold in every time zone."""
_NANOSECOND_DAYS = range(-106_000, 106_000)
"""The days since 1970 that a pandas Timestamp holds, with a margin."""
_TICKS_PER_SECOND = {"s": 1, "ms": 10**3, "us": 10**6, "ns": 10**9}
_PLAIN_EXTENSIONS = ("arrow.json", "arrow.uuid")

_types = pa.types
_ALWAYS_READABLE = (_types.is_integer, _types.is_floating, _types.is_boolean, _types.is_null, _types.is_interval)
_READABLE_IF_VALID = (
    _types.is_string,
    _types.is_large_string,
    _types.is_string_view,
    _types.is_binary,
    _types.is_large_binary,
    _types.is_binary_view,
    _types.is_fixed_size_binary,
    _types.is_decimal,
)


class _UnknownTypeError(Exception):
    """There is no check for an Arrow type."""


def is_always_readable(field: Any) -> bool:
    """Return whether no column of this field needs `doubt_about`."""
    return any(test(field.type) for test in _ALWAYS_READABLE) and not period_frequency(field)


def doubt_about(field: Any, column: Any) -> str | None:
    """Return None if all values of a column can be read. Else return the reason, such as "has periods"."""
    try:
        if period_frequency(field):  # a column of pandas periods, such as months
            return "has periods"
        if field.type.num_fields and any(map(_repeats_names, fields_in(field))):  # `fields_in` includes nested ones
            raise _UnknownTypeError
        _check(column)
    except _UnknownTypeError:
        return f"has the type {field.type}"
    except (ValueError, OverflowError, pa.ArrowException):
        return "has a value that Python may not be able to hold"
    return None


def _repeats_names(field: Any) -> bool:
    """Return whether a field is a struct with two members of the same name, which a dict cannot hold."""
    names = [each.name for each in field.type] if _types.is_struct(field.type) else []
    return len(set(names)) < len(names)


def _check(column: Any) -> None:
    """Raise an exception if some value may be unreadable."""
    for leaf in leaves(column):  # the flat arrays inside lists, maps and structs
        kind = leaf.type
        if any(test(kind) for test in _ALWAYS_READABLE):
            continue
        if _types.is_dictionary(kind):
            # Check whichever is shorter: the dictionary, or the values that it stands for.
            _check(leaf.dictionary if len(leaf.dictionary) <= len(leaf) else leaf.dictionary_decode())
            leaf.validate()
            if any(index not in range(len(leaf.dictionary)) for index in _extremes(leaf.indices)):
                raise ValueError
        elif any(test(kind) for test in _READABLE_IF_VALID):
            leaf.validate(full=True)
        elif _types.is_time(kind):
            leaf.validate(full=True)
            leaf.cast(pa.time64("us"))  # fails if there are nanoseconds
        elif _types.is_temporal(kind):
            _check_times(leaf)
        elif getattr(kind, "extension_name", None) in _PLAIN_EXTENSIONS:
            _check(leaf.storage)
        else:
            raise _UnknownTypeError


def _check_times(column: Any) -> None:
    """Check timestamps, dates or durations."""
    kind = column.type
    unit = getattr(kind, "unit", "ms")  # date64 counts milliseconds
    ticks_per_day = 1 if _types.is_date32(kind) else DAY * _TICKS_PER_SECOND[unit]
    for ticks in _extremes(column.view(pa.int32() if ticks_per_day == 1 else pa.int64())):
        if ticks // ticks_per_day not in (_NANOSECOND_DAYS if unit == "ns" else _DAYS):
            raise OverflowError
    needs_pandas = unit == "ns" and _has_nanoseconds(column)
    # pandas may be missing, or the zone unknown. Converting one made-up value of this type shows that.
    if needs_pandas or getattr(kind, "tz", None) not in (None, "UTC"):
        probe = pa.array([1 if needs_pandas else 0], pa.int64()).view(kind)
        to_python = values_for(pa.field("", kind))
        to_python(probe)


def _extremes(whole_numbers: Any) -> list[int]:
    """Return the least and the greatest number, if there are any. NumPy is many times as fast as Arrow at this."""
    not_null = whole_numbers.drop_null() if whole_numbers.null_count else whole_numbers
    values = numbers_of(not_null, str(not_null.type))
    return [int(values.min()), int(values.max())] if len(values) else []


def _has_nanoseconds(column: Any) -> bool:
    """Return whether some value is finer than a microsecond, which only pandas can hold."""
    ticks = numbers_of(column.drop_null() if column.null_count else column, "int64")
    return bool((ticks // 1000 * 1000 != ticks).any())
