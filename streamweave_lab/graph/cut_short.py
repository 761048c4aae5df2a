"""Find the nodes whose results change if a run is drained, and the next one continues with more input."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph

_OURS = __name__.partition(".")[0] + "."


def cut_short_by_drain(graph: Graph) -> tuple[str, ...]:
    """Return the names of the nodes that send results early when their inputs end, as windows and timers do."""
    return tuple(node.name for node in graph if _is_cut_short(node))


def is_known_to_end(graph: Graph) -> bool:
    """Return whether each source of the graph is sure to end by itself."""
    return all(node._is_known_to_end() for node in graph if isinstance(node, Source))


def _is_cut_short(node: Node) -> bool:
    if isinstance(node, Sink):
        return False
    own = {name for kind in type(node).__mro__ if not kind.__module__.startswith(_OURS) for name in vars(kind)}
    return node.cut_short_at_end or not own.isdisjoint(("finished", "on_timer", "on_timeout"))


__all__ = ["cut_short_by_drain", "is_known_to_end"]
