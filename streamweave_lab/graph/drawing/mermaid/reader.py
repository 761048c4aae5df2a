"""Read a graph from Mermaid text: first its shape, then its nodes from a registry."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.drawing.mermaid.comments import Comments
from streamweave_lab.graph.drawing.mermaid.export import COMMENT, Binding, MermaidNotes, ports_of, unquoted
from streamweave_lab.graph.drawing.mermaid.syntax import Link, flowchart_in, read_statement, statements
from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape, Role, split_port
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import ClosedPath, Edge


@dataclass(frozen=True)
class Drawn:
    """What a Mermaid text draws and says."""

    shape: GraphShape
    notes: MermaidNotes
    lines: Mapping[object, int] = field(compare=False)
    """The line, counted from 1, in which each node (by its name), edge and Binding first appears."""
    one_port: frozenset[EdgeShape] = frozenset()
    """Edges whose label names one port. The shape has it as the output port; only the nodes can tell whose it is."""


def read_mermaid(text: str, name: str = "imported") -> Drawn:
    """Read a Mermaid flowchart, drawn by hand or by `to_mermaid`. Styles, and frames around nodes, are ignored.

    An edge without a label leads from `out` to `in`. A node has the kind that a comment gives it, or none. The graph
    has the name in a comment, or else the title of the text if that is a valid name, or else `name`.

    Raises: GraphError, with the number of the line, for text that cannot be read or does not fit together.
    """
    reader = _Reader()
    text, title = flowchart_in(text)
    for number, line in statements(text):
        try:
            reader.read(line, number)
        except GraphError as error:
            raise GraphError(f"line {number}: {error}") from None
    return reader.drawn(reader.comments.graph or title or name)


Registry = Mapping[str, Node | Callable[[str], Node]]
"""For the name or the kind of a node: the node itself, or a function that makes it from its name."""


def paths_of(drawn: Drawn, registry: Registry) -> list[ClosedPath | Node]:
    """Return the drawn paths, between nodes from the registry.

    Raises: GraphError, with the number of the line, for a node that is not in the registry, or a port that it lacks.
    """
    nodes = {n.name: _make_node(n.name, n.kind, registry, drawn.lines[n.name]) for n in drawn.shape.nodes}
    paths: list[ClosedPath | Node] = []
    for edge in drawn.shape.edges:
        (source, out), (target, into) = split_port(edge.source), split_port(edge.target)
        if edge in drawn.one_port:
            out, into = _ports_meant(out, nodes[source], nodes[target], drawn.lines[edge])
        path = _edge(nodes[source], out, nodes[target], into, drawn.lines[edge])
        items = drawn.notes.capacities.get(edge)
        paths.append(path if items is None else path.capacity(items))
    outside: dict[str, Node] = {}

    def outer_node(binding: Binding) -> Node:
        if binding.name not in outside:
            outside[binding.name] = _make_node(binding.name, "", registry, drawn.lines[binding])
        return outside[binding.name]

    for binding in drawn.notes.inputs:
        node, into = split_port(binding.port)
        paths.append(_edge(outer_node(binding), "out", nodes[node], into, drawn.lines[binding]))
    for binding in drawn.notes.outputs:
        node, out = split_port(binding.port)
        paths.append(_edge(nodes[node], out, outer_node(binding), "in", drawn.lines[binding]))
    return [*paths, *nodes.values()]


def _make_node(name: str, kind: str, registry: Registry, line: int) -> Node:
    entry = registry.get(name) or registry.get(kind)
    if entry is None:
        of_kind = f" of the kind {kind!r}" if kind else ""
        raise GraphError(
            f"line {line}: the registry has nothing for {name!r}{of_kind}; {_nearest((name, kind), registry)}"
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
        return label, label if label in target.inputs and "in" not in target.inputs else "in"
    if label in target.inputs:
        return "out", label
    raise GraphError(
        f"line {line}: the label {label!r} is not an output port of {source!r} or an input port of {target!r}; "
        f"an edge from out to in needs no label; {_nearest((label,), [*source.outputs, *target.inputs])}"
    )


def _edge(source: Node, out: str, target: Node, into: str, line: int) -> ClosedPath:
    if out not in source.outputs:
        raise GraphError(f"line {line}: {source!r} has no output port {out!r}; {_nearest((out,), source.outputs)}")
    if into not in target.inputs:
        raise GraphError(f"line {line}: {target!r} has no input port {into!r}; {_nearest((into,), target.inputs)}")
    return ClosedPath((Edge(source.outputs[out], target.inputs[into]),))


def _nearest(names: Iterable[str], existing: Iterable[str]) -> str:
    """Return a hint: the existing name that is nearest to one of `names`, or all existing ones."""
    known = list(existing)
    for name in names:
        if close := get_close_matches(name, known, n=1):
            return f"did you mean {close[0]}?"
    return f"use one of {', '.join(known)}" if known else "there are none"


# --- The whole text ---

_HEADER = re.compile(r"(?:flowchart(?:-elk)?|graph)(?:\s+(?:LR|RL|TD|TB|BT|[<>^v]))?")
_SUBGRAPH = re.compile(
    r"""subgraph\s+(?P<id>[^\s\["]+)?\s*(?:\[?\s*"(?P<quoted>[^"]*)"\s*\]?|\[(?P<bare>[^\]]*)\])?.*"""
)
_STYLE = re.compile(r"(?:style|classDef|class|linkStyle|click)\s|direction\s+(?:LR|RL|TB|TD|BT)\b")
"""How lines begin that draw nothing. In `direction --> b`, however, `direction` is a node."""
_PORT_BOX = re.compile(r"_(in|out)_(.*)", re.DOTALL)


@dataclass
class _Subgraph:
    """A subgraph: either one node with a box for each port, or a frame around several nodes."""

    id: str
    label: str | None
    members: dict[str, None] = field(default_factory=dict)

    def port(self, member: str) -> tuple[str, str] | None:
        """Return "in" or "out" and the name of the port if a member is the box of a port, or None."""
        found = _PORT_BOX.fullmatch(member.removeprefix(self.id)) if member.startswith(self.id) else None
        return (found[1], found[2]) if found else None

    def is_node(self) -> bool:
        """Return whether this is one node and not a frame."""
        cores = {self.id, f"{self.id}_core"} & self.members.keys()
        return bool(cores) and all(member in cores or self.port(member) for member in self.members)


class _Reader:
    """Collects what the lines draw, and then makes nodes and edges of it."""

    def __init__(self) -> None:
        self.comments = Comments()
        self.labels: dict[str, str | None] = {}
        self.links: list[tuple[Link, int]] = []
        self.lines: dict[object, int] = {}
        self.subgraphs: list[_Subgraph] = []
        self.inside: list[_Subgraph] = []
        self.link_ids: set[str | None] = set()
        self.one_port: set[EdgeShape] = set()
        self.begun = False

    def read(self, line: str, number: int) -> None:
        if line.startswith(COMMENT):
            self.comments.read(line.removeprefix(COMMENT).strip(), number)
        elif line.startswith("%%"):
            return
        elif not self.begun:
            if not _HEADER.fullmatch(line):
                raise GraphError(f"expected the beginning of a flowchart, such as `flowchart LR`, not {line!r}")
            self.begun = True
        elif found := _SUBGRAPH.fullmatch(line):
            label = found["quoted"] or found["bare"]
            self.inside.append(_Subgraph(found["id"] or label or f"line {number}", label))
            self.subgraphs.append(self.inside[-1])
        elif line == "end":
            if not self.inside:
                raise GraphError("this `end` does not belong to a subgraph")
            self.inside.pop()
        elif not _STYLE.match(line):
            self._draw(line, number)

    def _draw(self, line: str, number: int) -> None:
        for found in read_statement(line):
            if isinstance(found, Link):
                self.links.append((found, number))
                self.link_ids.add(found.id)
                continue
            if found.id in self.link_ids:  # the statement styles a link
                continue
            if self.labels.get(found.id) is None:
                self.labels[found.id] = found.label
            self.lines.setdefault(found.id, number)
            if self.inside:
                self.inside[-1].members[found.id] = None

    def drawn(self, name: str) -> Drawn:
        if not self.begun:
            raise GraphError("line 1: there is no flowchart in this text")
        self._reduce()
        lines: dict[object, int] = {}
        edges: dict[EdgeShape, None] = {}
        for edge, number in self._edges():
            edges[edge] = None
            lines.setdefault(edge, number)
        names = [self._name(node) for node in self.nodes if not self._is_outside(node)]
        kinds = self.comments.of_nodes(names)
        lines |= {self._name(node): self.lines[node] for node in self.nodes} | self.comments.lines
        notes = self.comments.notes(names, edges)
        shapes = tuple(NodeShape(node, kind, _role(node, edges, notes)) for node, kind in kinds.items())
        return Drawn(GraphShape(name, shapes, tuple(edges)), notes, lines, frozenset(self.one_port))

    def _reduce(self) -> None:
        """Find out for each drawn box whether it is a node, the port of a node, or a frame."""
        whole = [subgraph for subgraph in self.subgraphs if subgraph.is_node()]
        self.of: dict[str, str] = {member: s.id for s in whole for member in s.members} | {s.id: s.id for s in whole}
        self.ports: dict[str, tuple[str, str]] = {}
        for subgraph in whole:
            self.lines.setdefault(subgraph.id, min(self.lines[member] for member in subgraph.members))
            for member in subgraph.members:
                if way_and_name := subgraph.port(member):
                    way, written = way_and_name
                    text = self.labels[member]
                    self.ports[member] = way, written if text is None else unquoted(text)
        self.nodes = list(dict.fromkeys(self.of.get(i, i) for i in self.labels))
        self.frames = {subgraph.id for subgraph in self.subgraphs} - set(self.of)

    def _edges(self) -> Iterator[tuple[EdgeShape, int]]:
        for link, number in self.links:
            source, target = (self.of.get(end, end) for end in (link.source, link.target))
            if link.source in self.of and source == target:
                continue  # between a node and the box of its own port
            if framed := {source, target} & self.frames:
                raise GraphError(
                    f"line {number}: {framed.pop()!r} is a frame around nodes; draw the edge to a node inside it"
                )
            if self._is_outside(source) or self._is_outside(target):
                continue  # a comment has the same edge
            ports = ("out", "in") if link.label is None else ports_of(link.label)
            names_one = ports is None
            ports = ports or (unquoted(link.label or ""), "in")
            out, into = self._port(link.source, "out", ports[0]), self._port(link.target, "in", ports[1])
            if out is None or into is None:
                raise GraphError(
                    f"line {number}: an edge must lead from the box of an output port to the box of an input port"
                )
            edge = EdgeShape(f"{self._name(source)}.{out}", f"{self._name(target)}.{into}")
            if names_one:
                if "." in out:
                    raise GraphError(f"line {number}: the label {out!r} is not the name of a port; remove it")
                self.one_port.add(edge)
            yield edge, number

    def _port(self, end: str, way: str, otherwise: str) -> str | None:
        boxed = self.ports.get(end)
        if boxed is None:
            return otherwise
        return boxed[1] if boxed[0] == way else None

    def _is_outside(self, node: str) -> bool:
        """Return whether a drawn node is an input or output of the whole graph."""
        names = {self._name(node), unquoted(self.labels.get(node) or "")}
        return (
            node not in self.of and self._name(node) not in self.comments.kinds and bool(names & self.comments.outside)
        )

    def _name(self, node: str) -> str:
        return self.comments.names.get(node, node)


def _role(node: str, edges: Mapping[EdgeShape, None], notes: MermaidNotes) -> Role:
    fed = [edge.target for edge in edges] + [binding.port for binding in notes.inputs]
    drained = [edge.source for edge in edges] + [binding.port for binding in notes.outputs]
    if not any(port.rpartition(".")[0] == node for port in fed):
        return "source"
    ports = {port.rpartition(".")[2] for port in drained if port.rpartition(".")[0] == node}
    return "step" if ports - {"error", "late"} else "sink"


__all__ = ["Drawn", "Registry", "paths_of", "read_mermaid"]
