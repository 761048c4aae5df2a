"""Judge whether the user's code in a node may keep something from one item to the next.

This reads bytecode and attributes, and so sees only the usual ways. Where these leave a doubt, the answer is yes.
"""

from __future__ import annotations

import dis
from collections.abc import Collection
from functools import partial
from re import Pattern
from types import CodeType, FunctionType, MethodType
from typing import Any

from streamweave_lab import operators as op
from streamweave_lab.config.model import Config
from streamweave_lab.graph.code.changed_attributes import changed_attributes, names_changed_by, user_classes
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.code.origins import is_package_module, origin_of
from streamweave_lab.graph.items.copying import CONTAINER_TYPES, IMMUTABLE_TYPES
from streamweave_lab.graph.own_names import as_defined, users_hook
from streamweave_lab.graph.port import In, Out
from streamweave_lab.operators.keyed.per_key import per_key_names

_HOOKS_WITHOUT_ITEM = ("advanced", "woken", "finished", "ended")
_CONSTANTS = (In, Out, Config, Pattern, FunctionType, property, staticmethod, classmethod, op.PerKey)


def built_in_classes(node: Any) -> list[type]:
    """Return the classes of a node that are this package's, the nearest first."""
    return [kind for kind in type(node).__mro__ if is_package_module(kind.__module__)]


def overrides(node: Any, besides: Collection[str] = ()) -> bool:
    """Return whether a user has replaced a method of a built-in node. It might get a wrapper, or break the rule."""
    methods = {name for kind in built_in_classes(node) for name, member in vars(kind).items() if callable(member)}
    names = methods.difference(besides, node.inputs, ["send"])  # a port and the runner's `send` hide methods too
    return users_hook(node, [name for name in names if not name.startswith("__")]) is not None


class OwnAttributes:
    """Those attributes of an open node that the user's code has set, or that it reads."""

    def __init__(self, node: Any) -> None:
        self._node = node
        self._uses = changed_attributes(type(node))
        built_in = NameUses(member for kind in built_in_classes(node) for member in vars(kind).values())
        self._not_own = built_in.names() - self._uses.used
        self._not_own |= {"clock", "send", "_arguments", *node._internal_attributes}
        self._first_values = self._own(vars(node))

    def may_keep(self) -> bool:
        """Return whether the node's code shows a place to keep something, other than `PerKey` values."""
        kind, uses = type(self._node), self._uses
        members = {name: value for base in reversed(user_classes(kind)) for name, value in as_defined(base).items()}
        values = self._own(members) | self._first_values
        if users_hook(self._node, _HOOKS_WITHOUT_ITEM) or "kept" in uses.used:
            return True
        container_methods = {*dir(list), *dir(dict), *dir(set)} - values.keys()  # `by_items` has those of locals too
        if uses.by_items.difference(container_methods, per_key_names(kind)):
            return True
        methods = [member for member in values.values() if isinstance(member, FunctionType)]
        global_types = {type(method.__globals__.get(name)) for method in methods for name in uses.used}
        if uses.by_items and global_types & CONTAINER_TYPES:
            return True
        return not all(map(_is_constant, values.values()))

    def have_changed(self) -> bool:
        """Return whether one was set since the node was opened, as code outside its class may do."""
        first, now = self._first_values, self._own(vars(self._node))
        return now.keys() != first.keys() or any(now[name] is not first[name] for name in now)

    def _own(self, attributes: dict[str, Any]) -> dict[str, Any]:
        names = attributes.keys() - self._not_own
        return {name: attributes[name] for name in names if not name.startswith(("__", "_abc_", "_streamweave_"))}


def _is_constant(value: Any) -> bool:
    if isinstance(value, tuple | frozenset):
        return all(map(_is_constant, value))
    return type(value) in IMMUTABLE_TYPES or isinstance(value, _CONSTANTS)


def calls_function_with_memory(node: Any) -> bool:
    """Return whether a node makes its results with a function that visibly keeps something.

    A Filter or a Route only chooses with its function, so its result is the one item whatever that keeps.
    """
    if isinstance(node, op.Map | op.FlatMap | op.Iterate):
        return _has_memory(getattr(node, "_f", None))  # a subclass need not have one
    return isinstance(node, op.Assign) and any(map(_has_memory, filter(callable, node._columns.values())))


def _has_memory(function: Any) -> bool:
    if isinstance(function, partial):
        return _has_memory(function.func)
    used = Definitions().reachable_from(function)
    codes = [each.code for each in used if each.code and origin_of(each.subject.__module__) == "user"]
    return any(map(_assigns_outer_name, codes)) or _changes_its_object(function)


def _assigns_outer_name(code: CodeType) -> bool:
    """Return whether a function assigns a `global` or a `nonlocal` name that outlives its call."""
    stores = {("STORE_DEREF", name) for name in code.co_freevars}
    instructions = (each for inner in with_inner(code) for each in dis.get_instructions(inner))
    return any(each.opname == "STORE_GLOBAL" or (each.opname, each.argval) in stores for each in instructions)


def _changes_its_object(function: Any) -> bool:
    """Return whether a bound method or a callable object of the user's changes an attribute of `self`."""
    call = getattr(function, "__call__", None)  # noqa: B004 - the method itself is needed, not whether there is one
    method = function if isinstance(function, MethodType) else call
    if not isinstance(method, MethodType) or origin_of(method.__module__) != "user":
        return False
    methods: list[Any] = [method.__func__]
    names: set[str] = set()
    for each in methods:  # the list grows by the methods that these call
        new_names = NameUses([each]).names() - names
        methods += [getattr(type(method.__self__), name, None) for name in new_names]
        names |= new_names
    uses = NameUses(methods)
    return any(uses.of(name) & {"sets", "reads"} for name in names_changed_by(uses))
