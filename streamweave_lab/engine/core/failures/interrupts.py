"""Let "Interrupt kernel" stop a node whose code blocks the event loop of a Jupyter kernel, as an endless loop does.

A kernel ignores SIGINT between cells. While a cell awaits, it passes the signal to the event loop, which is blocked. So
an `InterruptGuard` installs its own signal handler for as long as code of a run works on that loop: for a series of
turns (calls of nodes), or for one step of a task. `core` is the run's scheduler, and its `fail(node, error)` fails the
run.

If a signal comes when the code has run for more than `STALL_SECONDS`, the handler raises KeyboardInterrupt in it, and
the run fails. Otherwise the signal was meant for a cell. In both cases the kernel's own handler gets it afterwards.
Outside a kernel no InterruptGuard is used.
"""

from __future__ import annotations

import asyncio
import signal
import threading
from collections.abc import Callable
from importlib import import_module
from typing import TYPE_CHECKING, Any, NoReturn
from weakref import ref

from streamweave_lab.graph.items.stopping import Stopper, item_failure
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Turns

STALL_SECONDS = 1.0
"""An event loop that has not answered for so long counts as blocked."""

_CELL_SECONDS = 0.2
"""The delay between interrupting a run and the cell, so that a cell which awaits the run gets its failure first."""

# `signal.signal` wraps this function, and takes 15 times as long, because it looks for each handler in an enum.
_set_handler: Callable[[int, Any], Any] = import_module("_signal").signal


class _InterruptState:
    """The state that guards share with the signal handler. A process has only one kernel."""

    loop: asyncio.AbstractEventLoop | None = None
    """The loop on the main thread of a kernel, once a run has lived on it."""
    at_work: InterruptGuard | None = None
    """The innermost guard whose call is under way."""
    since = 0.0
    """When the outermost guarded call began, or was last interrupted."""
    is_signalled = False
    """Whether a signal has come while an InterruptGuard's handler was installed."""


def let_interrupts_in(loop: asyncio.AbstractEventLoop) -> bool:
    """Enable guards on a kernel's running `loop`, and return whether they are: only the main thread gets signals."""
    if threading.current_thread() is threading.main_thread():
        _InterruptState.loop = loop
    return _InterruptState.loop is loop


def lets_interrupts_in() -> bool:
    """Return whether the running loop is that of a kernel, so that code of runs needs an InterruptGuard."""
    return _InterruptState.loop is not None and _InterruptState.loop is asyncio._get_running_loop()


def callback_failure() -> tuple[type[BaseException], ...]:
    """Return the exception classes to catch around a user's callback at the end of a run, such as `closed`.

    They are those of `user_failure`, or KeyboardInterrupt if an InterruptGuard has just raised one. That interrupt
    still fails the run, but must not skip the rest of the clean-up. Write `except callback_failure():`, which Python
    evaluates only after something was raised.
    """
    return item_failure()


def node_at_work(core: Turns) -> str | None:
    """Return the name of the node whose turn it is. May be called from any thread.

    Several nodes may be fused into a chain that takes one turn. Then it is the one whose function is being called.
    """
    runner = core.current
    if runner is None:
        return None
    if runner.chain is not None:
        runner = runner.chain.at_work()
    return str(runner.node.name)


def guarded(core: Turns, node: str, function: Callable[..., object], *args: object) -> None:
    """Call `function`, with an InterruptGuard if this is the loop of a kernel."""
    if lets_interrupts_in():
        InterruptGuard(core, node).call(function, *args)
    else:
        function(*args)


class InterruptGuard:
    """Calls code of a run on the loop of a kernel, so that it can be interrupted.

    The failure names the node whose turn it is, or else `node`.
    """

    INTERRUPTED = object()

    def __init__(self, core: Turns, node: str) -> None:
        self._core = ref(core)  # weak, because tasks that outlive the run may inherit this guard
        self._node = node
        self._raised: KeyboardInterrupt | None = None
        """The interrupt that was raised in the present call, if any."""

    def call(self, function: Callable[..., Any], *args: object) -> Any:
        """Return what `function` returns, or INTERRUPTED. A KeyboardInterrupt fails the run, and is not raised.

        A signal interrupts `function` only if the loop is blocked. In any case the kernel gets it afterwards.
        """
        outer, kernel_handler = _InterruptState.at_work, None
        try:
            _InterruptState.at_work = self
            if outer is None:  # guards may be nested, and only the outermost swaps the handler
                _InterruptState.since = SYSTEM_CLOCK.now()
                kernel_handler = _set_handler(signal.SIGINT, _on_signal)
            return function(*args)
        except KeyboardInterrupt as error:  # asyncio would let it end the loop, and with it the kernel
            self._fail(error)
            return self.INTERRUPTED
        finally:
            _InterruptState.at_work = outer  # first, so that nothing is raised before the handler is given back
            if kernel_handler is not None:
                _set_handler(signal.SIGINT, kernel_handler)
            if _InterruptState.is_signalled:
                self._after_signal(kernel_handler)

    def interrupt(self, error: KeyboardInterrupt) -> NoReturn:
        """Raise `error` in the call. The run fails even if the call catches it, or raises another error for it."""
        self._raised = error
        core = self._core()
        if core is not None and (node := node_at_work(core)) is not None:
            core.fail(node, error, is_whole=True)  # this only ends the turns, which is safe in a signal handler
        raise error

    def _fail(self, error: KeyboardInterrupt, *, is_whole: bool = False) -> None:
        if (core := self._core()) is not None:
            core.fail(self._node, error, is_whole=is_whole)

    def _after_signal(self, kernel_handler: Any) -> None:
        """Fail the run if the call was interrupted, and pass the signal on to the kernel's own handler."""
        if (interrupt := self._raised) is not None:
            self._raised = None
            self._fail(interrupt, is_whole=True)  # if it has cut a call short, that has been noted
        if _InterruptState.at_work is not None:  # the outermost guard passes the signal on
            return
        raised = Stopper.interrupt
        _InterruptState.is_signalled = False
        Stopper.interrupt = None
        if not callable(kernel_handler):  # no cell is running
            return
        if raised is None:
            kernel_handler(signal.SIGINT, None)
        elif kernel_handler is not signal.default_int_handler:  # that one would raise in the loop
            asyncio.get_running_loop().call_later(_CELL_SECONDS, kernel_handler, signal.SIGINT, None)


def _on_signal(*_: object) -> None:
    """Handle SIGINT during a guarded call: note it, and interrupt the call if it has blocked the loop."""
    _InterruptState.is_signalled = True
    now = SYSTEM_CLOCK.now()
    blocked = now - _InterruptState.since
    if blocked > STALL_SECONDS and (guard := _InterruptState.at_work) is not None:
        _InterruptState.since = now  # a second press must not hit the code that ends the run
        Stopper.interrupt = KeyboardInterrupt(f"it had blocked the kernel for {blocked:.1f} s")
        guard.interrupt(Stopper.interrupt)
