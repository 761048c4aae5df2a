"""Estimate how much memory values take, so that users can find the keys with the largest state.

A value may be huge and may be in use by a running node. So only a sample of its parts is measured, and the result is
scaled up to their full number. Containers are read through the methods of their built-in base class, such as
`dict.values(value)`, so that no code of a user's subclass runs. Scalars are immutable values such as numbers and texts.
"""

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
_TEXT_TYPES: tuple[Any, ...] = (str, bytes, bytearray)
_CODE_TYPES = (type, ModuleType, FunctionType, BuiltinFunctionType, MethodType)
"""Objects of these types belong to the program, and count as 0 bytes of state."""
_SAMPLE_SIZE = 32
"""How many parts of a container are measured."""
_MAX_VISITS = 12
"""About how many nested containers are inspected on each level of a value."""
_MAX_DEPTH = 6
_GC_HEADER_BYTES = 16
_BYTES_PER_CELL = 8
"""For an element of an array, or a reference in an object."""
_SHORT_TUPLE = 8
"""Tuples with at most so many parts are measured column by column, which is faster."""

_only_scalars = SCALARS.issuperset


def sizes_of(values: Sequence[Any], depth: int = _MAX_DEPTH) -> list[int]:
    """Return about how many bytes each value takes. Values of one simple shape are measured together."""
    kinds = set(map(type, values))
    if kinds <= SCALARS:
        return [*map(getsizeof, values)]
    if depth and kinds == {tuple} and _are_equally_short(values):
        sizes_by_column = [sizes_of(column, depth // 2) for column in zip(*values, strict=True)]
        # For each tuple, add its own size and the sizes of its parts.
        return [*map(sum, zip(map(getsizeof, values), *sizes_by_column, strict=True))]
    return [*map(size_of, values)]


def _are_equally_short(tuples: Sequence[Any]) -> bool:
    lengths = set(map(len, tuples))
    return len(lengths) == 1 and lengths.pop() <= _SHORT_TUPLE


def size_of(value: Any, visits: int = _MAX_VISITS, depth: int = _MAX_DEPTH) -> int:
    """Return about how many bytes a value takes with its parts. A part that several values share counts for each.

    At most `visits` of its nested parts are inspected, and these divide that budget. `depth` limits the levels.
    """
    if type(value) in SCALARS:
        return getsizeof(value)
    try:
        own_bytes, sample, part_count = _inspect(value)
    except Exception:  # such as a set that another thread changes
        return object.__sizeof__(value)
    if not sample or not depth:
        return own_bytes
    if _only_scalars(map(type, sample)):
        return own_bytes + sum(map(getsizeof, sample)) * part_count // len(sample)
    nested = [part for part in sample if type(part) not in SCALARS]
    visited = nested[:visits]
    visited_bytes = sum([size_of(part, visits // len(visited), depth - 1) for part in visited])
    nested_bytes = visited_bytes * len(nested) // len(visited)
    scalar_bytes = sum([getsizeof(part) for part in sample if type(part) in SCALARS])
    return own_bytes + (nested_bytes + scalar_bytes) * part_count // len(sample)


def _inspect(value: Any) -> tuple[int, Sequence[Any], int]:
    """Return the bytes of a value without its parts, a sample of its parts, and how many parts it has."""
    base = _built_in_base(type(value))
    if base is None:
        return _inspect_object(value)
    own_bytes = base.__sizeof__(value) + _GC_HEADER_BYTES
    length = base.__len__(value)
    if base in _TEXT_TYPES:
        return own_bytes, (), 0
    if base is dict:
        values = [*islice(dict.values(value), _SAMPLE_SIZE)]
        if length <= _SAMPLE_SIZE:  # probably a record, whose keys are field names that it shares with others
            return own_bytes, values, length
        keys_and_values = [part for pair in zip(dict.keys(value), values, strict=False) for part in pair]
        return own_bytes, keys_and_values, 2 * length
    if base in (list, tuple):
        stride = length // _SAMPLE_SIZE + 1
        return own_bytes, base.__getitem__(value, slice(None, None, stride)), length
    return own_bytes, [*islice(base.__iter__(value), _SAMPLE_SIZE)], length


def _built_in_base(kind: type) -> Any:
    """Return the built-in container or text type that `kind` is or derives from; None if there is none."""
    if kind in _CONTAINERS:
        return kind
    return next((base for base in _CONTAINERS + _TEXT_TYPES if issubclass(kind, base)), None)


def _inspect_object(value: Any) -> tuple[int, Sequence[Any], int]:
    """Do what `_inspect` does, for a value that is not a built-in container or text."""
    kind = type(value)
    if issubclass(kind, _CODE_TYPES):
        return 0, (), 0
    if kind.__module__.partition(".")[0] in ("numpy", "pandas", "array"):  # `opaque_size` is its number of elements
        return object.__sizeof__(value) + _BYTES_PER_CELL * (opaque_size(value) or 0), (), 0
    # The garbage collector lists what an object refers to, including its class, without running the object's code.
    fields = [part for part in gc.get_referents(value)[:_SAMPLE_SIZE] if part is not kind]
    return object.__sizeof__(value) + _GC_HEADER_BYTES + _BYTES_PER_CELL * len(fields), fields, len(fields)
