"""How each type of value is taken apart and put together again, in order to copy it or to estimate its size.

`copies.py` copies a node's state in small steps, which `deepcopy` cannot do. For that, `shape_of(type)` returns a
`ValueShape`: three functions that list the parts of a value, rebuild it from copied parts, and copy it shallowly.
Containers, named tuples, dataclasses, msgspec and pydantic models and plain classes have one. Types with their own
rules for copying, such as NumPy arrays, have none and are called "opaque".
"""

from __future__ import annotations

import datetime as dt
from array import array
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable
from copy import copy, deepcopy
from dataclasses import dataclass, is_dataclass
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import lru_cache, partial
from itertools import chain
from pathlib import PurePath
from types import FunctionType, MemberDescriptorType
from typing import Any
from uuid import UUID

SCALARS: frozenset[type] = frozenset(
    (type(None), bool, int, float, complex, str, bytes, Decimal, UUID, dt.date, dt.datetime, dt.time, dt.timedelta)
)
"""The usual types of values that never change."""

DICTS: frozenset[type] = frozenset((dict, defaultdict, OrderedDict, Counter))

# Exceptions count as immutable, because copying one calls its `__init__`, often with the wrong arguments.
_IMMUTABLE_BASES = (*SCALARS, Enum, Fraction, PurePath, BaseException, dt.tzinfo, type, FunctionType, range)
_COPY_HOOKS = ("__new__", "__deepcopy__", "__reduce__", "__reduce_ex__", "__getstate__", "__setstate__")
"""A class that overrides one of these may have its own rules for copying."""
_UNSET = object()
"""Stands for a slot that has no value."""


@dataclass(frozen=True, slots=True)
class ValueShape:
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
    rebuilt = value.copy()
    dict.update(rebuilt, zip(value, parts, strict=True))  # the update of a Counter would add
    return rebuilt


_IMMUTABLE = ValueShape(lambda _: (), lambda value, _: value, None)
_SHAPES: dict[type, ValueShape] = {
    list: ValueShape(_itself, lambda _, parts: parts, list.copy),
    tuple: ValueShape(_itself, lambda _, parts: tuple(parts), None),
    set: ValueShape(_itself, lambda _, parts: set(parts), set.copy),
    frozenset: ValueShape(_itself, lambda _, parts: frozenset(parts), None),
    deque: ValueShape(_itself, lambda value, parts: deque(parts, value.maxlen), deque.copy),
    object: _IMMUTABLE,
    **{kind: ValueShape(kind.values, _dict_with, kind.copy) for kind in DICTS},  # type: ignore[attr-defined]  # dicts
}


@lru_cache(maxsize=1024)
def shape_of(kind: Any) -> ValueShape | None:
    """Return the shape of a type; None if only the type itself knows how to copy its values."""
    if kind in _SHAPES:
        return _SHAPES[kind]
    is_numpy_number = kind.__module__ == "numpy" and kind.__name__.startswith(("int", "float"))
    if issubclass(kind, _IMMUTABLE_BASES) or is_numpy_number:
        return _IMMUTABLE
    if issubclass(kind, tuple) and hasattr(kind, "_fields"):  # a named tuple
        return ValueShape(_itself, partial(_named_tuple_with, kind), None)
    if hasattr(kind, "__struct_fields__"):  # a msgspec Struct
        return _object_shape(kind, copy, is_frozen=kind.__struct_config__.frozen)
    if hasattr(kind, "__pydantic_fields_set__"):  # a pydantic model
        return _object_shape(kind, _empty_like)
    own_hooks = {name for name in _COPY_HOOKS if getattr(kind, name, None) is not getattr(object, name, None)}
    dataclass_params = getattr(kind, "__dataclass_params__", None)
    # The other hooks do not count for a dataclass, because a frozen one with slots has a generated `__getstate__`.
    if dataclass_params and own_hooks.isdisjoint(("__new__", "__deepcopy__")):
        return _object_shape(kind, _empty_like, is_frozen=dataclass_params.frozen)
    if not own_hooks and _is_ordinary_class(kind):
        return _object_shape(kind, _empty_like, is_data=False)
    return None


def _is_ordinary_class(kind: type) -> bool:
    """Return whether a class and its bases are written in Python, with a `__dict__` and without a finalizer."""
    is_pure_python = all("__module__" in vars(base) for base in kind.__mro__[:-1])  # all but `object`
    has_dict = bool(kind.__dictoffset__)
    return is_pure_python and has_dict and not hasattr(kind, "__del__")


