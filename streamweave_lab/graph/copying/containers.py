"""Copy the lists, dicts and sets that a node sends and also keeps, because it may change them later.

A node that calls `self.emit(self.out, self.buffer)` and then `self.buffer.clear()` would otherwise empty an item that
is still on its way. Copying every item is too slow, so `emit` copies only containers that the node keeps.
"""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Container, Iterable
from copy import copy
from dataclasses import is_dataclass
from sys import getrefcount, modules
from typing import Any

IMMUTABLE_TYPES = frozenset((int, float, str, bytes, bool, type(None)))
"""Types of items that cannot change, and contain nothing that can."""

CONTAINER_TYPES: set[type] = {list, dict, set, bytearray, deque, defaultdict, Counter, OrderedDict}
"""Types of values that programs change in place, and that are quick to copy."""


def learn_array_types() -> None:
    """Add the arrays and tables of NumPy and pandas to `CONTAINER_TYPES`, if the program has imported them."""
    for module, name in (("numpy", "ndarray"), ("pandas", "Series"), ("pandas", "DataFrame")):
        if cls := getattr(modules.get(module), name, None):
            CONTAINER_TYPES.add(cls)


def _references(item: Any) -> int:
    return getrefcount(item)


REFERENCES_OF_NEW = _references([])
"""The reference count, seen inside a function, of an argument that was made for the call, as in `emit(port, {…})`.

An item with a higher count may be kept by somebody. The number is measured, because Python versions differ here.
"""

_MAX_COPIED_ENTRIES = 1000
"""A dict or set inside an item is not copied if it has more entries: it is probably a constant table."""


def container_attributes(attributes: dict[str, Any], ignored: Container[str]) -> tuple[str, ...]:
    """Return the names of the attributes that hold a container, or that are None and may get one later."""
    return tuple(
        name
        for name, value in attributes.items()
        if (value is None or type(value) in CONTAINER_TYPES) and name not in ignored
    )


def copy_containers(item: Any, kept: Iterable[Any]) -> Any:
    """Return `item`, with a copy in the place of each container that is among the `kept` values of a node.

    The item itself and the values directly inside it are examined. Other containers need no copy, because the node does
    not keep them and so will not change them.
    """
    kept_ids = {id(value) for value in kept if type(value) in CONTAINER_TYPES}
    if id(item) in kept_ids:
        return copy(item)
    if isinstance(item, tuple):
        parts: Any = dict(enumerate(item))
    elif isinstance(item, dict):
        parts = item
    elif is_dataclass(item) and hasattr(item, "__dict__"):
        parts = vars(item)
    else:
        return item
    if kept_ids.isdisjoint(map(id, parts.values())):
        return item
    return _with_parts(
        item, {name: _copy_unless_large(part) if id(part) in kept_ids else part for name, part in parts.items()}
    )


def _copy_unless_large(part: Any) -> Any:
    return part if isinstance(part, dict | set) and len(part) > _MAX_COPIED_ENTRIES else copy(part)


def _with_parts(item: Any, parts: dict[Any, Any]) -> Any:
    """Return a new item like `item`, which is a dict, a tuple or a dataclass, with these values."""
    if isinstance(item, dict):
        return parts
    if isinstance(item, tuple):
        return item._make(parts.values()) if hasattr(item, "_make") else tuple(parts.values())  # a NamedTuple
    item = copy(item)
    vars(item).update(parts)  # setattr would fail on a frozen dataclass
    return item
