"""Collect the settings (`sw.setting`) of a graph when it is drawn, and check that they fit together and can work."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from types import FunctionType
from typing import Any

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
        held = (each for expression in _expressions_in([*node._arguments, vars(node)]) for each in expression._settings)
        for name in dict.fromkeys(each.name for each in held if each not in own):
            yield f"{node.name}: this {node.kind} cannot follow the setting {name!r}; {WHERE_SETTINGS_WORK}"
    for name in by_name:
        if inner := next((other for other in by_name if other.startswith(f"{name}.")), None):
            yield f"{name!r} is the name of a setting, and of the section of the setting {inner!r}; rename one of them"


def _expressions_in(value: Any, depth: int = _MAX_DEPTH) -> Iterator[Expression]:
    """Yield the expressions in an argument or attribute of a node, also in small containers and in aggregates."""
    kind = type(value)
    if kind in (Expression, FunctionType):
        if (expression := expression_of(value)) is not None:
            yield expression
    elif kind.__name__ == "Fold":  # operators lie in a higher layer
        yield from _expressions_in([getattr(value, "of", None), getattr(value, "parts", None)], depth + 1)
    elif depth and kind in (list, tuple, dict):
        members = value.values() if kind is dict else value
        for member in islice(members, _MAX_SEARCHED):
            yield from _expressions_in(member, depth - 1)
