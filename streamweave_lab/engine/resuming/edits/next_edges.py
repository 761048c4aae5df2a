"""Find what has become of an edge in the next version of its graph, for the items that were saved on their way on it.

Only the names of the old edges are known, in the form "sender.port -> target.port". For example, if "a.out -> b.in" has
become "a.out -> new.in" and "new.out -> b.in", its items continue on "a.out -> new.in", and so pass the new node.
"""

from __future__ import annotations

from collections.abc import Collection

from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.port import Edge


def next_edges(old: str, old_edges: Collection[str], graph: Graph) -> list[Edge]:
    """Return the edges of `graph` on which the items of the edge `old` continue; none if its branch was removed."""
    edges = {repr(edge): edge for edge in graph.edges}
    if old in edges:
        return [edges[old]]
    source, target = ports_of(old)
    common_nodes = {node_of(port) for edge in old_edges for port in ports_of(edge)} & graph.nodes.keys()
    # The new edges from the same port, each with the ports of old nodes that its items reach first.
    reached_by_new_edge = {
        edge: _first_common_ports(name, edges, common_nodes)
        for name, edge in edges.items()
        if name not in old_edges and ports_of(name)[0] == source
    }

    # Nodes were put into the edge, or its target was replaced: take the new edges that lead to where it has led.
    reached_before = _first_common_ports(old, old_edges, common_nodes)
    same_way = [edge for edge, ports in reached_by_new_edge.items() if ports & reached_before]
    if same_way:
        return same_way

    # The target gets its items from elsewhere now. These were sent to it, so it gets them, on a new edge if it has one.
    into_target = [name for name in edges if ports_of(name)[1] == target]
    if into_target:
        first_new = next((name for name in into_target if name not in old_edges), into_target[0])
        return [edges[first_new]]

    # The whole branch was replaced: take the new edges, except those that continue another old edge of the same port.
    reached_by_siblings: set[str] = set()
    for edge_name in old_edges:
        if edge_name != old and ports_of(edge_name)[0] == source:
            reached_by_siblings |= _first_common_ports(edge_name, old_edges, common_nodes)
    return [edge for edge, ports in reached_by_new_edge.items() if not ports & reached_by_siblings]


def _first_common_ports(edge: str, edges: Collection[str], common_nodes: Collection[str]) -> set[str]:
    """Follow an edge downstream through `edges`, and return the first ports of nodes that both versions have."""
    target = ports_of(edge)[1]
    if node_of(target) in common_nodes:
        return {target}
    following = [each for each in edges if node_of(ports_of(each)[0]) == node_of(target)]
    return {port for each in following for port in _first_common_ports(each, edges, common_nodes)}


def ports_of(edge: str) -> tuple[str, str]:
    """Return ("a.out", "b.in") for "a.out -> b.in"."""
    source, _, target = edge.partition(" -> ")
    return source, target


def node_of(port: str) -> str:
    """Return "a" for "a.out"."""
    return port.rpartition(".")[0]
