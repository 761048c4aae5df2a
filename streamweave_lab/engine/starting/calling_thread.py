"""Run a new event loop in the caller's thread and context, until its work is done or Ctrl-C comes.

This is `asyncio.run` for `graph.run_to_end()`, with two differences. It works where a loop already runs, as in a
notebook: that loop is set aside, and none of its callbacks runs, as during any other call that blocks. And Ctrl-C
interrupts even a user's function that never returns, after which the run still gets time to clean up.
"""

from __future__ import annotations

import asyncio
import signal
import threading
from collections import deque
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager
from contextvars import copy_context
from traceback import walk_tb
from types import FrameType
from typing import Any, TypeVar

from streamweave_lab.engine.core.failures import clean_ups
from streamweave_lab.engine.event_loop import LoopScheduler, install_scheduler
from streamweave_lab.engine.starting.real_waits import module_of
from streamweave_lab.engine.starting.virtual_time import LONGEST_SLEEP, VirtualLoop
from streamweave_lab.engine.timers import clock_of
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.platforms.loops import new_loop

T = TypeVar("T")

_LOOP_MODULES = ("asyncio.base_events", "asyncio.events")


def run_here(
    main: Callable[[], Coroutine[Any, Any, T]],
    stop: Callable[[], None],
    *,
    is_virtual: bool,
    nodes: Iterable[Node] = (),
    keep: Callable[[], None] | None = None,
) -> T:
    """Run `main` on a loop of its own, and return its result.

    After an interrupt, `stop` is called on that loop and must make `main` return. The interrupt is raised when the
    tasks have cleaned up, or have had their time for it. If one of `nodes` has a timeout, this does not wait for calls
    that have outlived it. `keep` replaces `stop` if the interrupt has cut no work short.
    """
    with interruptible(), running_loop_set_aside():
        runner = asyncio.Runner(loop_factory=VirtualLoop if is_virtual else _real_loop)
        loop = runner.get_loop()
        if isinstance(loop, VirtualLoop):
            loop.serves_program = True
        scheduler = _CallersContextScheduler(loop)
        install_scheduler(scheduler)  # this keeps only a weak reference, so the variable keeps the scheduler alive
        task = loop.create_task(main())
        try:
            _run_until_done(task)  # `runner.run` would turn an interrupt into a cancellation, which a function ignores
        except BaseException as interrupt:
            try:
                _wind_down(task, keep if keep and _came_while_idle(interrupt) else stop, interrupt)
            finally:
                loop.close()  # `runner.close` would wait for threads and tasks that may never end
            raise
        if any(node._call_timeout for node in nodes):  # a call that has timed out may still block its thread
            _wind_down(task, stop=lambda: None, interrupt=None)
            loop.close()
        else:
            runner.close()
        return task.result()


def _real_loop() -> asyncio.AbstractEventLoop:
    loop = new_loop()
    _wake_regularly(loop)
    return loop


def _wake_regularly(loop: asyncio.AbstractEventLoop) -> None:
    """Keep the loop from sleeping long, because a sleeping loop can miss Ctrl-C."""
    loop.call_later(LONGEST_SLEEP, _wake_regularly, loop)


@contextmanager
def interruptible() -> Iterator[None]:
    """Let SIGINT raise KeyboardInterrupt in this block.

    The handlers of `asyncio.run` and of a kernel hand the signal to their loop, which is blocked here. So they are
    replaced, as is Python's default handler. If no loop runs, any other handler is the program's own, and stays.
    """
    former_handler = signal.getsignal(signal.SIGINT)
    outer_loop = asyncio._get_running_loop()
    may_be_of_outer_loop = callable(former_handler) and outer_loop is not None
    may_replace = former_handler is signal.default_int_handler or may_be_of_outer_loop
    if not may_replace or threading.current_thread() is not threading.main_thread():
        yield
        return

    def interrupt(_: int, frame: FrameType | None) -> None:
        loop = asyncio._get_running_loop()
        error = KeyboardInterrupt()
        if loop is not None and loop is not outer_loop:
            # The loop raises it too, because a bare `except` or a finalizer may swallow it here.
            loop.call_soon_threadsafe(_raise, error)
            if _is_between_callbacks(frame):  # the loop could lose the callback that it has just taken
                return
        raise error

    signal.signal(signal.SIGINT, interrupt)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGINT) is interrupt:  # else a function has set its own
            signal.signal(signal.SIGINT, former_handler)


