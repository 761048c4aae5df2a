"""The workers of a `Map` with `workers=`: threads that call the function themselves, or have a process call it.

The node's runner, on the event loop, gives each worker `WorkBatch`es through a queue. The worker fills in the results,
and reports to its `WorkerListener`. If a process dies or something cannot be pickled, the batch is tried again one item
at a time, so that only the guilty item fails.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from math import inf
from operator import length_hint
from queue import Empty, SimpleQueue
from typing import Any, Protocol

from streamweave_lab.engine.core.runners.pool_process import (
    NotPickledError,
    WorkerFunction,
    WorkerGoneError,
    WorkerProcess,
)
from streamweave_lab.errors import WorkerLostError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.operators.map_process import call_each, timed

BATCHES_PER_WORKER = 2
"""A worker gets so many batches at once, so that it need not wait for the next."""
_IDLE_SECONDS = 0.5
"""How often an idle worker checks that its process and the event loop are still alive."""
_STOP_SECONDS = 1.0


class WorkBatch:
    """Items on their way through a worker, and their results."""

    __slots__ = (
        "began",
        "durations",
        "failed",
        "is_timed_out",
        "items",
        "out",
        "program",
        "seconds",
        "slots",
        "suspect",
        "unstarted",
    )

    def __init__(self, program: WorkerFunction, slots: list[Any], items: list[Any]) -> None:
        self.program = program
        """The function to call, in the form that a thread or a process needs."""
        self.slots = slots
        """The runner's records of the input batches that make up `items`."""
        self.items = items
        self.out: list[Any] = []
        """The results of the items that did not fail."""
        self.failed: list[tuple[int, BaseException]] = []
        """The index and the error of each item that failed."""
        self.seconds: float | None = None
        """How long the work took; None if that says nothing about other batches."""
        self.durations: list[float] = []
        """How long each call took; empty in a large batch, whose calls are too quick for that."""
        self.suspect = False
        """Whether a process died on this batch, or could not read it. Its items are then sent one at a time."""
        self.began = inf
        """When the present call began; infinity before the first."""
        self.is_timed_out = False
        """Whether the call has exceeded its time limit. The worker does not set this."""
        self.unstarted: Iterator[Any] | None = None
        """An iterator over the items that have not begun, if the worker knows them."""

    def suspects(self) -> list[Any]:
        """Return the items that may be in progress: the present one, or all if only the process knows which that is."""
        if self.unstarted is None:
            return self.items
        begun = len(self.items) - length_hint(self.unstarted)
        return [self.items[max(0, begun - 1)]]

    @property
    def finished(self) -> int:
        """How many of the first items have a result or an error."""
        return len(self.out) + len(self.failed)

    def fresh(self) -> WorkBatch:
        """Return a batch of the same items, on which no worker has begun."""
        return WorkBatch(self.program, self.slots, self.items)

    def cut_off(self, error: BaseException) -> WorkBatch:
        """Stop this batch, and return a copy for another worker to finish. The `suspects` have failed in the copy."""
        rest = self.fresh()
        begun = len(self.items)
        if self.unstarted is not None:
            begun -= len([*self.unstarted])
            rest.out = self.out.copy()  # the abandoned thread may still append to these lists
            rest.failed = self.failed.copy()
        rest.failed += [(index, error) for index in range(rest.finished, begun)]
        rest.suspect = self.suspect
        return rest


_NO_MORE = WorkBatch(WorkerFunction(repr, for_process=False), [], [])
"""Tells a worker to end."""


class WorkerListener(Protocol):
    """Gets the reports of a worker, in the worker's thread. The methods must not wait."""

    def is_loop_closed(self) -> bool:
        """Return whether nothing more can be reported, because the event loop was closed with the run still on it."""

    def on_batch_done(self, queue: WorkerQueue, work: WorkBatch) -> None:
        """A batch is done."""

    def on_process_lost(self, message: str) -> None:
        """A worker process has died."""

    def on_worker_failed(self, error: BaseException) -> None:
        """The worker cannot do the work at all."""

    def on_worker_ended(self, queue: WorkerQueue) -> None:
        """The worker's thread is about to end."""


def _call_for_each(work: WorkBatch) -> None:
    work.unstarted = iter(work.items[work.finished :])
    items = timed(work.unstarted, len(work.items), work.durations)
    call_each(work.program.checked_function, items, so_far=(work.out, work.failed))


