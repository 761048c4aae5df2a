"""Read the comments of a Mermaid flowchart that carry facts about a graph. Each begins with `%% streamweave:`.

    graph shop                                    the name of the graph
    node parse kind=Map supervision_policy=Skip   the class of a node, and what happens when it fails
    node_id v0=end                                the box with the id `v0` is the node "end"
    edge a.out -> b.in capacity=64                how many items an edge holds
    input orders -> parse.in                      a "binding": an input (or output) of the whole graph

The Rust project StreamWeave also writes `execution_mode`, `shard_config`, `subgraph_unit`, `begin` and `end`. The
reader of the flowchart calls `Comments.read` for each comment. At the end it calls `kinds_of` and `notes`, which check
the comments against the nodes and edges that are drawn.
"""

from __future__ import annotations

import re
from collections.abc import Container
from dataclasses import replace
from difflib import get_close_matches
from typing import Any, cast, get_args

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.drawing.mermaid.export import DEFAULT_MODE, MODES, NUMBERS, Binding, MermaidNotes, unquoted
from streamweave_lab.graph.drawing.shape import EdgeShape, split_port
from streamweave_lab.graph.supervision import Policy, Supervision
from streamweave_lab.helpers.showing import did_you_mean

_KEYWORDS = (
    "begin",
    "end",
    "graph",
    "input",
    "output",
    "execution_mode",
    "shard_config",
    "node",
    "node_id",
    "subgraph_unit",
    "edge",
)
"""The first word of a comment is one of these."""
_NODE_PROPERTIES = ("kind", "supervision_policy", "supervision_group", *NUMBERS)
_EDGE = re.compile(r"(?P<source>\S+\.\S+) -> (?P<target>\S+\.\S+) capacity=(?P<items>0*[1-9]\d*)")
_BINDING = re.compile(r"(?P<name>.+?) (?P<arrow>->|<-) (?P<port>\S+\.\S+)(?: \[.*\])?")


