"""Collect the settings (`sw.setting`) of a graph when it is drawn, and check that they fit together and can work."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from types import FunctionType
from typing import Any

from streamweave_lab.graph.code.instructions import closure_of, instructions_of
from streamweave_lab.graph.fields.declarations import Declaration
from streamweave_lab.graph.fields.expressions import WHERE_SETTINGS_WORK, Expression
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.settings import defaults_of, problems_with, settings_of
from streamweave_lab.graph.node import Node

_MAX_SEARCHED = 100
"""How many entries of a container are examined at most. A larger one holds data."""
_MAX_DEPTH = 3


def declarations_in(nodes: Iterable[Node]) -> dict[str, Declaration]:
    """Return the settings of these nodes by name, in the order of their first use."""
    by_name: dict[str, Declaration] = {}
    for node in nodes:
        for each in settings_of(node):
            if each.name not in by_name or by_name[each.name].is_reference:
                by_name[each.name] = each
    return by_name


def problems_of_settings(nodes: Sequence[Node]) -> Iterator[str]:
    """Yield a sentence for each setting that is declared in two ways, has an unfit default, or would not be heeded."""
    by_name = declarations_in(nodes)
    defaults = defaults_of(by_name.values())
    for node in nodes:
        own = settings_of(node)
        conflicts = [each for each in own if not each.is_reference and not each.is_same(by_name[each.name])]
        for each in conflicts:
            yield (
                f"{node.name} has {each}, but that setting is also declared as {by_name[each.name]}; declare it once, "
                f"and write only sw.setting({each.name!r}) elsewhere"
            )
        if not conflicts and all(each.name in defaults for each in own):
            yield from (f"{node.name}: the default of {problem}" for problem in problems_with(node, defaults))
        yield from _unheeded_settings(node, own)
    for name in by_name:
        if inner := next((other for other in by_name if other.startswith(f"{name}.")), None):
            yield f"{name!r} is the name of a setting, and of the section of the setting {inner!r}; rename one of them"


def _unheeded_settings(node: Node, heeded: list[Declaration]) -> Iterator[str]:
    """Yield a sentence for each setting that a node holds in a place where it gets no value."""
    for code in _code_in([*node._arguments, vars(node)]):
        if (expression := expression_of(code)) is not None:
            holder, strays = f"this {node.kind}", [each for each in expression._settings if each not in heeded]
        else:
            holder, strays = f"the function {code.__name__}", list(_settings_in_variables(code))
        for each in strays:
            yield f"{node.name}: {holder} cannot follow the setting {each.name!r}; {WHERE_SETTINGS_WORK}"


def _settings_in_variables(function: FunctionType) -> Iterator[Declaration]:
    """Yield the settings that a function reads from its closure or its module."""
    code = function.__code__
    candidates = [name for name in code.co_names if type(function.__globals__.get(name)) is Expression]
    # `co_names` also has the names of attributes, as in `config.rate`.
    values = [function.__globals__[name] for name in candidates if name in instructions_of(code).globals]
    values += closure_of(function).values()
    for value in values:
        if type(value) is Expression:
            yield from value._settings


def _code_in(value: Any, depth: int = _MAX_DEPTH) -> Iterator[Any]:
    """Yield the expressions and functions in a value, also in small containers and in aggregates."""
    kind = type(value)
    if kind in (Expression, FunctionType):
        yield value
    elif kind.__name__ == "Fold":  # operators lie in a higher layer
        yield from _code_in([getattr(value, "of", None), getattr(value, "parts", None)], depth + 1)
    elif depth and kind in (list, tuple, dict):
        members = value.values() if kind is dict else value
        for member in islice(members, _MAX_SEARCHED):
            yield from _code_in(member, depth - 1)
