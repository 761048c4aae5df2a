"""Decorators for the *verbs* of a run: its async methods, such as `drain` and `configure`.

A run lives on one event loop, but users await its verbs from any loop, and in a notebook they often forget `await`.
`on_own_loop` deals with the first, and `awaiting` with the second.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Future
from functools import wraps
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar, cast

if TYPE_CHECKING:
    from streamweave_lab.engine.base_run import BaseRun

P = ParamSpec("P")
R = TypeVar("R")
SomeRun = TypeVar("SomeRun", bound="BaseRun")
Method = TypeVar("Method", bound=Callable[..., Any])


class Awaiting:
    """Wraps the coroutine of a verb. Its repr, which a cell shows, says what to write if `await` was forgotten."""

    def __init__(self, run: str, verb: str, coroutine: Coroutine[Any, Any, Any]) -> None:
        self._run = run
        self._verb = verb
        self._coroutine = coroutine

    def __await__(self) -> Generator[Any, Any, Any]:
        return self._coroutine.__await__()

    def __getattr__(self, name: str) -> Any:  # for asyncio, which calls `send`, and for debuggers
        return getattr(self._coroutine, name)

    def __repr__(self) -> str:
        return f"not started: write `await` before {self._verb}(…) of run {self._run!r}"


Coroutine.register(Awaiting)


def _coroutine_of(verb: Callable[..., R], /, *args: Any, **kwargs: Any) -> R:
    """Call an async method, and return its coroutine.

    The call runs none of the method's code, so a TypeError means wrong arguments. It is raised anew from here, so that
    its traceback does not look like a bug of this package.
    """
    try:
        return verb(*args, **kwargs)
    except TypeError as error:
        raise TypeError(*error.args) from None


def awaiting(verb: Method) -> Method:
    """Make a verb return its coroutine wrapped in an Awaiting."""

    @wraps(verb)
    def call(run: BaseRun, /, *args: Any, **kwargs: Any) -> Awaiting:
        return Awaiting(run.name, verb.__name__, _coroutine_of(verb, run, *args, **kwargs))

    return cast("Method", call)


def on_own_loop(
    verb: Callable[Concatenate[SomeRun, P], Coroutine[Any, Any, R]],
) -> Callable[Concatenate[SomeRun, P], Coroutine[Any, Any, R]]:
    """Run a verb on the run's own event loop, whichever loop awaits it. This includes `awaiting`."""

    @awaiting
    @wraps(verb)
    async def call_on_loop(run: SomeRun, /, *args: P.args, **kwargs: P.kwargs) -> R:
        coroutine = _coroutine_of(verb, run, *args, **kwargs)
        # A run that has ended (`settled`) answers at once, and its loop may be closed.
        if run.loop is None or run.settled or run.loop is asyncio.get_running_loop():
            return await coroutine
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(coroutine, run.loop))

    return call_on_loop


def run_without_loop(verb: Coroutine[Any, Any, Any]) -> Future[Any]:
    """Run the coroutine of a verb in one step, and return its outcome. The run has ended, so it awaits nothing."""
    answer: Future[Any] = Future()
    try:
        verb.send(None)
    except StopIteration as finished:
        answer.set_result(finished.value)
    except Exception as error:
        answer.set_exception(error)
    return answer
