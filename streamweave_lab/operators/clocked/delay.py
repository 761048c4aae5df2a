"""The base classes of steps whose items wait for the clock, and Delay, the simplest of these steps.

`WaitingStep`, which the step `Batches` uses too, bounds the number of waiting items, and holds back the frontier: the
event time that later nodes take as complete must not pass that of a waiting item.

`PostponingStep` (for Delay and Retry) adds a heap of items by the time of day (wall time, not event time) at which they
are due. It sets an alarm for the first; the engine then calls `woken`, which passes each due item to the subclass's
`_release`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from heapq import heappop, heappush
from operator import itemgetter
from typing import Any

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Facts, StateFacts
from streamweave_lab.graph.items.moments import Stay
from streamweave_lab.graph.items.stopping import stopper_of, with_times
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import I_contra, O_co, T
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.operators.clocked.earliest_time import EarliestTime
from streamweave_lab.operators.clocked.timers import Alarm
from streamweave_lab.operators.combining.holding import check_at_least_one, do_in_turns
from streamweave_lab.operators.keyed.dealing import Deal, Divisible


class WaitingStep(Step[I_contra, O_co]):
    """A step whose items wait for the clock. They hold the frontier back. Once `hold` wait, the sender waits too."""

    choosy = True  # the engine asks `accepts` before each batch
    _list_size: int | None = None
    """After how many input items a result is complete; None if that varies. The engine plans with it."""
    _stay: Stay | None = None
    """When the present item was read, and when it came. The engine sets this for each batch, to measure latency."""

    def __init__(self, name: str, hold: int, *, timeout: Duration | None = None) -> None:
        super().__init__(name, timeout=timeout)
        check_at_least_one(self, "hold", hold)
        self._hold = hold

    def opened(self) -> None:
        """Start without items."""
        self._alarm = Alarm(self)
        self._earliest = EarliestTime()
        self._stays: dict[Any, Stay | None] = {}
        """Those of the waiting items or lists."""
        self._leaving: list[Stay | None] = []
        """The stay of each item in `_emitted`. The engine reads them when it sends the items."""
        self.holds = 0  # the number of waiting items, which the engine reports

    def accepts(self, port: str) -> bool:
        """Return whether fewer than `hold` items wait."""
        return self.holds < self._hold

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier, or the earliest event time of a waiting item if that is before it."""
        return min(frontier, self._earliest.time)

    def _put_out(self, item: Any, time: float | None) -> None:
        """Send an item with exactly this event time. `emit` would give the frontier to an item that has none."""
        # `_emitted` is the buffer that the engine sends as a batch, and a batch has event times for all of its items or
        # for none.
        if self._emitted:
            _, buffered_times = self._emitted["out"]
            if (buffered_times[-1] is None) != (time is None):
                self.flush()
        items, times = self._emitted.setdefault("out", ([], []))
        if not items:
            self._leaving = []
        self._leaving.append(self._stay)
        items.append(item)
        times.append(time)


