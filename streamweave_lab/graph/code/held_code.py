"""Find the code inside any value, such as an argument of a node, for a fingerprint of that code.

Code may hide in a `partial`, a bound method, a list of functions, a decorator's object, and so on. `describe_code`
unpacks all these. It returns a description in plain lists, tuples and texts, which the caller hashes. A function or
class that it meets is not described here: it is appended to the caller's list `held_code`, to be read later, and a
placeholder stands for it. So `partial(scale, factor=2)` gives `("defined", [("factor", ("0x2", None))])`, and appends
`scale`.

`origin_of` says whose code a module is: the "user"'s, of this "package", or for example of an "installed" library.

Fingerprints are stored in checkpoints. So the order and nesting of a description must not change.
"""

from __future__ import annotations

import re
from functools import cached_property, partial, partialmethod
from inspect import getattr_static, isroutine
from operator import attrgetter, itemgetter, methodcaller
from types import AsyncGeneratorType, FunctionType, GeneratorType, MethodType
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.code.values import plain_text
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.node import Node

_MAX_ELEMENTS = 100
"""A larger container has data, and is not searched for functions."""
_MAX_DEPTH = 8
"""How many levels of nesting are unpacked. The parameter `depth` counts down from here."""
_PLACEHOLDER = "defined"
"""Stands in a description for a function or class that was appended to `held_code`."""
_UNHASHED_NAMES = re.compile(
    r"passw|passphrase|pwd|secret|token|credential|auth(?!or\b)|cookie|(?:api|access|account|private)[-_]?key",
    re.IGNORECASE,
)
"""Never change this list, also if `masking` learns a name: stored state would be refused as that of other code."""


def describe_code(value: Any, held_code: list[Any], depth: int = _MAX_DEPTH) -> object:
    """Describe the code in a value, and add its functions and classes to `held_code`. Return None if it has no code."""
    kind = type(value)
    if depth <= 0 or value is None or kind in (str, int, float, bool):
        return None
    # `expression_of` also finds the `sw.col` expression behind a function that was generated from one.
    if kind in (FunctionType, Expression) and (expression := expression_of(value)) is not None:
        return _describe_expression(expression)
    if kind is FunctionType or (issubclass(kind, type) and _is_fingerprinted_class(value)):
        held_code.append(value)
        return _PLACEHOLDER
    if kind in (GeneratorType, AsyncGeneratorType):
        held_code.append(value.gi_code if kind is GeneratorType else value.ag_code)
        return _PLACEHOLDER
    if kind in (partial, partialmethod):
        return _describe_partial(value, held_code, depth)
    if kind is MethodType:
        return [describe_code(each, held_code, depth - 1) for each in (value.__func__, value.__self__)]
    if kind in (list, tuple, dict):
        return _describe_container(value, held_code, depth)
    try:
        return _describe_object(value, held_code, depth)
    except user_failure():  # such as a proxy that fails at each access; that must not keep a graph from starting
        return None


def describe_argument(name: str, value: object, held_code: list[Any], depth: int = _MAX_DEPTH) -> object:
    """Describe a value that is fixed once, such as a default: its text if it is immutable, and the code in it."""
    return text_unless_secret(name, value), describe_code(value, held_code, depth)


def text_unless_secret(name: str, value: object) -> str | None:
    """Return the text of an immutable value; None for a mutable one, and for one whose name suggests a secret.

    A short secret could be guessed from its digest, and changing a secret does not change the code.
    """
    return None if type(value) in (str, bytes) and _UNHASHED_NAMES.search(name) else plain_text(value)


def wrapped_function(value: Any) -> object:
    """Return the function inside a static method, a class method, or the object of a library's decorator; else None."""
    if type(value) in (staticmethod, classmethod):
        return value.__func__
    if not callable(value) or issubclass(type(value), type) or origin_of(type(value).__module__) == "user":
        return None
    return getattr_static(value, "__wrapped__", None)


def _describe_partial(value: Any, held_code: list[Any], depth: int) -> object:
    positional = [("", each) for each in value.args]
    arguments = [*positional, *sorted(value.keywords.items())]
    function = describe_code(value.func, held_code, depth - 1)
    return function, [(name, describe_argument(name, each, held_code, depth - 1)) for name, each in arguments]


