"""Translate between Python values and MessagePack, for `encode` and `decode`, which store the state of nodes.

MessagePack has only scalars, arrays and maps. Every other type (tuple, set, datetime, an object) is written as an
extension type: `Ext(code, bytes)`, where the bytes are mostly an array of the value's parts. `Raw` wraps bytes that are
MessagePack already. Objects refer by number to a table of classes, which is stored with the value.

This runs for every value of a large state, so it is written for speed. A container of plain values is handed to msgspec
whole, instead of being translated item by item. Long ones go in chunks, so that other threads get the GIL.
"""

from __future__ import annotations

import datetime as dt
from array import array
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from fractions import Fraction
from functools import cache, partial
from itertools import chain, islice
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from msgspec import Raw
from msgspec.msgpack import Decoder, Encoder, Ext
from pydantic_core import TzInfo

from streamweave_lab.graph.batch import BehindTime
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.codec.exceptions import restored, storable
from streamweave_lab.state.codec.objects import (
    Builder,
    ExtensionType,
    NotStorableError,
    Splitter,
    builder_for,
    class_entry,
    find_error_class,
    splitter_for,
)

# --- Writing ---

encoder = Encoder()

CHUNK = 4096
"""Entries encoded in one call, which holds the GIL and so blocks the event loop, for well under a millisecond."""

_SCALARS = frozenset({type(None), bool, int, float, str, bytes})
_TUPLE = frozenset({tuple})
_DICT = frozenset({dict})
_UTC = [Ext(ExtensionType.TIMEDELTA, encoder.encode((0, 0, 0))), None]
_MAX_MEAN_ROW_FIELDS = 16
"""Wider rows are not encoded a chunk at a time, which would hold the GIL for too long."""
FACTORIES: dict[str, Any] = {cls.__name__: cls for cls in (list, dict, set, int, float, str, tuple)} | {"": None}
"""The default factories that a stored defaultdict may have: reading calls no others."""


class ValueWriter:
    """Translates one value. `table` lists the classes of the objects in it.

    `any_class` also accepts classes that a reader could not find by their names. `within_errors` is the number of
    exceptions around the value, each of which is a part of the one before.
    """

    def __init__(self, *, any_class: bool = False, within_errors: int = 0) -> None:
        self._any_class = any_class
        self._within_errors = within_errors
        self.table: list[list[Any]] = []
        self._table_indexes: dict[tuple[type, tuple[str, ...]], int] = {}
        self._splitters: dict[type, Splitter] = {}
        """By class: the function that returns the names and the values of an object's fields."""

    def packable(self, value: Any) -> Any:
        """Return the value as types that MessagePack knows and extension types. Raises: NotStorableError."""
        write = _WRITERS.get(type(value))
        return write(self, value) if write else self._object(value)

    def ext(self, code: int, *parts: Any) -> Ext:
        """Return an extension type that holds `parts`."""
        return Ext(code, self._array(parts))

    def _object(self, value: Any) -> Ext:
        """Return an object as the values of its fields, followed by the number of its entry in `table`."""
        cls = type(value)
        if issubclass(cls, BaseException):
            if self._within_errors > 1:  # exceptions may refer to each other without end
                raise NotStorableError(value, "it is nested too deeply")
            value = storable(value, self._part_of_error)
            cls = type(value)
        if cls not in self._splitters:
            self._splitters[cls] = splitter_for(value, any_class=self._any_class)
        names, values = self._splitters[cls](value)
        number = self._table_indexes.setdefault((cls, names), len(self.table))
        if number == len(self.table):  # the first object of this class with these fields
            self.table.append(class_entry(cls, names))
        values.append(number)
        return Ext(ExtensionType.OBJECT, self._array(values))

    def _part_of_error(self, part: Any, is_members: bool) -> tuple[bytes, set[str]]:
        """Encode a part of an exception with its own table of classes, so that it alone is lost if one is gone."""
        writer = ValueWriter(any_class=self._any_class, within_errors=self._within_errors + (0 if is_members else 1))
        body = writer.packable(part)
        return encoder.encode([writer.table, body]), {entry[0] for entry in writer.table}

    def list(self, value: list[Any]) -> Any:
        """Return a list, with its items translated if necessary."""
        # Fast paths for a list of flat tuples and a list of flat dicts. The first item says which to try.
        if value and type(value[0]) is tuple and (tuples := _encode_if_all(value, _are_tuples, _ARRAY)) is not None:
            return Ext(ExtensionType.TUPLES, tuples)
        if value and type(value[0]) is dict and (rows := _encode_if_all(value, _are_rows, _ARRAY)) is not None:
            return Raw(rows)
        return Raw(self._array(value))

    def _array(self, items: Iterable[Any]) -> bytes:
        """Encode items as one array, and translate them first unless all are scalars."""
        items = items if isinstance(items, list | tuple) else [*items]
        encoded = _encode_if_all(items, _are_scalars, _ARRAY)
        return _encode_in_chunks([self.packable(item) for item in items], _ARRAY) if encoded is None else encoded

    def dict(self, value: dict[Any, Any]) -> Any:
        """Return a dict as a map, or as a flat list of keys and values unless its keys are scalars or flat tuples."""
        if (scalars := _encode_if_all(value, _maps_to_scalars, _MAP)) is not None:
            return Raw(scalars)
        if (tuples := _encode_if_all(value, _maps_to_tuples, _MAP)) is not None:
            return Ext(ExtensionType.TUPLE_VALUES, tuples)
        if _encode_if_all(list(value), _are_keys, _ARRAY) is None:
            return self.ext(ExtensionType.PAIRS, *chain.from_iterable(value.items()))
        return Raw(_encode_in_chunks({key: self.packable(child) for key, child in value.items()}, _MAP))


