"""Find the nodes whose results may change because shards read the parts of a source side by side.

One loop merges the files of a folder by event time, or reads them one after the other. On shards the rows of Thursday
may arrive after those of Sunday. That lasts until a node sorts them, as a window does. Timers also go by the
order between items and watermarks, which is lost wherever the watermarks of the sending shards differ.

Live sources, such as a Kafka topic, are left out: their partitions have no common order on one loop either.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from streamweave_lab.engine.resuming.describe_changes import say_under_the_cell
from streamweave_lab.graph.facts import facts_of, has_own_code
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import STOP, edges_after, sources_before
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.losses import SHARD_ORDER, warns_of_order


class OrderRisk(NamedTuple):
    """A node that goes by the order of its items, which the shards may change."""

    node: Node
    source: str | None
    """The divided source, if that is the cause."""
    sentence: str


def risks_behind(graph: Graph, source: Source[Any]) -> Iterator[OrderRisk]:
    """Yield the nodes at risk behind a divided source."""
    if not facts_of(source).is_live:
        for edge, _ in edges_after(graph.edges, source.name, None, _carry_disorder):
            node = edge.target.node
            by_arrival = _goes_by_arrival(node)
            # The user's code may only count, as in a word count. With time= the user has said that items have an order.
            if by_arrival or (by_arrival is None and source.time is not None):
                yield OrderRisk(node, source.name, _sentence(node, source))


def risks_of_timers(graph: Graph, edge: Edge) -> Iterator[OrderRisk]:
    """Yield the receiver of an edge whose sending shards have different watermarks, if its timers go by arrival."""
    node, facts = edge.target.node, facts_of(edge.target.node)
    is_live = any(facts_of(source).is_live for source in sources_before(graph, node.name))
    if "has timers" in facts.traits and not facts.sorts and not is_live:
        yield OrderRisk(
            node,
            None,
            f"{node.name} gets its items from several shards of {edge.source.node.name}, so an item can overtake a "
            f"timer that goes off before it on one loop. To keep that order, {facts.order_remedy}.",
        )


def order_warnings(risks: tuple[OrderRisk, ...], shards: Mapping[int, Status], at: float) -> Iterator[EventStatus]:
    """Yield a warning for each risk, but not while only one shard reads its source, as of a folder with one file."""
    for node, source, sentence in risks:
        readers = sum(part.name == source and part.sent > 0 for status in shards.values() for part in status.nodes)
        # Most windows lie within one file. So a window warns by itself, if sw.first or sw.last meets disorder.
        if source is None or (readers > 1 and not facts_of(node).sorts):
            yield EventStatus(at=at, event=SHARD_ORDER, level="warning", node=node.name, message=sentence)


def show_order_warning(run: str, event: EventStatus) -> None:
    """Print an event under the cell of a notebook, if it warns of the order of items."""
    if warns_of_order(event.event, event.level):
        say_under_the_cell(run, event.message, is_warning=True)


def _goes_by_arrival(node: Node) -> bool | None:
    """Return `Facts.by_arrival`; None also for a step of the user's own that may keep something."""
    facts = facts_of(node)
    is_own_step = has_own_code(node) and node.spread != "anywhere" and not isinstance(node, Sink)
    return None if is_own_step and not (facts.by_arrival or facts.sorts) else facts.by_arrival


def _carry_disorder(edge: Edge, _: None) -> Any:
    """Return STOP if a sender has an order of its own: it sorts, or each result takes in all items before it."""
    facts = facts_of(edge.source.node)
    has_own_order = facts.sorts or facts.lineage in ("running", "key") or facts.keeps == "best"
    return STOP if has_own_order else None


def _sentence(node: Node, source: Source[Any]) -> str:
    facts = facts_of(node)
    remedy = facts.order_remedy or f"put a sw.Merge, which sorts by event time, right before {node.name}"
    if source.time is None:
        remedy = f"give {source.name} a time= and {remedy}"
    return (
        f"{node.name} takes its items in the order of their arrival, and shards read the parts of {source.name} side "
        f"by side, so its results can differ from those of one loop. If the order between those parts matters, "
        f"{remedy}; or run the graph on one loop."
    )
