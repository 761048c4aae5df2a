"""Keep the mark of each node's code as it was when the run began, and compare it when a run resumes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.instructions import PYTHON

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot, Turns
    from streamweave_lab.graph.graph import Graph

CODE = "code"
"""The key of the mark of its code among the marks of a node in a checkpoint."""

_AT_THE_START: WeakKeyDictionary[Turns, dict[str, str]] = WeakKeyDictionary()


def code_at_the_start(core: Turns) -> Mapping[str, str]:
    """Return the marks of a run's code by node. They are made at the first call, which is when the run begins."""
    if core not in _AT_THE_START:
        _AT_THE_START[core] = Definitions(core.graph).marks()
    return _AT_THE_START[core]


def nodes_with_new_code(graph: Graph, kept: Mapping[str, NodeSnapshot]) -> list[str]:
    """Return the nodes whose code differs from that of the run which saved `kept`, in the order of the graph.

    A node is left out if that is not known: it is new, or an older release or another version of Python saved it.
    """
    before = {name: each.marks.get(CODE, "") for name, each in kept.items()}
    known = {name: mark for name, mark in before.items() if mark.startswith(f"{PYTHON}:")}
    return [name for name, mark in Definitions(graph).marks().items() if known.get(name, mark) != mark]
