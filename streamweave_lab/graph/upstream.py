"""Find the sources that lie before a node, with their lags.

The lag of a source is how many seconds an item may be older than the newest and still be on time. The engine uses these
facts when it measures how late items are at a node, to advise which source needs a greater `lag=`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.graph.source import Source, written_options

if TYPE_CHECKING:
    from streamweave_lab.graph.graph import Graph


class Upstream(NamedTuple):
    """The sources before a node, and whether their streams meet."""

    lags: dict[str, float]
    """The lag in seconds, by the name of each source that has event times."""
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
    lags = {source.name: _lag_seconds(source) for source in sources}
    return Upstream(lags, is_mixed=any(len(senders.get(each, ())) > 1 for each in seen))


def _lag_seconds(source: Source[Any]) -> float:
    converted = written_options(source)  # has "lag", in seconds, only if `source.lag` is in a form such as "5min"
    return float(converted.get("lag", source.lag) or 0)
