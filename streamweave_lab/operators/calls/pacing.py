"""Pacing: keeps all limits of one running Call, which are its own rate and each `Rate` that it was given."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from threading import Lock
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary, WeakValueDictionary

from streamweave_lab.helpers.clock import TICK, Clock
from streamweave_lab.helpers.durations import rate_text
from streamweave_lab.operators.calls.call import Call
from streamweave_lab.operators.calls.pace import CallPace
from streamweave_lab.operators.calls.rate import Rate

Costs = tuple[float, ...]
"""The cost of one item under each Rate of its node."""

_SMOOTHING = 0.2
_SHARED: WeakValueDictionary[tuple[bytes, int], CallPace] = WeakValueDictionary()
"""The pace of each Rate that is in use, by its identity and the id of the clock."""
_NEWEST: WeakKeyDictionary[Rate, CallPace] = WeakKeyDictionary()
"""Keeps a pace alive between runs, so that the next one knows what was spent."""
_LOCK = Lock()
"""Runs that share a Rate may be in different threads."""


class _Limit(NamedTuple):
    pace: CallPace
    text: str
    column: int | None = None
    """Its place in `Costs`; None if it counts calls."""

    def cost(self, costs: Sequence[Costs]) -> float:
        return 1 if self.column is None else sum(each[self.column] for each in costs)


class Pacing:
    """The limits of one node. A call begins when all of them allow it."""

    def __init__(self, clock: Clock, node: Call[Any, Any], earlier: Pacing | None = None) -> None:
        self._rates = node._shared_rates
        self._limits = [_shared_limit(clock, rate, column) for column, rate in enumerate(self._rates)]
        self._claimant: object = earlier._claimant if earlier else object()
        self._own: CallPace | None = CallPace(clock, node.rate, node._placement) if node.rate else None
        if self._own is not None:
            self._limits.append(_Limit(self._own, rate_text(node.rate or 0)))
            if earlier is not None and earlier._own is not None:
                self._own.continue_after(earlier._own)
        self._tightest = self._limits[0]
        self._shortest = max([TICK, *(each.pace.interval for each in self._limits if each.column is None)])
        self.interval = self._shortest
        """The usual seconds from one call to the next."""
        self._calls = 0

    @property
    def text(self) -> str:
        """The limit for which the node has last waited, such as "300/min"."""
        return self._tightest.text

    def is_reached(self, now: float) -> bool:
        """Return whether the last calls have used nearly all of that limit. Any thread may call this."""
        return self._tightest.pace.is_reached(now)

    def costs_of(self, item: Any) -> Costs:
        """Return what an item costs. Raises: ValueError if no call can take it, and the errors of the user's code."""
        return tuple(rate._cost_of(item) for rate in self._rates)

    def admit(self, now: float, costs: Sequence[Costs], least: int) -> tuple[int, float]:
        """Count a call for the first items of a batch, as many as fit and at least `least`.

        Returns: their number and `now`; or 0 and the time at which to ask again.
        """
        with _LOCK:
            first = costs[:least]
            dues = [limit.pace.due(now, limit.cost(first), self._claimant) for limit in self._limits]
            if (due := max(dues)) > now + TICK:
                self._tightest = limit = self._limits[dues.index(due)]
                limit.pace.claims[self._claimant] = due + limit.cost(first) * limit.pace.interval
                return 0, due
            costs = costs[: max(least, self._most_that_fit(now + TICK, costs))]
            for limit in self._limits:
                limit.pace.claims.pop(self._claimant, None)
                limit.pace.note_call(now, limit.cost(costs))
        if self._rates:
            self._calls += 1
            seconds = max(self._shortest, *(limit.cost(costs) * limit.pace.interval for limit in self._limits))
            self.interval += (seconds - self.interval) * max(_SMOOTHING, 1 / self._calls)
        return len(costs), now

    def _most_that_fit(self, now: float, costs: Sequence[Costs]) -> int:
        most = len(costs)
        for pace, _, column in self._limits:
            if column is not None and most > 1:
                room = pace.room(now)
                most = min(most, sum(total <= room for total in accumulate(each[column] for each in costs)))
        return most

    def close(self) -> None:
        """Give up this node's place in the queue of each limit."""
        with _LOCK:
            for limit in self._limits:
                limit.pace.claims.pop(self._claimant, None)


def pacing_of(clock: Clock, node: Call[Any, Any], earlier: Pacing | None = None) -> Pacing | None:
    """Return the Pacing for a node's present limits; None if it has none."""
    return Pacing(clock, node, earlier) if node.rate or node._shared_rates else None


def _shared_limit(clock: Clock, rate: Rate, column: int) -> _Limit:
    has_cost = rate._cost is not None
    new = CallPace(clock, rate._amount / rate._period, period=rate._period if has_cost else None)
    with _LOCK:
        pace = _NEWEST[rate] = _SHARED.setdefault((rate._identity, id(clock)), new)
    return _Limit(pace, rate._text, column if has_cost else None)
