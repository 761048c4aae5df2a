"""Find the user's functions and classes that a node uses, and give each node a mark of all that code.

A mark covers instructions, constants, defaults, plain values in closures and classes, and `sw.col` expressions. It
leaves out data: global values, containers that can change, variables to which the code assigns, and secrets.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from enum import EnumType
from functools import cached_property, partial, partialmethod
from inspect import getattr_static, isroutine
from operator import attrgetter, itemgetter, methodcaller
from types import AsyncGeneratorType, CodeType, FunctionType, GeneratorType, MethodType, ModuleType
from typing import Any, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.code.instructions import PYTHON, instructions_of
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.code.values import digest, plain_text
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.items.redaction import is_secret_name
from streamweave_lab.graph.node import Node
from streamweave_lab.typehints import annotations_of

_MOST_ELEMENTS = 100
"""A larger container has data, and is not searched for functions."""
_DEEPEST = 8
_DEFINED = "defined"
"""Stands in a description for a function or class that has a Definition of its own."""


class Lookup(NamedTuple):
    """A global name under which a function finds other code each time it is called."""

    names: dict[str, Any]
    name: str
    value: object


@dataclass(eq=False)
class Definition:
    """One function or class, or the arguments of one node."""

    subject: Any
    shape: list[object] = field(default_factory=list)
    """Its instructions, and the places at which it holds other code."""
    values: dict[str, str] = field(default_factory=dict)
    """The plain values in its closure or its class, by name."""
    writes: frozenset[str] = frozenset()
    held: list[Any] = field(default_factory=list)
    """The functions and classes that it refers to itself."""
    named: list[Any] = field(default_factory=list)
    """Those that it looks up by a global name each time."""
    expressions: list[object] = field(default_factory=list)
    """The expressions that it looks up in that way."""
    lookups: list[Lookup] = field(default_factory=list)
    code: CodeType | None = None
    """Set for a function."""

    def digest(self, changing: Collection[str]) -> str:
        """Return a digest of this definition alone, without the values that have one of the `changing` names."""
        return digest((self.shape, [text for name, text in self.values.items() if name not in changing]))


class Definitions:
    """The code of some nodes as it is now. What they share is read once."""

    def __init__(self, nodes: Iterable[Node] = ()) -> None:
        self._read: dict[int, Definition] = {}
        self.used = {node.name: self.reached(node) for node in nodes}
        """By node: its arguments, and all functions and classes that it uses."""
        self.changing = frozenset(name for each in self._read.values() for name in each.writes)
        """The names to which some of this code assigns. Their values are state, and no part of the code."""

    def marks(self) -> dict[str, str]:
        """Return the mark of each node by its name, such as "3.12:5d41402abc4b2a76"."""
        digests = {key: (each.digest(self.changing), each.expressions) for key, each in self._read.items()}
        marks = {}
        for name, used in self.used.items():
            numbers = {id(each.subject): number for number, each in enumerate(used)}
            links = [[numbers[id(other)] for other in (*each.held, *each.named)] for each in used]
            marks[name] = f"{PYTHON}:{digest(([digests[key] for key in numbers], links))}"
        return marks

    def mark_of(self, value: object) -> str:
        """Return a digest of the code that a value holds, without the functions that this calls by name."""
        held = self.reached(value, by_name=False)
        changing = {name for each in held for name in each.writes}
        return digest([each.digest(changing) for each in held])

    @staticmethod
    def has_code(value: object) -> bool:
        """Return whether a value is or holds a function, a class or an expression."""
        return _code_in(value, []) is not None

    def lookups(self) -> list[Lookup]:
        """Return the global names under which the nodes' functions find other code."""
        everything = {each for used in self.used.values() for each in used}
        return [lookup for each in everything for lookup in each.lookups]

    def reached(self, subject: object, *, by_name: bool = True) -> list[Definition]:
        """Return the definition of `subject`, and then all that it uses. Without `by_name`, only all that it holds."""
        found, seen = [self._definition(subject)], {id(subject)}
        for each in found:
            for other in (*each.held, *each.named) if by_name else each.held:
                if id(other) not in seen:
                    seen.add(id(other))
                    found.append(self._definition(other))
        return found

    def _definition(self, subject: object) -> Definition:
        if id(subject) not in self._read:
            self._read[id(subject)] = _read(subject)
        return self._read[id(subject)]


def mark_of_function(function: object) -> str:
    """Return a digest of a function and the lambdas that it holds, without any other function or class that it uses."""
    own = [_read(function)]
    for each in own:
        lambdas = (other for other in each.held if type(other) is FunctionType and other.__name__ == "<lambda>")
        own += [_read(other) for other in lambdas if all(other is not known.subject for known in own)]
    changing = {name for each in own for name in each.writes}
    return digest([each.digest(changing) for each in own])


