"""The two walks through a graph, upstream and downstream, and the sources that lie before a node.

The lag of a source is how many seconds an item may be older than the newest and still be on time. The engine uses these
facts when it measures how late items are at a node, to advise which source needs a greater `lag=`.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from streamweave_lab.graph.source import Source, TimeOrigin, written_options
from streamweave_lab.helpers.grouping import grouped

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Edge

S = TypeVar("S", bound=Hashable)

STOP: Any = object()
"""The state for an edge that `edges_after` must not follow."""


def edges_before(graph: Graph, *names: str, follows: Callable[[Edge], bool] = lambda _: True) -> list[Edge]:
    """Return the edges by which items can reach these nodes. The walk ends at an edge that `follows` refuses."""
    by_receiver = grouped((edge.target.node.name, edge) for edge in graph.edges)
    found = [edge for name in names for edge in by_receiver.pop(name, ())]
    for edge in filter(follows, found):  # the list grows
        found += by_receiver.pop(edge.source.node.name, ())
    return found


def edges_after(edges: Iterable[Edge], name: str, first: S, carry: Callable[[Edge, S], S]) -> list[tuple[Edge, S]]:
    """Return the edges downstream of a node, the nearest first, once for each state that gets there.

    The node has the state `first`. `carry(edge, state)` turns the state at the sender of an edge into that at its
    receiver, or returns STOP.
    """
    by_sender = grouped((edge.source.node.name, edge) for edge in edges)
    found: list[tuple[Edge, S]] = []
    seen = set()
    reached = [(name, first)]
    for sender, state in reached:  # the list grows
        if (sender, state) not in seen:
            seen.add((sender, state))
            new = [(edge, later) for edge in by_sender.get(sender, ()) if (later := carry(edge, state)) is not STOP]
            found += new
            reached += [(edge.target.node.name, later) for edge, later in new]
    return found


def nodes_before(graph: Graph, *names: str) -> list[Node]:
    """Return the nodes whose items can reach these, in the order of the graph."""
    senders = {edge.source.node.name for edge in edges_before(graph, *names)}
    return [node for node in graph if node.name in senders]


def sources_before(graph: Graph, name: str) -> list[Source[Any]]:
    """Return the sources whose items can reach a node, in the order of the graph."""
    return [node for node in nodes_before(graph, name) if isinstance(node, Source)]


def edges_from_origins(graph: Graph, *names: str) -> list[Edge]:
    """Return the edges by which event times and watermarks reach these nodes. None lies before a SetTime."""
    return edges_before(graph, *names, follows=lambda edge: not isinstance(edge.source.node, TimeOrigin))


def edges_with_times_of(edges: Iterable[Edge], origin: str) -> list[Edge]:
    """Return the edges to the nodes that go on with the event times of a source or SetTime, the nearest first."""
    keeping = [edge for edge in edges if not isinstance(edge.target.node, TimeOrigin)]
    return [edge for edge, _ in edges_after(keeping, origin, None, lambda *_: None)]


def time_origins(graph: Graph, *names: str) -> list[TimeOrigin]:
    """Return the sources and SetTimes whose event times, if any, reach these nodes, in the order of the graph."""
    senders = {edge.source.node.name for edge in edges_from_origins(graph, *names)}
    return [node for node in graph if node.name in senders and isinstance(node, TimeOrigin)]


class Upstream(NamedTuple):
    """The sources before a node, and whether their streams meet."""

    lags: dict[str, float]
    """The lag in seconds, by the name of each source or SetTime whose event times get there."""
    is_mixed: bool
    """Whether streams meet at the node or before it."""


def upstream_of(graph: Graph, name: str) -> Upstream:
    """Return what lies before the node with this name."""
    lags = {source.name: _lag_seconds(source) for source in time_origins(graph, name) if source.time is not None}
    receivers = [edge.target.node.name for edge in edges_from_origins(graph, name)]
    return Upstream(lags, is_mixed=len(set(receivers)) < len(receivers))


def _lag_seconds(source: TimeOrigin) -> float:
    converted = written_options(source)  # has "lag", in seconds, only if `source.lag` is in a form such as "5min"
    return float(converted.get("lag", source.lag) or 0)