def _write_int(_writer: ValueWriter, value: int) -> Any:
    if -(2**63) <= value < 2**64:
        return value
    return Ext(ExtensionType.INT, value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True))


def _write_str(_writer: ValueWriter, value: str) -> Any:
    if value.isascii() or _encode_if_all([value], _are_scalars, _ARRAY):  # it is valid UTF-8
        return value
    return Ext(ExtensionType.STR, value.encode("utf-8", "surrogatepass"))


def _write_datetime(writer: ValueWriter, value: dt.datetime) -> Ext:
    when = (value.year, value.month, value.day, value.hour, value.minute, value.second, value.microsecond)
    if value.tzinfo is dt.UTC:  # as in the result of each window; this gives the same bytes sooner
        return Ext(ExtensionType.DATETIME, encoder.encode((*when, value.fold, _UTC)))
    return writer.ext(ExtensionType.DATETIME, *when, value.fold, _storable_zone(value))


def _write_time(writer: ValueWriter, value: dt.time) -> Ext:
    return writer.ext(
        ExtensionType.TIME, value.hour, value.minute, value.second, value.microsecond, value.fold, _storable_zone(value)
    )


def _storable_zone(value: dt.datetime | dt.time) -> Any:
    """Return a time zone as None, as the key of a ZoneInfo, or as [offset, its own name or None]."""
    zone = value.tzinfo
    if zone is None:
        return None
    if type(zone) is dt.timezone:
        offset, name = zone.utcoffset(None), zone.tzname(None)
        return [offset, None if dt.timezone(offset).tzname(None) == name else name]
    if type(zone) is TzInfo:  # the fixed offset of a time that pydantic has parsed
        return [zone.utcoffset(None), None]
    if type(zone) is ZoneInfo and zone.key:
        return zone.key
    why = f"its time zone {show(zone)} cannot be stored; use datetime.timezone or zoneinfo.ZoneInfo"
    raise NotStorableError(value, why)


def _write_defaultdict(writer: ValueWriter, value: defaultdict[Any, Any]) -> Ext:
    factory = getattr(value.default_factory, "__name__", "")
    if factory not in FACTORIES or FACTORIES[factory] is not value.default_factory:
        why = f"a defaultdict of {show(value.default_factory)} cannot be stored; use a plain dict"
        raise NotStorableError(value, why)
    return writer.ext(ExtensionType.DEFAULTDICT, factory, dict(value))


def _ext_writer(code: int, parts: Callable[[Any], Iterable[Any]]) -> Callable[[ValueWriter, Any], Ext]:
    """Return a function that writes a value as the extension type `code`, holding `parts(value)`."""
    return lambda writer, value: writer.ext(code, *parts(value))


def _itself(_writer: ValueWriter, value: Any) -> Any:
    return value


