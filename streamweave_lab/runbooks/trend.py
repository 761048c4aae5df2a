"""Trend: what has changed in a run between two Status documents, for the runbook notebooks.

The counters of a run only grow, so they also hold troubles that are long over. A runbook therefore compares two
readings. `watch` takes one Trend, and `Over` takes Trends until one shows that a repair has worked:

    await incident.over_when("no node refuses items", Over(10, lambda trend: not trend.refusing()))
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from streamweave_lab.runbooks.incident import Incident
from streamweave_lab.runbooks.waiting import WAIT_SECONDS
from streamweave_lab.status.diagnosis.bottleneck import EdgeUse, NodeUse, find_bottleneck
from streamweave_lab.status.document import NodeStatus, Status, item_count
from streamweave_lab.status.lag import is_behind

_MAX_REFUSED_SHARE = 0.01  # the threshold of the alert StreamweaveErrors
_EXTRA_IDLE_SECONDS = 15
"""How much longer `Over` watches if no item moves."""
_MAX_WATCH_SECONDS = WAIT_SECONDS / 3
"""Several Trends must fit into the time for which `Incident.over_when` waits."""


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
        return item_count(self.after.node(node)) - item_count(self.before.node(node))

    def refusing(self) -> dict[str, float]:
        """Return the nodes that have refused more than 1 % of their items, with that share."""
        new_errors = {node.name: node.errors - self.before.node(node.name).errors for node in self.after.nodes}
        shares = {name: errors / max(errors, self.items(name)) for name, errors in new_errors.items() if errors > 0}
        return {name: share for name, share in shares.items() if share > _MAX_REFUSED_SHARE}

    def losing(self) -> list[str]:
        """Return the nodes that have found items late, dropped them or restarted meanwhile."""
        return [node.name for node in self.after.nodes if _loss_count(node) > _loss_count(self.before.node(node.name))]

    def falling_behind(self) -> list[str]:
        """Return the sources that have a notable lag, and no fewer items waiting than before."""
        behind = (node for node in self.after.nodes if is_behind(node))
        return [node.name for node in behind if (node.backlog or 0) >= (self.before.node(node.name).backlog or 0)]

    def bottlenecks(self) -> list[str]:
        """Return the node or exchange that slows the run down at the later moment; none if all nodes keep up."""
        after = self.after
        is_old_release = after.state == "running" and all(node.load is None for node in after.nodes)
        reported = after.bottleneck_node or after.bottleneck_edge
        name = self._bottleneck_of_old_release() if is_old_release and self.seconds > 0 else reported
        return [] if name is None else [name]

    def _bottleneck_of_old_release(self) -> str | None:
        """Find the bottleneck of a service with an older release, which reports no `load` of its nodes.

        Its own verdict misses nodes that block. So derive the shares of time from its counters of seconds, and apply
        the present engine's rule to them.
        """
        edges = [
            EdgeUse(
                name=edge.name,
                sender=edge.sender,
                receiver=edge.receiver,
                waited=self._share(edge.blocked_seconds - old.blocked_seconds),
                queued=min(old.queued, edge.queued),
                capacity=edge.capacity,
            )
            for old, edge in zip(self.before.edges, self.after.edges, strict=True)
        ]
        # Such a release counts a node as busy while even one of its concurrent calls runs, although it could take more.
        # So count a node's time only if items queue up for it.
        nodes_with_queue = {edge.receiver for edge in edges if edge.queued}
        nodes = []
        for old, node in zip(self.before.nodes, self.after.nodes, strict=True):
            has_work_waiting = node.role == "source" or node.name in nodes_with_queue
            load = self._share(node.run_seconds - old.run_seconds) if has_work_waiting else 0.0
            occupied = 1 - self._share(node.idle_seconds - old.idle_seconds) if has_work_waiting else 0.0
            nodes.append(NodeUse(node.name, slots=None, load=load, occupied=occupied))
        bottleneck = find_bottleneck(nodes, edges, loop_load=sum(node.load for node in nodes))
        return None if bottleneck is None else bottleneck.node

    def _share(self, seconds: float) -> float:
        """Return `seconds` as a share of the Trend's duration, at most 1."""
        return min(1.0, seconds / self.seconds)


class Over:
    """A condition for `Incident.over_when`, which calls it with one Status after another.

    Whenever the Statuses span at least `seconds`, it calls `condition` with that Trend, and begins the next one. If no
    item moves, it waits up to 15 s longer, because a Trend without items proves little. If the run is started again, a
    new Trend begins.

    Raises: ValueError if `seconds` is not a number above 0 and up to 60.
    """

    trend: Trend
    """The last Trend that was passed to `condition`."""

    def __init__(self, seconds: float, condition: Callable[[Trend], object]) -> None:
        check_watch_seconds(seconds)
        self._seconds = seconds
        self._condition = condition
        self._before: Status | None = None

    def __call__(self, status: Status) -> bool:
        """Take the next Status, and return whether it completes a Trend of which `condition` is true."""
        if self._before is None or self._before.started_at != status.started_at:
            self._before = status
        trend = Trend(self._before, status)
        has_moved = [*map(item_count, status.nodes)] != [*map(item_count, self._before.nodes)]
        needed_seconds = self._seconds if has_moved else self._seconds + _EXTRA_IDLE_SECONDS
        if status.ended_at is None and trend.seconds < needed_seconds:
            return False
        self.trend = trend
        self._before = status
        return bool(self._condition(trend))


def check_watch_seconds(seconds: object) -> None:
    """Raise ValueError unless this is a number above 0 and up to 60."""
    if not isinstance(seconds, int | float) or not 0 < seconds <= _MAX_WATCH_SECONDS:
        raise ValueError(f"watch_seconds must be above 0 and at most {_MAX_WATCH_SECONDS:g}, not {seconds!r}")


async def watch(incident: Incident, seconds: float) -> Trend:
    """Watch a run for at least `seconds`. Raises: UnreachableError; TimeoutError if it does not stay up."""
    over = Over(seconds, lambda _trend: True)
    await incident.answering()  # waits until the run can be reached
    await incident.until(f"the run has stayed up for {seconds:g} s", over)
    return over.trend


def _loss_count(node: NodeStatus) -> int:
    """Return the sum of a node's counters of losses and restarts. It matters only whether that grows."""
    return node.late + (node.partly_late or 0) + node.dropped + node.restarts
