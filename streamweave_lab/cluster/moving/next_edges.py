"""Find what has become of an edge in the next version of its graph. Edges are compared as people write them."""

from __future__ import annotations

from collections.abc import Collection

from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.port import Edge


def next_edges(old: str, old_edges: Collection[str], graph: Graph) -> list[Edge]:
    """Return the edges of `graph` on which the items of an old edge continue; none if its branch was removed.

    As on one loop, they pass the nodes that were put into their edge, and go to those that replace their target.
    """
    edges = {repr(edge): edge for edge in graph.edges}
    if old in edges:
        return [edges[old]]
    source, target = _ends(old)
    staying = {_node(port) for edge in old_edges for port in _ends(edge)} & graph.nodes.keys()
    new = {
        edge: _ports_after(name, edges, staying)
        for name, edge in edges.items()
        if name not in old_edges and _ends(name)[0] == source
    }
    reached = _ports_after(old, old_edges, staying)
    if found := [edge for edge, ports in new.items() if ports & reached]:
        return found
    if into := [name for name in edges if _ends(name)[1] == target]:  # they were sent, whatever leads there now
        return [edges[min(into, key=lambda name: name in old_edges)]]
    siblings = (edge for edge in old_edges if edge != old and _ends(edge)[0] == source)
    served = {port for edge in siblings for port in _ports_after(edge, old_edges, staying)}
    return [edge for edge, ports in new.items() if not ports & served]


def _ports_after(edge: str, edges: Collection[str], staying: Collection[str]) -> set[str]:
    """Return the first ports after an edge that belong to nodes which both versions have."""
    target = _ends(edge)[1]
    if _node(target) in staying:
        return {target}
    following = (each for each in edges if _node(_ends(each)[0]) == _node(target))
    return {port for each in following for port in _ports_after(each, edges, staying)}


def _ends(edge: str) -> tuple[str, str]:
    source, _, target = edge.partition(" -> ")
    return source, target


def _node(port: str) -> str:
    return port.rpartition(".")[0]
