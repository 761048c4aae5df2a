"""The shape of a graph: its nodes and edges as plain data, which can be drawn or written as text.

A Graph has one, and so does the Status of a run, which may be in another process.
"""

from __future__ import annotations

from collections.abc import Sized
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.parts.part import Part

Role = Literal["source", "step", "sink"]


@dataclass(frozen=True)
class NodeShape:
    """A node as it appears in a drawing. `kind` is the name of its class, such as "Map"."""

    name: str
    kind: str
    role: Role
    part: tuple[str, ...] = ()
    """The names of the parts that it belongs to, the outermost first."""


@dataclass(frozen=True)
class EdgeShape:
    """An edge between two ports, such as "parse.out" and "delays.in"."""

    source: str
    target: str


@dataclass(frozen=True)
class GraphShape:
    """All nodes in topological order, and all edges in the order in which they were drawn."""

    name: str
    nodes: tuple[NodeShape, ...]
    edges: tuple[EdgeShape, ...]


def shape_of(graph: Graph | Part, within: tuple[str, ...] = ()) -> GraphShape:
    """Return the shape of a graph, or of what is inside a part. `within` names parts around all of it."""
    nodes = tuple(
        NodeShape(node.name, node.kind, role_of(node), within + graph._membership.get(node.name, ())) for node in graph
    )
    return GraphShape(graph.name, nodes, tuple(EdgeShape(repr(e.source), repr(e.target)) for e in graph.edges))


def role_of(node: Node) -> Role:
    """Return the role of a node: a source has no input, and a sink no output except `error` and `late`."""
    if not node.inputs:
        return "source"
    return "step" if set(node.outputs) - {"error", "late"} else "sink"


def split_port(port: str) -> tuple[str, str]:
    """Return node and port of a name such as "parse.out". The name of the node may contain dots too."""
    node, _, name = port.rpartition(".")
    return node, name


def plain_text(shape: GraphShape, kind: str = "Graph") -> str:
    """Return the graph as aligned text with a line for each edge. The same graph always has the same text."""
    kinds = {node.name: node.kind for node in shape.nodes}
    source_width = max((len(edge.source) for edge in shape.edges), default=0)
    target_width = max((len(edge.target) for edge in shape.edges), default=0)
    lines = [f"{kind} {shape.name}: {size_text(shape.nodes, shape.edges)}"]
    for edge in shape.edges:
        sender, _ = split_port(edge.source)
        receiver, _ = split_port(edge.target)
        ports = f"{edge.source:<{source_width}} -> {edge.target:<{target_width}}"
        lines.append(f"  {ports}   {kinds[sender]} -> {kinds[receiver]}")
    return "\n".join(lines)


def describe(shape: GraphShape) -> str:
    """Return the graph in one sentence, for people who cannot see the drawing."""
    edges = ", ".join(f"{_short_port_name(e.source, 'out')} to {_short_port_name(e.target, 'in')}" for e in shape.edges)
    return f"Graph {shape.name}, {size_text(shape.nodes, shape.edges)}: {edges}"


def size_text(nodes: Sized, edges: Sized) -> str:
    """Return a text such as "3 nodes, 2 edges"."""
    return f"{how_many(len(nodes), 'node')}, {how_many(len(edges), 'edge')}"


def _short_port_name(port: str, default_port: str) -> str:
    node, name = split_port(port)
    return node if name == default_port else port
