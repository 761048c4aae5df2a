"""Interrupt a run's code when it blocks the event loop of a Jupyter kernel.

A kernel ignores SIGINT between cells. While a cell awaits, it passes the signal to the loop, which is blocked. So the
signal's handler is borrowed for as long as code of a run works on that loop: for a slice, or for one step of a task.
"""

from __future__ import annotations

import asyncio
import signal
import sys
import threading
from collections.abc import Callable
from importlib import import_module
from typing import TYPE_CHECKING, Any, NoReturn
from weakref import ref

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import user_failure

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Turns

STALL_SECONDS = 1.0
"""An event loop that has not answered for so long counts as blocked."""

_CELL_SECONDS = 0.2
"""How much later the interrupt of a blocked run reaches the cell. If that awaits the run, it gets the failure first."""

# `signal.signal` wraps this function, and takes 15 times as long, because it looks for each handler in an enum.
_set_handler: Callable[[int, Any], Any] = import_module("_signal").signal


class _Kernel:
    loop: asyncio.AbstractEventLoop | None = None
    """The loop on the main thread of a kernel, once a run has lived on it."""
    at_work: Guard | None = None
    """The innermost guard whose call is under way."""
    since = 0.0
    """When the loop last answered, or was last interrupted."""
    is_signalled = False
    """Whether a signal has come while the handler was borrowed."""
    raised: KeyboardInterrupt | None = None
    """The interrupt that was raised because of it, if one was."""


def let_interrupts_in(loop: asyncio.AbstractEventLoop) -> bool:
    """Guard the runs on the running `loop` of a kernel. Return whether signals reach its thread."""
    if threading.current_thread() is threading.main_thread():
        _Kernel.loop = loop
    return _Kernel.loop is loop


def lets_interrupts_in() -> bool:
    """Return whether the running loop is that of a kernel, so that code of runs needs a Guard."""
    try:
        return _Kernel.loop is not None and _Kernel.loop is asyncio.get_running_loop()
    except RuntimeError:  # no loop is running
        return False


def callback_failure() -> tuple[type[BaseException], ...]:
    """Return what `user_failure` does, or KeyboardInterrupt if a Guard has just raised one. That still fails the run.

    This is for callbacks that the end of a run calls, which must not be left half done.
    """
    return (KeyboardInterrupt,) if sys.exception() is _Kernel.raised else user_failure()


def node_at_work(core: Turns) -> str | None:
    """Return the node whose turn it is; of fused nodes the one whose function is being called. From any thread."""
    if (state := core.current) is None:
        return None
    return str((state if state.chain is None else state.chain.at_work()).node.name)


def guarded(core: Turns, node: str, function: Callable[..., object], *args: object) -> None:
    """Call `function`, with a Guard if this is the loop of a kernel."""
    if lets_interrupts_in():
        Guard(core, node).call(function, *args)
    else:
        function(*args)


class Guard:
    """Calls code of a run on the loop of a kernel. `node` is to blame unless the core gives another one a turn."""

    INTERRUPTED = object()

    def __init__(self, core: Turns, node: str) -> None:
        self._core, self._node = ref(core), node  # tasks that outlive the run may inherit this
        self._raised: KeyboardInterrupt | None = None

    def call(self, function: Callable[..., Any], *args: object) -> Any:
        """Return what `function` returns, or INTERRUPTED. A KeyboardInterrupt fails the run, and is not raised.

        A signal interrupts `function` only if the loop is blocked. In any case the kernel gets it afterwards.
        """
        outer, former = _Kernel.at_work, None
        try:
            _Kernel.at_work = self
            if outer is None:
                _Kernel.since = SYSTEM_CLOCK.now()
                former = _set_handler(signal.SIGINT, _on_signal)
            return function(*args)
        except KeyboardInterrupt as error:  # asyncio would let it end the loop, and with it the kernel
            self._fail(error)
            return self.INTERRUPTED
        finally:
            _Kernel.at_work = outer  # first, so that nothing is raised before the handler is given back
            if former is not None:
                _set_handler(signal.SIGINT, former)
            if _Kernel.is_signalled:
                self._after_signal(former)

    def interrupt(self, error: KeyboardInterrupt) -> NoReturn:
        """Raise `error` in the call. The run fails even if the call catches it, or raises another error for it."""
        self._raised = error
        if (core := self._core()) is not None and (node := node_at_work(core)) is not None:
            core.fail(node, error)  # during a turn this only ends the turns, which is safe in a signal handler
        raise error

    def _fail(self, error: KeyboardInterrupt) -> None:
        if (core := self._core()) is not None:
            core.fail(self._node, error)

    def _after_signal(self, former: Any) -> None:
        if (own := self._raised) is not None:
            self._raised = None
            self._fail(own)
        if _Kernel.at_work is not None:
            return
        raised = _Kernel.raised
        _Kernel.is_signalled, _Kernel.raised = False, None
        if not callable(former):  # no cell is running
            return
        if raised is None:
            former(signal.SIGINT, None)
        elif former is not signal.default_int_handler:  # that one would raise in the loop
            asyncio.get_running_loop().call_later(_CELL_SECONDS, former, signal.SIGINT, None)


def _on_signal(*_: object) -> None:
    _Kernel.is_signalled = True
    now = SYSTEM_CLOCK.now()
    blocked = now - _Kernel.since
    if blocked > STALL_SECONDS and (guard := _Kernel.at_work) is not None:
        _Kernel.since = now  # a second press must not hit the code that ends the run
        _Kernel.raised = KeyboardInterrupt(f"it had blocked the kernel for {blocked:.1f} s")
        guard.interrupt(_Kernel.raised)
