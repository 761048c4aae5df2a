"""Decide which node is the bottleneck of a run: the one whose speeding up would speed up the run.

`find_bottleneck` is called whenever a Status is made. It judges by how nodes and edges spent the last two seconds. One
instant says little, because queues fill and empty in waves.

There are two kinds of node. Most compute on the one event loop, and so compete for its time. The others await calls or
use worker processes, and have a number of slots: one for each item that they can work on at once. An edge is a bounded
queue between two nodes. It is blocked while its sender has to wait for the receiver.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import NamedTuple

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import how_many

# Thresholds for shares of time or of slots.
_ALWAYS = 0.9
_MOSTLY = 0.75
_OFTEN = 0.3
_SOMETIMES = 0.1
_BARELY = 0.02

_TIE_RATIO = 0.9
"""Loads of at least this share of the highest are a tie, which the last node wins. Otherwise noise would decide."""


class NodeUse(NamedTuple):
    """How a node has spent the last seconds. Shares are from 0 to 1."""

    name: str
    slots: int | None
    """How many items it can work on at once; None if it works on the event loop."""
    load: float
    """The share of the loop's time, or of its slots, that it has used."""
    occupied: float
    """The share of the time in which it was not idle."""
    is_starved_source: bool = False
    """Whether it is an async source that knows of more items, and is still waiting for them."""
    limited_by: str | None = None


class EdgeUse(NamedTuple):
    """How an edge has spent the last seconds."""

    name: str
    sender: str
    receiver: str
    waited: float
    """The share of the time in which it was blocked."""
    queued: int
    capacity: int


class Bottleneck(NamedTuple):
    """The node, or the edge between shards, that slows a run down. With neither, it is the event loop as a whole."""

    node: str | None
    """None if the `edge` itself is the limit."""
    edge: str | None
    """The edge on which items wait for it; None for a source."""
    why: str


STARVED = Bottleneck(
    None, None, "the process gets too little processor time; stop other programs, or raise its limit of processor time"
)


def bottleneck_fields(bottleneck: Bottleneck | None) -> dict[str, str | None]:
    """Return the fields of a Status about its bottleneck."""
    node, edge, why = bottleneck or (None, None, None)
    sentence = why and f"{node or edge or 'the event loop'} is the bottleneck: {why}"
    return {"bottleneck": sentence, "bottleneck_edge": edge, "bottleneck_node": node, "bottleneck_why": why}


def find_bottleneck(
    nodes: Sequence[NodeUse],
    edges: Sequence[EdgeUse],
    loop_load: float,
    away: Container[str] = (),
    hanging: Container[str] = (),
    *,
    is_starved: bool = False,
) -> Bottleneck | None:
    """Return the bottleneck; None if all nodes keep up with their input.

    `nodes` are in topological order. `loop_load` is the share of the busiest event loop that they use together.
    `away` has the nodes that cannot reach their servers, and `hanging` those with a call that hangs.
    `is_starved` says that the process gets too little processor time, which makes any node on its loop seem slow.
    """
    if edge := next((edge for edge in edges if edge.receiver in away and edge.waited >= _SOMETIMES), None):
        return Bottleneck(edge.receiver, edge.name, "it cannot reach its server")
    bottleneck = _find_by_load(nodes, edges, loop_load)
    if bottleneck is not None and bottleneck.node in away:
        return bottleneck._replace(why="it cannot reach its server")
    if bottleneck is not None and bottleneck.node in hanging:
        return bottleneck._replace(why="a call hangs")
    # Full slots or a node's own limit would hold the run back on any machine.
    at_limit = {node.name for node in nodes if node.limited_by or (node.slots is not None and node.load >= _ALWAYS)}
    return STARVED if is_starved and bottleneck is not None and bottleneck.node not in at_limit else bottleneck


