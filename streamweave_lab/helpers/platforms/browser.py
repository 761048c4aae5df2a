"""The substitutes for Python in a browser. Only a browser imports this module."""

from __future__ import annotations

import asyncio
import selectors
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from multiprocessing.context import BaseContext
from multiprocessing.process import BaseProcess
from typing import Any, TypeVarTuple

from streamweave_lab.helpers.platforms import refuse_in_browser

Ts = TypeVarTuple("Ts")

PAGE_LOOP = asyncio.get_event_loop()
"""The browser's own loop. Its timers do the work of background threads."""

_IMPOSSIBLE = (
    (threading.Thread, "start", "threads"),
    (subprocess.Popen, "__init__", "processes"),
    (BaseProcess, "start", "processes"),
    (BaseContext, "SimpleQueue", "processes"),  # a pool makes one before it starts a process
    (socket.socket, "bind", "sockets"),
    (socket.socket, "connect", "sockets"),
)


def prepare_pyodide() -> None:
    """Make `time.sleep` block as on a computer, and make calls that can never work here fail in one line."""
    # If the browser can switch stacks, Pyodide's `sleep` runs the page's loop meanwhile. That would enter the engine
    # again in the middle of a node's turn, and it never returns on the loop of `run_to_end()`.
    vars(sys.modules["pyodide.webloop"])["can_run_sync"] = lambda: False
    for owner, method, need in _IMPOSSIBLE:
        setattr(owner, method, _refusal(need))


def _refusal(need: str) -> Callable[..., None]:
    return lambda *_, **__: refuse_in_browser("this code", need)


class SleepingSelector(selectors.SelectSelector):
    """A selector for a loop without sockets."""

    def select(self, timeout: float | None = None) -> list[Any]:
        """Sleep for `timeout` seconds. No file is ever ready."""
        if timeout:
            time.sleep(timeout)
        return []


class ThreadlessLoop(asyncio.SelectorEventLoop):
    """A loop that blocks its caller, unlike the page's. It lacks the socket pair by which threads wake a loop."""

    def __init__(self, selector: selectors.BaseSelector | None = None) -> None:
        super().__init__(selector or SleepingSelector())

    def _skip(self) -> None:
        pass

    _make_self_pipe = _close_self_pipe = _write_to_self = _skip

    def run_in_executor(self, executor: Any, func: Callable[[*Ts], Any], *args: *Ts) -> Any:
        """Make the call on this loop, as the page's loop does."""

        async def call() -> Any:
            return func(*args)

        return self.create_task(call())
