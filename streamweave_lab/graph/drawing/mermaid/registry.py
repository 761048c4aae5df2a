"""Turn a flowchart that was read from Mermaid text into real nodes and edges, for `Graph.from_mermaid`.

The flowchart has only names, such as the edge "parse.out" to "sum.in". The user's *registry* supplies the node for each
name. Every error names the line of the text, which `flowchart.lines` has for each node, edge and binding.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from difflib import get_close_matches
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.drawing.mermaid.export import Binding
from streamweave_lab.graph.drawing.mermaid.reader import Flowchart
from streamweave_lab.graph.drawing.shape import split_port
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.parts.part import Part
from streamweave_lab.graph.port import ClosedPath, Edge

Registry = Mapping[str, Node | Callable[[str], Node]]
"""For the name or the kind of a node: the node itself, or a function that makes it from its name."""


def paths_of(flowchart: Flowchart, registry: Registry) -> list[ClosedPath | Node | Part]:
    """Return the arguments for `Graph`: a path for each edge, and then all nodes, each inside its parts.

    Raises: GraphError, with the number of the line, for a node that is not in the registry, or a port that it lacks.
    """
    if not hasattr(registry, "get"):
        raise GraphError(
            f"the registry must map names to nodes, but it is a {type(registry).__name__}; "
            'give a dict such as {"parse": parse}, or graph.nodes'
        )
    nodes = {
        node.name: _make_node(node.name, node.kind, registry, flowchart.lines[node.name])
        for node in flowchart.shape.nodes
    }
    paths: list[ClosedPath | Node] = []
    for edge in flowchart.shape.edges:
        (source, out), (target, into) = split_port(edge.source), split_port(edge.target)
        if edge in flowchart.edges_with_one_port:  # then `out` is the label, which may mean either end
            out, into = _ports_meant(out, nodes[source], nodes[target], flowchart.lines[edge])
        path = _connect(nodes[source], out, nodes[target], into, flowchart.lines[edge])
        capacity = flowchart.notes.capacities.get(edge)
        paths.append(path if capacity is None else path.capacity(capacity))
    # A binding is a comment that connects an input or output of the whole graph, by its name, to a port.
    outer_nodes: dict[str, Node] = {}

    def outer_node(binding: Binding) -> Node:
        if binding.name not in outer_nodes:
            outer_nodes[binding.name] = _make_node(binding.name, "", registry, flowchart.lines[binding])
        return outer_nodes[binding.name]

    for binding in flowchart.notes.inputs:
        node, into = split_port(binding.port)
        paths.append(_connect(outer_node(binding), "out", nodes[node], into, flowchart.lines[binding]))
    for binding in flowchart.notes.outputs:
        node, out = split_port(binding.port)
        paths.append(_connect(nodes[node], out, outer_node(binding), "in", flowchart.lines[binding]))
    return [*paths, *(_inside(node.part, nodes[node.name]) for node in flowchart.shape.nodes)]


def _inside(parts: tuple[str, ...], node: Node) -> Node | Part:
    """Return a node inside parts of these names. A graph takes parts of one name as one."""
    return Part(parts[0], _inside(parts[1:], node)) if parts else node


def _make_node(name: str, kind: str, registry: Registry, line: int) -> Node:
    entry = registry.get(name) or registry.get(kind)
    if entry is None:
        of_kind = f" of the kind {kind!r}" if kind else ""
        raise GraphError(
            f"line {line}: the registry has nothing for {name!r}{of_kind}; {_name_hint((name, kind), registry)}"
        )
    node: Any = entry if isinstance(entry, Node) else entry(name)
    if not isinstance(node, Node):
        raise GraphError(
            f"line {line}: the function in the registry for {name!r} returned {node!r}, which is not a node"
        )
    if node.name != name:
        raise GraphError(f"line {line}: the registry has {node!r} for {name!r}; the names must be equal")
    return node


def _ports_meant(label: str, source: Node, target: Node, line: int) -> tuple[str, str]:
    """Return the output and the input port of an edge whose label names one of them."""
    if label in source.outputs:
        if label in target.inputs and "in" not in target.inputs:  # so the label must mean both ends
            return label, label
        return label, "in"
    if label in target.inputs:
        return "out", label
    raise GraphError(
        f"line {line}: the label {label!r} is not an output port of {source!r} or an input port of {target!r}; "
        f"an edge from out to in needs no label; {_name_hint((label,), [*source.outputs, *target.inputs])}"
    )


def _connect(source: Node, out: str, target: Node, into: str, line: int) -> ClosedPath:
    if out not in source.outputs:
        raise GraphError(f"line {line}: {source!r} has no output port {out!r}; {_name_hint((out,), source.outputs)}")
    if into not in target.inputs:
        raise GraphError(f"line {line}: {target!r} has no input port {into!r}; {_name_hint((into,), target.inputs)}")
    return ClosedPath((Edge(source.outputs[out], target.inputs[into]),))


def _name_hint(names: Iterable[str], existing: Iterable[str]) -> str:
    """Return a hint: the existing name that is nearest to one of `names`, or all existing ones."""
    known = list(existing)
    for name in names:
        if close := get_close_matches(name, known, n=1):
            return f"did you mean {close[0]}?"
    return f"use one of {', '.join(known)}" if known else "there are none"