def _find_by_load(nodes: Sequence[NodeUse], edges: Sequence[EdgeUse], loop_load: float) -> Bottleneck | None:
    """Return the bottleneck by the first rule that fits: a full loop, full slots, blocked edges, a slow source."""
    on_loop = [node for node in nodes if node.slots is None]
    loop_always_has_work = any(node.occupied >= _ALWAYS for node in on_loop)
    # The loop comes first: while it is busy, calls cannot return, and their slots only seem to be in use.
    if loop_always_has_work and loop_load >= _MOSTLY:
        return _on_the_loop(on_loop, edges)
    if full := [node for node in nodes if node.slots is not None and node.load >= _ALWAYS]:
        return _describe(_busiest(full), edges)
    blocked = _blocked_at_their_cause(edges)
    # A source that is never idle may wait for several edges in turn, so their shares add up. Otherwise the most blocked
    # edge alone must reach the threshold.
    counted = blocked if loop_always_has_work else blocked[:1]
    if sum(edge.waited for edge in counted) >= _MOSTLY:
        node = _busiest(with_downstream({edge.receiver for edge in blocked}, nodes, edges))
        if node.load >= _OFTEN:
            return _describe(node, edges)
        # No node there is busy, so the receiver does not take its items, as when it waits to restart.
        receiver = next(each for each in nodes if each.name == blocked[0].receiver)
        if receiver.slots is not None or receiver.load < _BARELY or loop_load < _OFTEN:
            return _describe(receiver, edges, is_working=False)
        return _on_the_loop(on_loop, edges)  # it does work, but has to share the loop
    if loop_always_has_work and loop_load >= _SOMETIMES:
        # The nodes get little of the loop's time, because other code uses it too.
        return _on_the_loop(on_loop, edges)
    if slow_sources := [node for node in nodes if node.is_starved_source and node.occupied <= _SOMETIMES]:
        return Bottleneck(slow_sources[0].name, None, "it brings its items in too slowly")
    return None


def _on_the_loop(nodes: Sequence[NodeUse], edges: Sequence[EdgeUse]) -> Bottleneck:
    """Return the busiest of the nodes on a loop that has no time to spare; the loop itself if all are nearly idle."""
    if notable := [node for node in nodes if node.load >= _SOMETIMES]:
        return _describe(_busiest(notable), edges)
    return Bottleneck(None, None, "many nodes or other code share its time, and no node takes a tenth of it")


def _busiest(nodes: Sequence[NodeUse]) -> NodeUse:
    """Return the node with the highest load, or the last of those that come close to it."""
    highest = max(node.load for node in nodes)
    return next(node for node in reversed(nodes) if node.load >= _TIE_RATIO * highest)


def _blocked_at_their_cause(edges: Sequence[EdgeUse]) -> list[EdgeUse]:
    """Return the blocked edges whose receivers were not blocked further downstream, the most blocked first."""
    waiting_senders = {edge.sender for edge in edges if edge.waited >= _MOSTLY}
    blocked = (edge for edge in edges if edge.waited >= _SOMETIMES and edge.receiver not in waiting_senders)
    return sorted(blocked, key=lambda edge: -edge.waited)


def with_downstream(names: set[str], nodes: Sequence[NodeUse], edges: Sequence[EdgeUse]) -> list[NodeUse]:
    """Return the nodes in `names` and all after them. One pass suffices, because `nodes` are in topological order."""
    receivers = grouped((edge.sender, edge.receiver) for edge in edges)
    reached = set(names)
    for node in nodes:
        if node.name in reached:
            reached.update(receivers.get(node.name, ()))
    return [node for node in nodes if node.name in reached]


def _describe(node: NodeUse, edges: Sequence[EdgeUse], *, is_working: bool = True) -> Bottleneck:
    """Return `node` as the bottleneck, with its most congested input edge and a sentence that says why."""
    input_edges = (edge for edge in edges if edge.receiver == node.name)
    edge = max(input_edges, key=lambda edge: edge.waited + edge.queued / edge.capacity, default=None)
    if node.limited_by is not None:
        why = node.limited_by
    elif edge is not None and edge.queued >= edge.capacity:
        why = (
            f"{edge.sender} waits for room on {edge.name} ({edge.queued:,} of {how_many(edge.capacity, 'item')} queued)"
        )
    elif not is_working:
        why = "the sources wait until it takes its items"
    elif node.slots is None:
        why = "it needs more of the event loop's time than any other node"
    elif node.load < _ALWAYS:
        why = "it is the busiest of the nodes that the sources wait for"
    else:
        why = "its only slot is in use" if node.slots == 1 else f"its {node.slots:,} slots are in use"
    edge_name = None if edge is None else edge.name
    return Bottleneck(node.name, edge_name, why)
