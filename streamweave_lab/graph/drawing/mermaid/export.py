"""Write a graph as Mermaid text, in the form that StreamWeave graphs are exchanged in."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import count
from typing import Literal

from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape, split_port
from streamweave_lab.graph.supervision import ESCALATE, Supervision

Style = Literal["edges", "boxes"]

COMMENT = "%% streamweave:"
"""How the comments begin that have what Mermaid cannot draw."""
MODES = ("concurrent", "deterministic")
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
    """Everything that comments say, except for the kinds of nodes, which are in the shape of the graph."""

    inputs: tuple[Binding, ...] = ()
    outputs: tuple[Binding, ...] = ()
    execution_mode: str = "concurrent"
    shard: tuple[int, int] | None = None
    """The number of this shard, counted from 0, and the number of all shards."""
    supervision: Mapping[str, Supervision] = field(default_factory=dict)
    """The Supervision of nodes by name."""
    units: tuple[str, ...] = ()
    """Subgraphs that are supervised as a whole."""
    capacities: Mapping[EdgeShape, int] = field(default_factory=dict)
    """How many items an edge holds, for edges that have a capacity of their own."""

    def lines(self) -> list[str]:
        """Return the comments."""
        texts = [f"input {b.name} -> {b.port}" for b in self.inputs]
        texts += [f"output {b.name} <- {b.port}" for b in self.outputs]
        texts += [f"execution_mode={self.execution_mode}"] if self.execution_mode != MODES[0] else []
        texts += ["shard_config={}/{}".format(*self.shard)] if self.shard else []
        for node, each in self.supervision.items():
            policy = each.policy.title().replace("_", "")  # the names of the Rust project StreamWeave
            group = f" supervision_group={each.group}" if each.group else ""
            texts.append(f"node {node} supervision_policy={policy}{group}{_numbers(each)}")
        texts += [f"subgraph_unit {unit}" for unit in self.units]
        texts += [f"edge {_port(e.source)} -> {_port(e.target)} capacity={n}" for e, n in self.capacities.items()]
        return [f"{COMMENT} {line}" for line in texts]


def _numbers(supervision: Supervision) -> str:
    """Return the numbers of a Supervision that differ from the defaults."""
    values = {name: getattr(supervision, name) for name in NUMBERS}
    return "".join(f" {name}={value!r}" for name, value in values.items() if value != getattr(ESCALATE, name))


def _port(port: str) -> str:
    node, name = split_port(port)
    return f"{node}.{quoted(name)}"


_PLAIN = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_RESERVED = {
    "_blank", "_parent", "_self", "_top", "accdescr", "acctitle", "call", "class", "classdef", "click", "default",
    "direction", "end", "flowchart", "graph", "href", "interpolate", "linkstyle", "style", "subgraph",
}  # fmt: skip
"""Words in lower case that Mermaid, or some program that reads it, does not accept as the name of a node."""


def to_mermaid(shape: GraphShape, style: Style = "edges", notes: MermaidNotes | None = None) -> str:
    """Return a flowchart of the graph with its ports.

    - style "edges": a node is a box, and every edge is labelled with its ports, as in `a -->|out->in| b`.
    - style "boxes": a node is a subgraph in which each port has its own box, as in `a_out_out --> b_in_in`.

    Comments have the name of the graph, the kinds of the nodes, and `notes`. If Mermaid does not accept the name of a
    node, the node is drawn under another name, and a comment says which one it is.

    Raises: ValueError for another style.
    """
    if style not in ("edges", "boxes"):
        raise ValueError(f"the style must be 'edges' or 'boxes', not {style!r}")
    notes = notes or MermaidNotes()
    ids = _ids([node.name for node in shape.nodes], apart=style == "boxes")
    lines = [f"{COMMENT} graph {shape.name}", *notes.lines()]
    lines += [f"{COMMENT} node {node.name} kind={''.join(node.kind.split())}" for node in shape.nodes if node.kind]
    lines += [f"{COMMENT} node_id {ids[name]}={name}" for name in ids if ids[name] != name]
    lines += ["flowchart LR"]
    lines += _on_edges(shape, ids) if style == "edges" else _in_boxes(shape, ids, notes)
    return "\n".join(lines) + "\n"


def _on_edges(shape: GraphShape, ids: dict[str, str]) -> list[str]:
    """Return the lines of the style "edges"."""
    drawn = {split_port(port)[0] for edge in shape.edges for port in (edge.source, edge.target)}
    lines = [f'    {ids[name]}["{name}"]' for name in ids if ids[name] != name]
    lines += [f"    {name}" for name in ids if ids[name] == name and name not in drawn]
    for edge in shape.edges:
        (source, out), (target, into) = split_port(edge.source), split_port(edge.target)
        lines.append(f"    {ids[source]} -->|{edge_label(out, into)}| {ids[target]}")
    return lines


def _in_boxes(shape: GraphShape, ids: dict[str, str], notes: MermaidNotes) -> list[str]:
    """Return the lines of the style "boxes". Inputs and outputs of the whole graph get nodes of their own."""
    outside = dict.fromkeys(binding.name for binding in (*notes.inputs, *notes.outputs))
    free = (f"io{n}" for n in count() if not any(i.startswith(f"io{n}") for i in ids.values()))
    names = dict(zip(outside, free, strict=False))
    ins = _boxes(ids, "in", [edge.target for edge in shape.edges] + [b.port for b in notes.inputs])
    outs = _boxes(ids, "out", [edge.source for edge in shape.edges] + [b.port for b in notes.outputs])
    lines = [f'    {names[name]}["{quoted(name)}"]' for name in outside]
    for node in shape.nodes:
        lines += _box(node, ids[node.name], ins, outs)
    lines += [f"    {names[b.name]} --> {ins[b.port]}" for b in notes.inputs]
    lines += [f"    {outs[edge.source]} --> {ins[edge.target]}" for edge in shape.edges]
    return lines + [f"    {outs[b.port]} --> {names[b.name]}" for b in notes.outputs]


def _box(node: NodeShape, own: str, ins: dict[str, str], outs: dict[str, str]) -> list[str]:
    inputs = {port: i for port, i in ins.items() if split_port(port)[0] == node.name}
    outputs = {port: i for port, i in outs.items() if split_port(port)[0] == node.name}
    return [
        f'    subgraph {own}["{quoted(node.kind or node.name)}"]',
        "        direction LR",
        *(f'        {i}["{quoted(split_port(port)[1])}"]' for port, i in inputs.items()),
        f'        {own}_core["{node.name}"]',
        *(f'        {i}["{quoted(split_port(port)[1])}"]' for port, i in outputs.items()),
        *(f"        {i} --> {own}_core" for i in inputs.values()),
        *(f"        {own}_core --> {i}" for i in outputs.values()),
        "    end",
    ]


def _boxes(ids: dict[str, str], way: str, ports: list[str]) -> dict[str, str]:
    """Return the name of each port's box, such as `a_in_left`. A number replaces a port's name that Mermaid rejects."""
    named: dict[str, str] = {}
    for port in dict.fromkeys(ports):
        node, name = split_port(port)
        safe = name if re.fullmatch(r"[A-Za-z0-9_]+", name) else f"_{len(named)}"
        first = f"{ids[node]}_{way}_{safe}"
        named[port] = next(i for n in count() if (i := first + "_" * n) not in named.values())
    return named


def _ids(names: list[str], *, apart: bool) -> dict[str, str]:
    """Return the name of each node in the flowchart. With `apart`, no name begins with another one and an underscore.

    This leaves room for names of ports, such as `<name>_in_left`.
    """

    def free(candidate: str) -> bool:
        return candidate not in names and not (apart and any(name.startswith(f"{candidate}_") for name in names))

    ids: dict[str, str] = {}
    for place, name in enumerate(names):
        usable = _PLAIN.fullmatch(name) and name.lower() not in _RESERVED
        crowded = apart and any(other.startswith(f"{name}_") for other in names)
        others = (f"v{'_' * n}{place}" for n in count())
        ids[name] = name if usable and not crowded else next(filter(free, others))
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
    text = unquoted(text)
    at = 0
    while at < len(text) and not text.startswith("->", at):
        at += 2 if text[at] == "\\" else 1
    if at >= len(text):
        return None
    out, into = (re.sub(r"\\(\\|->)", r"\1", part) for part in (text[:at], text[at + 2 :]))
    return out, into


_SPECIAL = re.compile(r"""[\[\](){}|"`#<&\s\x00-\x1f\x7f]""")
"""Characters that have a meaning in a Mermaid label, or are trimmed from it."""


def quoted(text: str) -> str:
    """Write special characters as entities, such as `#124;`."""
    return _SPECIAL.sub(lambda found: f"#{ord(found[0])};", text)


def unquoted(text: str) -> str:
    """Return the text that was given to `quoted`."""
    return re.sub(r"#(\d+);", lambda found: chr(int(found[1])), text.replace("#quot;", '"'))


__all__ = [
    "COMMENT",
    "MODES",
    "NUMBERS",
    "Binding",
    "MermaidNotes",
    "Style",
    "edge_label",
    "escape_port",
    "ports_of",
    "quoted",
    "to_mermaid",
    "unquoted",
]
