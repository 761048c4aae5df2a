"""Infer the type of the items at a port, so that the edges of a graph can be checked when it is built.

A port is annotated in its class, often with a type variable: `out: Out[O]`. The variable is resolved, as a type checker
would do it, from three places: the node's own type arguments (`Map[str, int](…)`), those of its base classes (`class
Jumps(Step[float, float])`), and the annotations of the functions that the node was given. So `Map("parse", f)` with
`def f(line: str) -> int` sends `int`. Whatever cannot be resolved is `Any`.

`evaluated(annotation, namespace)` turns an annotation that is a string into the type.
"""

from __future__ import annotations

import inspect
import sys
import types
import typing
from collections import abc
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from types import GenericAlias
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeVar, get_args, get_origin

from streamweave_lab.graph.fields.picking import is_named
from streamweave_lab.helpers.typehints import annotations_of, evaluated, signature_of

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Port


Bindings = dict[Any, Any]
"""The type for which each type variable stands. A variable that is absent is unknown."""


def item_type(port: Port) -> Any:
    """Return the type of the items of a port, as an annotation; `Any` if it is unknown."""
    attribute = "in_" if port.name == "in" else port.name  # `in` is a keyword
    is_declared = port.name in (*port.node._in_names, *port.node._out_names)  # by an annotation in some class
    for cls, bindings in _classes_with_bindings(port.node):
        annotation = annotations_of(cls).get(attribute)
        if annotation is None and not is_declared:
            annotation = _type_of_getitem(cls)
        if annotation is not None:
            type_arguments = get_args(evaluated(annotation, _namespace_of(cls)))
            return _substitute(type_arguments[0], bindings) if type_arguments else Any
    return Any


def _type_of_getitem(cls: type) -> Any:
    """Return the return annotation of `__getitem__`, which gives undeclared ports such as the routes of a Route."""
    getitem = cls.__dict__.get("__getitem__")
    return annotations_of(getitem).get("return") if callable(getitem) else None


def _classes_with_bindings(node: Node) -> Iterator[tuple[type, Bindings]]:
    """Yield the classes of a node, nearest first, each with the types for which its type variables stand."""
    generic_alias = vars(node).get("__orig_class__")  # Python sets this for `Map[str, int](…)`
    bindings_by_class: dict[type, Bindings] = {type(node): _bind(type(node), get_args(generic_alias))}
    for cls in type(node).__mro__:
        bindings, namespace = bindings_by_class.setdefault(cls, {}), _namespace_of(cls)
        if type(node).__init__ is cls.__dict__.get("__init__"):  # this class's constructor got the node's arguments
            bindings |= {var: kind for var, kind in _learn_from_functions(cls, node).items() if var not in bindings}
            bindings |= _tuples_by_default(cls, bindings)
        # Pass the bindings up to the bases: `class Map(Step[I, O])` gives Step its two types.
        for base in cls.__dict__.get("__orig_bases__", ()):
            origin = get_origin(base)
            if isinstance(origin, type):
                arguments = [_substitute(evaluated(each, namespace), bindings) for each in get_args(base)]
                bindings_by_class.setdefault(origin, {}).update(_bind(origin, arguments))
        yield cls, bindings


def _bind(cls: type, arguments: Iterable[Any]) -> Bindings:
    """Return the type variables of a class with the type arguments that it was given."""
    given = dict(zip(getattr(cls, "__parameters__", ()), arguments, strict=False))
    # Python fills in the default of a variable by itself, so a default says nothing about the items.
    return {var: kind for var, kind in given.items() if kind is not Any and kind != getattr(var, "__default__", Any)}


def _tuples_by_default(cls: type, bindings: Bindings) -> Bindings:
    """Bind the unknown type variables whose default is a tuple, as for the pairs of a join.

    Other defaults are not used, because they are only a guess at the items.
    """
    defaults = {var: getattr(var, "__default__", None) for var in getattr(cls, "__parameters__", ())}
    return {
        var: _substitute(kind, bindings)
        for var, kind in defaults.items()
        if var not in bindings and get_origin(kind) is tuple
    }


def _substitute(kind: Any, bindings: Bindings) -> Any:
    """Return a type with its type variables replaced, by `Any` if they are unknown."""
    if isinstance(kind, TypeVar):
        return bindings.get(kind, Any)
    variables = getattr(kind, "__parameters__", ())
    if not variables or not get_origin(kind):
        return kind
    return kind[tuple(bindings.get(var, Any) for var in variables)]  # `list[T][int]` is `list[int]`


def _learn_from_functions(cls: type, node: Node) -> Bindings:
    """Bind type variables by the functions that the constructor got: `f: Callable[[I], O]` reveals I and O."""
    init, namespace = cls.__dict__["__init__"], _namespace_of(cls)
    given = _values_by_parameter(init, node)
    overloads = typing.get_overloads(init) or [init]
    for overload in overloads:
        bindings = _match_overload(overload, given, namespace)
        if bindings is not None:
            # An overload may also fix the type arguments by annotating `self`, as in `self: Map[I, str]`.
            self_type = evaluated(annotations_of(overload).get("self"), namespace)
            return bindings | _bind(cls, [_substitute(argument, bindings) for argument in get_args(self_type)])
    return {}


