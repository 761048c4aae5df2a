"""Find out whether the rows that reach a node may lack a field, as JSON may, or all have the columns of a table."""

from __future__ import annotations

from enum import IntEnum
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


class Presence(IntEnum):
    """What it means if a row lacks a field."""

    IN_ALL_OR_NONE = 0
    """The name is wrong."""
    UNKNOWN = 1
    """Only the other rows will show whether the field is optional."""
    IN_SOME = 2
    """The field is optional."""


def presence_of(graph: Graph, node: str, field: str) -> Presence:
    """Return what is known of a field in the rows that reach a node."""
    found, seen, waiting = Presence.IN_ALL_OR_NONE, {node}, [node]
    while waiting:
        receiver = waiting.pop()
        for edge in graph.edges:
            sender = edge.source.node.name
            if edge.target.node.name != receiver or sender in seen:
                continue
            seen.add(sender)
            presence = None if edge.source.name == "late" else _in_rows_of(graph[sender], field)
            if presence is None:
                waiting.append(sender)
            else:
                found = max(found, presence)
    return found


def _in_rows_of(node: Node, field: str) -> Presence | None:
    """Return what is known of the rows that a node sends; None if they are like those that it gets."""
    if isinstance(node, Source):
        return _in_source(node, field)
    if not type(node).__module__.startswith(_BUILT_IN):
        return Presence.UNKNOWN
    if node.kind in _FIXED_COLUMNS or getattr(node, "_row_layout", None) is not None:
        return Presence.IN_ALL_OR_NONE
    return Presence.UNKNOWN if node.kind in _ANY_ROWS | _JOINS else None


def _in_source(source: Source[object], field: str) -> Presence:
    if isinstance(source, GivesColumns) and source._is_table():
        return Presence.IN_ALL_OR_NONE
    rows = getattr(source, "_items", None)
    if source.kind != "Replay" or not isinstance(rows, list | tuple):
        return Presence.UNKNOWN
    for row in rows:
        if not isinstance(row, dict):
            return Presence.UNKNOWN
        if field in row:
            return Presence.IN_SOME
    return Presence.IN_ALL_OR_NONE