class WorkerQueue(threading.Thread):
    """A worker that calls the function in its own thread, one batch after the other."""

    def __init__(self, name: str, owner: WorkerListener, call: Callable[[WorkBatch], None] = _call_for_each) -> None:
        super().__init__(name=f"worker of {name}", daemon=True)
        self._call = call
        self.node = name
        self.owner = owner
        self.batches: list[WorkBatch] = []
        """The batches that the worker has now, the oldest first. The owner keeps this list."""
        self.current: WorkBatch | None = None
        """The batch on which the function is being called."""
        self.before_call: Callable[[], None] | None = None
        """Is called in the thread before each batch, for a profile."""
        self._todo: SimpleQueue[WorkBatch] = SimpleQueue()
        self._stopped = False

    def give(self, work: WorkBatch) -> None:
        """Add a batch to the queue."""
        self._todo.put(work)

    def close(self) -> None:
        """End when everything in the queue is done."""
        self._todo.put(_NO_MORE)

    def kill(self) -> None:
        """End now. A thread cannot be interrupted, so it ends after the present batch."""
        self._stopped = True
        self._todo.put(_NO_MORE)

    def await_death(self) -> None:
        """Wait a moment for the end that `kill` asked for. A plain thread is not waited for."""

    def run(self) -> None:
        """Work until `close` or `kill`."""
        try:
            self._work()
        except BaseException as error:
            if not self._stopped:
                self.owner.on_worker_failed(error)
        finally:
            self._release()
            self.owner.on_worker_ended(self)

    def _work(self) -> None:
        while (work := self._next_batch(wait=True)) is not _NO_MORE:
            if work is None:
                continue
            if (prepare := self.before_call) is not None:
                prepare()
            with self._calling(work):
                self._call(work)
            work.seconds = SYSTEM_CLOCK.now() - work.began
            self.owner.on_batch_done(self, work)

    @contextmanager
    def _calling(self, work: WorkBatch) -> Iterator[None]:
        """Show `work` as the current batch during this block, so that its time can be watched."""
        work.began = SYSTEM_CLOCK.now()
        self.current = work
        try:
            yield
        finally:
            self.current = None

    def _next_batch(self, *, wait: bool) -> WorkBatch | None:
        """Return the next batch; None if none has come for a while, or if there is none now and `wait` is False."""
        if self._stopped or self.owner.is_loop_closed():
            return _NO_MORE
        try:
            return self._todo.get(block=wait, timeout=_IDLE_SECONDS)
        except Empty:
            return None

    def _release(self) -> None:
        """Release what the worker holds, just before its thread ends."""


class ProcessQueue(WorkerQueue):
    """A worker that has a process call the function, and replaces the process if it dies.

    Only this thread writes to the process, so it knows exactly which items a dead process had. The process died on the
    oldest batch, and had not begun the later ones.
    """

    def __init__(self, name: str, owner: WorkerListener) -> None:
        super().__init__(name, owner)
        self._process = WorkerProcess()
        self._pending: deque[WorkBatch] = deque()
        """Batches taken from the queue and not done, the oldest first."""
        self._sent_count = 0
        """How many of them were sent to the present process."""

    def kill(self) -> None:
        """End the process, whatever it is doing."""
        super().kill()
        self._process.kill()

    def await_death(self) -> None:
        """Wait a moment until process and thread have ended. A killed process takes milliseconds."""
        self.join(_STOP_SECONDS)

    def _work(self) -> None:
        while self._fetch_batches():
            if not self._pending:
                self._process.replace_if_dead(self._report_lost)
                continue
            work = self._pending[0]
            try:
                if work.suspect:
                    self._process_one_by_one(work)
                else:
                    self._process_whole(work)
            except WorkerGoneError as gone:
                if self._stopped:
                    return
                self._report_lost(
                    gone, f"it had {how_many(len(work.items), 'item')}, which are tried again one at a time"
                )
                self._sent_count = 0
                work.suspect = True
                continue
            except NotPickledError:
                # Something cannot be pickled. Sending one item at a time to an idle process shows which.
                if self._sent_count > 1:  # the process still has a later batch, so it is not idle
                    self._process.discard()
                self._sent_count = 0
                work.suspect = True
                continue
            self._pending.popleft()
            self.owner.on_batch_done(self, work)

    def _fetch_batches(self) -> bool:
        """Take the batches that are there, and wait only if there is nothing else to do. Return False at the end."""
        while len(self._pending) < BATCHES_PER_WORKER:
            work = self._next_batch(wait=not self._pending)
            if work is _NO_MORE:
                return False
            if work is None:
                break
            self._pending.append(work)
        return True

    def _process_whole(self, work: WorkBatch) -> None:
        """Send the pending batches ahead to the process, and wait for the results of `work`, the oldest."""
        for each in islice(list(self._pending), self._sent_count, None):  # those that were not sent yet
            if each.suspect or each.program is not work.program:
                break
            if not self._dispatch(each):
                break
            self._sent_count += 1
        with self._calling(work):
            work.out, work.failed, work.seconds, work.durations = self._process.outcome()
        self._sent_count -= 1

    def _dispatch(self, work: WorkBatch) -> bool:
        """Send a batch and return True. If it cannot be pickled, raise for the oldest batch, and else return False."""
        try:
            self._process.send(work.program, work.items)
        except NotPickledError:
            work.suspect = True
            if self._pending[0] is work:
                raise
            return False
        return True

    def _process_one_by_one(self, work: WorkBatch) -> None:
        """Send each item alone, so that a failure belongs to one item."""
        work.seconds = None
        work.unstarted = iter(work.items[work.finished :])
        for index, item in enumerate(work.unstarted, work.finished):
            try:
                self._process.send(work.program, [item])
                with self._calling(work):
                    out, failed, _, durations = self._process.outcome()
                work.durations += durations
                work.out += out
                work.failed += [(index, error) for _, error in failed]
            except NotPickledError as unreadable:
                work.failed.append((index, unreadable.error))
            except WorkerGoneError as gone:
                if self._stopped:
                    raise
                self._report_lost(gone, "the item it had is rejected")
                work.failed.append((index, WorkerLostError(self.node, gone.how)))

    def _report_lost(self, gone: WorkerGoneError, consequence: str = "it had no items, and was replaced") -> None:
        """Report the death of the process. `consequence` ends the message."""
        self.owner.on_process_lost(f"{self.node}: a worker process (pid {gone.pid}) {gone.how}; {consequence}")

    def _release(self) -> None:
        with suppress(WorkerGoneError):
            self._process.end(at_once=self._stopped or self.owner.is_loop_closed())