def _read(subject: Any) -> Definition:
    kind = type(subject)
    if kind is FunctionType and expression_of(subject) is None:
        return _read_function(subject)
    if kind is CodeType:
        return Definition(subject, [instructions_of(subject).digest])
    if issubclass(kind, type):
        return _read_class(subject)
    if issubclass(kind, Node):
        return _read_node(subject)
    found = Definition(subject)
    found.shape.append(_code_in(subject, found.held))
    return found


def _read_node(node: Node) -> Definition:
    found = Definition(node)
    positional, keywords = node._arguments
    given = (type(node), *positional, *(keywords[name] for name in sorted(keywords)))
    # A node turns the name of a field into an expression.
    picking = (each for each in vars(node).values() if type(each) is FunctionType and expression_of(each) is not None)
    found.shape += filter(None, (_code_in(each, found.held) for each in given))
    found.shape += sorted({str(_code_in(each, found.held)) for each in picking})
    if origin_of(type(node).__module__) == "user":  # not texts, which may be passwords
        found.shape += [repr(each) for each in given if type(each) in (bool, int, float)]
    return found


def _read_function(function: FunctionType) -> Definition:
    code = instructions_of(function.__code__)
    found = Definition(function, writes=code.writes, code=function.__code__)
    origin = origin_of(function.__globals__.get("__name__"))
    if origin in ("user", "installed"):
        found.shape.append(code.digest)
    else:
        found.shape.append(function.__code__.co_qualname)
    parameters = function.__code__.co_varnames[: function.__code__.co_argcount]
    defaults = dict(zip(reversed(parameters), reversed(function.__defaults__ or ()), strict=False))
    defaults |= function.__kwdefaults__ or {}
    found.shape += [_given(name, value, found.held) for name, value in defaults.items()]
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    for name in code.variables:
        if name in cells and name not in code.writes:
            with suppress(ValueError):  # nothing was assigned yet
                _keep(found, name, cells[name].cell_contents)
    if origin == "user":
        for name in code.globals:
            if name not in code.writes:
                _follow(found, function.__globals__, name, code.attributes)
    return found


def _follow(found: Definition, names: dict[str, Any], name: str, attributes: Collection[str] = ()) -> None:
    """Add the user's code that a global name stands for. Of a module that is what the function takes from it."""
    value = names.get(name)
    if type(value) is ModuleType:
        for attribute in attributes if origin_of(value.__name__) == "user" else ():
            _follow(found, vars(value), attribute)
        return
    code: list[Any] = []
    described = _code_in(value, code)
    named = [each for each in code if type(each) is not FunctionType or _is_followed(each)]
    found.named += named
    if type(value) is Expression:
        found.expressions.append(described)
    if named or type(value) is Expression:
        found.lookups.append(Lookup(names, name, value))


def _is_followed(function: FunctionType) -> bool:
    """Return whether a function is the user's, or a library's wrapper of one."""
    return "user" in (origin_of(function.__globals__.get("__name__")), origin_of(function.__module__))


def _read_class(cls: type) -> Definition:
    found = Definition(cls)
    found.shape += [_code_in(base, found.held) for base in cls.__bases__]
    with suppress(Exception):  # from Python 3.14 on, annotations are evaluated here
        found.shape += list(annotations_of(cls))
    if isinstance(cls, EnumType):
        members: dict[str, Any] = dict(cls.__members__)
        found.shape += [(name, _given(name, member._value_, found.held)) for name, member in members.items()]
    for name, value in sorted(vars(cls).items()):
        if not name.startswith("_"):
            _keep(found, name, value, label=name)
        elif _is_method(name, value):
            found.shape.append((name, _code_in(value, found.held)))
    return found


def _is_method(name: str, value: object) -> bool:
    """Libraries add other private members to a class at any time."""
    is_code = type(value) in (FunctionType, staticmethod, classmethod, property, cached_property, partialmethod)
    return not name.startswith("__annotate") and (is_code or _wrapped(value) is not None)


def _keep(found: Definition, name: str, value: object, label: str = "") -> None:
    """Add a variable of a closure, or a member of a class."""
    if (code := _code_in(value, found.held)) is not None:
        found.shape.append((label, code))
    if (text := _unless_secret(name, value)) is not None:
        found.values[name] = f"{label}={text}"


def _given(name: str, value: object, held: list[Any], depth: int = _DEEPEST) -> object:
    """Describe a value that is given once, such as a default."""
    return _unless_secret(name, value), _code_in(value, held, depth)


