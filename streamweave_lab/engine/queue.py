"""Queue: the source that a cell, a widget or a web application feeds, and the runner that drives it in a run.

Each run works on its own copy of a node. All copies of a Queue share one Inbox, which is thread-safe and has a *lane*
of waiting items for each run. `put` adds to the newest lane, and a run's copy polls its own lane.

A *barrier* is a marker that a source sends after its items, for a checkpoint or at the end of the run. Since a Queue
cannot read its items again, those that wait at a barrier are saved with the checkpoint, or sent ahead of the barrier.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextvars import Context
from datetime import datetime
from typing import Any, TypeVar

from streamweave_lab.engine.core.interfaces import NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.queue_inbox import AcceptedItems, Inbox
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.batch import Barrier
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, time_function
from streamweave_lab.graph.items.moments import sampled
from streamweave_lab.graph.source import END, Poll, Source, Wait, lag_and_idle_after
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.helpers.threads import soon_on

T = TypeVar("T")

_IDLE_POLL_SECONDS = 60.0
"""Seconds between polls of an empty queue. A put ends the wait."""
_CLOSED = "it was closed"


class Queue(Source[T]):
    """A source that your code feeds, from any thread or event loop.

        orders = sw.Queue("orders", size=100)

    At most `size` items wait in it. `time`, `zone`, `lag`, `idle_after` and `ahead` say how the items get their event
    time, as for `Replay`.

    Items may be put before the first start. After that they go to the newest run of the graph, and are refused once
    that run is ending. A drain processes the items that wait, and a checkpoint or suspend saves them; saved items come
    first after the resume. So does a failure at an item, after which a closed queue stays closed. A stop, another
    failure or the timeout of a drain counts them in `run.dropped`. A crash loses the items that were put after the last
    checkpoint.

    A Queue feeds one graph at a time, in this process; it does not run on workers.

    In a web application, wrap `await put(...)` in `asyncio.timeout`: a paused run makes no room in the queue, and
    uvicorn waits for open requests before it exits. If nodes block, start the run with `graph.start(host="thread")`.

    Raises: GraphError if `size` is not a whole number above 0, or if `lag` or `idle_after` is negative.
    """

    makes_lists = True
    """Tells the engine that `poll` returns new lists, which it need not copy."""

    _stays_closed = False
    """Whether it was closed before its run failed, so that the run which continues must end too."""

    def __init__(
        self,
        name: str,
        *,
        size: int = 1000,
        time: Callable[[T], float | datetime | None] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        super().__init__(name)
        if isinstance(size, bool) or not isinstance(size, int) or size < 1:
            raise GraphError(f"{self!r}: size= needs a whole number of items above 0, not {show(size)}")
        self.lag, self.idle_after = lag_and_idle_after(self, lag, idle_after)
        self.time = time_function(self, time, zone)
        self.ahead = seconds_if_duration(self, "ahead", ahead)
        self._inbox = Inbox(repr(self), size)  # the copies of all runs share it
        self._lane = AcceptedItems()
        """The items for the run that has this copy. Its runner sets this."""
        self._wake: Callable[[], None] | None = None
        """Makes that run poll again, from any thread. None under a simulated clock, where no put can come."""
        self._saved: list[T] = []
        """The items that belong to the checkpoint that is being taken, or was just restored."""

    def _become_copy(self, name: str) -> None:
        super()._become_copy(name)
        self._inbox = Inbox(repr(self), self._inbox.size)
        self._lane = AcceptedItems()

    def __streamweave_facts__(self) -> Facts:
        return Facts(sends_held=True)

    async def put(self, item: T) -> None:
        """Add `item`, and wait first while the queue is full. A put that is cancelled has added nothing.

        Raises: QueueClosedError if the queue is closed or its run is ending, also while this waits.
        """
        await self._inbox.put(item)

    def put_nowait(self, item: T) -> None:
        """Add `item` without waiting, as a widget's callback must. Raises: QueueFullError; QueueClosedError."""
        self._inbox.put_nowait(item)

    def close(self) -> None:
        """Accept no more items for this run, and end the source after those that wait. Safe to call twice."""
        self._inbox.refuse(self._inbox.newest, _CLOSED)

    @property
    def waiting(self) -> int:
        """How many items were accepted, and not yet taken by the run."""
        return len(self._inbox.newest.items)

    @property
    def holds(self) -> int:  # type: ignore[override] # the engine only reads it
        """How many items wait for the run that has this copy."""
        return len(self._lane.items)

    @property
    def backlog(self) -> int:  # type: ignore[override] # the engine only reads it
        """The same number as `holds`: waiting items are both kept by the node and not read yet."""
        return self.holds

    def poll(self, limit: int) -> Poll[T]:
        """Return the oldest items. Raises: GraphError if the run would wait for a put in virtual time."""
        with self._inbox.lock:
            if items := self._inbox.take(self._lane, limit):
                self.position += len(items)
                return items
            if self._lane.refusal:  # the lane accepts no more items
                return END
            if self._wake is None:
                raise GraphError(f"{self!r} would never end: call its close() before run_to_end(), or use start()")
            self._lane.wake = self._wake  # the next put calls this
            return Wait(_IDLE_POLL_SECONDS)

    def snapshot(self) -> Any:
        """Return the position and the items that wait."""
        return {"position": self.position, "items": self._saved} | ({"closed": True} if self._stays_closed else {})

    def restore(self, state: Any) -> None:
        """Put the saved items before all others."""
        self.position = state["position"]
        self._saved = state["items"]
        with self._inbox.lock:
            self._lane.items.extendleft(reversed(self._saved))
        if state.get("closed"):
            self._inbox.refuse(self._lane, _CLOSED)

    def _goes_back(self) -> bool:
        """Return False: items that were taken cannot be read again after a crash."""
        return False

    def _engine_runner(self, core: Turns, index: int) -> QueueRunner:
        """Return the object with which the engine drives this source, in place of the usual SourceRunner."""
        return QueueRunner(core, index, self)


