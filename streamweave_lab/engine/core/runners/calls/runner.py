"""CallRunner: runs a Call. It adds batches, a rate and further attempts to the runner of a MapAsync.

Each item keeps its place in `slots` until its result leaves, so nothing changes the order. But the workers do not get
these slots. An item first waits in `_queued`, until `_begin_calls` puts it into an `_Attempt` for a free worker. The
items of a failed attempt wait in `_resting`, and take up no worker meanwhile.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from heapq import heappop, heappush
from itertools import count, islice, zip_longest
from math import ceil, inf
from typing import Any

from streamweave_lab.config.tuning import Arguments
from streamweave_lab.engine.core.interfaces import ScheduledCall, Turns
from streamweave_lab.engine.core.runners.async_node import _AsyncSlot
from streamweave_lab.engine.core.runners.calls.caller import Caller, wait_asked_by
from streamweave_lab.engine.core.runners.calls.overtaking import OvertakingRunner
from streamweave_lab.engine.starting.virtual_time import really_sleep_during, really_wait
from streamweave_lab.errors import SetAsideError, user_failure
from streamweave_lab.helpers.clock import TICK
from streamweave_lab.helpers.showing import duration
from streamweave_lab.operators.calls.call import Call
from streamweave_lab.operators.calls.pacing import Costs, Pacing, pacing_of
from streamweave_lab.operators.deep_copies.originals import is_mutable
from streamweave_lab.status.incidents.hangs import CallsIn

_MOST_AHEAD = 1000
"""So many further items may be in the node, so that calls go on while the first item is slow or waits for a retry."""
_MOST_FOR_A_BARRIER = 100_000
"""A stuck node takes in so many items beyond that, to get at a barrier that will save them."""
_READY_SECONDS = 0.25
"""Under a rate, the items for so long are kept ready."""
_LAST_CALLS = 10
_LATELY_SECONDS = 2.0
"""The time by which the bottleneck is judged."""
_LONG_WAIT_SECONDS = 5.0
"""A checkpoint does not wait for an attempt that is further away."""


class _Attempt(_AsyncSlot):
    """One call for the items of some slots. Its `item` and its `result` are lists."""

    __slots__ = ("members", "number")

    def __init__(self, members: list[_AsyncSlot], number: int) -> None:
        super().__init__([slot.item for slot in members], members[0].time)
        self.members = members
        self.number = number

    def suspects(self) -> list[Any]:
        return list(self.item)

    def record_items(self) -> None:
        """Record the items, because the call is about to begin."""
        for slot in self.members:
            slot.record_items()


class CallRunner(OvertakingRunner):
    """Begins a call whenever a worker is free, its items are ready, and the rate and the server allow it."""

    node: Call[Any, Any]

    def __init__(self, core: Turns, index: int, node: Call[Any, Any]) -> None:
        super().__init__(core, index, node)
        self.caller = Caller(node)
        self._queued: deque[_AsyncSlot] = deque()
        self._begun: dict[_Attempt, None] = {}
        """The attempts that the workers have, the oldest first."""
        really_sleep_during(self._begun)
        self._resting: list[tuple[float, int, _Attempt]] = []
        """A heap of further attempts, each after its time and a serial number."""
        self._unfinished = 0
        self._may_repeat = node._attempts > 1 or node._splits_batches
        self._keeps_originals = self._may_repeat
        self._pace: Pacing | None = None
        self._costs: dict[_AsyncSlot, Costs] = {}
        self._serial = count()
        self._longest_announced = 0.0
        self._away_until = -inf
        """The time that a server's Retry-After has named."""
        self._slow_start_calls = inf
        """The most calls at once. After a Retry-After it begins at 1, or the same burst would be refused again."""
        self._last_retry = -inf
        self._waits_long = False
        self._call_seconds = 0.0
        """About how long the last calls took."""
        self._full_at = self._paced_until = -inf
        """When all workers last had a call, and when a free one last waited for the rate."""
        self._batch_due: float | None = None
        """When the queued items leave, although they do not fill a batch."""
        self._timer: ScheduledCall | None = None
        self.tuned({"rate": node.rate})

    # What the engine asks

    @property
    def unfinished(self) -> int:
        """Items that have neither a result nor their last error."""
        return self._unfinished

    @property
    def done(self) -> int:
        """Items that have a result or their last error. The base class would count attempts."""
        return max(0, self.items_in["in"] - self.taken_earlier - self._unfinished)

    @property
    def slots_used(self) -> int:
        """How many workers have a call."""
        return min(len(self._begun), self.slot_count)

    @property
    def _slots_occupied(self) -> int:
        # Waiting counts as work, so that admission and the time for a drain go by the speed that the node really has.
        is_waiting = len(self._queued) > 0 and (self._pace is not None or self.core.clock.now() < self._away_until)
        return self.slot_count if is_waiting and self._batch_due is None else self.slots_used

    def items_to_fill(self, slots: int) -> int:
        """Return how many items keep so many workers as busy as the rate allows."""
        if self._pace is not None:
            slots = min(slots, len(self._begun) + ceil(_READY_SECONDS / self._pace.interval))
        return slots * self.items_in_a_call

    def needs_for(self, port: str, items: float, gain: float) -> float:
        """Return how many items the node must take to send `items`, in whole batches."""
        size = self.items_in_a_call
        return ceil(items / gain / size) * size if size > 1 and 0 < items < inf else items / gain

    @property
    def most_held(self) -> int:
        """The most items that may be in `slots`."""
        return self._reach + _MOST_FOR_A_BARRIER

    @property
    def _reach(self) -> int:
        """How many items get calls, counted from the first one that has not left."""
        return self.bound * self.items_in_a_call + _MOST_AHEAD

    @property
    def _is_held_up_by_retry(self) -> bool:
        return bool(self._resting) and len(self.slots) - self._free_marks - len(self._queued) >= _MOST_AHEAD

    @property
    def is_stuck(self) -> bool:
        """Whether an item must wait long, or a retry holds up a suspend or many results."""
        return self._waits_long or self._is_held_up_by_retry or bool(self._resting and self.core.suspension)

    def room(self) -> int:
        """Return how many more items may be taken in. A stuck node takes more, to get at a barrier behind them."""
        room = self._reach - len(self.slots) + self._free_marks
        if not self._expects_barrier:
            room = min(room, (self.bound - len(self._begun)) * self.items_in_a_call - len(self._queued))
        elif room <= 0 and self._is_barrier_urgent:
            room = min(_MOST_AHEAD, room + _MOST_FOR_A_BARRIER)
        return max(0, room)

    @property
    def _is_barrier_urgent(self) -> bool:
        """Whether the barrier that is coming suspends the run, or is a checkpoint that can save many new results."""
        if self.core.suspension is not None:
            return True
        is_checkpoint_coming = self.core.awaited.snapshot and self._before_checkpoint is None
        is_far_behind = self._is_held_up_by_retry or self._passed < self._end_of_restored
        return is_checkpoint_coming and is_far_behind and self.done > self._done_when_overtaken

    def limited_by(self, now: float) -> str | None:
        """Return what keeps the node from making more calls, if it is not its slots. From any thread."""
        if self.is_cancelled:
            return None
        if now < self._away_until:
            return f"it waits {duration(ceil(self._away_until - now))} for its server's Retry-After"
        if 2 * len(self._resting) * self.items_in_a_call > self._unfinished:
            return "it waits to try failed calls again"
        has_only_waited_for_rate = self._full_at < now - _LATELY_SECONDS < self._paced_until
        if (pace := self._pace) is not None and (has_only_waited_for_rate or pace.is_reached(now)):
            return f"its rate of {pace.text} is the limit"
        return None

    def items_by_stage(self) -> dict[str, list[Any]]:
        """Return the items in the node, by what they wait for."""
        return {
            "in a call": [item for attempt in self._begun for item in attempt.item],
            "waiting for a call": [slot.item for slot in self._queued],
            "waiting for another attempt": [item for *_, attempt in self._resting for item in attempt.item],
            "done, and waiting to leave": [slot.item for slot in self.slots if slot.done and slot.mark is None],
        }

    def originals(self) -> dict[int, Any]:
        """Also return the items that no call has had yet."""
        return {id(slot.item): slot.item for slot in self._queued} | super().originals()

    def tuned(self, changes: Arguments) -> None:
        """Follow the node's new arguments, from the next call on."""
        super().tuned(changes)
        node = self.node
        self.items_in_a_call = node.batch or 1
        self.highest_rate = (node.rate or inf) * self.items_in_a_call
        if "rate" in changes:
            self._pace = pacing_of(self.core.clock, node, self._pace)
        self._begin_calls()

    def wake(self) -> None:
        """Go on after a pause."""
        super().wake()
        self._begin_calls()

    def cancel(self) -> None:
        """End the workers, their threads and the timer."""
        super().cancel()
        self.caller.close()
        if self._pace is not None:
            self._pace.close()
        self._cancel_timer()
        self._unfinished = 0

    # Beginning calls

    def _give_to_workers(self, slots: list[_AsyncSlot]) -> None:
        slots = self._without_kept_results(slots)
        if self._pace is not None and self.node._shared_rates:
            slots = [slot for slot in slots if self._note_costs(self._pace, slot)]
        self._queued.extend(slots)
        self._unfinished += len(slots)
        self._begin_calls()

    def _note_costs(self, pace: Pacing, slot: _AsyncSlot) -> bool:
        """Note what an item costs, or refuse it. Return whether it gets a call."""
        try:
            self._costs[slot] = pace.costs_of(slot.item)
        except user_failure() as error:
            slot.error = error
            slot.done = True
        return not slot.done

    def _append_mark(self, slot: _AsyncSlot) -> None:
        super()._append_mark(slot)
        if self._waits_for_barrier:  # no further item will fill the batch
            self._begin_calls()

    def _begin_calls(self) -> None:
        """Give the free workers the attempts that are due, and set the timer for the next one."""
        self._cancel_timer()
        core = self.core
        self._waits_long = self._seconds_to_wait(core.clock.now()) > _LONG_WAIT_SECONDS
        self._keeps_originals |= self._waits_long
        while (self._queued or self._resting) and len(self._begun) < min(self.slot_count, self._slow_start_calls):
            if core.paused or core.halted or self.is_cancelled:
                return
            now = core.clock.now()
            if core.suspension is not None and self._overtaking() is core.suspension:
                return
            retry_due = self._resting[0][0] if self._resting else inf
            due = max(min(retry_due, self._queued_due(now)), self._away_until)
            if due > now + TICK:
                self._timer = core.host.call_at(due, self._on_timer) if due < inf else None
                return
            retry = self._resting[0][2] if retry_due <= now + TICK else None
            size = self.items_in_a_call if self._pace is None else self._admitted(self._pace, retry, now)
            if not size:
                return
            attempt = heappop(self._resting)[2] if retry else self._first_attempt(size)
            is_noted = retry is None and self._note_items(attempt.members)
            if is_noted and not self._keeps_originals:  # otherwise the base class records them
                attempt.record_items()
            self._begun[attempt] = None
            super()._give_to_workers([attempt])

    def _admitted(self, pace: Pacing, retry: _Attempt | None, now: float) -> int:
        """Return how many items the limits allow in the next call. If that is 0, set the timer for it."""
        slots = retry.members if retry else islice(self._queued, self.items_in_a_call)
        costs = [self._costs.get(slot, ()) for slot in slots]
        size, due = pace.admit(now, costs, least=len(costs) if retry else 1)
        really_wait(max(due - now, pace.interval) + _READY_SECONDS)
        if not size:
            self._paced_until = due
            self._waits_long |= due - now > _LONG_WAIT_SECONDS  # `_seconds_to_wait` knows only the usual interval
            self._timer = self.core.host.call_at(due, self._on_timer)
        elif self.node._shared_rates:
            self.highest_rate = self.items_in_a_call / pace.interval
        return size

    def _seconds_to_wait(self, now: float) -> float:
        """Return the longest wait that a Retry-After, a retry, the rate or the calls ahead now cause for an item."""
        seconds = max(self._away_until, self._last_retry) - now
        if not self._queued:
            return seconds
        items = len(self._queued)
        for channel in self.ins:
            items += channel.queued
        interval = max(self._call_seconds / self.slot_count, self._pace.interval if self._pace else 0.0)
        return max(seconds, self._paced_until - now, items / self.items_in_a_call * interval)

    def _queued_due(self, now: float) -> float:
        """Return when the queued items are ready for a call. Their wait for more begins when a worker is free."""
        if not self._queued or self._is_beyond_reach:
            return inf
        if len(self._queued) >= self.items_in_a_call or self._waits_for_barrier:
            self._batch_due = None
            return now
        if self._batch_due is None:
            self._batch_due = now + self.node._wait
        return self._batch_due

    @property
    def _is_beyond_reach(self) -> bool:
        """Whether the next item was taken in only for a barrier, and must wait until earlier results have left."""
        if len(self.slots) <= _MOST_AHEAD or not self._queued:
            return False
        return self._queued[0].position - self._passed >= self._reach

    def _send_results(self) -> None:
        was_beyond_reach = self._is_beyond_reach
        super()._send_results()
        if was_beyond_reach and not self.finished:
            self._begin_calls()

    def _first_attempt(self, most: int) -> _Attempt:
        self._batch_due = None
        size = min(len(self._queued), most)
        return _Attempt([self._queued.popleft() for _ in range(size)], 1)

    def _on_timer(self) -> None:
        self._begin_calls()
        self.core.mark_changed(self.bit)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    # The calls of the workers

    def _function(self) -> Callable[[Any], Awaitable[Any]]:
        return self.caller.attempt

    def _calls_under_way(self) -> Iterable[_Attempt]:
        return (attempt for attempt in list(self._begun) if attempt.worker is not None)

    def calls_in(self, call: Any) -> CallsIn:
        """Return where a call under way runs. A plain function may have returned a coroutine."""
        return "threads" if call.worker in self.caller.blocked else "coroutines"

    def _end_call(self, attempt: Any) -> None:
        now = self.core.clock.now()
        if len(self._begun) >= self.slot_count and self._pace is not None:
            self._full_at = now
        del self._begun[attempt]
        self._call_seconds += (now - attempt.began - self._call_seconds) / min(self._calls_done + 1, _LAST_CALLS)
        if now + TICK >= self._away_until:
            self._slow_start_calls += 1
        is_set_aside = isinstance(attempt.error, SetAsideError)
        if is_set_aside:  # the call may go on, and must not change the items that have left
            for slot in attempt.members:
                if slot.original is None:
                    slot.record_items()
        if attempt.error is not None and (self._may_repeat or is_set_aside):
            self._undo_changes(attempt)
        if attempt.error is None or not self._try_later(attempt):
            self._unfinished -= len(attempt.members)
            for slot, result in zip_longest(attempt.members, attempt.result or ()):
                slot.result = result
                slot.error = attempt.error
                slot.done = True
                self._costs.pop(slot, None)
            if self._noted_items:
                self._note_outcomes(attempt.members)
        self._begin_calls()
        super()._end_call(attempt)

    def _undo_changes(self, failed: _Attempt) -> None:
        for slot in failed.members:
            if slot.original is not None:
                slot.item = self.node._item_again(slot.original, is_in_use=failed.is_timed_out)

    def _has_unrecorded_calls(self) -> bool:
        members = (slot for attempt in self._begun for slot in attempt.members)
        return any(slot.original is None and is_mutable(slot.item) for slot in members)

    def _try_later(self, failed: Any) -> bool:
        """Obey the Retry-After of a failed attempt. Return whether its items get another one."""
        now = self.core.clock.now()
        asked = wait_asked_by(failed.error)
        really_wait(asked)
        if asked > _LONG_WAIT_SECONDS:
            self._announce_wait(asked, now)
        if asked:
            self._away_until = max(self._away_until, now + asked)
            self._slow_start_calls = 1
        further = self.node._further_attempts(failed.error, failed.number, failed.members, asked)
        for members, number, wait in further:
            really_wait(wait)
            self._last_retry = max(self._last_retry, now + wait)
            heappush(self._resting, (now + wait, next(self._serial), _Attempt(members, number)))
        return bool(further)

    def _announce_wait(self, asked: float, now: float) -> None:
        """Report a long Retry-After. Scripts and cells print only the first one, and those that are much longer."""
        message = f"{self.node.name} makes no call for {duration(asked)}, as its server's Retry-After asks"
        if asked > 2 * self._longest_announced:
            self._longest_announced = asked
            self.tell("call.waiting", f"{message}; to stay within the server's limit, state it in rate=", "warning")
        elif now >= self._away_until:
            self.tell("node.retrying", message, "warning")
