"""Find out whether the rows that reach a node may lack a field, as JSON may, or all have the columns of a table.

The engine asks when a row lacks a field that a node reads by name: the name may be misspelt, which fails the run, or
the field may be optional. The answer comes from walking upstream to the nodes that decide which fields a row has.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

from streamweave_lab.graph.code.origins import MODULE_PREFIX
from streamweave_lab.graph.on_columns import GivesColumns
from streamweave_lab.graph.source import Source

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.node import Node

_OPERATOR_MODULES = f"{MODULE_PREFIX}operators."
_FIXED_COLUMNS = frozenset({"Select"})
_SENDING_ANY_ROWS = frozenset({"FlatMap", "Iterate", "Map", "MapAsync", "Reduce", "Retry", "Window"})
"""The built-in nodes that may send what a function of the user's returns. Joins may too."""
_JOINS = frozenset({"CombineLatest", "Enrich", "IntervalJoin", "WindowJoin", "Zip"})


class Presence(IntEnum):
    """In which rows a field is present. Where streams meet, the greatest of their values counts."""

    IN_ALL_OR_NONE = 0
    """All rows have the same fields, so the name is wrong."""
    UNKNOWN = 1
    """Only the other rows will show whether the field is optional."""
    IN_SOME = 2
    """The field is optional."""


def presence_of(graph: Graph, node: str, field: str) -> Presence:
    """Return what is known of a field in the rows that reach a node."""
    overall = Presence.IN_ALL_OR_NONE
    seen = {node}
    waiting = [node]
    while waiting:
        receiver = waiting.pop()
        for edge in graph.edges:
            sender = edge.source.node.name
            if edge.target.node.name != receiver or sender in seen:
                continue
            seen.add(sender)
            # The port `late` passes items on unchanged.
            presence = None if edge.source.name == "late" else _presence_in_output(graph[sender], field)
            if presence is None:
                waiting.append(sender)
            else:
                overall = max(overall, presence)
    return overall


def _presence_in_output(node: Node, field: str) -> Presence | None:
    """Return the presence of a field in the rows that a node sends; None if it passes on the fields that it gets."""
    if isinstance(node, Source):
        return _presence_in_source(node, field)
    if not type(node).__module__.startswith(_OPERATOR_MODULES):  # not a built-in operator, so it may send anything
        return Presence.UNKNOWN
    # A Window or Reduce has a `_row_layout` if it sends rows with a fixed column for each aggregate.
    if node.kind in _FIXED_COLUMNS or getattr(node, "_row_layout", None) is not None:
        return Presence.IN_ALL_OR_NONE
    return Presence.UNKNOWN if node.kind in _SENDING_ANY_ROWS | _JOINS else None


def _presence_in_source(source: Source[object], field: str) -> Presence:
    if isinstance(source, GivesColumns) and source._is_table():  # all its rows have the same columns
        return Presence.IN_ALL_OR_NONE
    # A Replay keeps the items that it was given. If they are a list, they can be searched.
    rows = getattr(source, "_items", None)
    if source.kind != "Replay" or not isinstance(rows, list | tuple):
        return Presence.UNKNOWN
    for row in rows:
        if not isinstance(row, dict):
            return Presence.UNKNOWN
        if field in row:  # this row has it, and the row that the engine asks about does not
            return Presence.IN_SOME
    return Presence.IN_ALL_OR_NONE
