"""End the tasks of nodes so that an `await` in their `finally` or `__aexit__` finishes, within a limit."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from threading import Timer
from typing import Any

from streamweave_lab.engine.core.failures.contained_exits import adopt_closing_generators, contain_exits, is_loop_ending

CLEAN_UP_SECONDS = 5.0
"""How long the tasks of a node may take to end. Also in virtual time these are real seconds, which a network needs."""

TASK_OF: ContextVar[tuple[int, str] | None] = ContextVar("task_of", default=None)
"""In the tasks of a node, and in those that its code starts: the id of the run's clean-ups, and the node's name."""


class CleanUps:
    """The tasks of a run that were told to end and have not ended. `error_shown` redacts an error."""

    def __init__(self, error_shown: Callable[[BaseException], str]) -> None:
        self._error_shown = error_shown
        self.report: Callable[..., object] = lambda *_, **__: None
        """Adds an event. It bypasses the core, because the run may have ended by then."""
        self._of: dict[str, _CleanUp] = {}

    def begin_task(self, node: str) -> None:
        """Call this first in a task of a node, so that the generators which its code leaves open are waited for too."""
        TASK_OF.set((id(self), node))
        contain_exits()
        adopt_closing_generators(partial(self._adopt, node))

    def end(self, node: str, tasks: Iterable[asyncio.Task[Any]]) -> None:
        """Cancel tasks of a node. Pass each only once: a second cancellation would cut its clean-up off.

        The task that calls this is not cancelled, and must return by itself.
        """
        is_cancelled_already = is_loop_ending()
        for task in tasks:
            if task is not current_task() and not is_cancelled_already:
                task.cancel()
            if not task.done() and task.get_loop().is_running():
                if node not in self._of:
                    self._of[node] = clean_up = _CleanUp(task.get_loop())
                    clean_up.loop.call_soon(self._limit, node, clean_up)
                self._adopt(node, task)

    def _adopt(self, node: str, task: asyncio.Task[Any]) -> None:
        """Wait for one more task, if the node is cleaning up."""
        if (clean_up := self._of.get(node)) is not None:
            clean_up.tasks.add(task)
            task.add_done_callback(partial(self._ended, node, clean_up))

    def postpone(self, node: str, call: Callable[[], None]) -> bool:
        """If the node is cleaning up, call `call` afterwards. Return whether it is."""
        if (clean_up := self._of.get(node)) is not None:
            clean_up.then.append(call)
        return clean_up is not None

    @property
    def under_way(self) -> list[Future[None]]:
        """A future for each clean-up that can end while the caller waits. From any thread."""
        waiting = current_task()
        return [each.over for each in [*self._of.values()] if each.loop.is_running() and waiting not in each.tasks]

    async def over(self) -> None:
        """Wait until the clean-ups have ended or were cut off. On any loop."""
        for over in self.under_way:
            await asyncio.shield(asyncio.wrap_future(over))

    def failed(self, node: str, error: BaseException) -> None:
        """Report an error of a task that was told to end. It does not change how the run ends."""
        said = self._error_shown(error)
        self.report("node.close_failed", f"{node}: {said} while cleaning up", level="error", node=node, quotes=said)

    def _limit(self, node: str, clean_up: _CleanUp) -> None:
        def ring() -> None:
            with suppress(RuntimeError):  # the loop may be closed
                clean_up.loop.call_soon_threadsafe(self._cut_off, node, clean_up)

        if not all(task.done() for task in clean_up.tasks):  # most tasks end in their next turn
            clean_up.timer = Timer(CLEAN_UP_SECONDS, ring)
            clean_up.timer.daemon = True
            clean_up.timer.start()

    def _ended(self, node: str, clean_up: _CleanUp, task: asyncio.Task[Any]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self.failed(node, error)
        clean_up.tasks.discard(task)
        if not clean_up.tasks:
            self._finish(node, clean_up)
        elif clean_up.timer is None:
            self._limit(node, clean_up)

    def _cut_off(self, node: str, clean_up: _CleanUp) -> None:
        if left := [task for task in clean_up.tasks if not task.done()]:
            remedy = "shorten what it awaits after a cancellation, in `finally` or `__aexit__`"
            said = f"{node}: its clean-up took more than {CLEAN_UP_SECONDS:g} s and was cut off; {remedy}"
            self.report("node.close_failed", said, level="error", node=node)
            for task in left:
                task.cancel()
            self._finish(node, clean_up)

    def _finish(self, node: str, clean_up: _CleanUp) -> None:
        if self._of.get(node) is not clean_up:
            return
        if clean_up.timer is not None:
            clean_up.timer.cancel()
        del self._of[node]
        try:
            while clean_up.then:
                clean_up.then.pop(0)()
        finally:
            clean_up.over.set_result(None)


class _CleanUp:
    """The ending tasks of one node, and what waits for them."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.tasks: set[asyncio.Task[Any]] = set()
        self.then: list[Callable[[], None]] = []
        self.timer: Timer | None = None
        self.over: Future[None] = Future()


def current_task() -> asyncio.Task[Any] | None:
    """Return the running task; None outside of one, also without a loop."""
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None
