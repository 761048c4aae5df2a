"""Translate between Python values and what MessagePack knows; `codec` has the functions to call."""

from __future__ import annotations

import datetime as dt
from array import array
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from fractions import Fraction
from itertools import chain, islice
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from msgspec import Raw
from msgspec.msgpack import Decoder, Encoder, Ext
from pydantic_core import TzInfo

from streamweave_lab.graph.batch import BehindTime
from streamweave_lab.showing import show
from streamweave_lab.state.codec.objects import (
    Builder,
    Code,
    NotStorableError,
    Splitter,
    builder_for,
    class_entry,
    splitter_for,
)

# --- Writing ---

encoder = Encoder()

CHUNK = 4096
"""Entries encoded in one call, which holds the GIL and so blocks the event loop, for well under a millisecond."""

_SCALARS = frozenset({type(None), bool, int, float, str, bytes})
_TUPLE = frozenset({tuple})
_DICT = frozenset({dict})
_ROW_FIELDS = 16
FACTORIES: dict[str, Any] = {cls.__name__: cls for cls in (list, dict, set, int, float, str, tuple)} | {"": None}
"""The default factories that a stored defaultdict may have: reading calls no others."""


class Writer:
    """Translates one value. `table` lists the classes of the objects in it."""

    def __init__(self, *, any_class: bool = False) -> None:
        self._any_class = any_class
        self.table: list[list[Any]] = []
        self._numbers: dict[tuple[type, tuple[str, ...]], int] = {}
        self._splitters: dict[type, Splitter] = {}

    def packable(self, value: Any) -> Any:
        """Return the value as types that MessagePack knows and extension types. Raises: NotStorableError."""
        write = _WRITERS.get(type(value))
        return write(self, value) if write else self._object(value)

    def ext(self, code: int, *parts: Any) -> Ext:
        """Return an extension type that holds `parts`."""
        return Ext(code, self._array(parts))

    def _object(self, value: Any) -> Ext:
        cls = type(value)
        if cls not in self._splitters:
            self._splitters[cls] = splitter_for(value, any_class=self._any_class)
        names, values = self._splitters[cls](value)
        number = self._numbers.setdefault((cls, names), len(self.table))
        if number == len(self.table):
            self.table.append(class_entry(cls, names))
        values.append(number)
        return Ext(Code.OBJECT, self._array(values))

    def list(self, value: list[Any]) -> Any:
        """Return a list, with its items translated if necessary."""
        if value and type(value[0]) is tuple and (tuples := _at_once(value, _are_tuples, _ARRAY)) is not None:
            return Ext(Code.TUPLES, tuples)
        if value and type(value[0]) is dict and (rows := _at_once(value, _are_rows, _ARRAY)) is not None:
            return Raw(rows)
        return Raw(self._array(value))

    def _array(self, items: Iterable[Any]) -> bytes:
        items = items if isinstance(items, list | tuple) else [*items]
        at_once = _at_once(items, _are_scalars, _ARRAY)
        return _chunked([self.packable(item) for item in items], _ARRAY) if at_once is None else at_once

    def dict(self, value: dict[Any, Any]) -> Any:
        """Return a dict; if it has keys other than scalars and tuples of scalars, as pairs."""
        if (scalars := _at_once(value, _are_keys_of_scalars, _MAP)) is not None:
            return Raw(scalars)
        if (tuples := _at_once(value, _are_keys_of_tuples, _MAP)) is not None:
            return Ext(Code.TUPLE_VALUES, tuples)
        if _at_once(list(value), _are_keys, _ARRAY) is None:
            return self.ext(Code.PAIRS, *chain.from_iterable(value.items()))
        return Raw(_chunked({key: self.packable(child) for key, child in value.items()}, _MAP))


def _int(_writer: Writer, value: int) -> Any:
    if -(2**63) <= value < 2**64:
        return value
    return Ext(Code.INT, value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True))


