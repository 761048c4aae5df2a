"""Check whether the item types of an edge fit together, as far as annotations show before anything runs."""

from __future__ import annotations

import inspect
import sys
import types
import typing
from collections import abc
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from inspect import isabstract
from types import GenericAlias
from typing import TYPE_CHECKING, Any, Literal, NewType, TypeVar, get_args, get_origin

from streamweave_lab.graph.fields.picking import is_named
from streamweave_lab.graph.port import Edge
from streamweave_lab.typehints import annotations_of, evaluated, signature_of

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Port


def type_problem(edge: Edge) -> str | None:
    """Return why the target of an edge can never take what the edge sends, or None if it can or nobody knows.

    Only certain problems count. Passed are an unknown type, a TypeVar, a Protocol, and a base class in place of a
    subclass; type checkers see more. Every member of a union must fit, such as the None of `int | None`, unless the
    node sends on what it takes: a Filter may have left that member out.
    """
    taken = item_type(edge.target)
    if taken in _SAYS_NOTHING:  # as for most edges; finding out what they send takes time
        return None
    sent = item_type(edge.source)
    misfits = [member for member in _alternatives(sent) if not can_fit(member, taken)]
    if not misfits:
        return None
    problem = f"{edge.source!r} sends {type_text(sent)}, but {edge.target!r} takes {type_text(taken)}"
    if not can_fit(sent, taken):
        return f"{problem}; draw a step between them that makes the one from the other"
    if any(item_type(port) == sent for port in edge.source.node.inputs.values()):
        return None
    others = " or ".join(dict.fromkeys(map(type_text, misfits)))
    return f"{problem}, not {others}; draw a Filter between them, or let {edge.target.node.name} take {others} too"


# --- Do two types fit? ---

_WIDENS = {(int, float), (int, complex), (float, complex), (bool, float), (bool, complex)}
"""Pairs of number types that type checkers accept although the first is not a subclass of the second."""

_SAYS_NOTHING = (object, Any, Callable)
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
    a, b = get_origin(sent) or sent, get_origin(taken) or taken
    if not _is_plain(a) or not _is_plain(b) or (a, b) in _WIDENS:
        return True
    if a is b:
        return _arguments_fit(a, get_args(sent), get_args(taken))
    if issubclass(a, b) or issubclass(b, a) or (isabstract(a) and isabstract(b)):
        return True
    return bool(_subclasses(a) & _subclasses(b))  # a class may be below both


def _arguments_fit(kind: type, sent: tuple[Any, ...], taken: tuple[Any, ...]) -> bool:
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


def _is_plain(kind: Any) -> bool:
    """Return whether a type is a class that excludes others. `object` does not, and neither does a Protocol."""
    return isinstance(kind, type) and kind not in _SAYS_NOTHING and not getattr(kind, "_is_protocol", False)


def _subclasses(kind: type) -> set[type]:
    """Return all classes below one, at any depth."""
    found: set[type] = set()
    todo = [kind]
    while todo:
        below: list[type] = type.__subclasses__(todo.pop())
        for each in below:
            if each not in found:
                found.add(each)
                todo.append(each)
    return found


# --- Which items does a port have? Read from classes, type arguments, and the functions that a node was given ---

Bound = dict[Any, Any]
"""The types for which type variables stand. A variable that is missing is unknown."""


def item_type(port: Port) -> Any:
    """Return the type of the items of a port, as an annotation; `Any` if it is unknown."""
    attribute = "in_" if port.name == "in" else port.name
    for owner, bound in _classes(port.node):
        annotation = annotations_of(owner).get(attribute)
        if annotation is None and port.name not in (*port.node._in_names, *port.node._out_names):
            annotation = _type_of_getitem(owner)
        if annotation is not None:
            inner = get_args(evaluated(annotation, _globals(owner)))
            return _filled(inner[0], bound) if inner else Any
    return Any


def _type_of_getitem(owner: type) -> Any:
    """Return the type of ports that are not declared, such as the routes of a Route: `node["name"]` returns them."""
    getitem = owner.__dict__.get("__getitem__")
    return annotations_of(getitem).get("return") if callable(getitem) else None


def _classes(node: Node) -> Iterator[tuple[type, Bound]]:
    """Yield the classes of a node, nearest first, each with the types for which its type variables stand."""
    given = getattr(node, "__orig_class__", None)
    known: dict[type, Bound] = {type(node): _bind(type(node), get_args(given))}
    for owner in type(node).__mro__:
        bound, names = known.setdefault(owner, {}), _globals(owner)
        if type(node).__init__ is owner.__dict__.get("__init__"):
            bound |= {var: kind for var, kind in _learn_from_functions(owner, node).items() if var not in bound}
            bound |= _tuples_by_default(owner, bound)
        for base in owner.__dict__.get("__orig_bases__", ()):
            origin = get_origin(base)
            if isinstance(origin, type):
                known.setdefault(origin, {}).update(
                    _bind(origin, [_filled(evaluated(a, names), bound) for a in get_args(base)])
                )
        yield owner, bound


def _bind(owner: type, arguments: Iterable[Any]) -> Bound:
    """Return the type variables of a class with the type arguments that it was given."""
    given = dict(zip(getattr(owner, "__parameters__", ()), arguments, strict=False))
    return {v: a for v, a in given.items() if a is not Any and a != getattr(v, "__default__", Any)}


