"""Find a way through a changed graph for rows that wait between shards with only the fields that their node read.

They pass new nodes like any other rows if those need no more fields. Otherwise they go straight to the node that they
were sent to, like the rows that it had taken before the change.
"""

from __future__ import annotations

from collections.abc import Collection

from streamweave_lab.engine.resuming.edits.next_edges import next_edges, ports_of
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.port import Edge


def edges_for(fields: set[str], old: str, old_edges: Collection[str], graph: Graph) -> list[Edge] | None:
    """Return the edges on which such rows of the edge `old` continue; None if their fields are enough for none."""
    usual = next_edges(old, old_edges, graph)
    if all(_are_enough(fields, edge, graph) for edge in usual):
        return usual
    straight = [edge for edge in graph.edges if repr(edge.target) == ports_of(old)[1]]
    return straight[:1] if straight and _are_enough(fields, straight[0], graph) else None


def _are_enough(fields: set[str], edge: Edge, graph: Graph) -> bool:
    """Return whether no result behind an edge depends on other fields of its items."""
    node = edge.target.node
    facts = facts_of(node)
    if not all(read.fields is not None and read.fields <= fields for read in facts.reads):
        return False
    later = [each for each in graph.edges if each.source.node.name == node.name and each.source.name != "error"]
    if later and facts.passes_fields and facts.picks is None:
        return all(_are_enough(fields.union(facts.adds), each, graph) for each in later)
    return facts.sends == "values"
