"""Find out whether a task waits for something outside its event loop: a socket, a thread or a process.

asyncio does not know what a future stands for. But the code that has made it usually tells.
"""

from __future__ import annotations

import asyncio
import threading
from types import FrameType
from typing import Any
from weakref import WeakSet

from streamweave_lab.engine.core.failures import contained_exits
from streamweave_lab.engine.profiling.sources import is_library

_PACKAGE = "streamweave_lab."
_OF_TASKS_AND_TIMERS = ("asyncio.tasks", "asyncio.taskgroups")
_OF_SIGNALS = ("asyncio.locks", "asyncio.queues")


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
        self._of_libraries: WeakSet[asyncio.Future[Any]] = WeakSet()
        self._older_threads = set(threading.enumerate())

    def future_for(self, maker: FrameType) -> asyncio.Future[Any]:
        """Return a new future for the code that runs in this frame."""
        module = _module_of(maker)
        if module in _OF_TASKS_AND_TIMERS or _is_for_engine(maker):
            return _InsideFuture(loop=self._loop)
        if module == "asyncio.locks" and maker.f_code.co_name == "acquire":
            return _InsideFuture(loop=self._loop)
        future: asyncio.Future[Any] = asyncio.Future(loop=self._loop)
        if module not in _OF_SIGNALS and is_library(maker.f_code.co_filename):
            self._of_libraries.add(future)
        return future

    def exist(self, *, watches_files: bool) -> bool:
        """Return whether something outside the loop may end the wait of a task."""
        threads = threading.enumerate()
        if not watches_files and len(threads) == 1:
            return False
        # A connection has futures that nobody awaits, such as one for its end.
        if self._of_libraries and any(future._callbacks for future in self._of_libraries):
            return True
        if not watches_files and not any(map(self._may_answer, threads)):
            return False
        return any(_may_be_outside(getattr(task, "_fut_waiter", None)) for task in asyncio.all_tasks(self._loop))

    def _may_answer(self, thread: threading.Thread) -> bool:
        if thread in self._older_threads:
            return False
        # The thread of an executor lives on without work, and each of its jobs has a future of a library.
        work = thread.function if isinstance(thread, threading.Timer) else getattr(thread, "_target", None)
        module = getattr(work, "__module__", None) or ""
        return not module.startswith(("concurrent.futures.", _PACKAGE))


def _module_of(frame: FrameType | None) -> str:
    return "" if frame is None else str(frame.f_globals.get("__name__"))


def _is_for_engine(maker: FrameType) -> bool:
    """Return whether this package makes a future, or calls the function of asyncio that does."""
    module = _module_of(maker)
    if module in _OF_SIGNALS or module == "asyncio.futures":
        module = _module_of(maker.f_back)
    return module.startswith(_PACKAGE) and module != contained_exits.__name__  # that one steps the user's tasks


def _may_be_outside(awaited: object) -> bool:
    if awaited is None or isinstance(awaited, _InsideFuture | asyncio.Task):
        return False
    gathered = getattr(awaited, "_children", None)
    return gathered is None or any(_may_be_outside(each) for each in gathered if not each.done())
