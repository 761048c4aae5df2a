"""How the objects of a class lie in memory: their own bytes, and a sample of their parts.

`memory.py` adds these up for a whole state, and `sizes.py` for single keys.

No code of the user's runs. A container is read through the methods of its built-in base, such as `dict.values(value)`,
and the garbage collector lists the parts of any other object.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Callable, Sequence
from enum import Enum
from functools import lru_cache, partial
from itertools import count, islice
from math import gcd
from types import BuiltinFunctionType, FunctionType, GeneratorType, MethodDescriptorType, MethodType, ModuleType
from typing import Any, NamedTuple

from streamweave_lab.config.model import Config
from streamweave_lab.graph.code.origins import MODULE_PREFIX, is_package_module
from streamweave_lab.graph.copying.imprints import is_handle
from streamweave_lab.graph.node import Node

Samples = list[tuple[Sequence[Any], int]]
"""Some parts of a value, in groups. Each group comes with the number of parts for which it stands."""

_CODE = (type, ModuleType, FunctionType, BuiltinFunctionType, MethodType, GeneratorType, partial, Enum, Node, Config)
_MACHINERY = tuple(
    MODULE_PREFIX + name for name in ("engine", "cluster", "launch", "state", "jupyter", "helpers.clock")
)
_HAS_GC_HEADER = 1 << 14
"""A flag of classes."""
_ALIGNMENT = 16
"""Python allocates multiples of so many bytes."""
_GC_HEADER_BYTES = 16
_ATTRIBUTES_BYTES = 56
"""About what an object without slots needs for the references to its attributes."""


def _arrow_bytes(value: Any) -> int:
    """Count only its own part of the buffers. Each of the many slices of a replayed table refers to all of it."""
    try:
        size: int = value.nbytes
    except (TypeError, NotImplementedError):  # some versions of Arrow cannot say that for views of texts
        size = value.get_total_buffer_size()
    return size


_NATIVE_BYTES: dict[tuple[str, str], Callable[[Any], int]] = {
    ("pyarrow", "get_total_buffer_size"): _arrow_bytes,
    ("_datasketches", "get_total_weight"): lambda digest: 58 * digest.k,  # as measured
    ("polars", "estimated_size"): lambda table: table.estimated_size(),
}
"""For objects whose memory Python does not see, by their library and a member of their class."""
_LONGEST_STRIDE = 32
"""A dict, set or deque can only be read from its ends, so a sample goes no further than so many parts for each one."""


class Layout(NamedTuple):
    """How to measure the objects of one class."""

    body_bytes: Callable[[Any], int]
    header_bytes: int
    sample: Callable[[Any, int], Samples] | None
    """Returns about so many parts of an object; None if there are never any.

    Raises: RuntimeError if another thread changes the object at that moment.
    """

    def allocated(self, value: Any) -> int:
        """Return the bytes of an object without its parts."""
        size = self.body_bytes(value) + self.header_bytes
        return size + -size % _ALIGNMENT


@lru_cache(maxsize=1024)
def layout_of(kind: Any) -> Layout | None:
    """Return the layout of a class; None for functions, nodes, connections and other objects that are not data."""
    module = str(kind.__module__)
    if issubclass(kind, _CODE) or module.startswith(_MACHINERY):
        return None
    for (library, member), native_bytes in _NATIVE_BYTES.items():
        if module.startswith(library) and hasattr(kind, member):
            return Layout(native_bytes, kind.__basicsize__, None)
    if not is_package_module(module) and is_handle(kind):
        return None
    methods = (vars(base).get("__sizeof__") for base in kind.__mro__)
    built_in = next(method for method in methods if type(method) is MethodDescriptorType)
    if (module, kind.__name__) == ("numpy", "ndarray"):  # the cells of a view belong to its base
        return Layout(built_in, 0, lambda array, _: [([array.base], 1)])
    if not kind.__flags__ & _HAS_GC_HEADER:
        return Layout(built_in, 0, None)
    sample = next(sample for base, sample in _SAMPLERS.items() if issubclass(kind, base))
    return Layout(built_in, _GC_HEADER_BYTES + (_ATTRIBUTES_BYTES if kind.__dictoffset__ else 0), sample)


def _stride(length: int, wanted: int) -> int:
    """Return the step that picks about `wanted` parts. It has no small factor, with which the data might repeat."""
    least = length // wanted + 1
    return least if least < 8 else next(step for step in count(least) if gcd(step, 210) == 1)


def _of_sequence(base: Any, value: Any, wanted: int) -> Samples:
    length = base.__len__(value)
    stride = _stride(length, wanted)
    return [(base.__getitem__(value, slice(stride // 2, None, stride)), length)]


def _from_the_ends(base: Any, value: Any, wanted: int) -> Samples:
    """Sample a collection without indexes. The first parts stand only for themselves, as busy keys come early."""
    length = base.__len__(value)
    if length <= wanted:
        return [([*islice(base.__iter__(value), wanted)], length)]
    first = wanted // 3
    reach = min(length, wanted * _LONGEST_STRIDE)
    stride = _stride(reach - first, wanted // 2)
    front = [*islice(base.__iter__(value), first, reach, stride)]
    samples: Samples = [([*islice(base.__iter__(value), first)], first), (front, reach - first)]
    if length > reach:
        backwards = getattr(base, "__reversed__", base.__iter__)  # a set has no order
        back = islice(backwards(value), stride // 2, reach // 2, stride)
        samples.append(([*front[len(front) // 2 :], *back], length - reach))
    return samples


def _of_dict(value: Any, wanted: int) -> Samples:
    keys, values = dict.keys(value), dict.values(value)
    if len(keys) <= wanted:
        return [([*keys, *values], 2 * len(keys))]
    return _from_the_ends(type(keys), keys, max(8, wanted // 8)) + _from_the_ends(type(values), values, wanted)


def _of_object(value: Any, wanted: int) -> Samples:
    return _of_sequence(list, gc.get_referents(value), max(wanted, 64))


_SAMPLERS: dict[type, Callable[[Any, int], Samples]] = {
    dict: _of_dict,
    **{base: partial(_of_sequence, base) for base in (list, tuple)},
    **{base: partial(_from_the_ends, base) for base in (set, frozenset, deque)},
    object: _of_object,
}
