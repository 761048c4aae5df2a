"""Compute the rates that `streamweave-lab top` shows, from readings of a run's Status.

A Status describes the whole run, but has only totals since its start, such as items sent and seconds spent. Rates are
the differences between two of them, divided by the difference of their uptimes. Start with `RatedStatus.first(status)`,
and call `.next(status)` for each later one. For slow streams, `pace.py` reaches further back.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from streamweave_lab.cli.commands.top.pace import CounterPace, CounterReading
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
    paces: dict[tuple[str, str], CounterPace] = field(default_factory=dict)
    """By node, and "in" or "out"."""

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
            return replace(self, status=now)
        return _between(self, now)


def _between(before: RatedStatus | None, now: Status) -> RatedStatus:
    """Return `now` with its rates since `before`, or since the start of the run if that is None."""
    seconds = now.uptime - (before.status.uptime if before else 0.0)
    if seconds <= 0:
        return RatedStatus(now)
    earlier_times = {n.name: (n.run_seconds, n.blocked_seconds) for n in before.status.nodes} if before else {}
    earlier_blocked_seconds = {edge.name: edge.blocked_seconds for edge in before.status.edges} if before else {}
    paces = dict(before.paces) if before else {}
    quiet = min((node.quiet_seconds for node in now.nodes if node.quiet_seconds is not None), default=0.0)

    def items_a_second(node: NodeStatus, side: str, total: int) -> float:
        look, earlier = CounterReading(now.uptime, total), paces.get((node.name, side))
        paces[node.name, side] = pace = CounterPace(look) if earlier is None else earlier.after(look)
        is_halted = now.state == "paused" or node.state in ("ended", "failed")
        if is_halted and pace == earlier:
            return 0.0
        return pace.rate(now.uptime, quiet if before else 0.0)

    def rates(node: NodeStatus) -> NodeRates:
        busy, blocked = earlier_times.get(node.name, (0.0, 0.0))
        return NodeRates(
            items_in=items_a_second(node, "in", sum(node.items_in.values())),
            items_out=items_a_second(node, "out", node.sent),
            busy=_share(node.run_seconds - busy, seconds),
            blocked=_share(node.blocked_seconds - blocked, seconds),
        )

    nodes = {node.name: rates(node) for node in now.nodes}
    edges = {
        edge.name: _share(edge.blocked_seconds - earlier_blocked_seconds.get(edge.name, 0.0), seconds)
        for edge in now.edges
    }
    return RatedStatus(now, nodes, edges, paces)


def _share(part: float, seconds: float) -> float:
    """Return `part` of `seconds` as a share, limited to the range from 0 to 1."""
    return min(1.0, max(0.0, part / seconds))
