"""Tell a source of texts which of its fields the graph orders by name, so that it can warn if they hold numbers."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, get_args

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Edge

_OPERATORS = "streamweave_lab.operators."


class OrdersFields:
    """A node that may look for the greatest or least values of fields."""

    def _fields_ordered(self) -> Iterable[str]:
        """Return the fields that it orders by name."""
        raise NotImplementedError


class GivesTexts:
    """A source that may give texts where its user expects numbers."""

    _ordered_by: Mapping[str, str] | None = None
    """For each of its fields that is ordered by name, the name of a node that does it. Drawing a graph sets this."""


def note_ordered_fields(nodes: Iterable[Node], edges: Sequence[Edge]) -> None:
    """Tell each source of texts about its ordered fields. The edges must have no cycle."""
    for node in nodes:
        if isinstance(node, GivesTexts):
            node._ordered_by = dict(_ordered_after(node, edges, set()))


def _ordered_after(node: Node, edges: Sequence[Edge], seen: set[Node]) -> Iterator[tuple[str, str]]:
    for edge in edges:
        if edge.source.node is node and edge.source.name != "error" and (target := edge.target.node) not in seen:
            seen.add(target)
            if isinstance(target, OrdersFields):
                yield from ((field, target.name) for field in target._fields_ordered())
            elif _passes_items_on(target):
                yield from _ordered_after(target, edges, seen)


def _passes_items_on(node: Node) -> bool:
    """Return whether a node is built in and has one type for all its items, as Filter, Merge and Route have."""
    bases = getattr(type(node), "__orig_bases__", ())
    return type(node).__module__.startswith(_OPERATORS) and len({arg for base in bases for arg in get_args(base)}) == 1
