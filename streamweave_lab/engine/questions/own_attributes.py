"""Find the state of a node whose class a user wrote. Its `snapshot` is not called, because that may do anything."""

from __future__ import annotations

from collections import deque
from types import FunctionType
from typing import Any

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import as_defined


def own_attributes(node: Node, drawing: Node) -> dict[str, Any]:
    """Return the attributes that the user's code has set in this run, and its collections that are not arguments."""
    theirs = [as_defined(kind) for kind in type(node).__mro__ if not kind.__module__.startswith("streamweave_lab.")]
    uses, drawn = NameUses(member for members in theirs for member in members.values()), vars(drawing)
    makers = [maker for members in theirs if isinstance(maker := members.get("__init__"), FunctionType)]
    arguments = {name for maker in makers for name in maker.__code__.co_varnames}

    def is_state(name: str, value: Any) -> bool:
        if name not in drawn or drawn[name] is not value:
            return True
        return isinstance(value, dict | list | set | deque) and name.lstrip("_") not in arguments

    return {name: value for name, value in vars(node).items() if is_state(name, value) and "sets" in uses.of(name)}
