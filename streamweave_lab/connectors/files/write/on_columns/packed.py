"""Convert between Arrow columns and the rows in the spool of a Parquet or Arrow sink, a whole column at a time.

Such a row is four bytes of length and a list in MessagePack. Each cell begins with a *tag* of one byte. Up to eight
bytes of a big-endian number follow: the value, or the length of the text that comes next. A small number is a part of
the tag. Like msgspec, this always chooses the shortest form.
"""

from __future__ import annotations

from array import ArrayType
from contextlib import suppress
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
from msgspec import msgpack

from streamweave_lab.columns.arrays import bytes_of, from_numpy, is_plain, offsets_of
from streamweave_lab.columns.batch import BLOCK_ROWS
from streamweave_lab.columns.vector import Array, null_mask, numbers_of
from streamweave_lab.connectors.files.write.on_columns.joining import as_list, cut_out, joined
from streamweave_lab.connectors.files.write.spooled.joined_rows import JoinedRows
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
_WIDTHS = np.array([_WIDTH_BY_TAG.get(tag, 0) for tag in range(256)], np.uint8)
_LONGEST_CELL = 9
_LONGEST_PADDED = 64
"""Up to this length, it is quickest to copy as many bytes for each text as the longest one has."""


class _Cells(NamedTuple):
    """The cells of a column. A plain number stands for the same one in all rows."""

    tags: Any
    widths: Any
    numbers: Any
    texts: Array | None = None
    """Short texts, all padded to one length."""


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


def packed_rows(arrays: dict[str, Any], schema: Any, count: int) -> JoinedRows[bytes]:
    """Return the rows for a spool. Raises: NeedsRows unless each value is known to fit its column."""
    fitted = [_fitted(field, arrays[field.name] if field.name in arrays else pa.nulls(count)) for field in schema]
    # A part of this size stays in the processor's cache.
    parts = [_rows_of([each.slice(start, BLOCK_ROWS) for each in fitted]) for start in range(0, count, BLOCK_ROWS)]
    data = b"".join(memoryview(part.buffers()[2])[: offsets_of(part)[-1]] for part in parts)
    return JoinedRows(data, count, lambda: as_list(pa.concat_arrays(parts)))


def _rows_of(arrays: list[Any]) -> Any:
    count = len(arrays[0])
    head = bytes(4) + _list_tag(len(arrays))
    pieces = []
    adjacent: list[_Cells] = []
    for array in arrays:
        adjacent.append(_cells_of(array))
        if pa.types.is_string(array.type) and adjacent[-1].texts is None:
            pieces += [_side_by_side(head, adjacent, count), array]
            head, adjacent = b"", []
    if adjacent:
        pieces.append(_side_by_side(head, adjacent, count))
    rows = joined(pieces, missing="") if len(pieces) > 1 else pieces[0]
    offsets = offsets_of(rows)
    _at_each_byte(rows.buffers()[2], ">u4")[offsets[:-1]] = np.diff(offsets) - 4
    return rows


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
        return _Cells(_NIL, 0, 0)
    if pa.types.is_boolean(kind):
        cells = _Cells(_FALSE + numbers_of(array.cast(pa.uint8()), np.uint8), 0, 0)
    elif pa.types.is_floating(kind):
        floats = numbers_of(array, np.float64)
        cells = _Cells(_FLOAT, 8, np.where(np.isnan(floats), np.nan, floats).view(np.int64))  # one form of NaN
    elif pa.types.is_string(kind):
        cells = _text_cells(array)
    else:
        cells = _shortest(numbers_of(array, str(kind)), _INTEGERS)
    if not array.null_count:
        return cells
    is_valid = ~null_mask(array)
    numbers = np.where(is_valid, cells.numbers, 0).astype(np.int64, copy=False)
    return _Cells(np.where(is_valid, cells.tags, _NIL), cells.widths * is_valid, numbers, cells.texts)


def _text_cells(array: Any) -> _Cells:
    offsets = offsets_of(array)
    cells = _shortest(np.diff(offsets), _TEXTS)
    longest = int(np.max(cells.numbers))
    if not 0 < longest <= _LONGEST_PADDED:
        return cells
    padded = _at_each_byte(bytes_of(array).tobytes() + bytes(longest), f"V{longest}")
    starts = offsets[:-1] - offsets[0] if np.ndim(cells.numbers) else slice(0, -1, longest)
    return cells._replace(texts=padded[starts])


def _shortest(numbers: Array, forms: tuple[tuple[int, int, int], ...]) -> _Cells:
    least, greatest = int(numbers.min()), int(numbers.max())
    values: Any = np.int64(least) if least == greatest else numbers.astype(np.int64, copy=False)
    form: Any = np.uint8(sum(start <= least for start, _, _ in forms) - 1)
    for start, _, _ in forms:
        if least < start <= greatest:
            form = form + (values >= start)
    tags, widths = np.array(forms)[:, 1:].T.astype(np.uint8)
    widths = widths.take(form)
    return _Cells(tags.take(form) + values.astype(np.uint8) * (widths == 0), widths, values)