def _values_by_parameter(init: Callable[..., Any], node: Node) -> dict[str, list[Any]]:
    """Return the values that each parameter of `init` was given; those of `**kwargs` are several."""
    signature = signature_of(init)
    args, kwargs = node._arguments  # the arguments with which the node was made
    call = signature.bind(node, *args, **kwargs)
    call.apply_defaults()
    keyword_collectors = {p.name for p in signature.parameters.values() if p.kind is p.VAR_KEYWORD}
    return {
        name: list(value.values()) if name in keyword_collectors else [value] for name, value in call.arguments.items()
    }


def _match_overload(
    signature: Callable[..., Any], given: Mapping[str, list[Any]], namespace: Mapping[str, Any]
) -> Bindings | None:
    """Return what an overload shows about its type variables, or None if the arguments belong to another overload."""
    bindings: Bindings = {}
    for name, annotation in annotations_of(signature).items():
        annotation_type = evaluated(annotation, namespace)
        if name in ("self", "return"):
            continue
        if not all(_argument_fits(annotation_type, value, bindings) for value in given.get(name, ())):
            return None
    return bindings


def _argument_fits(annotation_type: Any, value: Any, bindings: Bindings) -> bool:
    """Return False if `value` cannot be an argument of this type. Bind the type variables that it reveals."""
    if annotation_type is type(None) or value is None:
        return value is None
    for kind in (annotation_type, *get_args(annotation_type)):  # the type itself, and the members of a union
        if get_origin(kind) is abc.Callable:
            # Field names (`is_named`) are accepted in place of a function, and say nothing about types.
            return is_named(value) or (callable(value) and _unify_function(kind, value, bindings))
    origin = get_origin(annotation_type)
    if origin is Literal and isinstance(get_args(annotation_type)[0], bool):
        return bool(value) in get_args(annotation_type)
    if not isinstance(origin, type) or origin in (type, types.UnionType):
        return True  # such annotations are not checked
    return isinstance(value, origin)


class _FunctionTypes(NamedTuple):
    """The annotations of a function."""

    parameters: list[Any] | None
    """The types of all positional parameters; None if the function has no signature."""
    required: int
    """How many of them have no default."""
    result: Any


def _unify_function(annotation_type: Any, function: Callable[..., Any], bindings: Bindings) -> bool:
    """Bind the type variables in a `Callable[…]` by the annotations of a function.

    Return False if the function takes another number of arguments.
    """
    parameters, result = get_args(annotation_type)
    actual = _function_types(function)
    if isinstance(parameters, list) and actual.parameters is not None:  # not `Callable[..., X]`
        if not actual.required <= len(parameters) <= len(actual.parameters):
            return False
        for pattern, kind in zip(parameters, actual.parameters, strict=False):
            _unify(pattern, kind, bindings)
    _unify(result, actual.result, bindings)
    return True


def _function_types(function: Callable[..., Any]) -> _FunctionTypes:
    try:
        signature = signature_of(function)
    except (TypeError, ValueError):  # such as a class or function that is written in C
        return _FunctionTypes(None, required=0, result=function if isinstance(function, type) else Any)
    namespace = _namespace_of(function.func if isinstance(function, partial) else function)
    positional = [p for p in signature.parameters.values() if p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)]
    parameters = [evaluated(p.annotation, namespace) for p in positional]
    if any(p.kind is p.VAR_POSITIONAL for p in signature.parameters.values()):
        parameters += [Any] * 8  # for *args: more than any node passes
    required = len([p for p in positional if p.default is p.empty])
    if isinstance(function, type):
        return _FunctionTypes(parameters, required, result=function)
    result = evaluated(signature.return_annotation, namespace)
    if inspect.iscoroutinefunction(function):
        result = GenericAlias(abc.Coroutine, (Any, Any, result))
    return _FunctionTypes(parameters, required, result)


def _unify(pattern: Any, kind: Any, bindings: Bindings) -> None:
    """Bind the type variables in `pattern` by matching it with `kind`: `Iterable[O]` and `list[int]` bind O to int."""
    if isinstance(pattern, TypeVar):
        if kind is not Any:
            bindings.setdefault(pattern, kind)
        return
    origin, actual_class = get_origin(pattern), get_origin(kind) or kind
    if not isinstance(origin, type) or not isinstance(actual_class, type) or not issubclass(actual_class, origin):
        return
    arguments = (str,) if actual_class is str else get_args(kind)  # a str is an iterable of str
    if issubclass(origin, abc.Awaitable):  # the result is the last argument of both Awaitable and Coroutine
        _unify(get_args(pattern)[-1], arguments[-1] if arguments else Any, bindings)
        return
    if actual_class is tuple and arguments[1:] != (...,):
        return  # only `tuple[X, ...]` has one type for all its elements
    for part, argument in zip(get_args(pattern), arguments, strict=False):
        _unify(part, argument, bindings)


def _namespace_of(thing: Any) -> Mapping[str, Any]:
    """Return the names that annotations of a class or function can use: those of its module."""
    function = inspect.unwrap(getattr(thing, "__func__", thing))
    found: Mapping[str, Any] | None = getattr(function, "__globals__", None)
    if found is None:
        kind = thing if isinstance(thing, type) else type(thing)
        found = vars(sys.modules.get(kind.__module__, typing))
    return found
