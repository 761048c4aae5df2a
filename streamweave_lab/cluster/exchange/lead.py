"""Lead: how far the splits (files, partitions) of one shard may run ahead.

Items that are ahead of other shards wait in open windows. Flow control counts them as read, but a drain must still send
their results, and a few items can open many windows. So if the nodes after the windows are slow, all shards read only
up to a *horizon*: the event time that those nodes will soon have reached.
"""

from __future__ import annotations

from collections import defaultdict, deque
from math import inf

from streamweave_lab.cluster.exchange.flow import Results
from streamweave_lab.cluster.exchange.outgoing import Outgoing

_AHEAD_SECONDS = 1.0
"""The work for the later nodes between a reported frontier and the horizon. Half is done when the report comes."""
_FEWEST_RESULTS = 2
"""With more than one, the horizon moves ever faster through a period that gives no results."""
_PAST_THE_END = 0.02
"""The horizon is this share of a step past the end of a window. That closes it, and opens the next for few keys."""
_STUCK_SECONDS = 30.0
"""The longest wait for a frontier whose node still has input."""
_STALE_SECONDS = 5.0
"""An older report limits nothing, because the shards must go on without their coordinator."""


class _Horizon:
    """Turns the coordinator's reports about one node with windows into a limit in event time."""

    def __init__(self) -> None:
        self._newest: Results | None = None
        self._seen_at = self._advanced_at = 0.0
        self._advances: deque[Results] = deque(maxlen=8)
        """The last reports in which the frontier had moved."""

    def of(self, results: Results, slowest: float, now: float, lag: float) -> float:
        """Return the event time up to which items may be sent. The arguments are as for `Lead.limits`."""
        advances = self._advances
        if results is not self._newest:
            self._newest, self._seen_at = results, now
            if results.frontier > (advances[-1].frontier if advances else -inf):
                advances.append(results)
                self._advanced_at = now
        if now > self._seen_at + _STALE_SECONDS:
            return inf
        if not advances:
            return slowest + lag + results.step
        first, last = advances[0], advances[-1]
        event_seconds_each = (last.frontier - first.frontier) / max(1, last.sent - first.sent)
        count = max(results.rate * (_AHEAD_SECONDS + now - self._seen_at), _FEWEST_RESULTS)
        reach = last.frontier + max(results.step, event_seconds_each * count)
        horizon = (reach // results.step + _PAST_THE_END) * results.step + lag
        if now > self._advanced_at + (_STUCK_SECONDS if results.has_input else _AHEAD_SECONDS):
            return max(horizon, slowest + lag + results.step)  # a node in between may hold the watermark back
        return horizon


class Lead:
    """The limits of one source on one shard. `edges` names the edges after the source."""

    def __init__(self, outgoing: Outgoing, edges: list[str]) -> None:
        self._outgoing = outgoing
        self._edges = edges
        self._horizons: dict[str, _Horizon] = defaultdict(_Horizon)

    def limits(self, slowest: float, now: float, lag: float) -> tuple[float, float]:
        """Return how many items may be ahead of the slowest other shard, which is at `slowest`; and the horizon."""
        items = horizon = inf
        for edge in self._edges:
            items = min(items, self._outgoing.leads.get(edge, inf))
            if (credit := self._outgoing.credits().get(edge)) and credit.results:
                horizon = min(horizon, self._horizons[edge].of(credit.results, slowest, now, lag))
        return items, horizon
