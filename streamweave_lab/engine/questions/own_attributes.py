"""Guess the state of a node whose class a user wrote, so that `run.state_of` can show it.

The node's `snapshot` method would tell, but it may do anything, so it is not called. Instead, the running node is
compared with the node in the graph, from which it was copied. An attribute is state if the user's code assigns it, and
if it may have changed: it is new or replaced in the copy, or is a collection that may have been changed in place.
"""

from __future__ import annotations

from collections import deque
from types import FunctionType
from typing import Any

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import as_defined


def own_attributes(running: Node, original: Node) -> dict[str, Any]:
    """Return the attributes of the `running` node that are its state. `original` is that node in the graph."""
    user_classes = [kind for kind in type(running).__mro__ if not kind.__module__.startswith("streamweave_lab.")]
    class_bodies = [as_defined(kind) for kind in user_classes]  # each maps names to methods, as the user wrote them
    name_uses = NameUses(member for body in class_bodies for member in body.values())
    constructors = [body.get("__init__") for body in class_bodies]
    constructor_variables = {
        name for init in constructors if isinstance(init, FunctionType) for name in init.__code__.co_varnames
    }
    original_attributes = vars(original)

    def may_have_changed(name: str, value: Any) -> bool:
        if name not in original_attributes or original_attributes[name] is not value:
            return True
        # A collection that is named like a variable of `__init__` is taken for a setting, and not for state.
        is_argument = name.lstrip("_") in constructor_variables
        return isinstance(value, dict | list | set | deque) and not is_argument

    def is_assigned_by_user(name: str) -> bool:
        return "sets" in name_uses.of(name)  # how the methods use `self.<name>`

    return {
        name: value
        for name, value in vars(running).items()
        if may_have_changed(name, value) and is_assigned_by_user(name)
    }