def opaque_size(value: Any) -> int | None:
    """Return the number of entries in an opaque value such as an array; None if it is not known to be plain data."""
    if isinstance(value, array | bytearray | list | dict | set | deque):
        return len(value)
    if str(type(value).__module__).partition(".")[0] in ("numpy", "pandas"):
        size = getattr(value, "size", None)
        return int(size) if hasattr(size, "__index__") and size is not None else None
    return 1 if is_dataclass(value) else None


def _named_tuple_with(kind: Any, value: Any, parts: list[Any]) -> Any:
    rebuilt = tuple.__new__(kind, parts)
    if kind.__dictoffset__:  # a subclass whose objects have a `__dict__`
        vars(rebuilt).update(vars(value))
    return rebuilt


def _empty_like(value: Any) -> Any:
    return object.__new__(type(value))


def _object_shape(
    kind: type, new: Callable[[Any], Any], *, is_frozen: bool = False, is_data: bool = True
) -> ValueShape:
    """Return the shape of objects that consist of their attributes: first their slots, then their `__dict__`.

    `new(value)` makes the object that gets the attributes. No `__init__` and no validator is called.
    """
    members = (member for base in kind.__mro__ for member in vars(base).values())
    slots = [m for m in members if type(m) is MemberDescriptorType and m.__name__ not in ("__dict__", "__weakref__")]
    slot_names = [slot.__name__ for slot in slots]
    has_dict = bool(kind.__dictoffset__)

    def parts(value: Any) -> Collection[Any]:
        dict_values: Collection[Any] = value.__dict__.values() if has_dict else ()
        if not slot_names:
            return dict_values
        slot_values = [getattr(value, name, _UNSET) for name in slot_names]
        return [*slot_values, *dict_values]

    def build(value: Any, parts: list[Any]) -> Any:
        rebuilt = new(value)
        remaining = iter(parts)
        for slot in slots:
            if (part := next(remaining)) is not _UNSET:
                slot.__set__(rebuilt, part)
        if has_dict:
            rebuilt.__dict__.update(zip(value.__dict__, remaining, strict=False))
        return rebuilt

    def shallow(value: Any) -> Any:
        if slots or not has_dict:
            return build(value, [*parts(value)])
        rebuilt = new(value)
        rebuilt.__dict__.update(value.__dict__)
        return rebuilt

    return ValueShape(parts, build, None if is_frozen else shallow, is_data)


_WEIGHT_OF_ENTRY = 8
"""The weight of each value, however small."""
_WEIGHT_OF_OBJECT = 48
"""The additional weight of a value that is not of the `_QUICK_TYPES`."""
_QUICK_TYPES = frozenset((type(None), bool, int, float, str, bytes))
"""Types that are quick to encode."""


def is_lighter(collections: Iterable[Collection[Any]], limit: int) -> bool:
    """Return whether the values in these collections, with all their parts, weigh less than `limit`.

    A weight is about the number of bytes in a store, and more for what is slow to encode. Checkpoints use it to tell
    small state from large. The values are visited level by level, and only until the limit is used up.
    """
    pending = [*collections]
    while pending:
        limit -= _WEIGHT_OF_ENTRY * sum(map(len, pending))
        if limit <= 0:
            return False
        level = [*chain.from_iterable(pending)]
        pending = []
        kinds: set[Any] = set(map(type, level))
        for kind in kinds - (_QUICK_TYPES - {str, bytes}):  # numbers and None weigh nothing more
            values = level if len(kinds) == 1 else [value for value in level if type(value) is kind]
            if kind in _QUICK_TYPES:  # text or bytes
                limit -= sum(map(len, values))
                continue
            limit -= _WEIGHT_OF_OBJECT * len(values)
            if (shape := shape_of(kind)) is None:
                limit -= _WEIGHT_OF_ENTRY * sum(opaque_size(value) or 0 for value in values)
            else:
                pending += values if shape.parts is _itself else map(shape.parts, values)
                if kind in DICTS:
                    pending += values  # iterating over the dicts themselves gives their keys
    return limit > 0


def can_change(value: object) -> bool:
    """Return whether a value can be changed in place. If not, `deepcopy` returns the very same object."""
    return deepcopy(value) is not value
