"""Decide which node is the bottleneck: the one whose speeding up would speed up the run.

The decision rests on how nodes and edges spent the last two seconds. One instant says little, because queues fill and
empty in waves.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import NamedTuple

from streamweave_lab.showing import how_many

_ALWAYS = 0.9
_MOSTLY = 0.75
_MUCH = 0.3
_NOTABLY = 0.1
_ALIKE = 0.9
"""Of loads that are so close to the highest, that of the last node counts. Otherwise noise would decide."""


class NodeUse(NamedTuple):
    """How a node has spent the last seconds. Shares are from 0 to 1."""

    name: str
    slots: int | None
    """How many items it can work on at once; None if it works on the event loop."""
    load: float
    """The share of the loop's time, or of its slots, that it has used."""
    occupied: float
    """The share of the time in which it was not idle."""
    is_late_source: bool = False
    """Whether it is a source that awaits items of which it knows."""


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
    """The node that slows a run down."""

    node: str
    edge: str | None
    """The edge on which items wait for it; None for a source."""
    sentence: str


def find_bottleneck(
    nodes: Sequence[NodeUse],
    edges: Sequence[EdgeUse],
    loop_load: float,
    away: Container[str] = (),
    hanging: Container[str] = (),
) -> Bottleneck | None:
    """Return the bottleneck; None if all nodes keep up with their input.

    `nodes` are in topological order. `loop_load` is the share of the busiest event loop that they use together.
    `away` has the nodes that cannot reach their servers, and `hanging` those with a call that hangs.
    """
    if held := next((edge for edge in edges if edge.receiver in away and edge.waited >= _NOTABLY), None):
        return Bottleneck(held.receiver, held.name, f"{held.receiver} is the bottleneck: it cannot reach its server")
    found = _by_use(nodes, edges, loop_load)
    if found is not None and found.node in away:
        return found._replace(sentence=f"{found.node} is the bottleneck: it cannot reach its server")
    if found is not None and found.node in hanging:
        return found._replace(sentence=f"{found.node} is the bottleneck: a call hangs")
    return found


def _by_use(nodes: Sequence[NodeUse], edges: Sequence[EdgeUse], loop_load: float) -> Bottleneck | None:
    on_loop = [node for node in nodes if node.slots is None]
    is_pressed = any(node.occupied >= _ALWAYS for node in on_loop)
    # The loop comes first: while it is held, calls cannot return, and their slots only seem to be in use.
    if is_pressed and loop_load >= _MOSTLY:
        return _named(_busiest(on_loop), edges)
    if full := [node for node in nodes if node.slots is not None and node.load >= _ALWAYS]:
        return _named(_busiest(full), edges)
    blocked = _last_blocked(edges)
    # A source that always waits may do so for several edges in turn.
    if blocked and (sum(edge.waited for edge in blocked) if is_pressed else blocked[0].waited) >= _MOSTLY:
        node = _busiest(_from({edge.receiver for edge in blocked}, nodes, edges))
        if node.load >= _MUCH:
            return _named(node, edges)
        return _named(next(each for each in nodes if each.name == blocked[0].receiver), edges, is_working=False)
    if is_pressed and loop_load >= _NOTABLY:  # the loop has other work too
        return _named(_busiest(on_loop), edges)
    if late := [node for node in nodes if node.is_late_source and node.occupied <= _NOTABLY]:
        return Bottleneck(late[0].name, None, f"{late[0].name} is the bottleneck: it brings its items in too slowly")
    return None


def _busiest(nodes: Sequence[NodeUse]) -> NodeUse:
    most = max(node.load for node in nodes)
    return next(node for node in reversed(nodes) if node.load >= _ALIKE * most)


def _last_blocked(edges: Sequence[EdgeUse]) -> list[EdgeUse]:
    """Return the edges that were blocked although their receivers did not wait themselves, the most blocked first."""
    victims = {edge.sender for edge in edges if edge.waited >= _MOSTLY}
    blocked = (edge for edge in edges if edge.waited >= _NOTABLY and edge.receiver not in victims)
    return sorted(blocked, key=lambda edge: -edge.waited)


def _from(first: set[str], nodes: Sequence[NodeUse], edges: Sequence[EdgeUse]) -> list[NodeUse]:
    """Return these nodes and all nodes after them."""
    receivers: dict[str, list[str]] = {}
    for edge in edges:
        receivers.setdefault(edge.sender, []).append(edge.receiver)
    reached = set(first)
    for node in nodes:
        if node.name in reached:
            reached.update(receivers.get(node.name, ()))
    return [node for node in nodes if node.name in reached]


def _named(node: NodeUse, edges: Sequence[EdgeUse], *, is_working: bool = True) -> Bottleneck:
    into = (edge for edge in edges if edge.receiver == node.name)
    edge = max(into, key=lambda edge: edge.waited + edge.queued / edge.capacity, default=None)
    if edge is not None and edge.queued >= edge.capacity:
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
    return Bottleneck(node.name, edge and edge.name, f"{node.name} is the bottleneck: {why}")
