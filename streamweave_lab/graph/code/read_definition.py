"""Describe one node, function or class as a `Definition`, from which a fingerprint of its code is computed.

A Definition has two things: a description of the subject itself in plain lists, tuples and texts, which is hashed; and
the further functions and classes that the subject refers to, which the caller reads in turn. `describe_code(value,
held_code)` serves both: it returns the description of a value, or None if the value has no code, and appends the
functions and classes inside the value to the list `held_code`.

`origin_of(module name)` says whose code a module is, such as "user", or "installed" for a library. `instructions_of`
reads bytecode: it gives its `digest`, and the names of the `variables`, `globals` and `attributes` that it uses, and
of those that it `writes`.

Fingerprints are stored in checkpoints. So the order and nesting of a description must not change.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from enum import EnumType
from functools import cached_property, partialmethod
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

from streamweave_lab.graph.code.held_code import describe_argument, describe_code, text_unless_secret, wrapped_function
from streamweave_lab.graph.code.instructions import closure_of, instructions_of
from streamweave_lab.graph.code.lazy_imports import imported_value
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.code.values import digest
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.typehints import annotations_of

_METHOD_TYPES = (FunctionType, staticmethod, classmethod, property, cached_property, partialmethod)


class GlobalLookup(NamedTuple):
    """A global name under which a function finds other code each time it is called."""

    namespace: dict[str, Any]
    """The globals of the module that has the name."""
    name: str
    value: object
    """The value that the name had when the function was read."""


@dataclass(eq=False)
class Definition:
    """The facts about one function or class, or about the arguments of one node."""

    subject: Any
    """The function, class or node that is described."""
    description: list[object] = field(default_factory=list)
    """The digest of its bytecode, its defaults, and the places at which it holds other code."""
    value_texts: dict[str, str] = field(default_factory=dict)
    """The immutable values in its closure or its class body, as texts, by name."""
    assigned_names: frozenset[str] = frozenset()
    """The attributes, globals and closure variables to which it assigns."""
    held_code: list[Any] = field(default_factory=list)
    """The functions and classes that it holds, in arguments, defaults, its closure or its class body."""
    global_code: list[Any] = field(default_factory=list)
    """The functions and classes that it looks up by a global name at each call."""
    global_expressions: list[object] = field(default_factory=list)
    """Descriptions of the `sw.col` expressions that it looks up in that way."""
    global_lookups: list[GlobalLookup] = field(default_factory=list)
    """The names by which it finds `global_code` and `global_expressions`."""
    global_constants: dict[str, object] = field(default_factory=dict)
    """The texts and numbers that it looks up by a global name. They are not in its `digest`."""
    code: CodeType | None = None
    """The code object that a function had when it was read; None for other subjects."""

    def references(self) -> list[Any]:
        """Return the functions and classes that the subject holds, and then those that it looks up."""
        return [*self.held_code, *self.global_code]

    def digest(self, state_names: Collection[str]) -> str:
        """Return a digest of this definition alone, without the values of the variables in `state_names`."""
        return digest((self.description, [text for name, text in self.value_texts.items() if name not in state_names]))


def read_definition(subject: Any) -> Definition:
    """Return the Definition of a function, a code object, a class, a node, or any other value that may hold code."""
    kind = type(subject)
    if kind is FunctionType and expression_of(subject) is None:  # not one that was generated from `sw.col`
        return _read_function(subject)
    if kind is CodeType:
        return Definition(subject, description=[instructions_of(subject).digest])
    if issubclass(kind, type):
        return _read_class(subject)
    if issubclass(kind, Node):
        return _read_node(subject)
    definition = Definition(subject)
    definition.description.append(describe_code(subject, definition.held_code))
    return definition


def _read_node(node: Node) -> Definition:
    definition = Definition(node)
    positional, keywords = node._arguments  # the arguments of its constructor
    arguments = (type(node), *positional, *(keywords[name] for name in sorted(keywords)))
    definition.description += filter(None, (describe_code(each, definition.held_code) for each in arguments))
    # An argument such as key="sensor" has no code, but the node keeps the function that it has generated for it.
    generated = (each for each in vars(node).values() if type(each) is FunctionType and expression_of(each) is not None)
    definition.description += sorted({str(describe_code(each, definition.held_code)) for each in generated})
    if origin_of(type(node).__module__) == "user":
        # The numbers that the user's own class was given count too. Texts do not, because they may be passwords.
        definition.description += [repr(each) for each in arguments if type(each) in (bool, int, float)]
    return definition


def _read_function(function: FunctionType) -> Definition:
    code = function.__code__
    instructions = instructions_of(code)
    definition = Definition(function, assigned_names=instructions.writes, code=code)
    origin = origin_of(function.__globals__.get("__name__"))
    if origin in ("user", "installed"):
        definition.description.append(instructions.digest)
    else:  # a function of Python or of this package counts by its name, so that an upgrade is not taken for an edit
        definition.description.append(code.co_qualname)

    defaults = defaults_of(function)
    definition.description += [describe_argument(name, value, definition.held_code) for name, value in defaults.items()]

    closure = closure_of(function)
    for name in instructions.variables:
        # A variable that the function assigns to is state, not code.
        if name in closure and name not in instructions.writes:
            _add_variable(definition, name, closure[name])

    if origin == "user":
        for name in instructions.globals:
            if name not in instructions.writes:
                _add_global(definition, function.__globals__, name, instructions.attributes)
    return definition


def defaults_of(function: FunctionType) -> dict[str, Any]:
    """Return the defaults of a function by the names of their parameters."""
    parameters = function.__code__.co_varnames[: function.__code__.co_argcount]
    defaults = dict(zip(reversed(parameters), reversed(function.__defaults__ or ()), strict=False))  # of the last ones
    return defaults | (function.__kwdefaults__ or {})


def _add_global(definition: Definition, namespace: dict[str, Any], name: str, attributes: Collection[str] = ()) -> None:
    """Add the user's code that a global name stands for.

    If the name stands for a module of the user's, add those members of it that the function reads as `attributes`.
    """
    value = imported_value(namespace, name, attributes)
    if type(value) is ModuleType:
        if origin_of(value.__name__) == "user":
            for attribute in attributes:
                _add_global(definition, vars(value), attribute)
        return
    if type(value) in (str, int, float):
        definition.global_constants[name] = value
    code_in_value: list[Any] = []
    description = describe_code(value, code_in_value)
    users_code = [each for each in code_in_value if type(each) is not FunctionType or _is_users_function(each)]
    definition.global_code += users_code
    is_expression = type(value) is Expression
    if is_expression:
        definition.global_expressions.append(description)
    if users_code or is_expression:
        definition.global_lookups.append(GlobalLookup(namespace, name, value))


def _is_users_function(function: FunctionType) -> bool:
    """Return whether a function is the user's, or a library's wrapper of one, which has copied its `__module__`."""
    return "user" in (origin_of(function.__globals__.get("__name__")), origin_of(function.__module__))


def _read_class(cls: type) -> Definition:
    definition = Definition(cls)
    held_code = definition.held_code
    definition.description += [describe_code(base, held_code) for base in cls.__bases__]
    with suppress(Exception):  # from Python 3.14 on, annotations are evaluated here
        definition.description += list(annotations_of(cls))
    if isinstance(cls, EnumType):
        members: dict[str, Any] = dict(cls.__members__)
        for name, member in members.items():
            definition.description.append((name, describe_argument(name, member._value_, held_code)))
    for name, value in sorted(vars(cls).items()):
        if not name.startswith("_"):
            _add_variable(definition, name, value, label=name)
        elif _is_method(name, value):  # other private members do not count, because libraries add them at any time
            definition.description.append((name, describe_code(value, held_code)))
    return definition


def _is_method(name: str, value: object) -> bool:
    is_code = type(value) in _METHOD_TYPES
    is_for_annotations = name.startswith("__annotate")  # Python 3.14 generates this function
    return not is_for_annotations and (is_code or wrapped_function(value) is not None)


def _add_variable(definition: Definition, name: str, value: object, label: str = "") -> None:
    """Add a variable of a closure, or a member of a class.

    Only `label` is hashed, not `name`. It is empty for a closure, so that renaming a variable changes no fingerprint.
    """
    if (description := describe_code(value, definition.held_code)) is not None:
        definition.description.append((label, description))
    if (text := text_unless_secret(name, value)) is not None:
        definition.value_texts[name] = f"{label}={text}"
