"""Fit the items that a failed run has kept to the graph that resumes, which is usually a corrected one."""

from __future__ import annotations

from collections.abc import Mapping

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.code_marks import nodes_with_new_code
from streamweave_lab.engine.core.snapshots.unread import FAILED
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.showing import some_of


def correction_before_failure(graph: Graph, snapshots: Mapping[str, NodeSnapshot]) -> str:
    """Return a clause if only nodes before the failed one were corrected, which its item has passed; otherwise ""."""
    failed = [name for name, each in snapshots.items() if FAILED in each.marks]
    if not failed or not all(name in graph.nodes for name in failed):
        return ""
    new_code = nodes_with_new_code(graph, snapshots)
    for edge in graph.edges:
        has_new_input = (
            edge.target.node.name in failed and repr(edge) not in snapshots[edge.target.node.name].marks["inputs"]
        )
        if has_new_input or (edge.source.node.name in failed and edge.source.name == "error"):
            return ""
    corrected = [node.name for node in nodes_before(graph, *failed) if node.name in new_code]
    if not corrected or any(name in new_code for name in failed):
        return ""
    return f"the item that failed in {failed[0]} had passed the old code of {some_of(corrected)}"
