"""Find how many items of each source the whole graph has finished with.

Items in flight are converted to items of the source by what each edge has carried so far: after a filter that passes
one in ten, a queued item stands for ten.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED


class Input(NamedTuple):
    """How far one source has read."""

    read: int
    """Items, including those before a resume."""
    counted: int
    """Those of them that are in the counters of the edges."""
    expected: int | None
    is_estimate: bool


class Stage(NamedTuple):
    """A node that receives items."""

    name: str
    edges: list[tuple[str, int, int]]
    """For each edge to it: the sender, how many items that has sent, and how many have arrived."""
    unfinished: int
    occupied: float
    """Seconds in which it was not idle."""


class Work(NamedTuple):
    """How far the graph has come with one source."""

    done: float
    queue: str
    """The busy node before which most of its items wait; empty if there is none."""


def input_of(position: int | None, sent: int, errors: int, total: int | None, expected: int | None) -> Input:
    """Return how far a source has read, also one that does not count its `position`."""
    read = max(position or 0, sent)
    expected = total if expected is None else expected
    is_estimate = expected not in (total, read)
    return Input(read, min(read, sent + errors), None if expected is None else max(expected, read), is_estimate)


def work_done(inputs: Mapping[str, Input], stages: Iterable[Stage], seconds: float) -> dict[str, Work]:
    """Return the work by source, on its slowest branch. `stages` are in topological order, and have run `seconds`."""
    passed = {name: {name: float(each.counted)} for name, each in inputs.items()}
    least = {name: float(each.counted) for name, each in inputs.items()}
    queues = dict.fromkeys(inputs, (0.0, ""))
    for name, edges, unfinished, occupied in stages:
        if len(edges) == 1 and not unfinished and edges[0][1] == edges[0][2]:
            passed[name] = passed.get(edges[0][0], {})
            continue
        here = passed[name] = {}
        in_node = unfinished / max(1, sum(received for _, _, received in edges))
        # The first alert after a million rows does not undo them: only before a busy node does an item stand for many.
        load = min(1.0, 2 * occupied / seconds) if seconds > 0 else 1.0
        for sender, sent, received in edges:
            queued = max(0, sent - received)
            for source, before in passed.get(sender, {}).items():
                ratio = before / max(1, sent)
                weight = ratio if ratio <= 1 else 1 + (ratio - 1) * load
                after = max(0.0, before - weight * (queued + in_node * received))
                here[source] = min(after, here.get(source, after))
                least[source] = min(after, least[source])
                if load == 1 and weight * queued > queues[source][0]:
                    queues[source] = weight * queued, name
    return {name: Work(each.read - each.counted + least[name], queues[name][1]) for name, each in inputs.items()}


def inputs_in(status: Status) -> dict[str, Input]:
    """Return the sources of a Status."""
    sources = (node for node in status.nodes if node.role == "source")
    return {n.name: input_of(n.position, n.items_out.get("out", 0), n.errors, n.total, n.expected) for n in sources}


def stages_in(status: Status) -> Iterator[Stage]:
    """Yield the other nodes of a Status."""
    # Unlike an edge, a port also counts the items that wait for room.
    sent = {f"{node.name}.{port}": items for node in status.nodes for port, items in node.items_out.items()}
    edges: dict[str, list[tuple[str, int, int]]] = {}
    for edge in status.edges:
        counts = edge.source.rpartition(".")[0], sent.get(edge.source, edge.sent), edge.received
        edges.setdefault(edge.target.rpartition(".")[0], []).append(counts)
    busiest: dict[str, float] = {}
    for node in status.nodes:
        if (own := edges.get(node.name)) is None:
            continue
        occupied = max(node.run_seconds, node.busy_seconds + node.blocked_seconds)
        upstream = max(busiest.get(sender, 0.0) for sender, _, _ in own)
        busiest[node.name] = max(upstream, node.run_seconds)
        if upstream > 1 and occupied < upstream / 10 and not node.unfinished and status.state not in ENDED:
            # The results of a slow step reach the next shard only with a commit, but the work on them is done.
            own = [(sender, items, items) for sender, items, _ in own]
        yield Stage(node.name, own, node.unfinished, occupied)
