"""Write the nodes and edges of a Status as aligned lines, which `print(run.status())` shows below its headline."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from streamweave_lab.helpers.showing import byte_size, how_many
from streamweave_lab.status.counters import DECLARED, OF_ALL_NODES, NodeCounter

if TYPE_CHECKING:
    from streamweave_lab.status.document import EdgeStatus, NodeStatus, Status

_RUNNING = {"idle", "busy", "blocked"}
_SHOWN_COUNTERS = [each for each in (*OF_ALL_NODES, NodeCounter("held", "{count} held"), *DECLARED) if each.words]


def graph_lines(status: Status) -> list[str]:
    """Return a line for each node, and one for each edge on which items wait or were dropped."""
    nodes = aligned_lines([_node_cells(node) for node in status.nodes])
    edges = [_edge_line(edge) for edge in status.edges if edge.queued or edge.dropped]
    return [f"  {line}" for line in (*nodes, *edges)]


def _node_cells(node: NodeStatus) -> list[str]:
    """Return the cells of a node's line. Idle, busy and blocked alternate quickly, so all are shown as running."""
    facts = [_port_counts("in", node.items_in), _port_counts("out", node.items_out), *_unusual_counts(node)]
    facts += _rows_and_changes(node)
    state = "running" if node.state in _RUNNING else node.state
    return [node.name, node.kind, state, " · ".join(fact for fact in facts if fact)]


def _rows_and_changes(node: NodeStatus) -> list[str]:
    """Return the rows, the changes and the retained log of a node that has changes."""
    if node.inserts is None:
        return []
    counts = {"insert": node.inserts, "update": node.updates, "deletion": node.deletions}
    return [
        "" if node.state_keys is None else f"holds {how_many(node.state_keys, node.state_unit or 'row')}",
        ", ".join(how_many(count, kind) for kind, count in counts.items() if count),
        "" if node.retained_log_bytes is None else f"{byte_size(node.retained_log_bytes)} of log retained",
    ]


def _unusual_counts(node: NodeStatus) -> list[str]:
    """Return the counts that are 0 in a run without trouble."""
    results = "windows" if "makes windows" in node.traits else "results"
    counts = ((each, getattr(node, each.field)) for each in _SHOWN_COUNTERS)
    return [each.said(count, results) for each, count in counts if count]


def _port_counts(default_port: str, items: dict[str, int]) -> str:
    """Return the items by port, such as `in 12`, or `out 12, late 3` if several ports have seen items."""
    shown = {port: count for port, count in items.items() if count or port == default_port}
    return ", ".join(f"{port} {count:,}" for port, count in shown.items())


def _edge_line(edge: EdgeStatus) -> str:
    dropped = f", {edge.dropped:,} dropped" if edge.dropped else ""
    return f"{edge.name}: {edge.queued:,} of {edge.capacity:,} queued{dropped}"


def aligned_lines(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return a line for each row, in which each cell is as wide as the widest of its column."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() for row in rows]
