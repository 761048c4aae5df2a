"""Tell apart the classes of one name that a notebook has after a cell has run again."""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Collection, Iterable
from contextlib import suppress
from types import FunctionType, MethodType
from typing import Any

from streamweave_lab.graph.code.definitions import Definition, Definitions
from streamweave_lab.graph.code.instructions import instructions_of
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.node import Node

_CONTAINERS = (list, tuple, dict, set, frozenset, deque, MethodType)
_SAMPLE = 1000
_DEEPEST = 10
_MODULE, _QUALIFIED_NAME = vars(type)["__module__"], vars(type)["__qualname__"]


def name_of(cls: type) -> tuple[str, str]:
    """Return what all versions of a class have in common. This calls nothing of its metaclass."""
    try:
        return _MODULE.__get__(cls), _QUALIFIED_NAME.__get__(cls)
    except AttributeError:  # a class of C code may have no module
        return "builtins", ""


def classes_in(values: list[Any]) -> set[type]:
    """Return the user's classes of the objects in `values`. Of large data, the inner parts are only sampled."""
    found: set[type] = set()
    seen: set[int] = set()
    for _ in range(_DEEPEST):
        kinds = set(map(type, values))
        own = {kind for kind in kinds if origin_of(name_of(kind)[0]) == "user"}
        opened = {kind for kind in kinds if kind in own or _has_data(kind)}
        found |= own
        step = len(values) // _SAMPLE | 1  # odd, because the keys and values of a dict alternate
        sample = {id(each): each for each in values[::step] if type(each) in opened and id(each) not in seen}
        seen.update(sample)
        if not (values := gc.get_referents(*sample.values())):  # this calls nothing of the user's
            break
    return found


def _has_data(kind: type) -> bool:
    return issubclass(kind, _CONTAINERS) or hasattr(kind, "__dataclass_fields__")


def has_other_versions(cls: type) -> bool:
    """Return whether another class of the same name is alive."""
    foreign = next(base for base in cls.__mro__ if origin_of(base.__module__) != "user")
    derived: list[type] = [foreign]
    for base in derived:
        children: list[type] = type.__subclasses__(base)
        derived += [each for each in children if origin_of(name_of(each)[0]) == "user"]
    return any(each is not cls and name_of(each) == name_of(cls) for each in derived)


def classes_used_by(nodes: Iterable[Node]) -> set[type]:
    """Return the user's classes that the code of these nodes names, or that the data has which they were given."""
    used = {each for definitions in Definitions(nodes).used.values() for each in definitions}
    found = {each.subject for each in used if isinstance(each.subject, type)}
    data = {id(value): value for each in used for value in _data_of(each)}
    return found.union(*(classes_in([value]) for value in data.values()))


def _data_of(definition: Definition) -> Collection[object]:
    subject = definition.subject
    if isinstance(subject, Node):
        positional, keywords = subject._arguments
        return [*positional, *keywords.values()]
    if not isinstance(subject, FunctionType):
        return []
    data = [subject.__globals__.get(name) for name in instructions_of(subject.__code__).globals]
    for cell in subject.__closure__ or ():
        with suppress(ValueError):  # nothing was assigned yet
            data.append(cell.cell_contents)
    return [*data, *(subject.__defaults__ or ())]
