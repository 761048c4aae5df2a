"""Find the sources whose watermarks reach a node."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.graph.source import Source, written_options

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph


class Upstream(NamedTuple):
    """The sources before a node, and whether their streams meet."""

    lags: dict[str, float]
    """The lag of each source that has event times."""
    is_mixed: bool
    """Whether streams meet at the node or before it."""


def upstream_of(graph: Graph, name: str) -> Upstream:
    """Return what lies before the node with this name."""
    senders: dict[str, list[str]] = {}
    for edge in graph.edges:
        senders.setdefault(edge.target.node.name, []).append(edge.source.node.name)
    seen, waiting = {name}, [name]
    while waiting:
        new = set(senders.get(waiting.pop(), ())) - seen
        seen |= new
        waiting += new
    sources = [node for node in graph if node.name in seen and isinstance(node, Source) and node.time is not None]
    lags = {each.name: float(written_options(each).get("lag", each.lag) or 0) for each in sources}
    return Upstream(lags, any(len(senders.get(each, ())) > 1 for each in seen))
