"""Keep `sys.exit()` and Ctrl-C inside the asyncio tasks of a node from ending the event loop.

asyncio lets the SystemExit or KeyboardInterrupt of any task out of the loop. That would end the process, or a
notebook's kernel. A node's own tasks catch these errors, but its code may start more tasks, as with `asyncio.gather`.

So `contain_exits` installs a task factory on the loop. Context variables, which new tasks inherit, tell the factory
which tasks descend from a node. It wraps their coroutines, so that an exit becomes a RuntimeError. In a Jupyter kernel
the wrapper also runs each step under an `InterruptGuard`, which makes an interrupt fail the run. All other tasks are
created as before.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator
from contextvars import ContextVar, copy_context
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.failures.interrupts import InterruptGuard, lets_interrupts_in

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Turns

_GUARD: ContextVar[InterruptGuard | None] = ContextVar("guard", default=None)
"""The InterruptGuard of the node from which the present task descends; None outside a kernel."""
_ADOPT: ContextVar[Callable[[asyncio.Task[Any]], None] | None] = ContextVar("adopt", default=None)
"""The callback that `contain_exits` was given; None unless the present task descends from a node."""


def start_task(core: Turns, node: str, coroutine: Coroutine[Any, Any, None], name: str) -> asyncio.Task[None]:
    """Start a task of a node. `core` is the scheduler of its run.

    In a kernel, an interrupt ends this task, or one that it starts, if that task is blocking the loop.
    """
    loop = asyncio.get_running_loop()
    if not lets_interrupts_in():  # not in a kernel
        return loop.create_task(coroutine, name=name)
    guard, context = InterruptGuard(core, node), copy_context()
    context.run(_GUARD.set, guard)
    return loop.create_task(_Guarded(coroutine, guard), name=name, context=context)


def contain_exits(adopt: Callable[[asyncio.Task[Any]], None]) -> None:
    """Turn SystemExit into RuntimeError in every task that is started from now on in this context.

    `adopt` is called with each task in which asyncio closes an async generator that this context abandoned. The caller
    can then wait for those tasks.
    """
    _ADOPT.set(adopt)
    loop = asyncio.get_running_loop()
    previous_factory = loop.get_task_factory()
    if not isinstance(previous_factory, _Factory):
        loop.set_task_factory(_Factory(previous_factory))


def is_loop_ending() -> bool:
    """Return whether `asyncio.run` is closing the running loop. Only then has every task been cancelled."""
    try:
        return all(task.cancelling() for task in asyncio.all_tasks())
    except RuntimeError:  # no loop is running
        return False


class _Factory:
    """Creates the tasks of a loop as before, except those of nodes, which are contained."""

    def __init__(self, previous_factory: Any) -> None:
        self._previous_factory = previous_factory
        """The task factory that the loop had before; None for asyncio's default."""

    def __call__(self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> Any:
        closes_generator = type(coroutine).__name__ == "async_generator_athrow"  # the result of `aclose()`
        adopt = _ADOPT.get()
        if adopt is not None and asyncio.iscoroutine(coroutine) and not isinstance(coroutine, _Guarded):
            guard = _GUARD.get() if lets_interrupts_in() else None
            coroutine = _Contained(coroutine) if guard is None else _Guarded(coroutine, guard)
        if self._previous_factory is not None:
            task = self._previous_factory(loop, coroutine, **options)
        else:
            task = asyncio.Task(coroutine, loop=loop, **options)
        if adopt is not None and closes_generator:
            adopt(task)
        return task


class _Contained(Coroutine[Any, Any, Any]):
    """A coroutine that raises RuntimeError where the coroutine within it raises SystemExit."""

    def __init__(self, inner: Coroutine[Any, Any, Any]) -> None:
        self._inner = inner

    def send(self, value: Any) -> Any:
        """Continue with `value`."""
        try:
            return self._inner.send(value)
        except SystemExit as error:
            raise _as_runtime_error(error) from error

    def throw(self, *error: Any) -> Any:
        """Raise an error at the point where the coroutine waits."""
        try:
            return self._inner.throw(*error)
        except SystemExit as system_exit:
            raise _as_runtime_error(system_exit) from system_exit

    def close(self) -> None:
        """Close the coroutine."""
        self._inner.close()

    def __await__(self) -> Generator[Any, Any, Any]:
        return self._inner.__await__()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)  # such as its name and its frame, which asyncio shows


class _Guarded(_Contained):
    """A contained coroutine that runs each step, from one `await` to the next, under an InterruptGuard.

    After an interrupt it counts as cancelled.
    """

    def __init__(self, inner: Coroutine[Any, Any, Any], guard: InterruptGuard) -> None:
        super().__init__(inner)
        self._guard = guard

    def send(self, value: Any) -> Any:
        """Continue with `value`."""
        return self._step(super().send, value)

    def throw(self, *error: Any) -> Any:
        """Raise an error at the point where the coroutine waits."""
        return self._step(super().throw, *error)

    def _step(self, resume: Callable[..., Any], *args: Any) -> Any:
        awaited = self._guard.call(resume, *args)
        if awaited is InterruptGuard.INTERRUPTED:
            raise asyncio.CancelledError
        return awaited


def _as_runtime_error(error: SystemExit) -> RuntimeError:
    return RuntimeError(f"a task called sys.exit({'' if error.code is None else repr(error.code)})")
