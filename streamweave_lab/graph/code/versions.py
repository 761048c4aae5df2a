"""Tell apart the classes of one name that a notebook has after a cell has run again.

Each run of a cell makes a new class object, a new *version* of the class. Instances of two versions are not equal, so
restored state with keys of the old version would not match new items. When the engine restores a node, it uses these
functions to find the classes in the state, and the versions that the graph uses now.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Collection, Iterable
from types import FunctionType, MethodType
from typing import Any

from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.instructions import closure_of, instructions_of
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.code.read_definition import Definition
from streamweave_lab.graph.node import Node

_CONTAINERS = (list, tuple, dict, set, frozenset, deque, MethodType)
_SAMPLE_SIZE = 1000
_MAX_DEPTH = 10
# The descriptors of `type` itself. Reading through them bypasses the metaclass of a class.
_MODULE = vars(type)["__module__"]
_QUALIFIED_NAME = vars(type)["__qualname__"]


def name_of(cls: type) -> tuple[str, str]:
    """Return the module and the qualified name, which all versions of a class share. This calls no metaclass."""
    try:
        return _MODULE.__get__(cls), _QUALIFIED_NAME.__get__(cls)
    except AttributeError:  # a class of C code may have no module
        return "builtins", ""


def classes_in(values: list[Any]) -> set[type]:
    """Return the user's classes of the objects in `values`. Of large data, the inner parts are only sampled."""
    classes: set[type] = set()
    seen_ids: set[int] = set()
    for _ in range(_MAX_DEPTH):  # each pass looks at one level of nesting
        kinds = set(map(type, values))
        user_kinds = {kind for kind in kinds if origin_of(name_of(kind)[0]) == "user"}
        kinds_to_enter = {kind for kind in kinds if kind in user_kinds or _is_container(kind)}
        classes |= user_kinds
        step = (len(values) // _SAMPLE_SIZE) | 1  # odd, because the keys and values of a dict alternate
        sample = {
            id(each): each for each in values[::step] if type(each) in kinds_to_enter and id(each) not in seen_ids
        }
        seen_ids.update(sample)
        values = gc.get_referents(*sample.values())  # the next level; this calls no code of the user's
    return classes


def _is_container(kind: type) -> bool:
    return issubclass(kind, _CONTAINERS) or hasattr(kind, "__dataclass_fields__")


def has_other_versions(cls: type) -> bool:
    """Return whether another class of the same name is alive."""
    # All versions derive from the nearest base that is not the user's, so search the subclasses of that one.
    library_base = next(base for base in cls.__mro__ if origin_of(base.__module__) != "user")
    derived: list[type] = [library_base]
    for base in derived:  # the list grows while the loop runs
        children: list[type] = type.__subclasses__(base)
        derived += [each for each in children if origin_of(name_of(each)[0]) == "user"]
    return any(each is not cls and name_of(each) == name_of(cls) for each in derived)


def classes_used_by(nodes: Iterable[Node]) -> set[type]:
    """Return the user's classes that the code of these nodes names, and those of the data that this code can see."""
    # A Definition describes its `subject`: a node, or a function or class that the node's code uses.
    used = {each for definitions in Definitions(nodes).used.values() for each in definitions}
    classes = {each.subject for each in used if isinstance(each.subject, type)}
    data = {id(value): value for each in used for value in _data_of(each)}
    return classes.union(*(classes_in([value]) for value in data.values()))


def _data_of(definition: Definition) -> Collection[object]:
    """Return the arguments of a node, or the globals, closure variables and defaults that a function uses."""
    subject = definition.subject
    if isinstance(subject, Node):
        positional, keywords = subject._arguments  # the arguments of its constructor
        return [*positional, *keywords.values()]
    if not isinstance(subject, FunctionType):
        return []
    data = [subject.__globals__.get(name) for name in instructions_of(subject.__code__).globals]
    return [*data, *closure_of(subject).values(), *(subject.__defaults__ or ())]