_WRITERS: dict[type, Callable[[ValueWriter, Any], Any]] = {
    **dict.fromkeys((type(None), bool, float, bytes), _itself),
    BehindTime: lambda writer, value: writer.packable(value.plain),  # an event time, whose watermark is not stored
    int: _write_int,
    str: _write_str,
    list: ValueWriter.list,
    dict: ValueWriter.dict,
    tuple: _ext_writer(ExtensionType.TUPLE, lambda value: value),
    set: _ext_writer(ExtensionType.SET, lambda value: value),
    frozenset: _ext_writer(ExtensionType.FROZENSET, lambda value: value),
    dt.datetime: _write_datetime,
    dt.date: _ext_writer(ExtensionType.DATE, lambda value: (value.year, value.month, value.day)),
    dt.time: _write_time,
    dt.timedelta: _ext_writer(ExtensionType.TIMEDELTA, lambda value: (value.days, value.seconds, value.microseconds)),
    Decimal: _ext_writer(ExtensionType.DECIMAL, lambda value: (str(value),)),
    Fraction: _ext_writer(ExtensionType.FRACTION, lambda value: (value.numerator, value.denominator)),
    UUID: _ext_writer(ExtensionType.UUID, lambda value: (value.bytes,)),
    complex: _ext_writer(ExtensionType.COMPLEX, lambda value: (value.real, value.imag)),
    bytearray: _ext_writer(ExtensionType.BYTEARRAY, lambda value: (bytes(value),)),
    deque: _ext_writer(ExtensionType.DEQUE, lambda value: (value.maxlen, list(value))),
    array: _ext_writer(ExtensionType.ARRAY, lambda value: (value.typecode, value.tolist())),
    OrderedDict: _ext_writer(ExtensionType.ORDERED, lambda value: (dict(value),)),
    Counter: _ext_writer(ExtensionType.COUNTER, lambda value: (dict(value),)),
    defaultdict: _write_defaultdict,
}

_ARRAY = 0xDC
_MAP = 0xDE
"""MessagePack's type bytes for up to 65,535 entries. For longer arrays and maps, the byte is one higher."""


def _encode_in_chunks(value: Any, type_byte: int) -> bytes:
    """Encode a list, tuple or dict in chunks, so that other threads can run between them."""
    return _join_chunks(map(encoder.encode, _chunks(value)), len(value), type_byte)


def _encode_if_all(value: Any, is_plain: Callable[[Any], bool], type_byte: int) -> bytes | None:
    """Encode a container without translating its items, if `is_plain` is true for all its chunks.

    Else return None; also if it has an int beyond 64 bits or a lone surrogate, which MessagePack cannot hold.
    """
    parts = []
    try:
        if len(value) <= CHUNK:
            return encoder.encode(value) if is_plain(value) else None
        for chunk in _chunks(value):
            if not is_plain(chunk):
                return None
            parts.append(encoder.encode(chunk))
    except (OverflowError, UnicodeEncodeError):
        return None
    return _join_chunks(parts, len(value), type_byte)


def _chunks(value: Any) -> Iterator[Any]:
    if len(value) <= CHUNK:
        yield value
        return
    is_dict = isinstance(value, dict)
    entries = iter(value.items() if is_dict else value)
    make = dict if is_dict else list
    while chunk := make(islice(entries, CHUNK)):
        yield chunk


def _join_chunks(parts: Iterable[bytes], size: int, type_byte: int) -> bytes:
    """Join encoded arrays or maps to one with `size` entries, by replacing their headers with a single one.

    A header has 1 byte below 16 entries, and else 3. Only the last chunk can be that short.
    """
    if size <= CHUNK:
        return next(iter(parts))
    if size > 0xFFFF:
        header = bytes([type_byte + 1]) + size.to_bytes(4, "big")
    else:
        header = bytes([type_byte]) + size.to_bytes(2, "big")
    last_header_size = 1 if 0 < size % CHUNK < 16 else 3
    bodies = [memoryview(part) for part in parts]
    return b"".join([header, *(body[3:] for body in bodies[:-1]), bodies[-1][last_header_size:]])


def _are_scalars(values: Iterable[Any]) -> bool:
    """Return whether all have exactly the types, not subclasses, that MessagePack returns unchanged."""
    return _SCALARS.issuperset(map(type, values))


def _are_tuples(values: Iterable[Any]) -> bool:
    """Return whether all are tuples of scalars, so that one extension type can stand for all of them."""
    return _TUPLE.issuperset(map(type, values)) and _are_scalars(chain.from_iterable(values))


def _are_rows(values: list[Any]) -> bool:
    """Return whether all are small dicts of scalars."""
    return (
        _DICT.issuperset(map(type, values))
        and sum(map(len, values)) <= _MAX_MEAN_ROW_FIELDS * CHUNK
        and _are_scalars(chain.from_iterable(map(dict.values, values)))
        and _are_scalars(chain.from_iterable(values))
    )


def _are_keys(keys: Iterable[Any]) -> bool:
    """Return whether MessagePack returns these keys unchanged. It turns arrays that are keys into tuples itself."""
    return _are_scalars(keys) or _are_tuples(keys)


def _maps_to_scalars(value: dict[Any, Any]) -> bool:
    return _are_scalars(value.values()) and _are_keys(value)