class PostponingStep(WaitingStep[I_contra, O_co], Divisible):
    """A step that keeps each waiting item until the time of day at which that item is due."""

    _longest: float
    """The most seconds that an item waits at a time."""

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._waiting: list[tuple[float, int, Any, float | None, int]] = []
        """A heap of (time of day when due, serial number, item, event time, attempts made so far)."""
        self._number = 0
        """The last serial number. It keeps items that are due at the same time in their order."""

    def woken(self, now: float) -> None:
        """Process the items that are due."""
        due_until = self._alarm.woken(now)  # as a time of day
        do_in_turns(self, self._releasing(due_until))

    def finished(self) -> None:
        """Process the items that are left. A run leaves none, because it waits until they are due."""
        do_in_turns(self, self._releasing(math.inf))

    def snapshot(self) -> Any:
        """Return the waiting items, and when each is due."""
        return self._waiting.copy()

    def restore(self, state: Any) -> None:
        """Continue with these items. Those that have become due meanwhile are processed soon."""
        latest = self._alarm.now() + self._longest  # the clock may have been set back
        for due, _, item, time, attempts in sorted(state):
            self._postpone(min(due, latest), item, time, attempts)
        self._set_alarm()

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute the waiting items among shards (copies of the graph), with new serial numbers.

        `states` are the snapshots of the old shards; the result has one for each new shard. The node has no keys, so
        the item itself decides on its shard.
        """
        entries = [entry for state in states for entry in state]
        entries.sort(key=itemgetter(0, 1))
        renumbered = [(due, number, *rest) for number, (due, _, *rest) in enumerate(entries)]
        return deal.lists([renumbered], key_of=itemgetter(2))

    def _release(self, item: Any, time: float | None, attempts: int) -> None:
        """Process an item that is due."""
        raise NotImplementedError

    def _postpone(self, due: float, item: Any, time: float | None, attempts: int = 0) -> None:
        """Keep an item until the time of day `due`. The caller sets the alarm."""
        self._number += 1
        self._stays[self._number] = self._stay
        heappush(self._waiting, (due, self._number, item, time, attempts))
        self._earliest.add(time)
        self.holds += 1

    def _take_due(self, until: float) -> Iterator[tuple[Any, float | None, int]]:
        """Remove the items that are due by `until`, one by one. Yield each with its event time and its attempts."""
        while self._waiting and self._waiting[0][0] <= until:
            _, number, item, time, attempts = heappop(self._waiting)
            self._stay = self._stays.pop(number)
            self._earliest.remove(time)
            self.holds -= 1
            yield item, time, attempts

    def _releasing(self, until: float) -> Iterator[None]:
        """Release the items that are due by `until`. Yield after each, so that other nodes get a turn."""
        stopper = stopper_of(self)
        for item, time, attempts in self._take_due(until):
            self.holds += 1  # if the item makes the run fail, it must still count as held, or its loss goes unreported
            self._release(item, time, attempts)
            self.holds -= 1
            if stopper.has_stopped:
                return
            yield
        self._set_alarm()

    def _set_alarm(self) -> None:
        if self._waiting:
            self._alarm.set(self._waiting[0][0])


class Delay(PostponingStep[T, T]):
    """Sends each item `seconds` after it arrived, in the same order and with the same event time.

        sw.Delay("later", seconds=30)  # 1, 2, 3 → 1, 2, 3

    The seconds are of the run's clock. Waiting items hold the frontier back, and checkpoints save them. The end of the
    input and a drain wait until they are due. Once `hold` items wait, the sender waits. The batch that reaches this
    limit is still accepted as a whole, and at a checkpoint so are the items on their way.

    Raises: GraphError if `seconds` or `hold` is out of range.
    """

    spread = "anywhere"  # in a cluster, any shard may take any item
    _last_due = 0.0
    """The time of day at which the last waiting item is due. The heap knows only the first."""

    def __init__(self, name: str, seconds: Duration, *, hold: int = 100_000) -> None:
        super().__init__(name, hold)
        self._longest = seconds_above_zero(self, "seconds", seconds)  # every item waits this long

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(),
            sends="items",
            multiplies=False,
            depends_on_order=False,
            lineage="kept items",
            waits_for="clock",
            postpones=True,
            sends_held=True,
            seconds_left=self._seconds_left,
            state=StateFacts(lambda: self.holds, "item"),
        )

    def on_batch(self, port: str, batch: Batch) -> None:
        """Keep the items until they are due."""
        due = self._alarm.now() + self._longest
        for item, time in with_times(self, batch.items, batch.times):
            self._postpone(due, item, time)
        self._last_due = due
        self._set_alarm()

    def restore(self, state: Any) -> None:
        """Continue with these items. Those that have become due meanwhile are sent soon."""
        super().restore(state)
        self._last_due = max((due for due, *_ in self._waiting), default=0.0)

    def _seconds_left(self) -> float:
        """Return the seconds until the last item is due; all of `seconds` if none waits. Any thread may call this."""
        if not self.holds:
            return self._longest
        return max(0.0, self._last_due - self._alarm.now())

    def _release(self, item: Any, time: float | None, attempts: int) -> None:
        self._put_out(item, time)
