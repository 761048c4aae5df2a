"""Read a Mermaid flowchart into the names of its nodes and edges. `Graph.from_mermaid` makes real nodes of them.

Mermaid draws *boxes*, each with an id, and *links* between them. A node of a graph is drawn in one of two ways:

- As one box. The label of a link then names the ports: `a -->|late->left| b`.
- As a subgraph `a` with a box `a_core` (or `a`) and a box for each port, such as `a_out_late`. Links then join the
  boxes of ports: `a_out_late --> b_in_left`.

Any other subgraph is a *frame* around the nodes of a part. Comments that begin with `%% streamweave:` add what Mermaid
cannot draw, such as the kinds of nodes, and *bindings*: the inputs and outputs of the whole graph.

Reading takes two passes. `_Statements` collects boxes, links and subgraphs. `_Interpreter` then finds nodes and edges.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from unicodedata import combining, normalize

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.drawing.mermaid.comments import Comments
from streamweave_lab.graph.drawing.mermaid.export import COMMENT, MermaidNotes, ports_of, unquoted
from streamweave_lab.graph.drawing.mermaid.syntax import MermaidArrow, flowchart_in, read_statement, statements
from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape, Role, split_port

_HEADER = re.compile(r"(?:flowchart(?:-elk)?|graph)(?:\s+(?:LR|RL|TD|TB|BT|[<>^v]))?")
"""The first statement, such as `flowchart LR`."""
_SUBGRAPH = re.compile(
    r"""subgraph\s+(?P<id>[^\s\["]+)?\s*(?:\[?\s*"(?P<quoted>[^"]*)"\s*\]?|\[(?P<bare>[^\]]*)\])?.*"""
)
"""The beginning of a subgraph: `subgraph id`, `subgraph id[label]` or `subgraph "label"`."""
_STYLE = re.compile(r"(?:style|classDef|class|linkStyle|click)\s|direction\s+(?:LR|RL|TB|TD|BT)\b")
"""How lines begin that draw nothing. In `direction --> b`, however, `direction` is a node."""
_PORT_BOX = re.compile(r"_(in|out)_(.*)", re.DOTALL)
"""The id of a port's box, after the id of its subgraph."""


@dataclass(frozen=True)
class Flowchart:
    """The contents of a Mermaid text: its nodes and edges as `shape`, and the facts from its comments as `notes`."""

    shape: GraphShape
    notes: MermaidNotes
    lines: Mapping[object, int] = field(compare=False)
    """The line, counted from 1, in which each node (by its name), edge and Binding first appears."""
    edges_with_one_port: frozenset[EdgeShape] = frozenset()
    """Edges whose label names only one port, as in `a -->|late| b`.

    `shape` takes that name as the output port. Only the real nodes can tell whether it is the input port instead.
    """


def read_mermaid(text: str, name: str = "imported") -> Flowchart:
    """Read a Mermaid flowchart, drawn by hand or by `to_mermaid`. Frames around nodes are parts. Styles are ignored.

    An edge without a label leads from `out` to `in`. A node has the kind that a comment gives it, or none. The graph
    has the name in a comment, or else the title of the text if that is a valid name, or else `name`.

    Raises: GraphError, with the number of the line, for text that cannot be read or does not fit together.
    """
    parsed = _Statements()
    text, title = flowchart_in(text)
    for line, statement in statements(text):
        try:
            parsed.read(statement, line)
        except GraphError as error:
            raise GraphError(f"line {line}: {error}") from None
    if not parsed.has_header:
        raise GraphError("line 1: there is no flowchart in this text")
    return _Interpreter(parsed).flowchart(graph_name=parsed.comments.graph or title or name)


class _BoxPort(NamedTuple):
    """The port that a box stands for."""

    direction: str
    """Either "in" or "out"."""
    name: str


@dataclass
class _Subgraph:
    """A subgraph: either one node with a box for each port, or a frame around several nodes."""

    id: str
    title: str
    outer: _Subgraph | None
    box_ids: list[str] = field(default_factory=list)

    def part(self) -> tuple[str, ...]:
        """Return the names of the parts to which its boxes belong, the outermost first."""
        around = self.outer.part() if self.outer else ()
        return around if self.is_node() else (*around, _as_name(self.title) or _as_name(self.id) or "part")

    def port_of(self, box_id: str) -> _BoxPort | None:
        """Return the port that the id of a box names, as `a_in_left` does in the subgraph `a`; None if it is none."""
        if not box_id.startswith(self.id):
            return None
        match = _PORT_BOX.fullmatch(box_id.removeprefix(self.id))
        return _BoxPort(direction=match[1], name=match[2]) if match else None

    def is_node(self) -> bool:
        """Return whether this is one node and not a frame: it has a core box, and all its other boxes are ports."""
        core_ids = {self.id, f"{self.id}_core"}.intersection(self.box_ids)
        return bool(core_ids) and all(box_id in core_ids or self.port_of(box_id) for box_id in self.box_ids)


def _as_name(title: str) -> str:
    """Return a title without accents and HTML tags, and with `_` between the pieces that a name may have."""
    letters = "".join(each for each in normalize("NFKD", unquoted(title)) if not combining(each))
    return "_".join(re.findall(r"[A-Za-z0-9_.-]+", re.sub(r"<[^<>]*>", " ", letters)))


class _Statements:
    """The first pass: collects the boxes, links, subgraphs and comments of a text, statement by statement."""

    def __init__(self) -> None:
        self.has_header = False
        self.comments = Comments()
        self.label_by_box: dict[str, str | None] = {}
        """All boxes by id, in the order of their first appearance. A box without a label has None."""
        self.line_by_box: dict[str, int] = {}
        self.links: list[tuple[MermaidArrow, int]] = []
        """Each link with the number of its line."""
        self.subgraphs: list[_Subgraph] = []
        self.subgraph_by_box: dict[str, _Subgraph] = {}
        """Of the subgraphs that mention a box, the one that ends first. Mermaid draws the box there."""
        self._open_subgraphs: list[_Subgraph] = []
        """The subgraphs whose `end` has not come yet, the innermost last."""
        self._link_ids: set[str | None] = set()
        """The ids that links were given, as in `a e1@--> b`."""

    def read(self, statement: str, line: int) -> None:
        if statement.startswith(COMMENT):
            self.comments.read(statement.removeprefix(COMMENT).strip(), line)
        elif statement.startswith("%%"):  # an ordinary comment
            return
        elif not self.has_header:
            if not _HEADER.fullmatch(statement):
                raise GraphError(f"expected the beginning of a flowchart, such as `flowchart LR`, not {statement!r}")
            self.has_header = True
        elif match := _SUBGRAPH.fullmatch(statement):
            label = match["quoted"] or match["bare"]
            title = label or statement.removeprefix("subgraph")
            outer = self._open_subgraphs[-1] if self._open_subgraphs else None
            subgraph = _Subgraph(match["id"] or label or f"line {line}", title, outer)
            self.subgraphs.append(subgraph)
            self._open_subgraphs.append(subgraph)
        elif statement == "end":
            if not self._open_subgraphs:
                raise GraphError("this `end` does not belong to a subgraph")
            ended = self._open_subgraphs.pop()
            for box_id in ended.box_ids:
                self.subgraph_by_box.setdefault(box_id, ended)
        elif not _STYLE.match(statement):
            self._read_boxes_and_links(statement, line)

    def _read_boxes_and_links(self, statement: str, line: int) -> None:
        for part in read_statement(statement):
            if isinstance(part, MermaidArrow):
                self.links.append((part, line))
                self._link_ids.add(part.id)
            elif part.id not in self._link_ids:  # otherwise it only looks like a box, and styles the link of that id
                self._add_box(part.id, part.label, line)

    def _add_box(self, box_id: str, label: str | None, line: int) -> None:
        if self.label_by_box.get(box_id) is None:
            self.label_by_box[box_id] = label
        self.line_by_box.setdefault(box_id, line)
        if self._open_subgraphs:
            self._open_subgraphs[-1].box_ids.append(box_id)


class _Interpreter:
    """The second pass: decides which boxes are nodes and which are ports, and makes edges of the links.

    The id of a node is that of its box or its subgraph. Its name is the same, unless a comment gives another.
    """

    def __init__(self, parsed: _Statements) -> None:
        self._parsed = parsed
        self._comments = parsed.comments
        self._line_by_id = dict(parsed.line_by_box)
        node_subgraphs = [subgraph for subgraph in parsed.subgraphs if subgraph.is_node()]
        self._node_id_by_box = {box_id: subgraph.id for subgraph in node_subgraphs for box_id in subgraph.box_ids}
        """Only for the nodes that are drawn as subgraphs. The id of such a subgraph maps to itself, too."""
        self._port_by_box: dict[str, _BoxPort] = {}
        for subgraph in node_subgraphs:
            self._node_id_by_box[subgraph.id] = subgraph.id
            self._line_by_id.setdefault(subgraph.id, min(self._line_by_id[box_id] for box_id in subgraph.box_ids))
            self._add_ports(subgraph)
        self._frame_ids = {subgraph.id for subgraph in parsed.subgraphs} - set(self._node_id_by_box)
        self._edges_with_one_port: set[EdgeShape] = set()

    def flowchart(self, graph_name: str) -> Flowchart:
        line_by_edge: dict[EdgeShape, int] = {}
        for link, line in self._parsed.links:
            if self._is_edge(link, line):
                line_by_edge.setdefault(self._make_edge(link, line), line)
        edges = tuple(line_by_edge)
        node_ids = list(dict.fromkeys(map(self._node_id, self._parsed.label_by_box)))
        names = [self._node_name(node_id) for node_id in node_ids if not self._is_binding(node_id)]
        kind_by_name = self._comments.kinds_of(names)
        notes = self._comments.notes(names, line_by_edge)
        homes = {self._node_name(self._node_id(box)): home for box, home in self._parsed.subgraph_by_box.items()}
        parts = {name: home.part() for name, home in homes.items()}
        nodes = tuple(
            NodeShape(name, kind, _role_of(name, edges, notes), parts.get(name, ()))
            for name, kind in kind_by_name.items()
        )

        lines: dict[object, int] = {}
        lines.update(line_by_edge.items())
        lines.update((self._node_name(node_id), self._line_by_id[node_id]) for node_id in node_ids)
        lines.update(self._comments.lines)
        return Flowchart(GraphShape(graph_name, nodes, edges), notes, lines, frozenset(self._edges_with_one_port))

    def _add_ports(self, subgraph: _Subgraph) -> None:
        for box_id in subgraph.box_ids:
            if port := subgraph.port_of(box_id):
                # A label can hold any name of a port, which an id cannot. So the label counts, if there is one.
                label = self._parsed.label_by_box[box_id]
                self._port_by_box[box_id] = port if label is None else _BoxPort(port.direction, unquoted(label))

    def _is_edge(self, link: MermaidArrow, line: int) -> bool:
        """Return whether a link stands for an edge between nodes. Raises: GraphError if it touches a frame."""
        source, target = self._node_id(link.source), self._node_id(link.target)
        if link.source in self._node_id_by_box and source == target:
            return False  # it joins the core of a node and one of its ports
        if frames := {source, target} & self._frame_ids:
            raise GraphError(
                f"line {line}: {frames.pop()!r} is a frame around nodes; draw the edge to a node inside it"
            )
        return not self._is_binding(source) and not self._is_binding(target)  # a comment already says where it is bound

    def _make_edge(self, link: MermaidArrow, line: int) -> EdgeShape:
        """Return the edge of a link. Its ports come from the boxes of ports, or else from the label."""
        ports = ("out", "in") if link.label is None else ports_of(link.label)  # None if the label has no "->"
        labelled_out, labelled_in = ports or (unquoted(link.label or ""), "in")
        out = self._port_name(link.source, "out", default=labelled_out)
        into = self._port_name(link.target, "in", default=labelled_in)
        if out is None or into is None:
            raise GraphError(
                f"line {line}: an edge must lead from the box of an output port to the box of an input port"
            )
        source = self._node_name(self._node_id(link.source))
        target = self._node_name(self._node_id(link.target))
        edge = EdgeShape(f"{source}.{out}", f"{target}.{into}")
        if ports is None:  # the label names one port
            if "." in out:
                raise GraphError(f"line {line}: the label {out!r} is not the name of a port; remove it")
            self._edges_with_one_port.add(edge)
        return edge

    def _port_name(self, box_id: str, direction: str, *, default: str) -> str | None:
        """Return the port of a box; `default` if the box is a whole node; None if the port has the other direction."""
        port = self._port_by_box.get(box_id)
        if port is None:
            return default
        return port.name if port.direction == direction else None

    def _is_binding(self, node_id: str) -> bool:
        """Return whether a box is no node, but only shows an input or output of the whole graph."""
        name = self._node_name(node_id)
        if node_id in self._node_id_by_box or name in self._comments.kinds:  # a subgraph, or a comment gives its kind
            return False
        label = unquoted(self._parsed.label_by_box.get(node_id) or "")
        # `outer_names` are those of the graph's inputs and outputs.
        return name in self._comments.outer_names or label in self._comments.outer_names

    def _node_id(self, box_id: str) -> str:
        return self._node_id_by_box.get(box_id, box_id)

    def _node_name(self, node_id: str) -> str:
        return self._comments.name_by_id.get(node_id, node_id)


def _role_of(node_name: str, edges: Sequence[EdgeShape], notes: MermaidNotes) -> Role:
    """Return the role of a node: a source has no edge into it, and a sink none out of it but `error` and `late`."""
    input_ports = [edge.target for edge in edges] + [binding.port for binding in notes.inputs]
    output_ports = [edge.source for edge in edges] + [binding.port for binding in notes.outputs]
    if not any(node == node_name for node, _ in map(split_port, input_ports)):
        return "source"
    own_outputs = {port for node, port in map(split_port, output_ports) if node == node_name}
    return "step" if own_outputs - {"error", "late"} else "sink"