class QueueRunner(SourceRunner):
    """Runs a Queue: a put wakes it, and each barrier accounts for the items that wait."""

    source: Queue[Any]
    refuses_between_runs = True

    def join(self, run: str, loop: asyncio.AbstractEventLoop | None) -> None:
        """Give the run with this name its lane, which receives the items that are put from now on."""
        queue = self.source
        queue._lane = queue._inbox.join(run)
        queue._saved = []
        queue.position = 0
        self._loop = loop
        queue._wake = self._wake_from_any_thread if self.core.clock is SYSTEM_CLOCK else None

    def leave(self, *, could_not_start: bool) -> None:
        """Accept no more items, so that those that are left can be counted as dropped.

        If the run `could_not_start`, they are not dropped: they go back to the inbox, for another run.
        """
        queue = self.source
        with queue._inbox.lock:
            items_left = 0
            if could_not_start:
                queue._inbox.take(queue._lane, len(queue._saved))  # discard restored items: they stay saved
                items_left = len(queue._lane.items)
            queue._inbox.leave(queue._lane, hand_back=could_not_start)
            has_no_run = queue._inbox.newest.run is None
        queue._wake = None
        if items_left and has_no_run:
            items = how_many(items_left, "item")
            message = f"{queue.name} keeps {items} for its next run; a Queue that is made anew lacks them"
            self.tell("source.items_left", message, "warning")

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier. Waiting items are saved with it; in a drain, or if they cannot be encoded, they go first."""
        queue = self.source
        if not self.finished and (barrier.last or barrier.snapshot):  # the run ends, or takes a checkpoint
            with queue._inbox.lock:
                if barrier.last:
                    queue._inbox.refuse(queue._lane, "its run takes in nothing new")
                items = list(queue._lane.items)
            is_drain = barrier.last and not barrier.suspend  # a suspend ends the run too, but saves the items
            if is_drain or not _can_be_saved(items):
                queue.position += len(items)
                self.deliver(queue._inbox.take(queue._lane, len(items)))  # sends them
                items = []
            queue._saved = items
        super().inject(barrier)

    def deliver(self, items: list[Any]) -> None:
        """Send items, whose latency counts from their put."""
        put_at = self.source._inbox.times_of_taken(self.source._lane)
        if self.core.clock is SYSTEM_CLOCK:
            self.read_at = sampled(put_at)
        super().deliver(items)

    def prepare_capture(self) -> bool:
        """Have the snapshot hold the items that wait in the queue."""
        if not self.finished:
            with self.source._inbox.lock:
                self.source._saved = list(self.source._lane.items)
        return super().prepare_capture() and _can_be_saved(self.source._saved)

    def finish_work(self) -> None:
        """Have the snapshot of a failed run say whether the queue was closed."""
        if self.source._lane.refusal == _CLOSED:
            self.source._stays_closed = True
            if self.finished:
                self.core.take_final_snapshot(self)

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Restart after a failure. The snapshot `kept` is ignored, because the lane still has its items."""
        with self.source._inbox.lock:
            super().begin_again(None)

    def _wake_from_any_thread(self) -> None:
        soon_on(self._loop, self._poll_soon, context=Context())  # with a closed loop, the run is reported as abandoned

    def _poll_soon(self) -> None:
        is_released = not vars(self)  # the runners of an ended run lose all attributes, to free their items
        if not is_released and not self.core.halted:
            self.ask_again()  # ends the Wait that `poll` has returned
            self.core.mark_changed(self.bit)  # makes the scheduler look at this node


def join_queues(
    sources: Sequence[SourceRunner], run: str, loop: asyncio.AbstractEventLoop | None, *, replaces: bool
) -> list[QueueRunner]:
    """Connect the new run with the name `run` to its queues. If it `replaces`, it takes over from a run of that name.

    Raises: GraphError if a queue feeds a run that this one does not replace.
    """
    runners = [each for each in sources if isinstance(each, QueueRunner)]
    for runner in runners:
        other = runner.source._inbox.newest.run  # the name of the run that it feeds now
        is_replaced = replaces and other == run
        if other is not None and not is_replaced:
            raise GraphError(f"{runner.source!r} still feeds the run {other!r}; end that run, or make another Queue")
    for runner in runners:
        runner.join(run, loop)
    return runners


def _can_be_saved(items: list[Any]) -> bool:
    from streamweave_lab.state.codec.codec import encode  # only runs with a store need it

    try:
        encode(items)
    except StateError:
        return False
    return True
