"""Estimate how much memory values take, from a few of their parts and without running their code."""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Sequence
from itertools import islice
from sys import getsizeof
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any

from streamweave_lab.operators.values.value_shapes import SCALARS, opaque_size

_CONTAINERS: tuple[Any, ...] = (dict, list, tuple, set, frozenset, deque)
_FLAT: tuple[Any, ...] = (str, bytes, bytearray)
_SHARED = (type, ModuleType, FunctionType, BuiltinFunctionType, MethodType)
_SAMPLE = 32
"""How many parts of a container are looked at."""
_VISITS = 12
"""About how many containers are looked into on each level of a value."""
_DEEPEST = 6
_HEADER = 16
_CELL = 8

_only_scalars = SCALARS.issuperset


def sizes_of(values: Sequence[Any], depth: int = _DEEPEST) -> list[int]:
    """Return about how many bytes each value takes. Values of one simple shape are measured together."""
    kinds = set(map(type, values))
    if kinds <= SCALARS:
        return [*map(getsizeof, values)]
    if depth and kinds == {tuple} and len(lengths := set(map(len, values))) == 1 and lengths.pop() <= 8:
        columns = [sizes_of(column, depth // 2) for column in zip(*values, strict=True)]
        return [*map(sum, zip(map(getsizeof, values), *columns, strict=True))]
    return [*map(size_of, values)]


def size_of(value: Any, visits: int = _VISITS, depth: int = _DEEPEST) -> int:
    """Return about how many bytes a value takes with its parts. What it shares with others counts for each."""
    if type(value) in SCALARS:
        return getsizeof(value)
    try:
        own, parts, number = _opened(value)
    except Exception:  # such as a set that another thread changes
        return object.__sizeof__(value)
    if not parts or not depth:
        return own
    if _only_scalars(map(type, parts)):
        return own + sum(map(getsizeof, parts)) * number // len(parts)
    nested = [part for part in parts if type(part) not in SCALARS]
    chosen = nested[:visits]
    inner = sum([size_of(part, visits // len(chosen), depth - 1) for part in chosen]) * len(nested) // len(chosen)
    return own + (inner + sum([getsizeof(part) for part in parts if type(part) in SCALARS])) * number // len(parts)


def _opened(value: Any) -> tuple[int, Sequence[Any], int]:
    """Return the bytes of a value itself, some of its parts, and how many parts it has."""
    kind = type(value)
    base: Any = (
        kind if kind in _CONTAINERS else next((each for each in _CONTAINERS + _FLAT if issubclass(kind, each)), None)
    )
    if base is None:
        if issubclass(kind, _SHARED):
            return 0, (), 0
        if kind.__module__.partition(".")[0] in ("numpy", "pandas", "array"):
            return object.__sizeof__(value) + _CELL * (opaque_size(value) or 0), (), 0
        fields = [part for part in gc.get_referents(value)[:_SAMPLE] if part is not kind]
        return object.__sizeof__(value) + _HEADER + _CELL * len(fields), fields, len(fields)
    own, number = base.__sizeof__(value) + _HEADER, base.__len__(value)
    if base in _FLAT:
        return own, (), 0
    if base is dict:
        parts = [*islice(dict.values(value), _SAMPLE)]
        if number <= _SAMPLE:  # a record, which shares the names of its fields with others
            return own, parts, number
        return own, [each for pair in zip(dict.keys(value), parts, strict=False) for each in pair], 2 * number
    if base in (list, tuple):
        return own, base.__getitem__(value, slice(None, None, number // _SAMPLE + 1)), number
    return own, [*islice(base.__iter__(value), _SAMPLE)], number
