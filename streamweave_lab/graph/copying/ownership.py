"""Find the attributes that a user has given a node, and which of their values nothing but the node refers to.

That is decided as Python's garbage collector does it: an object that has more references than the node's values account
for is also held elsewhere, and so is everything inside it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from gc import get_referents
from sys import getrefcount
from types import FunctionType, MemberDescriptorType, ModuleType
from typing import Any

from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.copying.imprints import is_handle
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import is_users_name

_MAX_REFERENCES = 50_000
"""How many references are followed from one value. What lies beyond belongs to the container in which it is."""
_WITHOUT_STATE = SCALARS | {FunctionType, ModuleType}


def users_attributes(node: Node) -> dict[str, Any]:
    """Return the attributes of a node, also those in `__slots__`, without those of this package."""
    kind: Any = type(node)
    if is_package_module(kind.__module__):
        return {}
    attributes = dict(vars(node))
    for base in kind.__mro__:
        if "__slots__" in vars(base):
            slots = [name for name, member in vars(base).items() if type(member) is MemberDescriptorType]
            attributes |= {name: getattr(node, name) for name in slots if hasattr(node, name)}
    return {name: value for name, value in attributes.items() if is_users_name(kind, name)}


def parts_of(values: Iterable[Any]) -> dict[int, Any]:
    """Return, by id, these values and the objects inside them, without scalars and handles."""
    parts: dict[int, Any] = {}
    pending = [*values]
    for value in pending:  # the list grows while the loop runs
        if type(value) not in _WITHOUT_STATE and id(value) not in parts and not is_handle(value.__class__):
            parts[id(value)] = value
            if len(pending) < _MAX_REFERENCES:
                pending += _directly_inside(value)
    return parts


def held_elsewhere(node: Node, names: Iterable[str]) -> dict[int, Any]:
    """Return, by id, the objects in these attributes that the program can also reach without the node."""
    parts = {key: part for name in names for key, part in parts_of([users_attributes(node)[name]]).items()}
    positional, keywords = node._arguments
    known = Counter(map(id, [*users_attributes(node).values(), *positional, *keywords.values()]))
    known.update(id(inner) for part in parts.values() for inner in _directly_inside(part) if id(inner) in parts)
    return parts_of([parts[key] for key in parts if reference_count(parts, key) - OF_COUNTING > known[key]])


def _directly_inside(value: Any) -> list[Any]:
    is_large = isinstance(value, dict | list | set | tuple | frozenset) and len(value) > _MAX_REFERENCES
    # The views of an array or a table refer to its inner parts, but do not make it the program's.
    return [] if is_large or hasattr(type(value), "__array__") else get_referents(value)


def reference_count(parts: dict[int, Any], key: int) -> int:
    """Return the references to one of the parts, including `OF_COUNTING`."""
    return getrefcount(parts[key])


OF_COUNTING = reference_count({0: []}, 0)
"""The references that counting itself adds. They are measured, because Python versions differ here."""
