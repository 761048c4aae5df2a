"""Vector: one column of a batch as a NumPy array, on which calculations give the same results as Python's.

`vector_of` converts an Arrow array. For a type or a value that a Vector cannot hold exactly it raises `NeedsRows`,
and the engine handles the batch row by row instead. Texts and dates are dictionary-encoded: the distinct values are
called labels, and their indexes codes. So "b", "a", "b" becomes the codes 0, 1, 0 with the labels ["b", "a"].
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Literal, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute  # the first cast would import it, in the middle of a run
from numpy.typing import DTypeLike, NDArray

from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.helpers.clock import NAIVE_EPOCH, UTC_EPOCH

Array = NDArray[Any]
Kind = Literal["bool", "int", "float", "label", "instant", "local time"]

NUMBER_KINDS = ("bool", "int", "float")
TIME_KINDS = ("instant", "local time")
INT64_LIMIT = 2**63
EXACT = 2**53
"""Up to here, a float holds every whole number."""

_MAX_CACHED_LABELS = 8192
"""Up to this many labels keep their codes in the source's next batch. Arrow must hash them again for each batch."""
MICROSECOND = timedelta(microseconds=1)
_MICROSECONDS_IN = {"s": 1_000_000, "ms": 1_000, "us": 1}
_VALID_MICROSECONDS = range(
    (datetime(2, 1, 1) - NAIVE_EPOCH) // MICROSECOND, (datetime(9999, 1, 1) - NAIVE_EPOCH) // MICROSECOND
)
"""The times that Python's datetime can hold, with a year to spare at each end."""


class _Labels(NamedTuple):
    """The distinct values of a column, in two forms."""

    dictionary: Any
    """As an Arrow array."""
    values: list[Any]
    """As Python values."""


KnownLabels = dict[str, _Labels]
"""A cache by column name: the labels of a source's last batch, so that each becomes a Python value only once."""


class Vector(NamedTuple):
    """Values of one kind. The value of a missing row is arbitrary, but valid.

    A "label" is an index into `labels`, which has texts, dates and the like. An "instant" counts microseconds since
    1970 in UTC, and a "local time" does so on a clock without a zone.
    """

    kind: Kind
    values: Array
    missing: Array | None = None
    """True for the rows without a value; None if all have one."""
    labels: list[Any] | None = None
    """None unless the kind is "label". It may have values that no row has: later batches may share and extend it."""
    is_cut: bool = False
    """Whether times have nanoseconds, which `values` lacks."""
    zone: str | None = None
    """Arrow's name for the zone of instants, if all rows are known to have that one."""

    @classmethod
    def of_floats(cls, values: Array, missing: Array | None) -> Vector:
        """Return a Vector in which NaN is missing too."""
        if (is_nan := np.isnan(values)).any():
            missing = is_nan if missing is None else is_nan | missing
        return cls("float", _zero_where(missing, values), missing)

    @property
    def is_all_missing(self) -> bool:
        """Whether no row has a value. Its kind means nothing then."""
        return self.missing is not None and bool(self.missing.all())

    def tolist(self) -> list[Any]:
        """Return numbers and labels as Python values, and None for missing ones."""
        values: list[Any] = self.values.tolist()
        if (labels := self.labels) is not None:
            values = [labels[code] for code in values]
        if self.missing is not None:
            for index in np.flatnonzero(self.missing).tolist():
                values[index] = None
        return values

    def at(self, rows: slice | Array) -> Vector:
        """Return some of the rows."""
        missing = None if self.missing is None else taken(self.missing, rows)
        return Vector(self.kind, taken(self.values, rows), missing, self.labels, self.is_cut, self.zone)


def all_missing(length: int) -> Vector:
    """Return a column in which every value is missing."""
    return Vector("float", values=np.zeros(length), missing=np.ones(length, bool))


