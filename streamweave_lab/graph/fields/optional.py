"""Find out whether the rows that reach a node may lack a field, as JSON may, or all have the columns of a table.

The engine asks when a row lacks a field that a node reads by name: the name may be misspelt, which fails the run, or
the field may be optional. The answer comes from walking upstream to the nodes that decide which fields a row has.
"""

from __future__ import annotations

from enum import IntEnum

from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.on_columns import GivesColumns
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.walks import edges_before


class FieldPresence(IntEnum):
    """In which rows a field is present. Where streams meet, the greatest of their values counts."""

    IN_ALL_OR_NONE = 0
    """All rows have the same fields, so the name is wrong."""
    UNKNOWN = 1
    """Only the other rows will show whether the field is optional."""
    IN_SOME = 2
    """The field is optional."""


def presence_of(graph: Graph, node: str, field: str) -> FieldPresence:
    """Return what is known of a field in the rows that reach a node."""
    edges = edges_before(graph, node, follows=_has_fields_of_input)
    origins = {edge.source.node.name for edge in edges if not _has_fields_of_input(edge)}
    return max((_presence_in_output(graph[name], field) for name in origins), default=FieldPresence.IN_ALL_OR_NONE)


def _has_fields_of_input(edge: Edge) -> bool:
    """Return whether the items on an edge have the fields with which they came to its sender."""
    facts = facts_of(edge.source.node)
    keeps_fields = facts.sends in ("items", "rows", "groups") and facts.picks is None
    return edge.source.name == "late" or (keeps_fields and len(edge.source.node.inputs) == 1)


def _presence_in_output(node: Node, field: str) -> FieldPresence:
    """Return the presence of a field in the rows of a node that decides which fields they have."""
    facts = facts_of(node)
    is_table = isinstance(node, GivesColumns) and node._is_table()
    if is_table or facts.picks is not None or facts.columns is not None:  # all its rows have the same columns
        return FieldPresence.IN_ALL_OR_NONE
    rows = facts.contents()  # if a source was given a list, that can be searched
    if facts.sends != "items" or not isinstance(rows, list | tuple):
        return FieldPresence.UNKNOWN
    for row in rows:
        if not isinstance(row, dict):
            return FieldPresence.UNKNOWN
        if field in row:  # this row has it, and the row that the engine asks about does not
            return FieldPresence.IN_SOME
    return FieldPresence.IN_ALL_OR_NONE
