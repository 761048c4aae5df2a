"""Check whether the item types at the two ends of an edge fit together, as far as annotations show.

A graph is refused when it is built if, say, a node that sends `str` leads to one that takes `int`. A false alarm would
keep a correct program from running, so whatever is unknown or could fit is accepted. `item_type(port)` gives the
annotation of a port's items, or `Any`.
"""

from __future__ import annotations

import types
import typing
from collections.abc import Callable
from inspect import isabstract
from typing import Any, Literal, NewType, get_args, get_origin

from streamweave_lab.graph.checks.port_types import item_type
from streamweave_lab.graph.port import Edge


def type_problem(edge: Edge) -> str | None:
    """Return why the target of an edge can never take what the edge sends, or None if it can or nobody knows.

    Only certain problems count. An unknown type, a TypeVar, a Protocol, and a base class in place of a
    subclass are all accepted. Every member of a union must fit, such as the None of `int | None`, unless the
    node sends on what it takes: a Filter may have left that member out.
    """
    taken = item_type(edge.target)
    if taken in _UNRESTRICTED_TYPES:  # as for most edges; finding out what they send takes time
        return None
    sent = item_type(edge.source)
    misfits = [member for member in _alternatives(sent) if not can_fit(member, taken)]
    if not misfits:
        return None
    problem = f"{edge.source!r} sends {type_text(sent)}, but {edge.target!r} takes {type_text(taken)}"
    if not can_fit(sent, taken):
        return f"{problem}; draw a step between them that makes the one from the other"
    if any(item_type(port) == sent for port in edge.source.node.inputs.values()):
        return None  # the sender passes on the union that it takes, and may have filtered the misfits out
    others = " or ".join(dict.fromkeys(map(type_text, misfits)))
    return f"{problem}, not {others}; draw a Filter between them, or let {edge.target.node.name} take {others} too"


# --- Do two types fit? ---

_NUMBER_PROMOTIONS = {(int, float), (int, complex), (float, complex), (bool, float), (bool, complex)}
"""Pairs of number types that type checkers accept although the first is not a subclass of the second."""

_UNRESTRICTED_TYPES = (object, Any, Callable)
"""Types that allow anything. (`Any` is a class since Python 3.11.)"""


def can_fit(sent: Any, taken: Any) -> bool:
    """Return False only if no value of the type `sent` is a value of the type `taken`."""
    return any(_one_fits(a, b) for a in _alternatives(sent) for b in _alternatives(taken))


def type_text(kind: Any) -> str:
    """Return a type as programs write it: "int", "list[str]", "Failure[Reading]"."""
    if kind is type(None):
        return "None"
    if get_origin(kind) is None and isinstance(kind, type):
        return kind.__qualname__.split("<locals>.")[-1]
    origin = get_origin(kind)
    if origin in (typing.Union, types.UnionType):
        return " | ".join(map(type_text, get_args(kind)))
    if not isinstance(origin, type):
        return str(kind).rpartition(".")[2]
    inner = ", ".join("..." if part is ... else type_text(part) for part in get_args(kind))
    return f"{type_text(origin)}[{inner}]"


def _one_fits(sent: Any, taken: Any) -> bool:
    """Return whether two types that are no unions can have a value in common."""
    sent_class, taken_class = get_origin(sent) or sent, get_origin(taken) or taken
    if (
        not _is_restrictive_class(sent_class)
        or not _is_restrictive_class(taken_class)
        or (sent_class, taken_class) in _NUMBER_PROMOTIONS
    ):
        return True
    if sent_class is taken_class:
        return _arguments_fit(sent_class, get_args(sent), get_args(taken))
    if (
        issubclass(sent_class, taken_class)
        or issubclass(taken_class, sent_class)
        or (isabstract(sent_class) and isabstract(taken_class))
    ):
        return True
    return bool(_subclasses(sent_class) & _subclasses(taken_class))  # a class may be below both


def _arguments_fit(kind: type, sent: tuple[Any, ...], taken: tuple[Any, ...]) -> bool:
    """Return whether the type arguments of one generic class fit, such as those of `list[int]` and `list[str]`."""
    if kind is tuple and (... in sent or ... in taken):
        return True
    if kind is tuple and sent and taken and len(sent) != len(taken):
        return False
    return all(can_fit(a, b) for a, b in zip(sent, taken, strict=False))


def _alternatives(kind: Any) -> tuple[Any, ...]:
    """Return the members of a union, or the class behind an annotation such as `Annotated`, `Literal` or `NewType`."""
    origin = get_origin(kind)
    if origin in (typing.Union, types.UnionType):
        return tuple(inner for member in get_args(kind) for inner in _alternatives(member))
    if origin is typing.Annotated:
        return _alternatives(get_args(kind)[0])
    if origin is Literal:
        return tuple(type(value) for value in get_args(kind))
    if isinstance(kind, NewType):
        return _alternatives(kind.__supertype__)
    return (dict,) if typing.is_typeddict(kind) else (kind,)


def _is_restrictive_class(kind: Any) -> bool:
    """Return whether a type is a class that excludes others. `object` does not, and neither does a Protocol."""
    return isinstance(kind, type) and kind not in _UNRESTRICTED_TYPES and not getattr(kind, "_is_protocol", False)


def _subclasses(kind: type) -> set[type]:
    """Return all classes below one, at any depth."""
    children: list[type] = type.__subclasses__(kind)
    return set(children).union(*map(_subclasses, children))
