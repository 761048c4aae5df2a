"""Estimate how many items of each source the whole graph has finished with. The progress meter shows this number.

A source knows only how many items it has read. From that, `work_done` subtracts the items that are still in flight, on
edges and in nodes. Nodes may drop or multiply items, so items in flight are converted to items of the source by what
each edge has carried so far: after a filter that passes one in ten, a queued item stands for ten.

The counters come as one `Input` for each source and one `Stage` for each other node, from the engine or from a Status.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED


class Input(NamedTuple):
    """How far one source has read."""

    read: int
    """How many items it has read, including those before the run was resumed from a checkpoint."""
    counted: int
    """The part of `read` since the resume. Only these items are in the counters of the edges."""
    expected: int | None
    """How many items it has in all; None if it cannot tell."""
    is_estimate: bool
    """Whether `expected` is only an estimate."""


class Stage(NamedTuple):
    """A node that receives items."""

    name: str
    edges: list[tuple[str, int, int]]
    """For each edge to it: the sender, how many items that has sent, and how many have arrived."""
    unfinished: int
    """Items that it has received and is still working on."""
    occupied: float
    """Seconds in which it was not idle."""


class Work(NamedTuple):
    """How far the graph has come with one source."""

    done: float
    """How many of the source's items the whole graph has finished with."""
    queue: str
    """The name of the fully loaded node before which most of the source's items wait; empty if there is none."""


def input_of(position: int | None, sent: int, errors: int, total: int | None, expected: int | None) -> Input:
    """Return how far a source has read.

    `position` is the source's own count of its items, if it has one. `sent` and `errors` count the good and the refused
    items of this run. `total` is the exact number of all items, and `expected` may be an estimate of it.
    """
    read = max(position or 0, sent)
    expected = total if expected is None else expected
    is_estimate = expected not in (total, read)  # at its end, a source expects just what it has read
    if expected is not None:
        expected = max(expected, read)
    return Input(read=read, counted=min(read, sent + errors), expected=expected, is_estimate=is_estimate)


def work_done(inputs: Mapping[str, Input], stages: Iterable[Stage], seconds: float) -> dict[str, Work]:
    """Return for each source how far the slowest branch of the graph has come with its items.

    `stages` are in topological order. `seconds` is how long they have been running.
    """
    # By node, and then by source: how many of the source's items have passed the node.
    passed = {name: {name: float(each.counted)} for name, each in inputs.items()}
    # By source: the lowest such number of any node; and its longest queue, with the node that it waits for.
    passed_all = {name: float(each.counted) for name, each in inputs.items()}
    longest_queue = dict.fromkeys(inputs, 0.0)
    awaited_node = dict.fromkeys(inputs, "")
    for name, edges, unfinished, occupied in stages:
        if len(edges) == 1 and not unfinished:
            sender, sent, received = edges[0]
            if sent == received:  # nothing is in flight here, so the node is as far as its sender
                passed[name] = passed.get(sender, {})
                continue
        passed_here = passed[name] = {}
        unfinished_share = unfinished / max(1, sum(received for _, _, received in edges))
        # From 0 to 1. A node that is occupied for half of the time counts as fully loaded.
        load = min(1.0, 2 * occupied / seconds) if seconds > 0 else 1.0
        for sender, sent, received in edges:
            queued = max(0, sent - received)
            for source, passed_sender in passed.get(sender, {}).items():
                # For how many source items one item on this edge stands. It stands for many only before a loaded
                # node. Otherwise one queued alert, filtered from a million rows, would set the progress back to 0.
                weight = passed_sender / max(1, sent)
                if weight > 1:
                    weight = 1 + (weight - 1) * load
                passed_edge = max(0.0, passed_sender - weight * (queued + unfinished_share * received))
                passed_here[source] = min(passed_edge, passed_here.get(source, passed_edge))
                passed_all[source] = min(passed_edge, passed_all[source])
                if load == 1 and weight * queued > longest_queue[source]:
                    longest_queue[source] = weight * queued
                    awaited_node[source] = name
    # The items from before a resume, `read - counted`, are all done.
    return {
        name: Work(each.read - each.counted + passed_all[name], awaited_node[name]) for name, each in inputs.items()
    }


def inputs_in(status: Status) -> dict[str, Input]:
    """Return the sources of a Status."""
    sources = (node for node in status.nodes if node.role == "source")
    return {n.name: input_of(n.position, n.items_out.get("out", 0), n.errors, n.total, n.expected) for n in sources}


def stages_in(status: Status) -> Iterator[Stage]:
    """Yield the steps and sinks of a Status."""
    # Take the count of the sender's port: unlike the edge's, it includes items that still wait for room in the edge.
    sent_by_port = {f"{node.name}.{port}": items for node in status.nodes for port, items in node.items_out.items()}
    edges_by_receiver = grouped(
        (edge.receiver, (edge.sender, sent_by_port.get(edge.source, edge.sent), edge.received)) for edge in status.edges
    )
    longest_work: dict[str, float] = {}  # by node: the most seconds that it or a step before it has worked
    for node in status.nodes:
        if (incoming := edges_by_receiver.get(node.name)) is None:  # a source
            continue
        # `run_seconds` is the time in which the node itself worked, including its awaited calls.
        occupied = max(node.run_seconds, node.busy_seconds + node.blocked_seconds)
        upstream_seconds = max(longest_work.get(sender, 0.0) for sender, _, _ in incoming)
        longest_work[node.name] = max(upstream_seconds, node.run_seconds)
        follows_slow_step = upstream_seconds > 1 and occupied < upstream_seconds / 10
        if follows_slow_step and not node.unfinished and status.state not in ENDED:
            # Between workers, the results of a slow step move on only with the next checkpoint. Nearly all work on
            # them is done, so count them as arrived.
            incoming = [(sender, items, items) for sender, items, _ in incoming]
        yield Stage(node.name, incoming, node.unfinished, occupied)