def _describe_object(value: Any, held_code: list[Any], depth: int) -> object:
    kind = type(value)
    if (inner := wrapped_function(value)) is not None:
        return describe_code(inner, held_code, depth - 1)
    if kind is property:
        return [describe_code(each, held_code, depth - 1) for each in (value.fget, value.fset)]
    if kind is cached_property:
        return describe_code(value.func, held_code, depth - 1)
    if kind in (itemgetter, attrgetter, methodcaller):
        arguments = value.__reduce__()[1]  # these objects show their arguments only to pickle
        return [plain_text(each) for each in arguments]
    if _is_package_dataclass(value):
        return _describe_package_dataclass(value, held_code, depth)
    if origin_of(kind.__module__) == "user":
        held_code.append(kind)
        attributes = _describe_callable_object(value, held_code, depth) if callable(value) else None
        return _PLACEHOLDER, attributes
    # The classes and built-in functions of libraries, and NumPy's ufuncs, count by their names.
    if issubclass(kind, type) or (callable(value) and isroutine(value)) or kind.__name__ == "ufunc":
        return plain_text(getattr(value, "__name__", None))
    return None


def _describe_package_dataclass(value: Any, held_code: list[Any], depth: int) -> object:
    """Describe an object of this package that may hold the user's functions, such as the aggregate `sw.sum(f)`."""
    parts = {name: getattr(value, name, None) for name in type(value).__dataclass_fields__}
    # This package's own functions are left out, because they may differ in the next release.
    code = [describe_code(part, held_code, depth - 1) for part in parts.values() if not _is_package_function(part)]
    if not any(code):
        return None
    return plain_text(parts.get("name")), [*filter(None, code)]


def _describe_container(container: Any, held_code: list[Any], depth: int) -> object:
    """Describe the functions in a list, tuple or dict. Its other elements may come and go while the graph runs."""
    if len(container) > _MAX_ELEMENTS:
        return None
    entries = list(container.items()) if type(container) is dict else [(None, each) for each in container]
    is_outermost = depth == _MAX_DEPTH
    descriptions = []
    for key, element in entries:
        # The outermost container may hold its functions in pairs, such as (condition, name).
        is_nested_sequence = is_outermost and type(element) in (list, tuple)
        if callable(element) or is_nested_sequence or _is_package_dataclass(element):
            description = describe_code(element, held_code, depth - 1)
            if description is not None:
                descriptions.append((plain_text(key), description))
    return descriptions or None


def _describe_callable_object(instance: object, held_code: list[Any], depth: int) -> object:
    """Describe the attributes of a user's object that has `__call__`.

    Of a frozen dataclass, all fields count. Of other objects only the functions count, since values may be state.
    """
    kind: Any = type(instance)
    is_frozen = getattr(getattr(kind, "__dataclass_params__", None), "frozen", False)
    if is_frozen:
        names = kind.__dataclass_fields__
        return [describe_argument(name, getattr(instance, name, None), held_code, depth - 1) for name in names]
    has_dict = kind.__dictoffset__ != 0
    return _describe_container(vars(instance), held_code, depth - 1) if has_dict else None


def _describe_expression(operand: object) -> object:
    if isinstance(operand, Expression):
        operand = operand._without_value
        if operand._is_setting:  # its default and its value are configuration, not code
            return operand.symbol, operand.operands[0].name
        return operand.symbol, [_describe_expression(each) for each in operand.operands]
    return plain_text(operand)


def _is_package_dataclass(value: object) -> bool:
    return origin_of(type(value).__module__) == "package" and hasattr(type(value), "__dataclass_fields__")


def _is_package_function(value: object) -> bool:
    is_function = type(value) is FunctionType and expression_of(value) is None
    return is_function and origin_of(value.__module__) == "package"


def _is_fingerprinted_class(cls: type) -> bool:
    """Return whether the code of a class counts: it is the user's, or a class of nodes from an installed library."""
    origin = origin_of(cls.__module__)
    return origin == "user" or (origin == "installed" and Node in cls.__mro__)
