"""How each type of value is taken apart and put together again, in order to copy it."""

from __future__ import annotations

import datetime as dt
from array import array
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable
from copy import copy
from dataclasses import dataclass, is_dataclass
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import lru_cache, partial
from itertools import chain
from pathlib import PurePath
from types import MemberDescriptorType
from typing import Any
from uuid import UUID

SCALARS: frozenset[type] = frozenset(
    (type(None), bool, int, float, complex, str, bytes, Decimal, UUID, dt.date, dt.datetime, dt.time, dt.timedelta)
)
"""The usual types of values that never change."""

DICTS: frozenset[type] = frozenset((dict, defaultdict, OrderedDict, Counter))

# Exceptions are here because a copy would call their `__init__` with other arguments.
_CONSTANT_BASES = (*SCALARS, Enum, Fraction, PurePath, BaseException, dt.tzinfo, type)
_COPY_HOOKS = ("__new__", "__deepcopy__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__")
_UNSET = object()


@dataclass(frozen=True, slots=True)
class Shape:
    """How to copy the values of one type."""

    parts: Callable[[Any], Collection[Any]]
    """Returns what is directly inside a value. For a dictionary these are its values."""
    build: Callable[[Any, list[Any]], Any]
    """Returns a value like the given one, with other parts."""
    shallow: Callable[[Any], Any] | None
    """Returns a copy with the same parts. None if the value itself cannot change."""
    is_data: bool = True
    """False for an object of an ordinary class, which may stand for something, such as a connection."""


def _itself(value: Any) -> Any:
    return value


def _dict_with(value: Any, parts: list[Any]) -> Any:
    made = value.copy()
    dict.update(made, zip(value, parts, strict=True))  # the update of a Counter would add
    return made


_CONSTANT = Shape(lambda _: (), lambda value, _: value, None)
_SHAPES: dict[type, Shape] = {
    list: Shape(_itself, lambda _, parts: parts, list.copy),
    tuple: Shape(_itself, lambda _, parts: tuple(parts), None),
    set: Shape(_itself, lambda _, parts: set(parts), set.copy),
    frozenset: Shape(_itself, lambda _, parts: frozenset(parts), None),
    deque: Shape(_itself, lambda value, parts: deque(parts, value.maxlen), deque.copy),
    object: _CONSTANT,
    **{kind: Shape(kind.values, _dict_with, kind.copy) for kind in DICTS},  # type: ignore[attr-defined]
}


@lru_cache(maxsize=1024)
def shape_of(kind: Any) -> Shape | None:
    """Return the shape of a type; None if only the type itself knows how to copy its values."""
    if kind in _SHAPES:
        return _SHAPES[kind]
    if issubclass(kind, _CONSTANT_BASES) or (kind.__module__ == "numpy" and kind.__name__.startswith(("int", "float"))):
        return _CONSTANT
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):
        return Shape(_itself, partial(_named_tuple_with, kind), None)
    if hasattr(kind, "__struct_fields__"):
        return _object_shape(kind, copy, is_frozen=kind.__struct_config__.frozen)
    if hasattr(kind, "__pydantic_fields_set__"):
        return _object_shape(kind, _empty_like)
    hooks = {name for name in _COPY_HOOKS if getattr(kind, name, None) is not getattr(object, name, None)}
    if hooks.isdisjoint(("__new__", "__deepcopy__")) and (params := getattr(kind, "__dataclass_params__", None)):
        return _object_shape(kind, _empty_like, is_frozen=params.frozen)
    is_ordinary = not hooks and all("__module__" in vars(base) for base in kind.__mro__[:-1]) and kind.__dictoffset__
    return _object_shape(kind, _empty_like, is_data=False) if is_ordinary and not hasattr(kind, "__del__") else None


def opaque_size(value: Any) -> int | None:
    """Return the number of entries of data without a shape, such as an array; None if `value` is no such data."""
    if isinstance(value, array | bytearray | list | dict | set | deque):
        return len(value)
    if str(type(value).__module__).partition(".")[0] in ("numpy", "pandas"):
        size = getattr(value, "size", None)
        return int(size) if hasattr(size, "__index__") and size is not None else None
    return 1 if is_dataclass(value) else None


def _named_tuple_with(kind: Any, value: Any, parts: list[Any]) -> Any:
    made = tuple.__new__(kind, parts)
    if kind.__dictoffset__:
        vars(made).update(vars(value))
    return made


def _empty_like(value: Any) -> Any:
    return object.__new__(type(value))


def _object_shape(kind: type, new: Callable[[Any], Any], *, is_frozen: bool = False, is_data: bool = True) -> Shape:
    """Return the shape of objects that consist of their attributes. No `__init__` and no validator is called."""
    members = (member for base in kind.__mro__ for member in vars(base).values())
    slots = [m for m in members if type(m) is MemberDescriptorType and m.__name__ not in ("__dict__", "__weakref__")]
    names, has_dict = [slot.__name__ for slot in slots], bool(kind.__dictoffset__)

    def parts(value: Any) -> Collection[Any]:
        own: Collection[Any] = value.__dict__.values() if has_dict else ()
        return [*[getattr(value, name, _UNSET) for name in names], *own] if names else own

    def build(value: Any, parts: list[Any]) -> Any:
        made, rest = new(value), iter(parts)
        for slot in slots:
            if (part := next(rest)) is not _UNSET:
                slot.__set__(made, part)
        if has_dict:
            made.__dict__.update(zip(value.__dict__, rest, strict=False))
        return made

    def shallow(value: Any) -> Any:
        if slots or not has_dict:
            return build(value, [*parts(value)])
        made = new(value)
        made.__dict__.update(value.__dict__)
        return made

    return Shape(parts, build, None if is_frozen else shallow, is_data)


_WEIGHT_OF_NUMBER, _WEIGHT_OF_OBJECT = 8, 48
_QUICK = frozenset((type(None), bool, int, float, str, bytes))


def is_lighter(collections: Iterable[Collection[Any]], limit: int) -> bool:
    """Return whether values, with all that is in them, weigh less than `limit`. This does no more work than that.

    A weight is about the number of bytes in a store, and more for what is slow to encode.
    """
    pending = [*collections]
    while pending:
        if (limit := limit - _WEIGHT_OF_NUMBER * sum(map(len, pending))) <= 0:
            return False
        level, pending = [*chain.from_iterable(pending)], []
        kinds: set[Any] = set(map(type, level))
        for kind in kinds - (_QUICK - {str, bytes}):
            values = level if len(kinds) == 1 else [value for value in level if type(value) is kind]
            if kind in _QUICK:
                limit -= sum(map(len, values))
                continue
            limit -= _WEIGHT_OF_OBJECT * len(values)
            if (shape := shape_of(kind)) is None:
                limit -= _WEIGHT_OF_NUMBER * sum(opaque_size(value) or 0 for value in values)
            else:
                pending += values if shape.parts is _itself else map(shape.parts, values)
                pending += values if kind in DICTS else ()
    return limit > 0
