"""Cancel the asyncio tasks of a node, and give their clean-up a limited time to finish.

A cancelled task may still `await` in a `finally` or an `__aexit__`, for example to close a connection. The node must
not be closed or restarted before that is over. So a runner cancels its tasks through `CleanUps.end`, and uses
`postpone` for what has to wait. The end of the run awaits `over`. A clean-up that takes too long is cancelled again,
and reported.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextvars import ContextVar
from functools import partial
from typing import Any

from streamweave_lab.engine.core.failures.contained_exits import contain_exits, is_loop_ending
from streamweave_lab.helpers.platforms.background import BackgroundTimer, call_after
from streamweave_lab.helpers.threads import soon_on

CLEAN_UP_SECONDS = 5.0
"""How long the tasks of a node may take to end. Also in virtual time these are real seconds, which a network needs."""

TASK_OF: ContextVar[tuple[int, str] | None] = ContextVar("task_of", default=None)
"""In the tasks of a node, and in those that its code starts: the id of the run's clean-ups, and the node's name."""


class CleanUps:
    """The tasks of a run that were told to end and have not ended. `error_shown` redacts an error."""

    def __init__(self, error_shown: Callable[[BaseException], str]) -> None:
        self._error_shown = error_shown
        self.report: Callable[..., object] = lambda *_, **__: None
        """Adds an event to the run; the owner sets it. It must also work after the run has ended."""
        self._by_node: dict[str, _CleanUp] = {}
        """The clean-ups that are under way, by name of node."""

    def begin_task(self, node: str) -> None:
        """Call this first in a task of a node, so that a clean-up also waits for its abandoned async generators."""
        TASK_OF.set((id(self), node))
        # asyncio closes each such generator in a new task.
        contain_exits(partial(self._adopt, node))  # a SystemExit in a task that the node starts must not end the loop

    def end(self, node: str, tasks: Iterable[asyncio.Task[Any]]) -> None:
        """Cancel tasks of a node. Pass each only once: a second cancellation would cut its clean-up off.

        The task that calls this is not cancelled, and must return by itself.
        """
        is_cancelled_already = is_loop_ending()  # `asyncio.run` cancels all tasks when it closes its loop
        for task in tasks:
            if task is not current_task() and not is_cancelled_already:
                task.cancel()
            if not task.done() and task.get_loop().is_running():
                if node not in self._by_node:
                    self._by_node[node] = clean_up = _CleanUp(task.get_loop())
                    clean_up.loop.call_soon(self._start_timer, node, clean_up)
                self._adopt(node, task)

    def _adopt(self, node: str, task: asyncio.Task[Any]) -> None:
        """Wait for one more task, if the node is cleaning up."""
        if (clean_up := self._by_node.get(node)) is not None:
            clean_up.tasks.add(task)
            task.add_done_callback(partial(self._on_task_done, node, clean_up))

    def wait_for(self, node: str, work: Future[None], then: Callable[[], None]) -> None:
        """Have the end of the run wait for a node's work in a thread, however long it takes. Call this on the loop."""
        if node in self._by_node:
            return
        self._by_node[node] = clean_up = _CleanUp(asyncio.get_running_loop())
        clean_up.postponed.append(then)

        def finish() -> None:
            if (error := work.exception()) is not None:
                self.failed(node, error)
            self._finish(node, clean_up)

        work.add_done_callback(lambda _: soon_on(clean_up.loop, finish))

    def postpone(self, node: str, call: Callable[[], None]) -> bool:
        """If the node is cleaning up, arrange for `call` to run afterwards and return True. Else only return False."""
        if (clean_up := self._by_node.get(node)) is not None:
            clean_up.postponed.append(call)
        return clean_up is not None

    @property
    def under_way(self) -> list[Future[None]]:
        """A future for each clean-up whose loop runs and that does not wait for the caller itself. From any thread."""
        caller = current_task()
        clean_ups = [*self._by_node.values()]  # a copy, because the loop's thread may change the dictionary
        return [each.over for each in clean_ups if each.loop.is_running() and caller not in each.tasks]

    async def over(self) -> None:
        """Wait until the clean-ups have ended or were cut off. Any event loop may await this."""
        for over in self.under_way:
            await asyncio.shield(asyncio.wrap_future(over))

    def failed(self, node: str, error: BaseException) -> None:
        """Report an error of a task that was told to end. It does not change how the run ends."""
        text = self._error_shown(error)
        self.report("node.close_failed", f"{node}: {text} while cleaning up", level="error", node=node, quotes=text)

    def _start_timer(self, node: str, clean_up: _CleanUp) -> None:
        """Start the time limit of a clean-up."""
        if not all(task.done() for task in clean_up.tasks):  # most tasks end in their next turn
            clean_up.timer = call_in_real_time(clean_up.loop, CLEAN_UP_SECONDS, partial(self._cut_off, node, clean_up))

    def _on_task_done(self, node: str, clean_up: _CleanUp, task: asyncio.Task[Any]) -> None:
        """Note that a task has ended, and finish the clean-up after the last one."""
        if not task.cancelled() and (error := task.exception()) is not None:
            self.failed(node, error)
        clean_up.tasks.discard(task)
        if not clean_up.tasks:
            self._finish(node, clean_up)
        elif clean_up.timer is None:
            self._start_timer(node, clean_up)

    def _cut_off(self, node: str, clean_up: _CleanUp) -> None:
        """Cancel the tasks that are still cleaning up when the time is over, and go on without them."""
        if unfinished := [task for task in clean_up.tasks if not task.done()]:
            remedy = "shorten what it awaits after a cancellation, in `finally` or `__aexit__`"
            text = f"{node}: its clean-up took more than {CLEAN_UP_SECONDS:g} s and was cut off; {remedy}"
            self.report("node.close_failed", text, level="error", node=node)
            for task in unfinished:
                task.cancel()
            self._finish(node, clean_up)

    def _finish(self, node: str, clean_up: _CleanUp) -> None:
        """End a clean-up, and make the calls that were postponed."""
        if self._by_node.get(node) is not clean_up:
            return
        if clean_up.timer is not None:
            clean_up.timer.cancel()
        del self._by_node[node]
        try:
            while clean_up.postponed:
                clean_up.postponed.pop(0)()
        finally:
            clean_up.over.set_result(None)


class _CleanUp:
    """The ending tasks of one node, and what waits for them."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.tasks: set[asyncio.Task[Any]] = set()
        self.postponed: list[Callable[[], None]] = []
        """The calls that were postponed until the tasks have ended."""
        self.timer: BackgroundTimer | None = None
        self.over: Future[None] = Future()
        """Is done when the clean-up is."""


def call_in_real_time(
    loop: asyncio.AbstractEventLoop, seconds: float, callback: Callable[[], object]
) -> BackgroundTimer:
    """Call back on a loop after so many real seconds. The timer is a thread, as the loop's clock may be virtual."""
    return call_after(seconds, partial(soon_on, loop, callback))


def current_task() -> asyncio.Task[Any] | None:
    """Return the running task; None outside of one, also without a loop."""
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None
