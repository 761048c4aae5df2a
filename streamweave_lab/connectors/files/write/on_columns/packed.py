"""Convert between Arrow columns and the rows in the spool of a Parquet or Arrow sink, a whole column at a time.

Such a row is four bytes of length and a list in MessagePack. Each cell begins with a *tag* of one byte. Up to eight
bytes of a big-endian number follow: the value, or the length of the text that comes next. A small number is a part of
the tag. Like msgspec, this always chooses the shortest form.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
from msgspec import msgpack

from streamweave_lab.columns.arrays import from_numpy, is_plain
from streamweave_lab.columns.vector import Array, numbers_of
from streamweave_lab.connectors.files.write.on_columns.joining import as_list, cut_out, joined, offsets_of
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows

_NIL, _FALSE, _TRUE, _FLOAT = 0xC0, 0xC2, 0xC3, 0xCB
_SHORT_TEXT = 0xA0
"""The tag of the empty text. Lengths up to 31 are added to it."""
_FIRST_SIGNED = 0xD0
"""Integers with this tag or a higher one are negative."""
_INTEGERS = (
    (-(2**63), 0xD3, 8),
    (-(2**31), 0xD2, 4),
    (-(2**15), 0xD1, 2),
    (-(2**7), 0xD0, 1),
    (-32, 0, 0),
    (2**7, 0xCC, 1),
    (2**8, 0xCD, 2),
    (2**16, 0xCE, 4),
    (2**32, 0xCF, 8),
)
"""For each form: its least number, its tag, and how many bytes follow. If none do, the number is added to the tag."""
_TEXTS = ((0, _SHORT_TEXT, 0), (32, 0xD9, 1), (2**8, 0xDA, 2), (2**16, 0xDB, 4))
_WIDTH_BY_TAG = {tag: width for _, tag, width in (*_INTEGERS, *_TEXTS)} | {_FLOAT: 8}
_WIDTHS = np.array([_WIDTH_BY_TAG.get(tag, 0) for tag in range(256)])
_LONGEST_CELL = 9


class _Cells(NamedTuple):
    """The cells of a column, without the bytes of texts. A plain number stands for the same one in all rows."""

    tags: Any
    widths: Any
    numbers: Any


def stored_type(kind: Any) -> Any | None:
    """Return the type of the cells for a column of a file; None if this module cannot convert them."""
    if pa.types.is_date32(kind):
        return pa.int32()
    if pa.types.is_timestamp(kind) or (pa.types.is_integer(kind) and kind != pa.uint64()):
        return pa.int64()
    if pa.types.is_float32(kind):
        return pa.float64()
    if pa.types.is_large_string(kind):
        return pa.string()
    return kind if is_plain(kind) else None


# --- From columns to rows ---


def learned(field: Any, array: Any | None) -> Any:
    """Return a field with the type that the first value of `array` would give it, if it has none yet."""
    if not pa.types.is_null(field.type) or array is None or array.null_count == len(array):
        return field
    return field.with_type(pa.timestamp("us", "UTC") if getattr(array.type, "tz", None) else array.type)


def packed_rows(arrays: dict[str, Any], schema: Any, count: int) -> list[bytes]:
    """Return the rows for a spool. Raises: NeedsRows unless each value is known to fit its column."""
    head = bytes(4) + _list_tag(len(schema))
    pieces = []
    adjacent: list[_Cells] = []
    for field in schema:
        array = _fitted(field, arrays[field.name] if field.name in arrays else pa.nulls(count))
        adjacent.append(_cells_of(array))
        if pa.types.is_string(array.type):
            pieces += [_side_by_side(head, adjacent, count), array]
            head, adjacent = b"", []
    if adjacent:
        pieces.append(_side_by_side(head, adjacent, count))
    rows = joined(pieces, missing="")
    offsets = offsets_of(rows)
    _at_each_byte(rows.buffers()[2], ">u4")[offsets[:-1]] = np.diff(offsets) - 4
    return as_list(rows)


def _fitted(field: Any, array: Any) -> Any:
    """Return an array in the `stored_type` of its field. Raises: NeedsRows."""
    given, wanted = array.type, field.type
    if array.null_count and not field.nullable:
        raise NeedsRows(f"{field.name!r} has missing values")
    if array.null_count == len(array):
        return pa.nulls(len(array))
    stored = stored_type(wanted)
    if not is_plain(given):
        raise AllNeedRows(f"{field.name!r} has the type {given}")
    if stored is None or _family(given) != _family(wanted):
        raise AllNeedRows(f"{field.name!r} has the type {given}, and its column in the file has {wanted}")
    if given == wanted:
        return array.view(stored)
    with suppress(pa.ArrowInvalid):
        if (converted := array.cast(wanted)).cast(given).equals(array):
            return converted.cast(stored)
    raise NeedsRows(f"{field.name!r} has values that the type {wanted} may not hold")


def _family(kind: Any) -> str:
    """Return a name that two types share if a column of one takes values of the other."""
    if pa.types.is_timestamp(kind):
        return "instant" if kind.tz else "local time"
    return "number" if pa.types.is_integer(kind) or pa.types.is_floating(kind) else str(kind).removeprefix("large_")


def _cells_of(array: Any) -> _Cells:
    kind = array.type
    if pa.types.is_null(kind):
        return _Cells(_NIL, 0, None)
    if pa.types.is_boolean(kind):
        cells = _Cells(_FALSE + numbers_of(array.cast(pa.uint8()), np.uint8), 0, None)
    elif pa.types.is_floating(kind):
        floats = numbers_of(array, np.float64)
        cells = _Cells(_FLOAT, 8, np.where(np.isnan(floats), np.nan, floats).view(np.int64))  # one form of NaN
    elif pa.types.is_string(kind):
        cells = _shortest(np.diff(offsets_of(array)), _TEXTS)
    else:
        cells = _shortest(numbers_of(array, str(kind)), _INTEGERS)
    if not array.null_count:
        return cells
    is_valid = numbers_of(array.is_valid().cast(pa.uint8()), bool)
    return _Cells(np.where(is_valid, cells.tags, _NIL), cells.widths * is_valid, cells.numbers)


def _shortest(numbers: Array, forms: tuple[tuple[int, int, int], ...]) -> _Cells:
    numbers = numbers.astype(np.int64, copy=False)
    least, greatest = int(numbers.min()), int(numbers.max())
    form: Any = sum(start <= least for start, _, _ in forms) - 1
    for start, _, _ in forms:
        if least < start <= greatest:
            form = form + (numbers >= start)
    _, tags, widths = np.array(forms).T
    widths = widths.take(form)
    return _Cells(tags.take(form) + numbers * (widths == 0), widths, numbers)


def _side_by_side(head: bytes, columns: list[_Cells], count: int) -> Any:
    """Return for each row `head` and its cells."""
    room = len(head) + _LONGEST_CELL * len(columns)
    data = np.empty(count * room, np.uint8)
    words = _at_each_byte(data[1:], ">i8")
    starts = np.arange(0, len(data), room)
    for index, byte in enumerate(head):
        data[index::room] = byte
    size: Any = len(head)
    for tags, widths, numbers in columns:
        places = starts + size if np.ndim(size) else slice(size, None, room)
        data[places] = np.asarray(tags).astype(np.uint8)
        if np.any(widths):  # the next cell overwrites what is too much of the eight bytes
            words[places] = numbers << (64 - 8 * widths)
        size = size + 1 + widths
    if np.ndim(size):
        return cut_out(data, starts, starts + size)
    offsets = np.arange(0, (count + 1) * size, size, np.int32)
    data = data.reshape(count, room)[:, :size].flatten()
    return pa.StringArray.from_buffers(count, pa.py_buffer(offsets), pa.py_buffer(data))


def _list_tag(length: int) -> bytes:
    return msgpack.encode([None] * length)[:-length]


def _at_each_byte(data: Any, dtype: str) -> Array:
    """Return a view of a buffer whose element `i` is the number that begins at the byte `i`."""
    return np.ndarray(len(data) - np.dtype(dtype).itemsize + 1, dtype, data, strides=1)


# --- From rows to columns ---


def unpacked(data: bytes, starts: list[int], schema: Any) -> list[Any]:
    """Return the columns of the rows that begin at `starts`. Each type of the schema must have a `stored_type`."""
    padded = np.frombuffer(data + bytes(_LONGEST_CELL), np.uint8)
    words = _at_each_byte(padded[1:], ">u8")
    places = np.fromiter(starts, np.int64, len(starts)) + 4 + len(_list_tag(len(schema)))
    arrays = []
    for kind in schema.types:
        tags = padded.take(places)
        widths = _WIDTHS.take(tags)
        numbers = _numbers_at(words, places, tags, widths, is_signed=pa.types.is_integer(stored_type(kind)))
        places += widths + 1
        is_nil = tags == _NIL
        missing = is_nil if is_nil.any() else None
        if pa.types.is_string(stored_type(kind)):
            ends = places + np.where(widths, numbers, tags & 31)  # that is 0 for a missing text
            arrays.append(cut_out(padded, places, ends, missing).cast(kind))
            places = ends
        else:
            arrays.append(_array_of(kind, tags, numbers, missing))
    return arrays


def _numbers_at(words: Array, places: Array, tags: Array, widths: Array, *, is_signed: bool) -> Array:
    """Return the number that follows each tag, or else the tag itself as a signed byte."""
    if not widths.any():
        return tags.view(np.int8).astype(np.int64)
    following = words[places].astype(np.uint64)
    shifts = 64 - 8 * widths
    numbers = (following >> shifts.view(np.uint64)).view(np.int64)
    if is_signed and tags.max() >= _FIRST_SIGNED:
        numbers = np.where(tags >= _FIRST_SIGNED, following.view(np.int64) >> shifts, numbers)
    return np.where(widths, numbers, tags.view(np.int8))


def _array_of(kind: Any, tags: Array, numbers: Array, missing: Array | None) -> Any:
    if pa.types.is_null(kind):
        return pa.nulls(len(tags))
    if pa.types.is_boolean(kind):
        return from_numpy(tags == _TRUE, missing)
    values = numbers.view(np.float64) if pa.types.is_floating(kind) else numbers
    return from_numpy(values, missing).cast(stored_type(kind)).cast(kind)
