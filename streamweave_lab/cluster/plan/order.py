"""Find the nodes whose results may change because shards read the parts of a source side by side.

One loop merges the files of a folder by event time, or reads them one after the other. On shards the rows of Thursday
may arrive after those of Sunday. That lasts until a node sorts them, as a window does. Timers also go by the
order between items and watermarks, which is lost wherever the watermarks of the sending shards differ.

Live sources, such as a Kafka topic, are left out: their partitions have no common order on one loop either.

A *risk* is the event that a run would have, without its time. Its `subject` is the divided source, if it has one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

from streamweave_lab.engine.resuming.describe_changes import say_under_the_cell
from streamweave_lab.graph.facts import facts_of, has_own_code
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import STOP, edges_after, sources_before, upstream_of
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.losses import SHARD_ORDER, warns_of_order


def risks_behind(graph: Graph, source: Source[Any]) -> list[EventStatus]:
    """Return the risks of the nodes behind a divided source."""
    reached = [edge.target.node for edge, _ in edges_after(graph.edges, source.name, None, _carry_disorder)]
    return [
        _risk(graph, node, source)
        for node in reached
        if _goes_by_arrival(node, source) and not facts_of(source).is_live
    ]


def risks_of_timers(graph: Graph, edge: Edge) -> Iterator[EventStatus]:
    """Yield the risk at the end of an edge whose senders have different watermarks, if timers there go by arrival."""
    name, facts = edge.target.node.name, facts_of(edge.target.node)
    is_live = any(facts_of(source).is_live for source in sources_before(graph, name))
    if "has timers" in facts.traits and not facts.sorts and not is_live:
        yield EventStatus(
            at=0.0,
            event=SHARD_ORDER,
            level="warning",
            node=name,
            message=f"{name} gets its items from several shards of {edge.source.node.name}, so an item can overtake a "
            f"timer that goes off before it on one loop. To keep that order, {facts.order_remedy}.",
        )


def order_warnings(risks: Iterable[EventStatus], shards: Iterable[Status], at: float) -> list[EventStatus]:
    """Return the warnings that are due. None is while only one shard reads its source, such as a folder of one file."""
    readers = Counter(part.name for status in shards for part in status.nodes if part.role == "source" and part.sent)
    return [
        risk.model_copy(update={"at": at})
        for risk in risks
        if risk.level == "warning"
        if risk.subject is None or readers[risk.subject] > 1
    ]


def show_order_warning(run: str, event: EventStatus) -> None:
    """Print an event under the cell of a notebook, if it warns of the order of items."""
    if warns_of_order(event.event, event.level):
        say_under_the_cell(run, event.message, is_warning=True)


def _goes_by_arrival(node: Node, source: Source[Any]) -> bool:
    facts = facts_of(node)
    is_own_step = has_own_code(node) and node.spread != "anywhere" and not (isinstance(node, Sink) or facts.sorts)
    # The user's code may only count, as in a word count. With time= the user has said that items have an order.
    is_suspected = (facts.by_arrival is None or is_own_step) and source.time is not None
    return facts.by_arrival or is_suspected


def _carry_disorder(edge: Edge, _: None) -> Any:
    """Return STOP if a sender has an order of its own: it sorts, or each result takes in all items before it."""
    facts = facts_of(edge.source.node)
    return STOP if facts.sorts or facts.lineage in ("running", "key") or facts.keeps == "best" else None


def _risk(graph: Graph, node: Node, source: Source[Any]) -> EventStatus:
    first = f"give {source.name} a time= and " if source.time is None else ""
    is_sorted = facts_of(node).sorts and bool(upstream_of(graph, node.name).lags)  # only event times can be sorted
    remedy = facts_of(node).order_remedy or f"sort by event time with a sw.Merge right before {node.name}"
    return EventStatus(
        at=0.0,
        event=SHARD_ORDER,
        # Most windows lie within one file. So a window warns by itself, if sw.first or sw.last meets disorder.
        level="info" if is_sorted else "warning",
        node=node.name,
        subject=source.name,
        message=f"{node.name} takes its items in the order of their arrival, and shards read the parts of "
        f"{source.name} side by side, so its results can differ from those of one loop. If the order between those "
        f"parts matters, run the graph on one loop, or {first}{remedy}.",
    )
