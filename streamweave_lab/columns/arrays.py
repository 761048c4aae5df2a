"""Make Arrow arrays in the one form that sinks and kept batches use.

That form has the types which Arrow would choose for the values of the rows: bool, int64, float64, string, date32, and
timestamps in microseconds. These are called plain. Arrays are built from buffers, because `pa.array` imports pandas.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import date
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.vector import Array, Vector, distinct_of, null_mask, numbers_of
from streamweave_lab.graph.on_columns import AllNeedRows

_NUMBER_TYPES = {"bool": pa.bool_(), "int": pa.int64(), "float": pa.float64()}
_PLAIN_TYPES = frozenset((*_NUMBER_TYPES.values(), pa.string(), pa.date32(), pa.null()))
_FIRST_DAY = date(1970, 1, 1).toordinal()


def is_plain(kind: Any) -> bool:
    """Return whether an Arrow type is one of those that every sink can write."""
    if isinstance(kind, pa.TimestampType):
        return bool(kind.unit == "us")
    return type(kind) is pa.DataType and kind in _PLAIN_TYPES


def plain_array(column: Any, rows: slice | Array = slice(None)) -> Any:
    """Return some rows of an Arrow array, with a plain type if one holds their values. Raises: NeedsRows."""
    try:
        if isinstance(column, pa.ChunkedArray):
            column = column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
        if pa.types.is_string_view(column.type):  # Arrow has no `take` for it
            column = column.cast(pa.string())
        column = rows_of(column, rows)
        if isinstance(column, pa.DictionaryArray):
            column = column.dictionary_decode()
    except pa.ArrowException:
        raise AllNeedRows(f"Arrow cannot select values of the type {column.type}") from None
    if not is_plain(column.type):
        with suppress(pa.ArrowException):  # a number has 64 bits, or a time has nanoseconds
            return column.cast(_plain_type(column.type))
    return column


def rows_of(column: Any, rows: slice | Array) -> Any:
    """Return some rows of an Arrow array, with its own type."""
    return column[rows] if isinstance(rows, slice) else column.take(from_numpy(rows))


def _plain_type(kind: Any) -> Any:
    if pa.types.is_integer(kind):
        return pa.int64()
    if pa.types.is_floating(kind):
        return pa.float64()
    if pa.types.is_timestamp(kind):
        return pa.timestamp("us", kind.tz)
    return pa.string() if pa.types.is_large_string(kind) else kind


def from_numpy(values: Array, missing: Array | None = None, kind: Any = None) -> Any:
    """Return numbers or truth values as an Arrow array. `kind` is another Arrow type with the same bytes."""
    data = _bits(values) if values.dtype == bool else pa.py_buffer(np.ascontiguousarray(values))
    valid = None if missing is None else _bits(~missing)
    return pa.Array.from_buffers(
        pa.from_numpy_dtype(values.dtype) if kind is None else kind, len(values), [valid, data]
    )


def _bits(truths: Array) -> Any:
    return pa.py_buffer(np.packbits(truths, bitorder="little"))


def array_of(name: str, vector: Vector) -> Any:
    """Return a Vector as a plain Arrow array. `name` is for messages. Raises: NeedsRows."""
    values, missing, labels = vector.values, vector.missing, vector.labels
    if vector.is_all_missing:
        return pa.nulls(len(values))
    if labels is not None:
        if len(labels) > len(values):
            used, values = distinct_of(values)
            labels = [labels[code] for code in used.tolist()]
        return array_of_labels(name, labels).take(from_numpy(values, missing))
    if vector.kind in _NUMBER_TYPES:
        return from_numpy(values.astype(vector.kind, copy=False), missing)
    if vector.is_cut or (vector.kind == "instant" and vector.zone is None):
        raise AllNeedRows(f"the times in {name!r} keep their zones and digits only in whole rows")
    return from_numpy(values, missing, pa.timestamp("us", vector.zone))


def array_of_labels(name: str, labels: Sequence[Any]) -> Any:
    """Return texts or dates as an Arrow array. Raises: NeedsRows for other values."""
    kinds = set(map(type, labels))
    if kinds == {date}:
        return from_numpy(np.fromiter(map(date.toordinal, labels), np.int32) - _FIRST_DAY, kind=pa.date32())
    if kinds <= {str}:
        with suppress(UnicodeError, pa.ArrowInvalid):
            encoded = list(map(str.encode, labels))
            ends = pa.py_buffer(np.cumsum([0, *map(len, encoded)]))
            texts = pa.LargeStringArray.from_buffers(len(labels), ends, pa.py_buffer(b"".join(encoded)))
            return texts.cast(pa.string())
    raise AllNeedRows(f"Arrow has no plain type for the values of {name!r}")


def without_nan(array: Any) -> Any:
    """Return an array from `plain_array` with null in the place of NaN."""
    if not pa.types.is_float64(array.type):
        return array
    values = numbers_of(array, np.float64)
    if not (is_nan := np.isnan(values)).any():
        return array
    return from_numpy(values, is_nan | null_mask(array))


def offsets_of(texts: Any) -> Array:
    """Return where each text of a plain array begins in its buffer, and where the last one ends."""
    return np.frombuffer(texts.buffers()[1], np.int32, len(texts) + 1, 4 * texts.offset)


def bytes_of(texts: Any) -> Array:
    """Return the UTF-8 of all texts of a plain array, one after the other, without copying it."""
    offsets = offsets_of(texts)
    return np.frombuffer(texts.buffers()[2] or b"", np.uint8)[offsets[0] : offsets[-1]]
