"""Write a graph as a flowchart in Mermaid, a text language for diagrams.

Facts that a flowchart cannot show are written as comments, in the form that the Rust project StreamWeave uses, so that
the graph can be read back:

    %% streamweave: graph shop
    %% streamweave: node parse kind=Map
    flowchart LR
        read -->|out->in| parse

In Mermaid each box has an *id*, which allows fewer characters than the name of a node. The id is the name if possible.
A port is written as "node.port", which `split_port` takes apart. A `GraphShape` describes the nodes and edges to draw.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import count
from typing import TYPE_CHECKING, Literal

from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape, shape_of, split_port
from streamweave_lab.graph.supervision import ESCALATE, Supervision

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.parts.part import Part

Style = Literal["edges", "boxes"]

COMMENT = "%% streamweave:"
"""The prefix of the comments that carry what Mermaid cannot draw."""
DEFAULT_MODE = "concurrent"
MODES = (DEFAULT_MODE, "deterministic")
NUMBERS = ("max_restarts", "backoff", "quiet")
"""The fields of a Supervision that are numbers. Comments use the same names."""


@dataclass(frozen=True)
class Binding:
    """An input or output of the whole graph, and the port of a node to which it is connected."""

    name: str
    port: str
    """The node and its port, such as "parse.in"."""


@dataclass(frozen=True)
class MermaidNotes:
    """The facts in the comments, except for the kinds of nodes, which are in the shape of the graph.

    A Graph has only `supervision` and `capacities`. The others come from texts of the Rust project.
    """

    inputs: tuple[Binding, ...] = ()
    outputs: tuple[Binding, ...] = ()
    execution_mode: str = DEFAULT_MODE
    shard: tuple[int, int] | None = None
    """The number of this shard, counted from 0, and the number of all shards."""
    supervision: Mapping[str, Supervision] = field(default_factory=dict)
    """By the name of a node: its Supervision, which says what happens when it fails."""
    units: tuple[str, ...] = ()
    """Subgraphs that are supervised as a whole."""
    capacities: Mapping[EdgeShape, int] = field(default_factory=dict)
    """How many items an edge holds, for edges that have a capacity of their own."""

    def lines(self) -> list[str]:
        """Return the comments."""
        texts = [f"input {binding.name} -> {binding.port}" for binding in self.inputs]
        texts += [f"output {binding.name} <- {binding.port}" for binding in self.outputs]
        if self.execution_mode != DEFAULT_MODE:
            texts.append(f"execution_mode={self.execution_mode}")
        if self.shard:
            texts.append("shard_config={}/{}".format(*self.shard))
        for node, supervision in self.supervision.items():
            policy = supervision.policy.title().replace("_", "")  # the names of the Rust project StreamWeave
            group = f" supervision_group={supervision.group}" if supervision.group else ""
            texts.append(f"node {node} supervision_policy={policy}{group}{_changed_numbers(supervision)}")
        texts += [f"subgraph_unit {unit}" for unit in self.units]
        texts += [
            f"edge {_quoted_port(edge.source)} -> {_quoted_port(edge.target)} capacity={capacity}"
            for edge, capacity in self.capacities.items()
        ]
        return [f"{COMMENT} {line}" for line in texts]


def _changed_numbers(supervision: Supervision) -> str:
    """Return the numbers of a Supervision that differ from the defaults."""
    # ESCALATE is the default Supervision.
    values = {name: getattr(supervision, name) for name in NUMBERS}
    return "".join(f" {name}={value!r}" for name, value in values.items() if value != getattr(ESCALATE, name))


def _quoted_port(port: str) -> str:
    node, name = split_port(port)
    return f"{node}.{quoted(name)}"


_VALID_ID = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_RESERVED = {
    "_blank",
    "_parent",
    "_self",
    "_top",
    "accdescr",
    "acctitle",
    "call",
    "class",
    "classdef",
    "click",
    "default",
    "direction",
    "end",
    "flowchart",
    "graph",
    "href",
    "interpolate",
    "linkstyle",
    "style",
    "subgraph",
}
"""Words in lower case that Mermaid, or some program that reads it, does not accept as the name of a node."""


def mermaid_of(drawn: Graph | Part, style: Style) -> str:
    """Return the flowchart of a graph or a part, with its supervision and its capacities."""
    shape = shape_of(drawn)
    edges = zip(shape.edges, drawn.edges, strict=True)
    capacities = {edge_shape: edge.capacity for edge_shape, edge in edges if edge.capacity is not None}
    return to_mermaid(shape, style, MermaidNotes(supervision=drawn.supervise, capacities=capacities))


def to_mermaid(shape: GraphShape, style: Style = "edges", notes: MermaidNotes | None = None) -> str:
    """Return a flowchart of the graph with its ports. Each part is a subgraph around its nodes.

    - style "edges": a node is a box, and every edge is labelled with its ports, as in `a -->|out->in| b`.
    - style "boxes": a node is a subgraph in which each port has its own box, as in `a_out_out --> b_in_in`.

    Comments have the name of the graph, the kinds of the nodes, and `notes`. If Mermaid does not accept the name of a
    node, the node is drawn under another name, and a comment says which one it is.

    Raises: ValueError for another style.
    """
    if style not in ("edges", "boxes"):
        raise ValueError(f"the style must be 'edges' or 'boxes', not {style!r}")
    notes = notes or MermaidNotes()
    ids = _node_ids([node.name for node in shape.nodes], reserve_prefixes=style == "boxes")
    lines = [f"{COMMENT} graph {shape.name}", *notes.lines()]
    lines += [f"{COMMENT} node {node.name} kind={''.join(node.kind.split())}" for node in shape.nodes if node.kind]
    lines += [f"{COMMENT} node_id {ids[name]}={name}" for name in ids if ids[name] != name]
    lines += ["flowchart LR"]
    lines += _lines_with_labelled_edges(shape, ids) if style == "edges" else _lines_with_port_boxes(shape, ids, notes)
    return "\n".join(lines) + "\n"


def _lines_with_labelled_edges(shape: GraphShape, ids: dict[str, str]) -> list[str]:
    """Return the lines of the style "edges"."""
    connected = {split_port(port)[0] for edge in shape.edges for port in (edge.source, edge.target)}
    boxes = {node: [f'    {ids[node.name]}["{node.name}"]'] for node in shape.nodes if ids[node.name] != node.name}
    for node in shape.nodes:
        if node.part or node.name not in connected:
            boxes.setdefault(node, [f"    {node.name}"])
    lines = _in_frames(boxes, _free_ids("part", ids))
    for edge in shape.edges:
        (source, out), (target, into) = split_port(edge.source), split_port(edge.target)
        lines.append(f"    {ids[source]} -->|{edge_label(out, into)}| {ids[target]}")
    return lines


def _lines_with_port_boxes(shape: GraphShape, ids: dict[str, str], notes: MermaidNotes) -> list[str]:
    """Return the lines of the style "boxes". Inputs and outputs of the whole graph get nodes of their own."""
    outer_names = dict.fromkeys(binding.name for binding in (*notes.inputs, *notes.outputs))
    outer_ids = dict(zip(outer_names, _free_ids("io", ids), strict=False))
    input_ids = _port_box_ids(
        ids, "in", [edge.target for edge in shape.edges] + [binding.port for binding in notes.inputs]
    )
    output_ids = _port_box_ids(
        ids, "out", [edge.source for edge in shape.edges] + [binding.port for binding in notes.outputs]
    )
    lines = [f'    {outer_ids[name]}["{quoted(name)}"]' for name in outer_names]
    boxes = {node: _subgraph_lines(node, ids[node.name], input_ids, output_ids) for node in shape.nodes}
    lines += _in_frames(boxes, _free_ids("part", ids))
    lines += [f"    {outer_ids[binding.name]} --> {input_ids[binding.port]}" for binding in notes.inputs]
    lines += [f"    {output_ids[edge.source]} --> {input_ids[edge.target]}" for edge in shape.edges]
    return lines + [f"    {output_ids[binding.port]} --> {outer_ids[binding.name]}" for binding in notes.outputs]


def _free_ids(word: str, ids: dict[str, str]) -> Iterator[str]:
    """Yield ids such as io0 and io1, except those with which the id of a node begins."""
    return (f"{word}{n}" for n in count() if not any(node_id.startswith(f"{word}{n}") for node_id in ids.values()))


def _in_frames(boxes: Mapping[NodeShape, list[str]], frame_ids: Iterator[str], depth: int = 0) -> list[str]:
    """Return the lines of these nodes, with a subgraph for each of their parts below the outermost `depth`."""
    lines: list[str] = []
    boxes_by_part: dict[str, dict[NodeShape, list[str]]] = {}
    for node, box in boxes.items():
        if len(node.part) > depth:
            boxes_by_part.setdefault(node.part[depth], {})[node] = box
        else:
            lines += box
    for part, inside in boxes_by_part.items():
        frame = [f'subgraph {next(frame_ids)}["{part}"]', *_in_frames(inside, frame_ids, depth + 1), "end"]
        lines += [f"    {line}" for line in frame]
    return lines


def _subgraph_lines(node: NodeShape, node_id: str, input_ids: dict[str, str], output_ids: dict[str, str]) -> list[str]:
    """Return the subgraph of one node: a box for each port, joined to a box `<id>_core` in the middle."""
    inputs = {port: box_id for port, box_id in input_ids.items() if split_port(port)[0] == node.name}
    outputs = {port: box_id for port, box_id in output_ids.items() if split_port(port)[0] == node.name}
    return [
        f'    subgraph {node_id}["{quoted(node.kind or node.name)}"]',
        "        direction LR",
        *(f'        {box_id}["{quoted(split_port(port)[1])}"]' for port, box_id in inputs.items()),
        f'        {node_id}_core["{node.name}"]',
        *(f'        {box_id}["{quoted(split_port(port)[1])}"]' for port, box_id in outputs.items()),
        *(f"        {box_id} --> {node_id}_core" for box_id in inputs.values()),
        *(f"        {node_id}_core --> {box_id}" for box_id in outputs.values()),
        "    end",
    ]


def _port_box_ids(ids: dict[str, str], direction: str, ports: list[str]) -> dict[str, str]:
    """Return the id of each port's box, such as `a_in_left`. A number replaces a port's name that Mermaid rejects."""
    box_ids: dict[str, str] = {}
    for port in dict.fromkeys(ports):
        node, name = split_port(port)
        safe_name = name if re.fullmatch(r"[A-Za-z0-9_]+", name) else f"_{len(box_ids)}"
        box_id = f"{ids[node]}_{direction}_{safe_name}"
        while box_id in box_ids.values():
            box_id += "_"
        box_ids[port] = box_id
    return box_ids


def _node_ids(names: list[str], *, reserve_prefixes: bool) -> dict[str, str]:
    """Return the id of each node by its name. A name that cannot be an id gets a substitute such as `v3`.

    With `reserve_prefixes`, no name begins with an id and an underscore. This leaves room for the ids of ports, such as
    `<id>_in_left`.
    """

    def is_free(candidate: str) -> bool:
        return candidate not in names and not (
            reserve_prefixes and any(name.startswith(f"{candidate}_") for name in names)
        )

    ids: dict[str, str] = {}
    for index, name in enumerate(names):
        is_valid = _VALID_ID.fullmatch(name) and name.lower() not in _RESERVED
        is_prefix_of_other = reserve_prefixes and any(other.startswith(f"{name}_") for other in names)
        substitutes = (f"v{'_' * n}{index}" for n in count())  # v3, v_3, v__3, …
        ids[name] = name if is_valid and not is_prefix_of_other else next(filter(is_free, substitutes))
    return ids


# --- Labels ---


def escape_port(port: str) -> str:
    """Escape the name of a port for a label, in which `->` separates two ports."""
    return port.replace("\\", "\\\\").replace("->", "\\->")


def edge_label(out: str, into: str) -> str:
    """Return the label of an edge from the port `out` to the port `into`."""
    return f"{quoted(escape_port(out))}->{quoted(escape_port(into))}"


def ports_of(text: str) -> tuple[str, str] | None:
    """Return the two ports that a label names, or None if it has no `->`."""
    match = re.fullmatch(r"((?:\\.|[^\\])*?)->(.*)", unquoted(text), re.DOTALL)  # the first `->` that is not escaped
    if match is None:
        return None
    out, into = (re.sub(r"\\(\\|->)", r"\1", part) for part in match.groups())
    return out, into


_SPECIAL = re.compile(r"""[\[\](){}|"`#<&\s\x00-\x1f\x7f]""")
"""Characters that have a meaning in a Mermaid label, or are trimmed from it."""


def quoted(text: str) -> str:
    """Write special characters as entities, such as `#124;`."""
    return _SPECIAL.sub(lambda found: f"#{ord(found[0])};", text)


def unquoted(text: str) -> str:
    """Return the text that was given to `quoted`."""
    return re.sub(r"#(\d+);", lambda found: chr(int(found[1])), text.replace("#quot;", '"'))