def _is_between_callbacks(frame: FrameType | None) -> bool:
    """Return whether the signal has come while asyncio's own loop code runs, and no callback or task."""
    is_in_loop_code = module_of(frame) in _LOOP_MODULES
    return is_in_loop_code and clean_ups.current_task() is None


def _came_while_idle(interrupt: BaseException) -> bool:
    """Return whether Ctrl-C was raised outside the loop's callbacks, or by the one that only raises it."""
    frames = [frame for frame, _ in walk_tb(interrupt.__traceback__)]
    is_in_callback = any(module_of(frame) == "asyncio.events" for frame in frames)
    return type(interrupt) is KeyboardInterrupt and (not is_in_callback or frames[-1].f_code is _raise.__code__)


def _raise(error: BaseException) -> None:
    raise error


@contextmanager
def running_loop_set_aside() -> Iterator[None]:
    """Hide this thread's running loop and task from asyncio, with the functions that it exports for other loops."""
    loop, task = asyncio._get_running_loop(), clean_ups.current_task()
    if task is not None:
        asyncio._leave_task(task.get_loop(), task)
    asyncio._set_running_loop(None)
    try:
        yield
    finally:
        asyncio._set_running_loop(loop)
        if task is not None:
            asyncio._enter_task(task.get_loop(), task)


class _CallersContextScheduler(LoopScheduler):
    """Runs the nodes in one copy of the caller's context variables, and not in those of whatever woke the scheduler."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(loop, clock_of(loop))
        self._context = copy_context()

    def _turn(self) -> None:
        """Let the nodes work. The loop calls this method of the base class whenever the scheduler was woken."""
        self._context.run(super()._turn)


def _run_until_done(task: asyncio.Task[Any]) -> None:
    loop = task.get_loop()
    task.add_done_callback(lambda _: loop.stop())
    while not task.done():
        loop.run_forever()


def _wind_down(main: asyncio.Task[Any], stop: Callable[[], None], interrupt: BaseException | None) -> None:
    """Call `stop` on the loop, and run it until `main` and all other tasks have ended, or their time for that is up.

    `interrupt` is the error that the caller has caught, if any. It is ignored here if it comes again.
    """
    loop = main.get_loop()
    loop.call_soon(stop)
    # Move `stop` to the front of the loop's queue, because another task that is due may be about to call the function
    # that never returns.
    getattr(loop, "_ready", deque()).rotate(1)
    ending = loop.create_task(_end_tasks(main))
    # A second more than the tasks get for their clean-up.
    deadline = clean_ups.call_in_real_time(loop, clean_ups.CLEAN_UP_SECONDS + 1, ending.cancel)
    try:
        while not ending.done():
            try:
                _run_until_done(ending)
            except BaseException as error:
                if error is not interrupt:  # the loop, and each task that awaited the interrupted one, raise it again
                    raise
    finally:
        deadline.cancel()


async def _end_tasks(main: asyncio.Task[Any]) -> None:
    """Wait for `main`, then cancel the other tasks and wait for them, as `asyncio.run` does at its end."""
    await asyncio.wait([main])
    if not main.cancelled():
        main.exception()  # or asyncio would log it, although the interrupt is raised
    # A task that was cancelled before has had its time.
    others = [task for task in asyncio.all_tasks() if task is not asyncio.current_task() and not task.cancelling()]
    for task in others:
        task.cancel()
    if others:
        await asyncio.wait(others)
    await asyncio.get_running_loop().shutdown_asyncgens()