def _str(_writer: Writer, value: str) -> Any:
    if value.isascii() or _at_once([value], _are_scalars, _ARRAY):
        return value
    return Ext(Code.STR, value.encode("utf-8", "surrogatepass"))


def _datetime(writer: Writer, value: dt.datetime) -> Ext:
    when = (value.year, value.month, value.day, value.hour, value.minute, value.second, value.microsecond)
    return writer.ext(Code.DATETIME, *when, value.fold, _zone(value))


def _time(writer: Writer, value: dt.time) -> Ext:
    return writer.ext(Code.TIME, value.hour, value.minute, value.second, value.microsecond, value.fold, _zone(value))


def _zone(value: dt.datetime | dt.time) -> Any:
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


def _defaultdict(writer: Writer, value: defaultdict[Any, Any]) -> Ext:
    factory = getattr(value.default_factory, "__name__", "")
    if factory not in FACTORIES or FACTORIES[factory] is not value.default_factory:
        why = f"a defaultdict of {show(value.default_factory)} cannot be stored; return a dict from snapshot()"
        raise NotStorableError(value, why)
    return writer.ext(Code.DEFAULTDICT, factory, dict(value))


def _as(code: int, parts: Callable[[Any], Iterable[Any]]) -> Callable[[Writer, Any], Ext]:
    return lambda writer, value: writer.ext(code, *parts(value))


def _itself(_writer: Writer, value: Any) -> Any:
    return value


_WRITERS: dict[type, Callable[[Writer, Any], Any]] = {
    **dict.fromkeys((type(None), bool, float, bytes), _itself),
    BehindTime: lambda _, value: float(value),  # its extra attributes matter only until the item reaches a window
    int: _int,
    str: _str,
    list: Writer.list,
    dict: Writer.dict,
    tuple: _as(Code.TUPLE, lambda value: value),
    set: _as(Code.SET, lambda value: value),
    frozenset: _as(Code.FROZENSET, lambda value: value),
    dt.datetime: _datetime,
    dt.date: _as(Code.DATE, lambda value: (value.year, value.month, value.day)),
    dt.time: _time,
    dt.timedelta: _as(Code.TIMEDELTA, lambda value: (value.days, value.seconds, value.microseconds)),
    Decimal: _as(Code.DECIMAL, lambda value: (str(value),)),
    Fraction: _as(Code.FRACTION, lambda value: (value.numerator, value.denominator)),
    UUID: _as(Code.UUID, lambda value: (value.bytes,)),
    complex: _as(Code.COMPLEX, lambda value: (value.real, value.imag)),
    bytearray: _as(Code.BYTEARRAY, lambda value: (bytes(value),)),
    deque: _as(Code.DEQUE, lambda value: (value.maxlen, list(value))),
    array: _as(Code.ARRAY, lambda value: (value.typecode, value.tolist())),
    OrderedDict: _as(Code.ORDERED, lambda value: (dict(value),)),
    Counter: _as(Code.COUNTER, lambda value: (dict(value),)),
    defaultdict: _defaultdict,
}

_ARRAY, _MAP = 0xDC, 0xDE  # the first byte of those with up to 65,535 entries; longer ones have the next number


def _chunked(value: Any, mark: int) -> bytes:
    """Encode a list, tuple or dict in chunks, so that other threads can run between them."""
    return _joined(map(encoder.encode, _chunks(value)), len(value), mark)


def _at_once(value: Any, fit: Callable[[Any], bool], mark: int) -> bytes | None:
    """Do the same if all its chunks `fit`; else return None, also if there is a long int or a lone surrogate."""
    parts = []
    try:
        if len(value) <= CHUNK:
            return encoder.encode(value) if fit(value) else None
        for chunk in _chunks(value):
            if not fit(chunk):
                return None
            parts.append(encoder.encode(chunk))
    except (OverflowError, UnicodeEncodeError):
        return None
    return _joined(parts, len(value), mark)


def _chunks(value: Any) -> Iterator[Any]:
    if len(value) <= CHUNK:
        yield value
        return
    entries, make = (iter(value.items()), dict) if isinstance(value, dict) else (iter(value), list)
    while chunk := make(islice(entries, CHUNK)):
        yield chunk