def _maps_to_tuples(value: dict[Any, Any]) -> bool:
    return bool(value) and _are_tuples(value.values()) and _are_keys(value)


# --- Reading ---


class ValueReader:
    """Translates one value back. `table` lists its classes, which are found by name unless they are in `classes`."""

    def __init__(self, table: list[Any], classes: Iterable[type] = ()) -> None:
        self._table = table
        self._classes = {(cls.__module__, cls.__qualname__): cls for cls in classes}
        self._builders: dict[int, Builder] = {}

    def value(self, data: Any) -> Any:
        """Return the value. Raises: StateError if a class is missing; any error, if the data is damaged."""
        self._parts = Decoder(list[Any], ext_hook=self._ext)
        try:
            return Decoder(ext_hook=self._ext).decode(data)
        finally:
            del self._parts  # or each frame of a large state would leave a cycle for the garbage collector

    def _ext(self, code: int, data: memoryview) -> Any:
        if code == ExtensionType.INT:
            return int.from_bytes(data, "big", signed=True)
        if code == ExtensionType.STR:
            return bytes(data).decode("utf-8", "surrogatepass")
        if code == ExtensionType.TUPLE_VALUES:  # a dict whose values are all tuples
            return _TUPLE_VALUES.decode(data)
        if code == ExtensionType.TUPLES:  # a list of tuples
            return _TUPLES.decode(data)
        parts = self._parts.decode(data)
        return self._object(parts) if code == ExtensionType.OBJECT else _READERS[code](parts)

    def _object(self, values: list[Any]) -> Any:
        number = values.pop()
        if number not in self._builders:
            kind, module, qualname, names = self._table[number]
            if kind == "error":
                builder: Builder = partial(restored, (module, qualname), cache(self._error_class), self._part_of_error)
            else:
                builder = builder_for(kind, module, qualname, names, self._classes.get((module, qualname)))
            self._builders[number] = builder
        return self._builders[number](values)

    def _error_class(self, module: str, qualname: str) -> type | None:
        return self._classes.get((module, qualname)) or find_error_class(module, qualname)

    def _part_of_error(self, data: bytes) -> Any:
        table, body = _PART_OF_ERROR.decode(data)
        return ValueReader(table, self._classes.values()).value(body)


_PART_OF_ERROR = Decoder(tuple[list[Any], Raw])
_TUPLE_VALUES = Decoder(dict[Any, tuple[Any, ...]])
_TUPLES = Decoder(list[tuple[Any, ...]])


def _pairs(parts: list[Any]) -> dict[Any, Any]:
    return dict(zip(parts[::2], parts[1::2], strict=True))


def _read_zone(zone: Any) -> dt.tzinfo | None:
    if zone is None:
        return None
    if isinstance(zone, str):
        return ZoneInfo(zone)
    offset, name = zone
    if name is None:
        return dt.timezone(offset) if offset else dt.UTC
    return dt.timezone(offset, name)


def _read_datetime(parts: list[Any]) -> dt.datetime:
    return dt.datetime(*parts[:7]).replace(fold=parts[7], tzinfo=_read_zone(parts[8]))


def _read_time(parts: list[Any]) -> dt.time:
    return dt.time(*parts[:4]).replace(fold=parts[4], tzinfo=_read_zone(parts[5]))


_READERS: dict[int, Callable[[list[Any]], Any]] = {
    ExtensionType.TUPLE: tuple,
    ExtensionType.SET: set,
    ExtensionType.FROZENSET: frozenset,
    ExtensionType.PAIRS: _pairs,
    ExtensionType.DATETIME: _read_datetime,
    ExtensionType.DATE: lambda parts: dt.date(*parts),
    ExtensionType.TIME: _read_time,
    ExtensionType.TIMEDELTA: lambda parts: dt.timedelta(*parts),
    ExtensionType.DECIMAL: lambda parts: Decimal(parts[0]),
    ExtensionType.FRACTION: lambda parts: Fraction(*parts),
    ExtensionType.UUID: lambda parts: UUID(bytes=parts[0]),
    ExtensionType.COMPLEX: lambda parts: complex(*parts),
    ExtensionType.BYTEARRAY: lambda parts: bytearray(parts[0]),
    ExtensionType.DEQUE: lambda parts: deque(parts[1], maxlen=parts[0]),
    ExtensionType.ARRAY: lambda parts: array(*parts),
    ExtensionType.ORDERED: lambda parts: OrderedDict(parts[0]),
    ExtensionType.COUNTER: lambda parts: Counter(parts[0]),
    ExtensionType.DEFAULTDICT: lambda parts: defaultdict(FACTORIES[parts[0]], parts[1]),
}
