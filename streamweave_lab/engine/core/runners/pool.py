"""The workers of one node: threads that call the function themselves, or have a process of their own call it."""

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

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.core.runners.pool_process import Program, UnreadableError, WorkerGoneError, WorkerProcess
from streamweave_lab.errors import WorkerLostError
from streamweave_lab.operators.map_process import call_each
from streamweave_lab.showing import how_many

BATCHES_PER_WORKER = 2
"""So that a worker need not wait for the next batch."""
_IDLE_SECONDS = 0.5
_STOP_SECONDS = 1.0


class WorkBatch:
    """Items on their way through a worker, and their results."""

    __slots__ = ("began", "failed", "is_timed_out", "items", "left", "out", "program", "seconds", "slots", "suspect")

    def __init__(self, program: Program, slots: list[Any], items: list[Any]) -> None:
        self.program, self.slots, self.items = program, slots, items
        self.out: list[Any] = []
        self.failed: list[tuple[int, BaseException]] = []
        self.seconds: float | None = None
        """How long the work took; None if that says nothing about other batches."""
        self.suspect = False
        """Whether a worker died on this batch. From then on its items are sent one at a time."""
        self.began, self.is_timed_out = inf, False
        self.left: Iterator[Any] | None = None
        """The items that have not begun, if the worker knows them."""

    def suspects(self) -> list[Any]:
        """Return the item that the worker has now; all items if only its process knows which."""
        return self.items if self.left is None else [self.items[max(0, len(self.items) - length_hint(self.left) - 1)]]


_NO_MORE = WorkBatch(Program(repr, travels=False), [], [])
"""Follows the last batch."""


class Owner(Protocol):
    """What a worker reports to, in the worker's thread. The methods must not wait."""

    def deaf(self) -> bool:
        """Return whether nothing more can be reported, because the event loop was closed with the run still on it."""

    def came_back(self, queue: WorkerQueue, work: WorkBatch) -> None:
        """A batch is done."""

    def lost(self, message: str) -> None:
        """A worker process has died."""

    def unfit(self, error: BaseException) -> None:
        """The worker cannot do the work at all."""

    def gone(self, queue: WorkerQueue) -> None:
        """The worker's thread is about to end."""


class WorkerQueue(threading.Thread):
    """A worker that calls the function in its own thread, one batch after the other."""

    def __init__(self, name: str, owner: Owner) -> None:
        super().__init__(name=f"worker of {name}", daemon=True)
        self.node, self.owner = name, owner
        self.given = 0
        """How many batches the worker has now. The owner counts them."""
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
        """Wait a moment for the end that `kill` asked for."""

    def run(self) -> None:
        """Work until `close` or `kill`."""
        try:
            self._work()
        except BaseException as error:
            if not self._stopped:
                self.owner.unfit(error)
        finally:
            self._leave()
            self.owner.gone(self)

    def _work(self) -> None:
        while (work := self._next(wait=True)) is not _NO_MORE:
            if work is None:
                continue
            if (prepare := self.before_call) is not None:
                prepare()
            work.left = iter(work.items)
            with self._calling(work):
                work.out, work.failed = call_each(work.program.watched, work.left)
            work.seconds = SYSTEM_CLOCK.now() - work.began
            self.owner.came_back(self, work)

    @contextmanager
    def _calling(self, work: WorkBatch) -> Iterator[None]:
        work.began, self.current = SYSTEM_CLOCK.now(), work
        try:
            yield
        finally:
            self.current = None

    def _next(self, *, wait: bool) -> WorkBatch | None:
        """Return the next batch; None if none has come for a while, or if there is none now and `wait` is False."""
        if self._stopped or self.owner.deaf():
            return _NO_MORE
        try:
            return self._todo.get(block=wait, timeout=_IDLE_SECONDS)
        except Empty:
            return None

    def _leave(self) -> None:
        pass


class ProcessQueue(WorkerQueue):
    """A worker that has a process call the function, and replaces the process if it dies.

    Only this thread writes to the process, so it knows exactly which items a dead process had. The process died on the
    oldest batch, and had not begun the later ones.
    """

    def __init__(self, name: str, owner: Owner) -> None:
        super().__init__(name, owner)
        self._process = WorkerProcess()
        self._had: deque[WorkBatch] = deque()
        """Batches taken from the queue and not done, the oldest first."""
        self._sent = 0
        """How many of them were sent to the present process."""

    def kill(self) -> None:
        """End the process, whatever it is doing."""
        super().kill()
        self._process.kill()

    def await_death(self) -> None:
        """Wait a moment until process and thread have ended. A killed process takes milliseconds."""
        self.join(_STOP_SECONDS)

    def _work(self) -> None:
        while self._take_on():
            if not self._had:
                self._process.replace_if_dead(self._lost)
                continue
            work = self._had[0]
            try:
                if work.suspect:
                    self._one_by_one(work)
                else:
                    self._whole(work)
            except WorkerGoneError as gone:
                if self._stopped:
                    return
                self._lost(gone, f"it had {how_many(len(work.items), 'item')}, which are tried again one at a time")
                self._sent, work.suspect = 0, True
                continue
            except UnreadableError:
                # Something cannot be pickled. Sending one item at a time to an idle process shows which.
                if self._sent > 1:
                    self._process.discard()
                self._sent, work.suspect = 0, True
                continue
            self._had.popleft()
            self.owner.came_back(self, work)

    def _take_on(self) -> bool:
        """Take the batches that are there, and wait only if there is nothing else to do. Return False at the end."""
        while len(self._had) < BATCHES_PER_WORKER:
            work = self._next(wait=not self._had)
            if work is _NO_MORE:
                return False
            if work is None:
                break
            self._had.append(work)
        return True

    def _whole(self, work: WorkBatch) -> None:
        for each in islice(tuple(self._had), self._sent, None):
            if each.suspect or each.program is not work.program:
                break
            if not self._dispatch(each):
                break
            self._sent += 1
        with self._calling(work):
            work.out, work.failed, work.seconds = self._process.outcome()
        self._sent -= 1

    def _dispatch(self, work: WorkBatch) -> bool:
        """Send a batch. Return False if an item cannot be pickled and an earlier batch is not done yet."""
        try:
            self._process.send(work.program, work.items)
        except UnreadableError:
            work.suspect = True
            if self._had[0] is work:
                raise
            return False
        return True

    def _one_by_one(self, work: WorkBatch) -> None:
        work.out, work.failed, work.seconds = [], [], None
        work.left = iter(work.items)
        for place, item in enumerate(work.left):
            try:
                self._process.send(work.program, [item])
                with self._calling(work):
                    out, failed, _ = self._process.outcome()
                work.out += out
                work.failed += [(place, error) for _, error in failed]
            except UnreadableError as unreadable:
                work.failed.append((place, unreadable.error))
            except WorkerGoneError as gone:
                if self._stopped:
                    raise
                self._lost(gone, "the item it had is rejected")
                work.failed.append((place, WorkerLostError(self.node, gone.how)))

    def _lost(self, gone: WorkerGoneError, had: str = "it had no items, and was replaced") -> None:
        self.owner.lost(f"{self.node}: a worker process (pid {gone.pid}) {gone.how}; {had}")

    def _leave(self) -> None:
        with suppress(WorkerGoneError):
            self._process.end(at_once=self._stopped or self.owner.deaf())
