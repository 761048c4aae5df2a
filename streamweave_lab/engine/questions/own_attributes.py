"""Find the state of a node whose class a user wrote. Its `snapshot` is not called, because that may do anything."""

from __future__ import annotations

from typing import Any

from streamweave_lab.graph.name_uses import NameUses
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import as_defined


def own_attributes(node: Node, drawing: Node) -> dict[str, Any]:
    """Return the attributes that the user's code has set in this run. Those of `__init__` are arguments, not state."""
    theirs = [kind for kind in type(node).__mro__ if not kind.__module__.startswith("streamweave_lab.")]
    uses, drawn = NameUses(member for kind in theirs for member in as_defined(kind).values()), vars(drawing)
    return {
        name: value
        for name, value in vars(node).items()
        if (name not in drawn or drawn[name] is not value) and "sets" in uses.of(name)
    }