def _joined(parts: Iterable[bytes], size: int, mark: int) -> bytes:
    """Join several arrays or maps to one. Their headers are replaced: 1 byte below 16 entries, and else 3."""
    if size <= CHUNK:
        return next(iter(parts))
    long = size > 0xFFFF
    last = 1 if 0 < size % CHUNK < 16 else 3
    bodies = [memoryview(part) for part in parts]
    header = bytes([mark + long]) + size.to_bytes(4 if long else 2, "big")
    return b"".join([header, *(body[3:] for body in bodies[:-1]), bodies[-1][last:]])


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
        and sum(map(len, values)) <= _ROW_FIELDS * CHUNK
        and _are_scalars(chain.from_iterable(map(dict.values, values)))
        and _are_scalars(chain.from_iterable(values))
    )


def _are_keys(keys: Iterable[Any]) -> bool:
    """Return whether MessagePack returns these keys unchanged. It turns arrays that are keys into tuples itself."""
    return _are_scalars(keys) or _are_tuples(keys)


def _are_keys_of_scalars(value: dict[Any, Any]) -> bool:
    return _are_scalars(value.values()) and _are_keys(value)


def _are_keys_of_tuples(value: dict[Any, Any]) -> bool:
    return bool(value) and _are_tuples(value.values()) and _are_keys(value)


# --- Reading ---


class Reader:
    """Translates one value back, whose classes are listed in `table`."""

    def __init__(self, table: list[Any], classes: Iterable[type] = ()) -> None:
        self._table = table
        self._classes = {(cls.__module__, cls.__qualname__): cls for cls in classes}
        self._builders: dict[int, Builder] = {}
        self._value = Decoder(ext_hook=self._ext)
        self._parts = Decoder(list[Any], ext_hook=self._ext)

    def value(self, data: Any) -> Any:
        """Return the value. Raises: StateError if a class is missing; any error, if the data is damaged."""
        return self._value.decode(data)

    def _ext(self, code: int, data: memoryview) -> Any:
        if code == Code.INT:
            return int.from_bytes(data, "big", signed=True)
        if code == Code.STR:
            return bytes(data).decode("utf-8", "surrogatepass")
        if code == Code.TUPLE_VALUES:
            return _TUPLE_VALUES.decode(data)
        if code == Code.TUPLES:
            return _TUPLES.decode(data)
        parts = self._parts.decode(data)
        return self._object(parts) if code == Code.OBJECT else _READERS[code](parts)

    def _object(self, values: list[Any]) -> Any:
        number = values.pop()
        if number not in self._builders:
            kind, module, qualname, names = self._table[number]
            self._builders[number] = builder_for(kind, module, qualname, names, self._classes.get((module, qualname)))
        return self._builders[number](values)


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
    Code.TUPLE: tuple,
    Code.SET: set,
    Code.FROZENSET: frozenset,
    Code.PAIRS: _pairs,
    Code.DATETIME: _read_datetime,
    Code.DATE: lambda parts: dt.date(*parts),
    Code.TIME: _read_time,
    Code.TIMEDELTA: lambda parts: dt.timedelta(*parts),
    Code.DECIMAL: lambda parts: Decimal(parts[0]),
    Code.FRACTION: lambda parts: Fraction(*parts),
    Code.UUID: lambda parts: UUID(bytes=parts[0]),
    Code.COMPLEX: lambda parts: complex(*parts),
    Code.BYTEARRAY: lambda parts: bytearray(parts[0]),
    Code.DEQUE: lambda parts: deque(parts[1], maxlen=parts[0]),
    Code.ARRAY: lambda parts: array(*parts),
    Code.ORDERED: lambda parts: OrderedDict(parts[0]),
    Code.COUNTER: lambda parts: Counter(parts[0]),
    Code.DEFAULTDICT: lambda parts: defaultdict(FACTORIES[parts[0]], parts[1]),
}
