"""Find out whether the rows that reach a node may lack a field, as JSON may, or all have the columns of a table."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.graph.on_columns import GivesColumns
from streamweave_lab.graph.source import Source

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.node import Node

_BUILT_IN = "streamweave_lab.operators."
_FIXED_COLUMNS = frozenset({"Select"})
_ANY_ROWS = frozenset({"FlatMap", "Iterate", "Map", "MapAsync", "Reduce", "Retry", "Window"})
"""The built-in nodes that may send what a function of the user's returns. Joins may too."""
_JOINS = frozenset({"CombineLatest", "Enrich", "IntervalJoin", "WindowJoin", "Zip"})


def may_lack(graph: Graph, node: str, field: str) -> bool:
    """Return whether some rows that reach a node may have a field although others lack it."""
    seen, waiting = {node}, [node]
    while waiting:
        receiver = waiting.pop()
        for edge in graph.edges:
            sender = edge.source.node
            if edge.target.node.name != receiver or sender.name in seen:
                continue
            seen.add(sender.name)
            answer = _sends_optional(graph[sender.name], field) if edge.source.name != "late" else None
            if answer:
                return True
            if answer is None:
                waiting.append(sender.name)
    return False


def _sends_optional(node: Node, field: str) -> bool | None:
    """Return whether a field is optional in the rows of a node; None if it is as in the rows that it gets."""
    if isinstance(node, Source):
        return _gives_optional(node, field)
    if not type(node).__module__.startswith(_BUILT_IN):
        return True
    if node.kind in _FIXED_COLUMNS or getattr(node, "_row_layout", None) is not None:
        return False
    return True if node.kind in _ANY_ROWS | _JOINS else None


def _gives_optional(source: Source[object], field: str) -> bool:
    if isinstance(source, GivesColumns) and source._is_table():
        return False
    rows = getattr(source, "_items", None)
    if source.kind == "Replay" and isinstance(rows, list | tuple):
        return any(not isinstance(row, dict) or field in row for row in rows)
    return True