def _tuples_by_default(owner: type, bound: Bound) -> Bound:
    """Return the unknown type variables whose default is a tuple, as for the pairs of a join. Others are a guess."""
    defaults = {var: getattr(var, "__default__", None) for var in getattr(owner, "__parameters__", ())}
    return {
        var: _filled(kind, bound) for var, kind in defaults.items() if var not in bound and get_origin(kind) is tuple
    }


def _filled(kind: Any, bound: Bound) -> Any:
    """Return a type with its type variables replaced, by `Any` if they are unknown."""
    if isinstance(kind, TypeVar):
        return bound.get(kind, Any)
    variables = getattr(kind, "__parameters__", ())
    return kind[tuple(bound.get(var, Any) for var in variables)] if variables and get_origin(kind) else kind


def _learn_from_functions(owner: type, node: Node) -> Bound:
    """Return what the functions given to `owner.__init__` show: for `f: Callable[[I], O]` they tell I and O."""
    init, names = owner.__dict__["__init__"], _globals(owner)
    given = _arguments(init, node)
    for signature in typing.get_overloads(init) or [init]:
        bound = _match(signature, given, names)
        if bound is not None:
            itself = evaluated(annotations_of(signature).get("self"), names)
            return bound | _bind(owner, [_filled(argument, bound) for argument in get_args(itself)])
    return {}


def _arguments(init: Callable[..., Any], node: Node) -> dict[str, list[Any]]:
    """Return the values that each parameter of `init` was given; those of `**kwargs` are several."""
    signature = signature_of(init)
    args, kwargs = node._arguments
    call = signature.bind(node, *args, **kwargs)
    call.apply_defaults()
    several = {p.name for p in signature.parameters.values() if p.kind is p.VAR_KEYWORD}
    return {name: list(value.values()) if name in several else [value] for name, value in call.arguments.items()}


def _match(signature: Callable[..., Any], given: Mapping[str, list[Any]], names: Mapping[str, Any]) -> Bound | None:
    """Return what an overload shows about its type variables, or None if the arguments belong to another overload."""
    bound: Bound = {}
    for name, annotation in annotations_of(signature).items():
        wanted = evaluated(annotation, names)
        if name not in ("self", "return") and not all(_agrees(wanted, value, bound) for value in given.get(name, ())):
            return None
    return bound


def _agrees(wanted: Any, value: Any, bound: Bound) -> bool:
    """Return False if `value` cannot be an argument with the annotation `wanted`. Add what it shows to `bound`."""
    if wanted is type(None) or value is None:
        return value is None
    for kind in (wanted, *get_args(wanted)):
        if get_origin(kind) is abc.Callable:
            return is_named(value) or (callable(value) and _unify_function(kind, value, bound))
    origin = get_origin(wanted)
    if origin is Literal and isinstance(get_args(wanted)[0], bool):
        return bool(value) in get_args(wanted)
    return not isinstance(origin, type) or origin in (type, types.UnionType) or isinstance(value, origin)


def _unify_function(wanted: Any, function: Callable[..., Any], bound: Bound) -> bool:
    """Add what the annotations of a function show to `bound`. Return False if it takes another number of arguments."""
    parameters, result = get_args(wanted)
    accepted, returned = _signature(function)
    if isinstance(parameters, list) and accepted is not None:
        required, most = accepted
        if not len(required) <= len(parameters) <= len(most):
            return False
        for pattern, kind in zip(parameters, most, strict=False):
            _unify(pattern, kind, bound)
    _unify(result, returned, bound)
    return True


def _signature(function: Callable[..., Any]) -> tuple[tuple[list[Any], list[Any]] | None, Any]:
    """Return the types of the positional arguments that a function needs, and may take, and of its result."""
    try:
        signature = signature_of(function)
    except (TypeError, ValueError):
        return None, function if isinstance(function, type) else Any
    names = _globals(function.func if isinstance(function, partial) else function)
    places = [p for p in signature.parameters.values() if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
    most = [evaluated(p.annotation, names) for p in places]
    if any(p.kind is p.VAR_POSITIONAL for p in signature.parameters.values()):
        most += [Any] * 8
    needed = most[: len([p for p in places if p.default is p.empty])]
    if isinstance(function, type):
        return (needed, most), function
    returned = evaluated(signature.return_annotation, names)
    if inspect.iscoroutinefunction(function):
        return (needed, most), GenericAlias(abc.Coroutine, (Any, Any, returned))
    return (needed, most), returned


def _unify(pattern: Any, kind: Any, bound: Bound) -> None:
    """Add to `bound` for what the type variables in `pattern` stand if it describes `kind`."""
    if isinstance(pattern, TypeVar):
        if kind is not Any:
            bound.setdefault(pattern, kind)
        return
    origin, other = get_origin(pattern), get_origin(kind) or kind
    if not isinstance(origin, type) or not isinstance(other, type) or not issubclass(other, origin):
        return
    inner = (str,) if other is str else get_args(kind)
    if issubclass(origin, abc.Awaitable):
        _unify(get_args(pattern)[-1], inner[-1] if inner else Any, bound)
        return
    if other is tuple and inner[1:] != (...,):
        return
    for part, argument in zip(get_args(pattern), inner, strict=False):
        _unify(part, argument, bound)


def _globals(thing: Any) -> Mapping[str, Any]:
    """Return the names that annotations of a class or function can use: those of its module."""
    function = inspect.unwrap(getattr(thing, "__func__", thing))
    found: Mapping[str, Any] | None = getattr(function, "__globals__", None)
    if found is None:
        kind = thing if isinstance(thing, type) else type(thing)
        found = vars(sys.modules.get(kind.__module__, typing))
    return found


__all__ = ["can_fit", "item_type", "type_problem", "type_text"]
