"""Make a call here or in a thread of its own, with its result or error in a future. Or hand it to a loop."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import Context
from typing import Any, TypeVar

from streamweave_lab.helpers.platforms.background import begin

T = TypeVar("T")


def outcome_of(call: Callable[[], T], future: Future[T] | None = None) -> Future[T]:
    """Make a call now. Return `future`, or a new one, with the call's result or error. Ctrl-C is raised, not kept."""
    future = future or Future()
    try:
        future.set_result(call())
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        future.set_exception(error)
    return future


def in_thread(call: Callable[[], T], name: str) -> Future[T]:
    """Begin a call in a new thread with this name. Return the future of its outcome, which cannot be cancelled.

    The thread is a daemon, so a call that hangs does not keep the process alive, as it would in a thread pool.
    A browser has no threads, so there the call is made now.
    """
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def work() -> None:
        try:
            outcome_of(call, future)
        except KeyboardInterrupt as error:  # Ctrl-C reaches only the main thread, so the call has raised it itself
            future.set_exception(error)

    begin(work, name)
    return future


def soon_on(loop: Any, callback: Callable[..., object], *args: object, context: Context | None = None) -> None:
    """Have an event loop call back soon. Any thread may call this. If `loop` is None or closed, nothing happens."""
    if loop is not None:
        with suppress(RuntimeError):  # it is closed
            loop.call_soon_threadsafe(callback, *args, context=context)