def _side_by_side(head: bytes, columns: list[_Cells], count: int) -> Any:
    """Return for each row `head` and its cells."""
    room = len(head) + sum(_LONGEST_CELL + getattr(cells.texts, "itemsize", 0) for cells in columns)
    data = np.empty(count * room, np.uint8)
    words = _at_each_byte(data[1:], ">i8")
    starts = np.arange(0, len(data), room)
    if head:
        _at_each_byte(data, f"V{len(head)}")[::room] = np.void(head)
    places = starts + len(head)
    for tags, widths, numbers, texts in columns:  # each cell overwrites the padding of the one before it
        data[places] = np.asarray(tags, np.uint8)
        if np.any(widths):
            words[places] = numbers << (64 - 8 * widths)
        places += 1 + widths
        if texts is not None:
            _at_each_byte(data, texts.dtype.str)[places] = texts
            places += numbers
    return cut_out(data, starts, places)


def _list_tag(length: int) -> bytes:
    return msgpack.encode([None] * length)[:-length]


def _at_each_byte(data: Any, dtype: str) -> Array:
    """Return a view of a buffer whose element `i` is the number that begins at the byte `i`."""
    return np.ndarray(len(data) - np.dtype(dtype).itemsize + 1, dtype, data, strides=1)


# --- From rows to columns ---


def first_bounds(data: bytes) -> ArrayType[int]:
    """Return 0, and where the first rows of a block end. These are usually all of them.

    A short row begins with two zeros, and has the tag of the first row's list. Cells may look the same, so a start
    counts only as long as each row ends where the next one begins.
    """
    octets = np.frombuffer(data, np.uint8)
    starts = np.flatnonzero(octets[4:] == octets[4])
    lengths = _at_each_byte(data, ">u4")[starts].astype(np.int64)
    is_short = lengths < 2**16
    starts = starts[is_short]
    ends = starts + 4 + lengths[is_short]
    is_end = np.zeros(len(data) + 2**16, bool)
    is_end[0] = is_end[ends] = True
    follows_row = is_end[starts]
    bounds = np.append(0, ends[follows_row])
    proven = np.append(starts[follows_row] == bounds[:-1], False).argmin()
    return ArrayType("q", bounds[: proven + 1].astype(np.int64).tobytes())


def unpacked(data: bytes, starts: ArrayType[int], schema: Any) -> list[Any]:
    """Return the columns of the rows that begin at `starts`. Each type of the schema must have a `stored_type`."""
    padded = np.frombuffer(data + bytes(_LONGEST_CELL), np.uint8)
    words = _at_each_byte(padded[1:], ">u8")
    places = np.frombuffer(starts, np.int64) + 4 + len(_list_tag(len(schema)))
    arrays = []
    for kind in schema.types:
        stored = stored_type(kind)
        tags = padded.take(places)
        widths = _widths_of(tags)
        numbers = _numbers_at(words, places, tags, widths, is_signed=pa.types.is_integer(stored))
        places += widths + 1
        is_nil = tags == _NIL
        missing = is_nil if is_nil.any() else None
        if pa.types.is_string(stored):
            lengths = np.where(widths, numbers, tags & 31) if widths.any() else tags & 31  # 0 for a missing text
            array = _texts_at(padded, places, lengths, missing)
            places += lengths
        else:
            array = _array_of(stored, tags, numbers, missing)
        arrays.append(array if stored == kind else array.cast(kind))
    return arrays


def _widths_of(tags: Array) -> Any:
    """Return how many bytes follow each tag; one number if that is the same for all."""
    possible = _WIDTHS[tags.min() : int(tags.max()) + 1]
    return possible[0] if (possible == possible[0]).all() else _WIDTHS.take(tags)


def _numbers_at(words: Array, places: Array, tags: Array, widths: Array, *, is_signed: bool) -> Array:
    """Return the number that follows each tag, or else the tag itself as a signed byte."""
    if not widths.any():
        return tags.view(np.int8).astype(np.int64)
    following = words[places].astype(np.uint64)
    shifts = 64 - 8 * widths
    numbers: Array = (following >> shifts.astype(np.uint64)).view(np.int64)
    if is_signed and tags.max() >= _FIRST_SIGNED:
        numbers = np.where(tags >= _FIRST_SIGNED, following.view(np.int64) >> shifts, numbers)
    np.copyto(numbers, tags.view(np.int8), where=widths == 0)
    return numbers


def _texts_at(data: Array, places: Array, lengths: Array, missing: Array | None) -> Any:
    length = int(lengths[0])
    if not length or (lengths != length).any():
        return cut_out(data, places, places + lengths, missing)
    texts = _at_each_byte(data, f"V{length}")[places].view(np.uint8)
    offsets = np.arange(0, len(texts) + 1, length, dtype=np.int32)
    return pa.StringArray.from_buffers(len(places), pa.py_buffer(offsets), pa.py_buffer(texts))


def _array_of(kind: Any, tags: Array, numbers: Array, missing: Array | None) -> Any:
    if pa.types.is_null(kind):
        return pa.nulls(len(tags))
    if pa.types.is_boolean(kind):
        return from_numpy(tags == _TRUE, missing)
    return from_numpy(numbers.astype(np.int32) if kind == pa.int32() else numbers, missing, kind)
