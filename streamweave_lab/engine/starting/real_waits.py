"""Find out whether a task waits for something outside its event loop: a socket, a thread or a process.

A loop in virtual time moves its clock to the next timer instead of sleeping. It must not do that while a real answer
is on its way, or every timeout would expire at once. So before each jump it asks `RealWaits.exist`.

asyncio does not know what a future stands for. But the code that has created it usually tells, so the loop has all its
futures created here.
"""

from __future__ import annotations

import asyncio
import threading
from functools import partial
from types import FrameType
from typing import Any
from weakref import WeakSet

from streamweave_lab.engine.core.failures import contained_exits
from streamweave_lab.engine.profiling.sources import is_library
from streamweave_lab.helpers.installation import PACKAGE

_OUR_MODULES_PREFIX = f"{PACKAGE}."
_TASK_AND_TIMER_MODULES = ("asyncio.tasks", "asyncio.taskgroups")
_LOCK_AND_QUEUE_MODULES = ("asyncio.locks", "asyncio.queues")


class _InsideFuture(asyncio.Future[Any]):
    """A future that a timer, another task or the engine will complete."""


class RealWaits:
    """Makes the futures of a loop, and sorts them into three kinds.

    - Those of `sleep`, locks, `wait` and the engine are inside the loop.
    - Those of libraries, which include asyncio's streams, executors and processes, are outside.
    - Events, queues and the user's own futures may be either. They count as outside while the loop watches a socket
      or a pipe, or while a thread lives that is younger than the loop.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._library_futures: WeakSet[asyncio.Future[Any]] = WeakSet()
        self._older_threads = set(threading.enumerate())

    def future_for(self, creator: FrameType) -> asyncio.Future[Any]:
        """Return a new future for the code that runs in this frame."""
        module = module_of(creator)
        if module in _TASK_AND_TIMER_MODULES or _is_for_engine(creator):
            return _InsideFuture(loop=self._loop)
        if module == "asyncio.locks" and creator.f_code.co_name == "acquire":  # a lock or semaphore, not an event
            return _InsideFuture(loop=self._loop)
        future: asyncio.Future[Any] = asyncio.Future(loop=self._loop)
        if module not in _LOCK_AND_QUEUE_MODULES and is_library(creator.f_code.co_filename):
            self._library_futures.add(future)
        return future

    def exist(self, *, watches_files: bool) -> bool:
        """Return whether something outside the loop may end the wait of a task.

        `watches_files` says whether the loop's selector has a socket or pipe besides its own.
        """
        threads = threading.enumerate()
        if not watches_files and len(threads) == 1:
            return False
        # A future with callbacks is being awaited. Others do not count, such as the one for the end of a connection.
        if self._library_futures and any(future._callbacks for future in self._library_futures):
            return True
        if not watches_files and not any(map(self._may_complete_a_future, threads)):
            return False
        # asyncio keeps the future that a task awaits in `_fut_waiter`.
        awaited_futures = (getattr(task, "_fut_waiter", None) for task in asyncio.all_tasks(self._loop))
        return any(map(_may_be_outside, awaited_futures))

    def _may_complete_a_future(self, thread: threading.Thread) -> bool:
        """Return whether a thread may be one that the user's code has started in this run, and waits for."""
        if thread in self._older_threads:
            return False
        # An executor's thread does not count: it lives on without work, and its jobs are in `_library_futures` anyway.
        work = thread.function if isinstance(thread, threading.Timer) else getattr(thread, "_target", None)
        module = getattr(work.func if isinstance(work, partial) else work, "__module__", None) or ""
        return not module.startswith(("concurrent.futures.", _OUR_MODULES_PREFIX))


def module_of(frame: FrameType | None) -> str:
    """Return the name of the module whose code a frame runs; "" without a frame."""
    return "" if frame is None else str(frame.f_globals.get("__name__"))


def _is_for_engine(creator: FrameType) -> bool:
    """Return whether this package makes a future, or calls the function of asyncio that does."""
    module = module_of(creator)
    if module in _LOCK_AND_QUEUE_MODULES or module == "asyncio.futures":
        module = module_of(creator.f_back)
    # The frames of contained_exits run the steps of the user's tasks, so a future from there is the user's.
    return module.startswith(_OUR_MODULES_PREFIX) and module != contained_exits.__name__


def _may_be_outside(awaited: object) -> bool:
    """Return whether the future that a task awaits may be completed from outside the loop."""
    if awaited is None or isinstance(awaited, _InsideFuture | asyncio.Task):
        return False
    gathered = getattr(awaited, "_children", None)  # the future of `asyncio.gather` has these
    if gathered is None:
        return True
    return any(_may_be_outside(each) for each in gathered if not each.done())