def _unless_secret(name: str, value: object) -> str | None:
    """Leave secrets out: a short one could be guessed from its digest, and changing one does not change the code."""
    return None if type(value) in (str, bytes) and is_secret_name(name) else plain_text(value)


def _code_in(value: Any, held: list[Any], depth: int = _DEEPEST) -> object:
    """Describe the code in a value, and add its functions and classes to `held`. Return None if it has no code."""
    kind = type(value)
    if depth <= 0 or value is None or kind in (str, int, float, bool):
        return None
    if kind in (FunctionType, Expression) and (expression := expression_of(value)) is not None:
        return _calculation(expression)
    if kind is FunctionType or (issubclass(kind, type) and _is_read(value)):
        held.append(value)
        return _DEFINED
    if kind in (GeneratorType, AsyncGeneratorType):
        held.append(value.gi_code if kind is GeneratorType else value.ag_code)
        return _DEFINED
    if kind in (partial, partialmethod):
        given = [*(("", each) for each in value.args), *sorted(value.keywords.items())]
        return _code_in(value.func, held, depth - 1), [(n, _given(n, each, held, depth - 1)) for n, each in given]
    if kind is MethodType:
        return [_code_in(each, held, depth - 1) for each in (value.__func__, value.__self__)]
    if kind in (list, tuple, dict):
        return _code_among(value, held, depth)
    try:
        return _code_in_object(value, held, depth)
    except user_failure():  # such as a proxy that fails at each look; that must not keep a graph from starting
        return None


def _code_in_object(value: Any, held: list[Any], depth: int) -> object:
    kind = type(value)
    if (inner := _wrapped(value)) is not None:
        return _code_in(inner, held, depth - 1)
    if kind is property:
        return [_code_in(each, held, depth - 1) for each in (value.fget, value.fset)]
    if kind is cached_property:
        return _code_in(value.func, held, depth - 1)
    if kind in (itemgetter, attrgetter, methodcaller):
        return [plain_text(each) for each in value.__reduce__()[1]]
    if _is_setting(value):  # such as a fold; this package's own functions in it may differ in the next release
        parts = {name: getattr(value, name, None) for name in kind.__dataclass_fields__}
        code = [_code_in(part, held, depth - 1) for part in parts.values() if not _is_internal(part)]
        return (plain_text(parts.get("name")), [*filter(None, code)]) if any(code) else None
    if origin_of(kind.__module__) == "user":
        held.append(kind)
        return _DEFINED, _members(value, held, depth) if callable(value) else None
    if issubclass(kind, type) or (callable(value) and isroutine(value)) or kind.__name__ == "ufunc":
        return plain_text(getattr(value, "__name__", None))
    return None


def _code_among(values: Any, held: list[Any], depth: int) -> object:
    """Describe the functions in a container. Its other elements may come and go while the graph runs."""
    if len(values) > _MOST_ELEMENTS:
        return None
    entries = list(values.items()) if type(values) is dict else [(None, each) for each in values]
    nested = (list, tuple) if depth == _DEEPEST else ()  # such as pairs of a condition and a name
    found = [
        (plain_text(key), _code_in(each, held, depth - 1))
        for key, each in entries
        if callable(each) or type(each) in nested or _is_setting(each)
    ]
    return [entry for entry in found if entry[1] is not None] or None


def _members(function: object, held: list[Any], depth: int) -> object:
    """Describe an object that can be called. Its plain values may be state, unless it is a frozen dataclass."""
    kind: Any = type(function)
    if getattr(getattr(kind, "__dataclass_params__", None), "frozen", False):
        return [_given(name, getattr(function, name, None), held, depth - 1) for name in kind.__dataclass_fields__]
    return _code_among(vars(function), held, depth - 1) if kind.__dictoffset__ else None


def _calculation(operand: object) -> object:
    if isinstance(operand, Expression):
        return operand.symbol, [_calculation(each) for each in operand.operands]
    return plain_text(operand)


def _wrapped(value: Any) -> object:
    """Return the function inside a static method, a class method, or an object that a decorator has made."""
    if type(value) in (staticmethod, classmethod):
        return value.__func__
    if not callable(value) or issubclass(type(value), type) or origin_of(type(value).__module__) == "user":
        return None
    return getattr_static(value, "__wrapped__", None)


def _is_setting(value: object) -> bool:
    return origin_of(type(value).__module__) == "package" and hasattr(type(value), "__dataclass_fields__")


def _is_internal(value: object) -> bool:
    is_function = type(value) is FunctionType and expression_of(value) is None
    return is_function and origin_of(value.__module__) == "package"


def _is_read(cls: type) -> bool:
    origin = origin_of(cls.__module__)
    return origin == "user" or (origin == "installed" and Node in cls.__mro__)