class Comments:
    """The facts from the comments that were read so far."""

    def __init__(self) -> None:
        self.graph: str | None = None
        """The name of the graph, if a comment gives one."""
        self.name_by_id: dict[str, str] = {}
        """The names of the nodes whose box has another id than their name."""
        self.kinds: dict[str, str] = {}
        self.supervision: dict[str, Supervision] = {}
        self.bindings: dict[str, list[Binding]] = {"input": [], "output": []}
        self.mode = DEFAULT_MODE
        self.shard: tuple[int, int] | None = None
        """The number of a shard, counted from 0, and the number of all shards."""
        self.units: list[str] = []
        """The names of subgraphs that are supervised as a whole."""
        self.capacities: dict[EdgeShape, int] = {}
        self.lines: dict[object, int] = {}
        """The line in which each Binding, edge and node first appears; a node is `("node", name)`."""

    @property
    def outer_names(self) -> set[str]:
        """The names of the inputs and outputs of the whole graph."""
        return {binding.name for bindings in self.bindings.values() for binding in bindings}

    def read(self, comment: str, line_number: int) -> None:
        """Read one comment, without its prefix. Raises: GraphError if it cannot be understood."""
        comment = re.sub(r"^(execution_mode|shard_config)=", r"\1 ", comment)  # these two are written with "="
        keyword, _, arguments = comment.partition(" ")
        if keyword in ("input", "output"):
            self._read_binding(keyword, arguments, line_number)
        elif keyword == "graph":
            self.graph = _parse_graph_name(arguments)
        elif keyword == "node":
            self._read_node(arguments, line_number)
        elif keyword == "node_id":
            box_id, _, name = arguments.partition("=")
            self.name_by_id[box_id.strip()] = name.strip()
        elif keyword == "execution_mode":
            self.mode = _one_of(MODES, arguments, "an execution mode")
        elif keyword == "shard_config":
            self.shard = _parse_shard(arguments)
        elif keyword == "edge":
            self._read_edge(arguments, line_number)
        elif keyword == "subgraph_unit":
            self.units.append(arguments)
        elif keyword == "feedback":
            raise GraphError("a feedback edge makes a cycle, but a graph must flow one way; use sw.Iterate instead")
        elif keyword not in ("begin", "end"):
            _one_of(_KEYWORDS, keyword, "a known word")  # raises, with a hint

    def kinds_of(self, drawn: list[str]) -> dict[str, str]:
        """Return the kinds of the named nodes, or "" if a node has none, in the order in which comments name them.

        Raises: GraphError if a comment is about a node that is not drawn.
        """
        # For each node's real name: how the comment has written it.
        written_by_name = {self._node_name(node, drawn): node for node in (*self.kinds, *self.supervision)}
        for name, node in written_by_name.items():
            if name not in drawn:
                close = get_close_matches(name, drawn, n=1)
                hint = f"; did you mean {close[0]}?" if close else ""
                raise GraphError(f"line {self.lines['node', node]}: no node {name!r} is drawn{hint}")
        kinds = {self._node_name(node, drawn): kind for node, kind in self.kinds.items()}
        return {**kinds, **{name: "" for name in drawn if name not in kinds}}

    def notes(self, drawn: list[str], edges: Container[EdgeShape]) -> MermaidNotes:
        """Return everything but the kinds. Raises: GraphError if a comment names a node or edge that is not drawn."""
        for keyword, bindings in self.bindings.items():
            for binding in bindings:
                node = self._node_name(binding.port.rpartition(".")[0], drawn)
                if node not in drawn:
                    raise GraphError(
                        f"line {self.lines[binding]}: {keyword} {binding.name!r}: no node {node!r} is drawn"
                    )
        supervision = {self._node_name(node, drawn): note for node, note in self.supervision.items()}
        capacities = {self._drawn_edge(edge, drawn, edges): items for edge, items in self.capacities.items()}
        return MermaidNotes(
            inputs=tuple(self.bindings["input"]),
            outputs=tuple(self.bindings["output"]),
            execution_mode=self.mode,
            shard=self.shard,
            supervision=supervision,
            units=tuple(self.units),
            capacities=capacities,
        )

    def _drawn_edge(self, edge: EdgeShape, drawn: Container[str], edges: Container[EdgeShape]) -> EdgeShape:
        """Return a comment's edge with the real names of its nodes. Raises: GraphError if it is not drawn."""
        ends = [f"{self._node_name(node, drawn)}.{port}" for node, port in map(split_port, (edge.source, edge.target))]
        real = EdgeShape(*ends)
        if real not in edges:
            raise GraphError(f"line {self.lines[edge]}: no edge {real.source} -> {real.target} is drawn")
        return real

    def _node_name(self, node: str, drawn: Container[str]) -> str:
        """Return the name of the node that a comment means. It may have written the name, or the id of the box."""
        return node if node in drawn else self.name_by_id.get(node, node)

    def _read_binding(self, keyword: str, arguments: str, line_number: int) -> None:
        match = _BINDING.fullmatch(arguments)
        arrow = "->" if keyword == "input" else "<-"
        if not match or match["arrow"] != arrow:
            raise GraphError(f"write an {keyword} as `{keyword} name {arrow} node.port`, not {arguments!r}")
        binding = Binding(match["name"], match["port"])
        self.bindings[keyword].append(binding)
        self.lines.setdefault(binding, line_number)

    def _read_node(self, arguments: str, line_number: int) -> None:
        if not arguments.strip():
            raise GraphError("write the name of a node after `node`")
        node, *assignments = arguments.split()
        self.lines.setdefault(("node", node), line_number)
        properties = {key: value for key, _, value in (assignment.partition("=") for assignment in assignments)}
        for key in properties:
            _one_of(_NODE_PROPERTIES, key, "a known property of a node")
        if "kind" in properties:
            self.kinds[node] = properties["kind"]
        policy, group = properties.get("supervision_policy"), properties.get("supervision_group")
        if policy is not None or group is not None:
            # NUMBERS names the numeric fields of a Supervision, such as max_restarts.
            numbers = {key: _parse_number(key, properties[key]) for key in NUMBERS if key in properties}
            self.supervision[node] = replace(_parse_supervision(policy or "restart", group), **numbers)

    def _read_edge(self, arguments: str, line_number: int) -> None:
        match = _EDGE.fullmatch(arguments)
        if not match:
            raise GraphError(f"write an edge as `edge a.out -> b.in capacity=64`, not {arguments!r}")
        edge = EdgeShape(unquoted(match["source"]), unquoted(match["target"]))
        self.capacities[edge] = int(match["items"])
        self.lines.setdefault(edge, line_number)


def _parse_supervision(text: str, group: str | None) -> Supervision:
    """Return the Supervision for a policy as the Rust project writes it, such as "RestartGroup".

    In that project, a node with a group always restarts together with its group.
    """
    snake_case = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", text).lower()
    policy = _one_of(get_args(Policy), snake_case, "a supervision policy")
    if policy == "restart" and group:
        policy = "restart_group"
    return Supervision(policy=cast(Policy, policy), group=group)


def _parse_number(key: str, text: str) -> Any:
    try:
        return int(text) if key == "max_restarts" else float(text)
    except ValueError:
        raise GraphError(f"{key} must be a number, not {text!r}") from None


def _parse_graph_name(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9_.-]+", text):
        raise GraphError(f"{text!r} is not a valid graph name: use only A to Z, a to z, digits, '_', '.' and '-'")
    return text


def _parse_shard(text: str) -> tuple[int, int]:
    match = re.fullmatch(r"(\d+)/(\d+)", text)
    if not match or int(match[1]) >= int(match[2]):
        raise GraphError(f"write a shard as i/n, counted from 0, such as 0/4, not {text!r}")
    return int(match[1]), int(match[2])


def _one_of(known: tuple[str, ...], given: str, what: str) -> str:
    """Return `given` if it is among `known`. Raises: GraphError that says it is not `what`."""
    if given not in known:
        raise GraphError(f"{given!r} is not {what}; {did_you_mean(given, known, ', '.join(known))}")
    return given
