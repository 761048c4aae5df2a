"""LongWork: spread work of a node that is too long for one turn over several, so that the event loop stays responsive.

A turn is one call of a node by the scheduler, and should take about a millisecond. A hook with much to do, such as
closing a million windows, passes a generator to `do_in_turns`. Each `next` of it does one small increment. What does
not fit into the turn is queued, and so is everything that must come after it: items that the hook sends later,
watermarks and barriers.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Iterator
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.batch_size import LARGEST_BATCH, TURN_SECONDS
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.base import RunnerBase


_FIRST_GROUP = 8
"""A *group* is the increments between two checks of the clock. The first group has so many."""
_LARGEST_GROUP = 64
"""The limit for a group, because an increment may take far longer than those before."""

Increments = Iterator[object]
"""Does one small increment of work for each `next`. The values mean nothing."""


class LongWork:
    """The queue of what one node still has to do before it takes anything else: generators of work, and plain calls.

    Until all of it is done the node gets no items, watermarks, barriers or timers. So no checkpoint has half-done
    work, and a watermark that the work caused never overtakes its results. The object is false while it is empty.

    The trial of an edited graph does take a snapshot between two increments, so `restore` must accept such a one.
    """

    def __init__(self, runner: RunnerBase) -> None:
        self._runner = runner
        self._queue: deque[Increments | Callable[[], object]] = deque()
        self._group_size = _FIRST_GROUP
        """How many increments to do before the next check of the clock."""
        self._is_running = False
        """Whether an increment is running now."""
        self._is_for_mark = False
        """Whether the work was begun for a watermark or a barrier."""

    def __bool__(self) -> bool:
        return bool(self._queue)

    def begin(self, work: Increments) -> None:
        """Do as much of `work` as fits into this turn, and the rest in the next turns."""
        runner = self._runner
        # Nested work is done at once, and so is that of async nodes and of sources, which get no turns for it.
        if self._is_running or runner.node.awaits or not runner.ins:
            deque(work, maxlen=0)  # exhausts the iterator
            return
        self._group_size = _FIRST_GROUP  # these increments may take longer than those before
        if not self._queue and self._do(work):
            return
        self._queue.append(work)
        self._is_for_mark = runner.marking
        runner.wakeup_due = True
        # The hook that began the work may send more after it. That must not arrive first.
        runner.defers_sends = True

    def then(self, call: Callable[..., object], *args: object) -> None:
        """Call `call` when everything that was begun so far is done."""
        self._queue.append(partial(call, *args))

    def resume(self) -> None:
        """Use one turn of the node to work off the queue. Call this only if it is not empty."""
        runner = self._runner
        runner.marking = self._is_for_mark  # a failure now counts as one in the hook that began the work
        while self._queue:
            runner.defers_sends = False  # also after a call that has begun work, whose results must not wait for marks
            step = self._queue[0]
            if not isinstance(step, Iterator):
                self._call(step)
            elif self._do(step):
                self._queue.popleft()
            else:
                break
        runner.marking = False

    def finish(self, seconds: float) -> None:
        """Work off the queue at once, because the run has halted. Raises: TimeoutError after `seconds`."""
        runner = self._runner
        until = SYSTEM_CLOCK.now() + seconds
        self._is_running = True
        while self._queue:
            runner.defers_sends = False
            step = self._queue[0]
            if isinstance(step, Iterator):
                if any(SYSTEM_CLOCK.now() > until for _ in step):
                    raise TimeoutError(f"{runner.node.name} is still sending the results of an item")
                self._queue.popleft()
            else:
                self._call(step)
            runner.node.flush()
        self._is_running = False

    def drop(self) -> None:
        """Drop the work but not the calls: a watermark or barrier that waited still has to pass."""
        dropped = [step for step in self._queue if isinstance(step, Iterator)]
        self._queue = deque(step for step in self._queue if not isinstance(step, Iterator))
        if not self._queue:  # no turn will call `resume`, so deferred sends would wait for ever
            self._runner.defers_sends = False
        if not self._is_running:  # else the work itself has called this, and a running generator cannot be closed
            for work in dropped:
                if isinstance(work, Generator):
                    work.close()

    def _call(self, step: Callable[[], object]) -> None:
        """Remove `step` from the front of the queue, and call it. Work that it begins goes before the rest."""
        _, *later = self._queue
        self._queue = deque()
        try:
            step()
        finally:
            self._queue.extend(later)

    def _do(self, work: Increments) -> bool:
        """Do increments until the turn's time is over or an output is full. Return whether `work` is done."""
        runner, core = self._runner, self._runner.core
        now = core.clock.now()
        until = now + TURN_SECONDS
        room = self._room()
        self._is_running = True
        try:
            while not core.halted:
                n = min(self._group_size, room)
                if len(list(islice(work, n))) < n:  # does up to n increments
                    return True
                room -= n
                began, now = now, core.clock.now()
                self._adapt(n, now - began)
                if not room:  # if every increment sent an item, an output is full now
                    runner.node.flush()  # moves the items that the node has emitted into its output channels
                    room = self._room()
                # A node that is about to be restarted finishes first, so that its results are complete.
                if (now >= until or not runner.has_room()) and not self._is_failing():
                    return False
            return False
        finally:
            self._is_running = False
            runner.node.flush()

    def _adapt(self, n: int, seconds: float) -> None:
        """Size the next group, after `n` increments took `seconds`. A group should take a quarter of the turn."""
        fits = int(TURN_SECONDS / 4 * n / seconds) if seconds > 0 else _LARGEST_GROUP
        self._group_size = max(1, min(_LARGEST_GROUP, fits, 2 * self._group_size))

    def _room(self) -> int:
        """Return for how many items every output has room; at least 1, because a failing node needs no room."""
        return max(1, min((c.capacity - c.queued for c in self._runner.out_channels), default=LARGEST_BATCH))

    def _is_failing(self) -> bool:
        """Return whether the node has failed in this turn, and waits for supervision to decide."""
        return any(failing is self._runner for failing, *_ in self._runner.core.failing)
