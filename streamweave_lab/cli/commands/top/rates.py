"""Compute the rates that `streamweave-lab top` shows, from two readings of a run's Status.

A Status describes the whole run, but has only totals since its start, such as items sent and seconds spent. Rates are
the differences between two of them, divided by the difference of their uptimes. Start with `RatedStatus.first(status)`,
and call `.next(status)` for each later one.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from streamweave_lab.status.document import NodeStatus, Status


@dataclass(frozen=True)
class NodeRates:
    """What one node did between two Statuses."""

    items_in: float = 0.0
    """Items per second, over all input ports."""
    items_out: float = 0.0
    """Items per second, over all output ports."""
    busy: float = 0.0
    """The share of the time in which it worked, from 0 to 1."""
    blocked: float = 0.0
    """The share of the time in which it waited for the next node to have room, from 0 to 1."""


@dataclass(frozen=True)
class RatedStatus:
    """A Status with the rates since the Status before it."""

    status: Status
    nodes: dict[str, NodeRates] = field(default_factory=dict)
    edges: dict[str, float] = field(default_factory=dict)
    """Share of the time that the sender waited for room on an edge, by "parse.out -> delays.in"."""

    @classmethod
    def first(cls, status: Status) -> RatedStatus:
        """Return the averages since the run began."""
        return _between(None, status)

    def node(self, name: str) -> NodeRates:
        """Return the rates of one node."""
        return self.nodes.get(name, NodeRates())

    def next(self, now: Status) -> RatedStatus:
        """Return the rates between this Status and `now`. They stay as they are until the run sends a newer Status."""
        if now.started_at != self.status.started_at or now.graph != self.status.graph:
            return self.first(now)  # this Status is of another run, so the totals cannot be compared
        if now.uptime <= self.status.uptime:
            return RatedStatus(now, self.nodes, self.edges)
        return _between(self.status, now)


def _between(before: Status | None, now: Status) -> RatedStatus:
    """Return `now` with its rates since `before`, or since the start of the run if that is None."""
    seconds = now.uptime - (before.uptime if before else 0.0)
    if seconds <= 0:
        return RatedStatus(now)
    earlier_nodes = {node.name: node for node in before.nodes} if before else {}
    earlier_blocked_seconds = {edge.name: edge.blocked_seconds for edge in before.edges} if before else {}
    nodes = {node.name: _rates(earlier_nodes.get(node.name), node, seconds) for node in now.nodes}
    edges = {
        edge.name: _share(edge.blocked_seconds - earlier_blocked_seconds.get(edge.name, 0.0), seconds)
        for edge in now.edges
    }
    return RatedStatus(now, nodes, edges)


def _rates(before: NodeStatus | None, now: NodeStatus, seconds: float) -> NodeRates:
    earlier = (0, 0, 0, 0) if before is None else _totals(before)
    received, sent, busy, blocked = (new - old for new, old in zip(_totals(now), earlier, strict=True))
    return NodeRates(
        items_in=max(0.0, received / seconds),
        items_out=max(0.0, sent / seconds),
        busy=_share(busy, seconds),
        blocked=_share(blocked, seconds),
    )


def _totals(node: NodeStatus) -> tuple[float, float, float, float]:
    """Return a node's items received, items sent, seconds busy and seconds blocked, since the start."""
    return sum(node.items_in.values()), node.sent, node.run_seconds, node.blocked_seconds


def _share(part: float, seconds: float) -> float:
    """Return `part` of `seconds` as a share, limited to the range from 0 to 1."""
    return min(1.0, max(0.0, part / seconds))
