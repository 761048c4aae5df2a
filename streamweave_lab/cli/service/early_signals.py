"""Handle signals that arrive before a run has begun; from then on `signals.py` does.

The kernel drops signals for which process 1, such as the first process of a container, has no handler. So the package
installs these handlers before it imports anything else, if it is the command that imports it.
"""

from __future__ import annotations

import atexit
import os
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from types import FrameType
from typing import TYPE_CHECKING

from streamweave_lab.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    import socket

SAME_SECONDS = 0.5
"""A second signal within this time counts as the same one, because `timeout` and others send two."""
UNWIND_SECONDS = 2.0
"""How long the main thread may clean up after a signal before the process is killed."""

TRY_AGAIN = 75
"""The exit code of a command that may succeed later."""

SIGHUP: signal.Signals | None = getattr(signal, "SIGHUP", None)


class EndedBySignal(SystemExit):
    """A signal has ended the command before a run began."""


class EarlySignals:
    """The signal handlers of this process.

    SIGTERM ends the process, and so does SIGINT for the command `run`. The main thread gets an EndedBySignal. If user
    code catches that, or code outside Python blocks the main thread, another thread ends the process after two seconds.
    A second signal ends it at once. SIGHUP is kept for the run, because the configuration may have changed since it was
    read.
    """

    _wakeup: socket.socket
    """Python writes the number of each signal to it, even while the main thread is blocked."""

    def __init__(self) -> None:
        self._installed: list[signal.Signals] = []
        self._exit_code: int | None = None
        self._first_at: float | None = None
        self._kept: list[signal.Signals] = []
        self._keeps_all = self._over = False
        self.listener: Callable[[int], None] | None = None
        """After `hand_over`, is called in a thread with each signal, even while the main thread is blocked."""

    @property
    def runs_a_graph(self) -> bool:
        """Whether this process is a command that runs a graph."""
        return self._exit_code is not None

    @property
    def must_reach_end(self) -> bool:
        """Whether that command succeeds only if the sources end."""
        return self._exit_code == TRY_AGAIN

    def install(self, exit_code: int | None = None, *, keep_all: bool = False) -> None:
        """Handle signals from now on. Call this on the main thread.

        Commands that run a graph pass the `exit_code` for a signal that comes before the run. Without it only SIGTERM
        is handled, and the process ends with the code that shells report for that signal. With `keep_all` no signal
        ends the process, and the run gets them all; use this if the run begins very soon.
        """
        self._exit_code, self._keeps_all = exit_code, keep_all
        for number in (signal.SIGTERM, *((signal.SIGINT, SIGHUP) if exit_code is not None else ())):
            if (
                number is not None and signal.getsignal(number) is not signal.SIG_IGN
            ):  # the parent process wants it ignored
                signal.signal(number, self._arrived)
                self._installed.append(number)
        self._begin_to_watch()
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._forget)

    def hand_over(self) -> list[signal.Signals]:
        """Stop handling signals, because a run does so now. Returns the signals that were kept for the run."""
        self._over = True
        kept, self._kept = self._kept, []
        return kept

    def _arrived(self, number: int, _: FrameType | None) -> None:
        if self._over:
            return
        if number == SIGHUP or self._keeps_all:
            self._kept.append(signal.Signals(number))
            return
        now = SYSTEM_CLOCK.now()
        if self._first_at is None:
            self._first_at = now
            self._explain(number)
            for installed in self._installed:  # Python itself forgets the handlers just before the process ends
                atexit.register(signal.signal, installed, signal.SIG_IGN)
            raise EndedBySignal(self._code(number))
        if now - self._first_at > SAME_SECONDS:
            self._end_now(number)

    def _begin_to_watch(self) -> None:
        import socket  # only now, because the handlers must not wait for it

        reading, self._wakeup = socket.socketpair()  # on Windows, Python 3.11 cannot make a pipe non-blocking
        reading.shutdown(socket.SHUT_WR)  # it may have got the number of a standard stream that was closed
        self._wakeup.setblocking(False)
        signal.set_wakeup_fd(self._wakeup.fileno(), warn_on_full_buffer=False)
        threading.Thread(target=self._watch, args=(reading,), name="early signals", daemon=True).start()

    def _watch(self, reading: socket.socket) -> None:
        """End the process if the main thread does not."""
        while arrived := reading.recv(1):
            number = arrived[0]
            if self.listener is not None:
                self.listener(number)
                continue
            if number not in self._installed or number == SIGHUP or self._keeps_all:
                continue
            threading.Event().wait(UNWIND_SECONDS)
            if self._over or signal.getsignal(number) != self._arrived:
                continue
            if self._first_at is None:
                self._explain(number)
            self._end_now(number)

    def _explain(self, number: int) -> None:
        """Write to stderr why no run begins."""
        if self._exit_code is not None:
            said = f"streamweave-lab: {signal.Signals(number).name} came before the run began; no item was read\n"
            with suppress(OSError):  # stderr may be closed
                os.write(2, said.encode())

    def _code(self, number: int) -> int:
        """Return the exit code of the process; without a run to come, the one that shells report for the signal."""
        return 128 + number if self._exit_code is None else self._exit_code

    def _end_now(self, number: int) -> None:
        os._exit(self._code(number))

    def _forget(self) -> None:
        """Restore the default handlers in a forked process, because `Pool.terminate` and others rely on them."""
        if self._installed and threading.current_thread() is threading.main_thread():
            signal.set_wakeup_fd(-1)
            for number in self._installed:
                if signal.getsignal(number) == self._arrived:
                    signal.signal(number, signal.default_int_handler if number == signal.SIGINT else signal.SIG_DFL)


EARLY = EarlySignals()
"""The handlers of this process."""


@cache
def handle_early_signals() -> None:
    """Install the handlers that the command line of this process needs. Further calls do nothing."""
    match sys.argv[1:]:
        case ["run", *options]:
            EARLY.install(TRY_AGAIN if "--to-end" in options else 0)
        case ["quickstart", *options] if "--headless" in options:
            EARLY.install(0, keep_all=True)
        case _:
            EARLY.install()