def joined_vector(vectors: Sequence[Vector]) -> Vector:
    """Return the rows of Vectors that have the same kind and zone, one after the other."""
    first = vectors[0]
    labels = first.labels
    values = [each.values for each in vectors]
    if any(each.labels is not labels for each in vectors):
        codes: dict[Any, int] = {}
        new_codes = [[codes.setdefault(label, len(codes)) for label in each.labels or ()] for each in vectors]
        values = list(map(np.take, new_codes, values))
        labels = list(codes)
    masks = [np.zeros(len(each.values), bool) if each.missing is None else each.missing for each in vectors]
    missing = np.concatenate(masks)
    is_cut = any(each.is_cut for each in vectors)
    return Vector(first.kind, np.concatenate(values), missing if missing.any() else None, labels, is_cut, first.zone)


def check_exact(*vectors: Vector) -> None:
    """Refuse whole numbers that a float cannot hold. NumPy would round them before it calculates or compares."""
    if any(each.kind == "int" and largest(each.values) > EXACT for each in vectors):
        raise OverflowError


def taken(values: Array, rows: slice | Array) -> Array:
    """Return `values[rows]`. For an array of indexes, `take` is faster than brackets."""
    return values[rows] if isinstance(rows, slice) else values.take(rows)


def vector_of(name: str, column: Any, known: KnownLabels | None = None) -> Vector:
    """Return an Arrow array as a Vector, in which NaN is missing. Raises: NeedsRows for a type that has no Vector.

    `name` is the column's name in messages, and its key in the cache `known`.
    """
    if isinstance(column, pa.ChunkedArray):
        column = column.combine_chunks()
    arrow_type, types = column.type, pa.types
    missing = null_mask(column) if column.null_count else None
    if types.is_floating(arrow_type) and not types.is_float16(arrow_type):
        return Vector.of_floats(numbers_of(_cast(column, pa.float64()), np.float64), missing)
    if types.is_integer(arrow_type):
        try:
            return Vector("int", _zero_where(missing, numbers_of(_cast(column, pa.int64()), np.int64)), missing)
        except pa.ArrowInvalid:
            raise NeedsRows(f"{name!r} has numbers of more than 63 bits") from None
    if types.is_boolean(arrow_type):
        return Vector("bool", numbers_of(column.cast(pa.uint8()), np.uint8) != 0, missing)
    if types.is_null(arrow_type):  # all values are missing, so any kind will do
        return all_missing(len(column))
    if types.is_timestamp(arrow_type):
        return _time_vector(name, column, missing)
    return _label_vector(name, column, missing, {} if known is None else known)


def largest(whole_numbers: Array) -> int:
    """Return the greatest absolute value; 0 if there is none."""
    return max(-int(whole_numbers.min(initial=0)), int(whole_numbers.max(initial=0)))


def distinct_of(values: Array) -> tuple[Array, Array]:
    """Return the distinct values, ascending, and for each row the index of its value."""
    if values.dtype.kind == "i" and len(values):
        least = int(values.min())
        if int(values.max()) - least < len(values):  # counting is then ten times as fast as sorting
            above_least = values - least
            is_present = np.bincount(above_least) > 0
            rank = is_present.cumsum() - 1  # for each present value, its index among the distinct ones
            return np.flatnonzero(is_present) + least, rank[above_least]
    distinct, codes = np.unique(values, return_inverse=True)
    return distinct, codes


def microseconds_of(moment: datetime) -> int:
    """Return the value that a datetime has in a Vector."""
    # Not `-`, which a subclass such as pandas' Timestamp overrides.
    since: Any = datetime.__sub__(moment, NAIVE_EPOCH if moment.tzinfo is None else UTC_EPOCH)
    microseconds: int = since // MICROSECOND
    return microseconds


def _time_vector(name: str, column: Any, missing: Array | None) -> Vector:
    ticks, unit = _zero_where(missing, numbers_of(column, np.int64)), column.type.unit
    kind: Kind = "local time" if column.type.tz is None else "instant"
    if unit == "ns":
        values = ticks // 1000
        return Vector(kind, values, missing, is_cut=bool((values * 1000 != ticks).any()), zone=column.type.tz)
    factor = _MICROSECONDS_IN[unit]
    if len(ticks) and not (
        int(ticks.min()) * factor in _VALID_MICROSECONDS and int(ticks.max()) * factor in _VALID_MICROSECONDS
    ):
        raise NeedsRows(f"{name!r} has times outside the years 2 to 9998")
    return Vector(kind, ticks if factor == 1 else ticks * factor, missing, zone=column.type.tz)


