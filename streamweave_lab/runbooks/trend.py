"""Trend: compare a run at two moments, because its counters also hold troubles that are long over."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from streamweave_lab.runbooks.incident import Incident
from streamweave_lab.runbooks.waiting import PATIENCE
from streamweave_lab.status.diagnosis.bottleneck import EdgeUse, NodeUse, find_bottleneck
from streamweave_lab.status.diagnosis.causes import name_of
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.lag import is_behind

_REFUSED = 0.01  # the threshold of the alert StreamweaveErrors
_QUIET_SECONDS = 15


@dataclass(frozen=True)
class Trend:
    """An earlier and a later Status of the same run."""

    before: Status
    after: Status

    @property
    def seconds(self) -> float:
        """The time between the two."""
        return self.after.uptime - self.before.uptime

    def items(self, node: str) -> int:
        """Return how many items a node has taken meanwhile."""
        return _taken(self.after.node(node)) - _taken(self.before.node(node))

    def refusing(self) -> dict[str, float]:
        """Return the nodes that have refused more than 1 % of their items, with that share."""
        new = {node.name: node.errors - self.before.node(node.name).errors for node in self.after.nodes}
        shares = {name: errors / max(errors, self.items(name)) for name, errors in new.items() if errors > 0}
        return {name: share for name, share in shares.items() if share > _REFUSED}

    def losing(self) -> list[str]:
        """Return the nodes that have found items late, dropped them or restarted meanwhile."""
        return [node.name for node in self.after.nodes if _harm(node) > _harm(self.before.node(node.name))]

    def falling_behind(self) -> list[str]:
        """Return the sources that have a notable lag, and no fewer items waiting than before."""
        behind = (node for node in self.after.nodes if is_behind(node))
        return [node.name for node in behind if (node.backlog or 0) >= (self.before.node(node.name).backlog or 0)]

    def bottlenecks(self) -> list[str]:
        """Return the node that slows the run down at the later moment; an empty list if all nodes keep up."""
        after = self.after
        is_older = after.state == "running" and all(node.load is None for node in after.nodes)
        name = self._older_bottleneck() if is_older and self.seconds > 0 else after.bottleneck_node
        return [] if name is None else [name]

    def _older_bottleneck(self) -> str | None:
        """Apply the engine's rule to the counters of an older release, whose own verdict misses blocking nodes."""
        edges = [
            EdgeUse(
                name_of(edge),
                _node_of(edge.source),
                _node_of(edge.target),
                self._share(edge.blocked_seconds - old.blocked_seconds),
                min(old.queued, edge.queued),
                edge.capacity,
            )
            for old, edge in zip(self.before.edges, self.after.edges, strict=True)
        ]
        # Such a release counts a node as working while any one slot is in use. Only a queue shows that none is free.
        behind = {edge.receiver for edge in edges if edge.queued}
        nodes = []
        for old, node in zip(self.before.nodes, self.after.nodes, strict=True):
            is_pressed = node.role == "source" or node.name in behind
            load = self._share(node.run_seconds - old.run_seconds) if is_pressed else 0.0
            occupied = 1 - self._share(node.idle_seconds - old.idle_seconds) if is_pressed else 0.0
            nodes.append(NodeUse(node.name, None, load, occupied))
        found = find_bottleneck(nodes, edges, sum(node.load for node in nodes))
        return None if found is None else found.node

    def _share(self, seconds: float) -> float:
        return min(1.0, seconds / self.seconds)


class Over:
    """A condition for `Incident.over_when`: `condition` is true of a Trend of at least `seconds`.

    If no item moves, the Trend lasts up to 15 s longer. If the run is started again, a new Trend begins.

    Raises: ValueError if `seconds` is not a number above 0 and up to 60.
    """

    trend: Trend
    """The last one that was judged."""

    def __init__(self, seconds: float, condition: Callable[[Trend], object]) -> None:
        check_watch_seconds(seconds)
        self._seconds, self._condition = seconds, condition
        self._before: Status | None = None

    def __call__(self, status: Status) -> bool:
        """Take the next Status, and return whether it completes such a Trend."""
        if self._before is None or self._before.started_at != status.started_at:
            self._before = status
        trend = Trend(self._before, status)
        has_moved = [*map(_taken, status.nodes)] != [*map(_taken, self._before.nodes)]
        if status.ended_at is None and trend.seconds < self._seconds + (0 if has_moved else _QUIET_SECONDS):
            return False
        self.trend, self._before = trend, status
        return bool(self._condition(trend))


def check_watch_seconds(seconds: object) -> None:
    """Raise ValueError unless this is a number above 0 and up to 60."""
    if not isinstance(seconds, int | float) or not 0 < seconds <= PATIENCE / 3:
        raise ValueError(f"watch_seconds must be above 0 and at most {PATIENCE / 3:g}, not {seconds!r}")


async def watch(incident: Incident, seconds: float) -> Trend:
    """Watch a run for at least `seconds`. Raises: UnreachableError; TimeoutError if it does not stay up."""
    over = Over(seconds, bool)
    await incident.answering()
    await incident.until(f"the run has stayed up for {seconds:g} s", over)
    return over.trend


def _taken(node: NodeStatus) -> int:
    return sum((node.items_out if node.role == "source" else node.items_in).values())


def _harm(node: NodeStatus) -> int:
    return node.late + (node.partly_late or 0) + node.dropped + node.restarts


def _node_of(port: str) -> str:
    return port.rpartition(".")[0]
