"""Queue: the source that a cell, a widget or a web application feeds."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from contextvars import Context
from datetime import datetime
from typing import Any, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.engine.core.interfaces import NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.queue_inbox import Inbox, Lane
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.batch import Barrier
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, time_function
from streamweave_lab.graph.source import END, Poll, Source, Wait, lag_and_idle_after
from streamweave_lab.showing import how_many, show

T = TypeVar("T")

_QUIET_SECONDS = 60.0
"""Seconds between polls of an empty queue. A put ends the wait."""


class Queue(Source[T]):
    """A source that your code feeds, from any thread or event loop.

        orders = sw.Queue("orders", size=100)

    At most `size` items wait in it. `time`, `zone`, `lag`, `idle_after` and `ahead` are as for `Replay`.

    Items may be put before the first start. After that they go to the newest run of the graph, and are refused once
    that run is ending. A drain processes the items that wait, a checkpoint or suspend saves them, and a stop or failure
    counts them as dropped. A crash loses the items that were put after the last checkpoint.

    A Queue feeds one graph at a time, in this process; it does not run on workers.

    Raises: GraphError if `size` is not a whole number above 0, or if `lag` or `idle_after` is negative.
    """

    makes_lists = True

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
        self.time, self.ahead = time_function(self, time, zone), seconds_if_duration(self, "ahead", ahead)
        self._inbox = Inbox(repr(self), size)  # one for the copies of all runs
        self._lane = Lane()
        self._wake: Callable[[], None] | None = None
        self._saved: list[T] = []
        """The items that belong to the checkpoint that is being taken, or was just restored."""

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
        self._inbox.refuse(self._inbox.newest, "it was closed")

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
        """The same number as `holds`."""
        return self.holds

    def poll(self, limit: int) -> Poll[T]:
        """Return the oldest items. Raises: GraphError if the run would wait for a put in virtual time."""
        with self._inbox.lock:
            if items := self._inbox.take(self._lane, limit):
                self.position += len(items)
                return items
            if self._lane.refusal:
                return END
            if self._wake is None:
                raise GraphError(f"{self!r} would never end: call its close() before run_to_end(), or use start()")
            self._lane.wake = self._wake
            return Wait(_QUIET_SECONDS)

    def snapshot(self) -> Any:
        """Return the position and the items that wait."""
        return {"position": self.position, "items": self._saved}

    def restore(self, state: Any) -> None:
        """Put the saved items before all others."""
        self.position, self._saved = state["position"], state["items"]
        with self._inbox.lock:
            self._lane.items.extendleft(reversed(self._saved))

    def _goes_back(self) -> bool:
        return False

    def _engine_runner(self, core: Turns, index: int) -> QueueRunner:
        return QueueRunner(core, index, self)


class QueueRunner(SourceRunner):
    """Runs a Queue: a put wakes it, and each barrier accounts for the items that wait."""

    source: Queue[Any]

    def join(self, run: str, loop: asyncio.AbstractEventLoop | None) -> None:
        """Receive the items that are put from now on."""
        queue = self.source
        queue._lane, queue._saved, queue.position = queue._inbox.join(run), [], 0
        self._loop = loop
        queue._wake = self._wake_from_any_thread if self.core.clock is SYSTEM_CLOCK else None

    def leave(self, *, could_not_start: bool) -> None:
        """Accept no more items, so that those that are left can be counted."""
        queue = self.source
        with queue._inbox.lock:
            if could_not_start:
                queue._inbox.take(queue._lane, len(queue._saved))  # these are still in the checkpoint
            left = len(queue._lane.items) if could_not_start else 0
            queue._inbox.leave(queue._lane, hand_back=could_not_start)
            has_no_run = queue._inbox.newest.run is None
        queue._wake = None
        if left and has_no_run:
            said = f"{queue.name} keeps {how_many(left, 'item')} for its next run; a Queue that is made anew lacks them"
            self.tell("source.items_left", said, "warning")

    def inject(self, barrier: Barrier) -> None:
        """Send a barrier. Waiting items are saved with it, or sent before it if they cannot stay."""
        queue = self.source
        if not self.finished and (barrier.last or barrier.snapshot):
            with queue._inbox.lock:
                if barrier.last:
                    queue._inbox.refuse(queue._lane, "its run takes in nothing new")
                items = list(queue._lane.items)
            if (barrier.last and not barrier.suspend) or not _can_be_saved(items):
                queue.position += len(items)
                self.deliver(queue._inbox.take(queue._lane, len(items)))
                items = []
            queue._saved = items
        super().inject(barrier)

    def begin_again(self, kept: NodeSnapshot | None) -> None:
        """Restart without `kept`, because the queue still has its items."""
        with self.source._inbox.lock:
            super().begin_again(None)

    def _wake_from_any_thread(self) -> None:
        if self._loop is not None:
            with suppress(RuntimeError):  # the loop is closed, and the run is reported as abandoned
                self._loop.call_soon_threadsafe(self._poll_soon, context=Context())

    def _poll_soon(self) -> None:
        if vars(self) and not self.core.halted:  # an ended run may have been taken apart meanwhile
            self.ask_again()
            self.core.mark_changed(self.bit)


def join_queues(
    sources: Sequence[SourceRunner], run: str, loop: asyncio.AbstractEventLoop | None, *, replaces: bool
) -> list[QueueRunner]:
    """Connect a new run to its queues. Raises: GraphError if one feeds a run that this one does not replace."""
    runners = [each for each in sources if isinstance(each, QueueRunner)]
    for runner in runners:
        other = runner.source._inbox.newest.run
        if other is not None and not (replaces and other == run):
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


__all__ = ["Queue"]
