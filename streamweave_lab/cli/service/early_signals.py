"""Handle signals that arrive while the command is still starting: importing, loading the graph, restoring its state.

The kernel drops signals for which process 1, such as the first process of a container, has no handler. So when the
package is started as the command `streamweave-lab`, it calls `handle_early_signals` before it imports anything else.
Once the run exists, `signals.py` installs its own handlers and calls `EARLY.hand_over()`.

Python runs a signal handler only on the main thread, and only between two bytecodes. So there is also a watcher thread,
which learns of each signal through a socket, even while the main thread is stuck in code outside Python.
"""

from __future__ import annotations

import atexit
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from types import FrameType
from typing import TYPE_CHECKING

from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    import socket

DUPLICATE_SIGNAL_SECONDS = 0.5
"""A second signal within this time counts as the same one, because some programs, such as `timeout`, send two."""
UNWIND_SECONDS = 2.0
"""How long the main thread may clean up after a signal before the process is killed."""

TRY_AGAIN = 75
"""The exit code of a command that may succeed later."""

SIGHUP: signal.Signals | None = getattr(signal, "SIGHUP", None)
"""None on Windows."""


class EndedBySignal(SystemExit):
    """A signal has ended the command before a run began."""


class EarlySignals:
    """The signal handlers of this process.

    SIGTERM ends the process, and so does SIGINT for the command `run`: EndedBySignal is raised in the main thread. If
    user code catches that, or the main thread is stuck, the watcher thread ends the process after two seconds. A second
    signal ends it at once. SIGHUP is deferred until the run exists, which then reloads its configuration, because that
    may have changed since it was read.
    """

    _wakeup: socket.socket
    """Python writes the number of each signal to it, even while the main thread is blocked."""

    def __init__(self) -> None:
        self._installed: list[signal.Signals] = []
        self._exit_code: int | None = None
        """The exit code after a signal; None if this command runs no graph."""
        self._first_signal_at: float | None = None
        """When the first signal came that ends the process; None until then."""
        self._deferred: list[signal.Signals] = []
        """The signals that wait for the run."""
        self._defers_all = False
        self._is_handed_over = False
        self.listener: Callable[[int], None] | None = None
        """If this is set, the watcher thread passes each signal to it, instead of ending the process."""
        self._loop_wakeup: socket.socket | None = None
        """The socket on which an event loop expects the numbers of signals, if it has one."""

    @property
    def runs_a_graph(self) -> bool:
        """Whether this process is a command that runs a graph."""
        return self._exit_code is not None

    @property
    def must_reach_end(self) -> bool:
        """Whether the command has --to-end, so that it succeeds only if the graph's input ends."""
        return self._exit_code == TRY_AGAIN

    def install(self, exit_code: int | None = None, *, defer_all: bool = False) -> None:
        """Handle signals from now on. Call this on the main thread.

        Commands that run a graph pass the `exit_code` for a signal that comes before the run. Without it only SIGTERM
        is handled, and the process ends with the code that shells report for that signal. With `defer_all` no signal
        ends the process, and the run gets them all; use this if the run begins very soon.
        """
        self._exit_code = exit_code
        self._defers_all = defer_all
        numbers = [signal.SIGTERM]
        if exit_code is not None:
            numbers.append(signal.SIGINT)
            if SIGHUP is not None:
                numbers.append(SIGHUP)
        for number in numbers:
            if signal.getsignal(number) is signal.SIG_IGN:
                continue  # the parent process wants it ignored, as `nohup` does
            signal.signal(number, self._on_signal)
            self._installed.append(number)
        self._start_watcher()
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._reset_in_child)

    def hand_over(self) -> list[signal.Signals]:
        """Stop handling signals, because a run does so now. Returns the signals that were deferred for the run."""
        self._is_handed_over = True
        deferred = self._deferred
        self._deferred = []
        return deferred

    @contextmanager
    def sharing_with_loop(self) -> Iterator[None]:
        """Let the watcher thread hear of signals in this block, and pass them on to the running event loop.

        Python writes signals to one socket only. uvloop and the loop of Windows put theirs in the place of ours.
        """
        import socket

        former = signal.set_wakeup_fd(self._wakeup.fileno(), warn_on_full_buffer=False)
        if former not in (-1, self._wakeup.fileno()):
            self._loop_wakeup = socket.socket(fileno=socket.dup(former))
        try:
            yield
        finally:
            if self._loop_wakeup is not None:
                signal.set_wakeup_fd(former, warn_on_full_buffer=False)
                self._loop_wakeup.close()

    def _on_signal(self, number: int, _: FrameType | None) -> None:
        """Defer a signal or end the command. This is the signal handler, so it runs on the main thread."""
        if self._is_handed_over:
            return
        if number == SIGHUP or self._defers_all:
            self._deferred.append(signal.Signals(number))
            return
        now = SYSTEM_CLOCK.now()
        if self._first_signal_at is None:
            self._first_signal_at = now
            self._report_early_end(number)
            # Python removes our handlers just before it exits. A signal must not change the exit code then.
            for installed in self._installed:
                atexit.register(signal.signal, installed, signal.SIG_IGN)
            raise EndedBySignal(self._exit_code_for(number))
        if now - self._first_signal_at > DUPLICATE_SIGNAL_SECONDS:
            self._end_now(number)

    def _start_watcher(self) -> None:
        import socket  # only now, so that the handlers are installed as early as possible

        reading, self._wakeup = socket.socketpair()  # on Windows, Python 3.11 cannot make a pipe non-blocking
        # If the process started with stdout or stderr closed, `reading` may have got that descriptor. Printed text
        # must not go into the socket.
        reading.shutdown(socket.SHUT_WR)
        self._wakeup.setblocking(False)
        signal.set_wakeup_fd(self._wakeup.fileno(), warn_on_full_buffer=False)
        threading.Thread(target=self._watch, args=(reading,), name="early signals", daemon=True).start()

    def _watch(self, reading: socket.socket) -> None:
        """Run the watcher thread: read each signal's number, and end the process if the main thread does not."""
        while arrived := reading.recv(1):
            number = arrived[0]
            if self._loop_wakeup is not None:
                with suppress(OSError):  # it is full, or closed
                    self._loop_wakeup.send(arrived)
            if self.listener is not None:
                self.listener(number)
                continue
            if number not in self._installed or number == SIGHUP or self._defers_all:
                continue
            threading.Event().wait(UNWIND_SECONDS)  # sleeps, to give the main thread time to end the process
            if self._is_handed_over or signal.getsignal(number) != self._on_signal:
                continue  # the run or user code has taken the signal over meanwhile
            if self._first_signal_at is None:  # the handler never ran, so nothing has been reported
                self._report_early_end(number)
            self._end_now(number)

    def _report_early_end(self, number: int) -> None:
        """Write to stderr why no run begins."""
        if self._exit_code is not None:
            message = f"streamweave-lab: {signal.Signals(number).name} came before the run began; no item was read\n"
            with suppress(OSError):  # stderr may be closed
                os.write(2, message.encode())

    def _exit_code_for(self, number: int) -> int:
        """Return the exit code of the process; without a run to come, the one that shells report for the signal."""
        return 128 + number if self._exit_code is None else self._exit_code

    def _end_now(self, number: int) -> None:
        os._exit(self._exit_code_for(number))

    def _reset_in_child(self) -> None:
        """Restore the default handlers in a forked process, because `Pool.terminate` and others rely on them."""
        if self._installed and threading.current_thread() is threading.main_thread():
            signal.set_wakeup_fd(-1)
            for number in self._installed:
                if signal.getsignal(number) == self._on_signal:
                    signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)


EARLY = EarlySignals()
"""The handlers of this process."""


@cache
def handle_early_signals() -> None:
    """Install the handlers that the command line of this process needs. Further calls do nothing."""
    match sys.argv[1:]:
        case ["run", *options]:
            # A service that is told to end has succeeded. With --to-end it has not, because its input is unread.
            EARLY.install(exit_code=TRY_AGAIN if "--to-end" in options else 0)
        case ["quickstart", *options] if "--headless" in options:
            EARLY.install(exit_code=0, defer_all=True)
        case _:
            EARLY.install()