def _label_vector(name: str, column: Any, missing: Array | None, known: KnownLabels) -> Vector:
    """Return a column of texts or dates as codes and labels, and update the cache `known`."""
    types = pa.types
    value_type = column.type.value_type if types.is_dictionary(column.type) else column.type
    if not (
        types.is_string(value_type)
        or types.is_large_string(value_type)
        or types.is_string_view(value_type)
        or types.is_date32(value_type)
    ):
        if types.is_dictionary(column.type):
            return vector_of(name, column.dictionary_decode())
        raise NeedsRows(f"{name!r} has the type {column.type}")
    # Decode a dictionary that is larger than the column, or that has nulls of its own.
    if types.is_dictionary(column.type) and (len(column.dictionary) > len(column) or column.dictionary.null_count):
        return vector_of(name, column.dictionary_decode())
    try:
        encode = _existing_codes if types.is_dictionary(column.type) else _new_codes
        coded, labels = encode(column, known.get(name))
    except (ValueError, OverflowError):
        raise NeedsRows(f"{name!r} has a value that Python cannot hold") from None
    if not labels:  # all values are missing
        return all_missing(len(column))
    known[name] = _Labels(coded.dictionary, labels)
    codes = numbers_of(coded.indices, str(coded.type.index_type)).astype(np.int64, copy=False)
    return Vector("label", _zero_where(missing, codes), missing, labels)


def _existing_codes(coded: Any, cached: _Labels | None) -> tuple[Any, list[Any]]:
    """Return a column that Arrow has encoded already, and its labels. Encode it anew if it has a label twice."""
    if cached is not None and cached.dictionary.equals(coded.dictionary):
        return coded, cached.values
    labels = coded.dictionary.to_pylist()
    return (coded, labels) if len(set(labels)) == len(labels) else _new_codes(coded.dictionary_decode(), cached)


def _new_codes(column: Any, cached: _Labels | None) -> tuple[Any, list[Any]]:
    """Return a plain array as a dictionary array, and its labels. Cached labels keep their codes, unless too many."""
    if (
        cached is None
        or cached.dictionary.type != column.type
        or len(cached.values) > min(_MAX_CACHED_LABELS, 2 * len(column))
    ):
        coded = column.dictionary_encode()
        return coded, coded.dictionary.to_pylist()
    # Arrow numbers values as they first come, so the cached labels go in front and are cut off afterwards.
    count = len(cached.values)
    coded = pa.concat_arrays([cached.dictionary, column]).dictionary_encode()[count:]
    cached.values.extend(coded.dictionary[count:].to_pylist())
    return coded, cached.values


def _cast(column: Any, kind: Any) -> Any:
    return column if column.type == kind else column.cast(kind)


def null_mask(column: Any) -> Array:
    """Return which values are null. Unpacking the bits is several times as fast as asking Arrow."""
    if not column.null_count:
        return np.zeros(len(column), bool)
    # Buffer 0 has one bit for each valid value. A column with nulls lacks it only if all its values are null.
    if (valid := column.buffers()[0]) is None:
        return np.ones(len(column), bool)
    byte, bit = divmod(column.offset, 8)
    bits = np.unpackbits(np.frombuffer(valid, np.uint8)[byte:], count=bit + len(column), bitorder="little")
    nulls: Array = bits[bit:] == 0
    return nulls


def numbers_of(column: Any, dtype: DTypeLike) -> Array:
    """Return the values of an Arrow array without a copy. Its own `to_numpy` imports pandas, and refuses nulls."""
    if not len(column):
        return np.empty(0, dtype)
    return np.frombuffer(column.buffers()[1], dtype, len(column), column.offset * np.dtype(dtype).itemsize)


def _zero_where(missing: Array | None, values: Array) -> Array:
    return values if missing is None else np.where(missing, 0, values)
