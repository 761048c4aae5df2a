"""Judge whether the user's code in a node may keep something from one item to the next.

This watches the usual places: attributes, the objects whose methods the node calls, and the global containers that its
class names. Where these leave a doubt, the answer is yes. Bytecode only adds doubts.
"""

from __future__ import annotations

import dis
from functools import partial
from re import Pattern
from types import FunctionType, MethodType
from typing import Any

from streamweave_lab import operators as op
from streamweave_lab.config.model import Config
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.code.origins import origin_of
from streamweave_lab.graph.copying.containers import CONTAINER_TYPES, IMMUTABLE_TYPES
from streamweave_lab.graph.copying.imprints import Imprint
from streamweave_lab.graph.copying.ownership import users_attributes
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import as_defined, is_users_name, users_hook
from streamweave_lab.graph.port import In, Out

_HOOKS_WITHOUT_ITEM = ("advanced", "woken", "finished", "ended")
_NOT_OURS = ("user", "installed")
_MAX_WORK_PER_ITEM = 200_000
"""Larger objects are not compared after each item, and so may keep something."""
_CONSTANTS = (In, Out, Config, Pattern, FunctionType, property, staticmethod, classmethod, op.PerKey)


class OwnAttributes:
    """The places in which the user's code in an open node may keep something."""

    def __init__(self, node: Any) -> None:
        self._node = node
        self._classes = [kind for kind in reversed(type(node).__mro__) if origin_of(kind.__module__) in _NOT_OURS]
        self._first_values = self._values()
        methods = [each for kind in self._classes for each in vars(kind).values() if isinstance(each, FunctionType)]
        self._names = NameUses(methods).names()
        named = [method.__globals__.get(name) for method in methods for name in self._names]
        self._outside = [*_owners_of_functions(node), *(each for each in named if type(each) in CONTAINER_TYPES)]
        self._imprint = Imprint(self._outside_values(), max_work=_MAX_WORK_PER_ITEM)

    def may_keep(self) -> bool:
        """Return whether the node has a place that `have_changed` does not watch, other than `PerKey` values."""
        if users_hook(self._node, _HOOKS_WITHOUT_ITEM) or "kept" in self._names or not self._imprint.is_complete:
            return True
        return _assigns_outer_name(self._node) or not all(map(_is_constant, self._first_values.values()))

    def have_changed(self) -> bool:
        """Return whether an attribute was set since the node was opened, or an object outside it has changed."""
        first, now = self._first_values, self._values()
        if now.keys() != first.keys() or any(now[name] is not first[name] for name in now):
            return True
        return bool(self._outside) and not self._imprint.matches(self._outside_values())

    def _values(self) -> dict[str, Any]:
        members = {name: value for kind in self._classes for name, value in as_defined(kind).items()}
        own_members = {name: value for name, value in members.items() if is_users_name(self._node.__class__, name)}
        return own_members | users_attributes(self._node)

    def _outside_values(self) -> list[Any]:
        return [users_attributes(each) if isinstance(each, Node) else each for each in self._outside]


def _is_constant(value: Any) -> bool:
    if isinstance(value, tuple | frozenset):
        return all(map(_is_constant, value))
    return type(value) in IMMUTABLE_TYPES or isinstance(value, _CONSTANTS)


def calls_function_with_memory(node: Any) -> bool:
    """Return whether a node makes its results with a function that has a place to keep something."""
    return bool(_owners_of_functions(node)) or _assigns_outer_name(node)


def _functions(node: Any) -> list[Any]:
    """Return the functions that make a node's results. A Filter only chooses with its own, whatever that keeps."""
    facts = declared_facts(node)
    functions = facts.functions if facts.sends != "items" and facts.lineage == "item" else []
    return [each.func if isinstance(each, partial) else each for each in functions]


def _owners_of_functions(node: Any) -> list[Any]:
    """Return the user's objects that the node calls, or whose methods it calls."""
    owners = [each.__self__ if isinstance(each, MethodType) else each for each in _functions(node)]
    return [each for each in owners if origin_of(type(each).__module__) == "user"]


def _assigns_outer_name(node: Any) -> bool:
    """Return whether one of the node's functions assigns a `global` or a `nonlocal` name that outlives its call."""
    used = [each for function in _functions(node) for each in Definitions().reachable_from(function)]
    codes = [each.code for each in used if each.code and origin_of(each.subject.__module__) == "user"]
    return any(
        step.opname == "STORE_GLOBAL" or (step.opname == "STORE_DEREF" and step.argval in code.co_freevars)
        for code in codes
        for inner in with_inner(code)
        for step in dis.get_instructions(inner)
    )
