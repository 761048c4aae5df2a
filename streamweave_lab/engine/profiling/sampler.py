"""Look at the stacks of threads at random moments.

The main thread is interrupted by a timer's signal if nobody else uses that. Other threads are looked at from a thread,
which needs the GIL for it, and so sees too much of a line that gives the GIL up a moment later.
"""

from __future__ import annotations

import atexit
import signal
import sys
import threading
from collections.abc import Callable, Collection
from dataclasses import dataclass
from importlib import import_module
from random import Random
from types import FrameType
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK

THREAD_BLUR = 1e-4
"""The seconds of that moment."""
_PAUSE = 0.002
"""The mean of the seconds between two samples."""
_SHORTEST = 1e-5
_SWITCH_SECONDS = 2e-5
"""How soon the sampling thread gets the GIL."""
_SILENCE = 0.1
_HANDLERS: Any = import_module("_signal")
"""`signal.signal` calls this module, however it was imported. Python has no other way to hear of a new handler."""
_SET_HANDLER = _HANDLERS.signal


@dataclass(eq=False)
class Watch:
    """A wish for samples."""

    threads: Collection[int]
    hear: Callable[[int, FrameType, int, float], None]
    """Is given a thread, its innermost frame, the `f_lasti` that this had, and the seconds of the sample."""
    until: float
    """When sampling ends even if the event loop is blocked or gone."""


class Sampler:
    """Serves all profiles of a process, which has only one timer. Its methods are called on their event loops.

    A sample stands for the mean pause and for the time by which it came late, as it does after a long call in C. With
    exponential pauses that favours neither long nor short calls.
    """

    def __init__(self) -> None:
        self._watches: tuple[Watch, ...] = ()
        self._lock = threading.Lock()
        self._dice = Random()  # noqa: S311 - for pauses
        self._has_thread = False
        self._signalled: int | None = None
        """The main thread, while the timer samples it."""
        self._expects_signal = False
        self._due = self._pause = self._tended = 0.0
        atexit.register(self._give_timer_back)  # Python then drops our handler, and the next signal would kill it

    def add(self, watch: Watch) -> None:
        """Begin to sample for a watch."""
        with self._lock:
            self._watches += (watch,)
        if _is_main() and self._signalled is None and _is_timer_free():
            signal.signal(signal.SIGALRM, self._on_signal)
            signal.siginterrupt(signal.SIGALRM, False)
            self._signalled, self._tended = threading.get_ident(), SYSTEM_CLOCK.now()
            _HANDLERS.signal = self._before_handler_changes
            self._set_timer()
        self.tend()

    def remove(self, watch: Watch) -> None:
        """End a watch. The last one leaves the process as it was."""
        with self._lock:
            self._watches = tuple(each for each in self._watches if each is not watch)
        if _is_main() and not any(self._signalled in each.threads for each in self._watches):
            self._give_timer_back()

    def tend(self) -> None:
        """Call this often: it starts the thread when that is needed, also if the user's code has taken the timer."""
        if _is_main():
            self._tended = SYSTEM_CLOCK.now()
            if self._tended > self._due + _SILENCE:
                self._give_timer_back()
        with self._lock:
            if not self._has_thread and self._wanted_of_thread():
                threading.Thread(target=self._sample_threads, name="streamweave-profile", daemon=True).start()
                self._has_thread = True

    def _set_timer(self) -> None:
        now = SYSTEM_CLOCK.now()
        # Each signal leaves a byte in the loop's socket. If a blocked loop let that fill up, SIGTERM would be lost.
        self._pause = max(_PAUSE, (now - self._tended) / 20)
        pause = _SHORTEST + self._dice.expovariate(1 / self._pause)
        self._due, self._expects_signal = now + pause, True
        signal.setitimer(signal.ITIMER_REAL, pause)

    def _on_signal(self, _number: int, frame: FrameType | None) -> None:
        self._expects_signal = False
        thread, now = self._signalled, SYSTEM_CLOCK.now()
        watches = [each for each in self._watches if thread in each.threads and self._due < each.until]
        if thread is None or frame is None or not watches:
            return
        try:
            for watch in watches:
                watch.hear(thread, frame, frame.f_lasti, self._pause + max(0.0, now - self._due))
            self._set_timer()
        except RecursionError:  # it would be raised in the user's function; the thread takes over
            return

    def _before_handler_changes(self, number: int, handler: Any) -> Any:
        """Stand in for `signal.signal`, so that our timer never rings in the handler of a user's own timeout."""
        if number == signal.SIGALRM and _is_main():
            self._give_timer_back()
        return _SET_HANDLER(number, handler)

    def _give_timer_back(self) -> None:
        had, self._signalled = self._signalled, None
        if _HANDLERS.signal == self._before_handler_changes:
            _HANDLERS.signal = _SET_HANDLER
        if had is not None and signal.getsignal(signal.SIGALRM) == self._on_signal:
            if not signal.setitimer(signal.ITIMER_REAL, 0)[0]:
                self._wait_for_last_signal()
            signal.signal(signal.SIGALRM, signal.SIG_IGN)  # drops a blocked signal, which would kill the process later
            signal.signal(signal.SIGALRM, signal.SIG_DFL)

    def _wait_for_last_signal(self) -> None:
        """Wait briefly for a signal that another thread has caught, but not yet passed on to Python.

        Without our handler, Python would print an error for it, or call the next handler.
        """
        never = threading.Event()
        for _ in range(round(_SILENCE / _PAUSE)):
            if not self._expects_signal:
                return
            never.wait(_PAUSE)

    def _wanted_of_thread(self) -> list[tuple[Watch, int]]:
        now = SYSTEM_CLOCK.now()
        watches = [watch for watch in self._watches if now < watch.until]
        return [(watch, thread) for watch in watches for thread in watch.threads if thread != self._signalled]

    def _sample_threads(self) -> None:
        before, never = sys.getswitchinterval(), threading.Event()
        sys.setswitchinterval(_SWITCH_SECONDS)
        ours = sys.getswitchinterval()
        while True:
            with self._lock:
                if not (wanted := self._wanted_of_thread()):
                    if sys.getswitchinterval() == ours:  # else the last run has ended, and has set it back
                        sys.setswitchinterval(before)
                    self._has_thread = False
                    return
            pause = self._dice.expovariate(1 / _PAUSE)
            due = SYSTEM_CLOCK.now() + pause
            never.wait(pause)
            frames = {thread: (frame, frame.f_lasti) for thread, frame in sys._current_frames().items()}
            seconds = _PAUSE + max(0.0, SYSTEM_CLOCK.now() - due)
            for watch, thread in wanted:
                if thread in frames:
                    watch.hear(thread, *frames[thread], seconds)
            del frames  # they keep the user's items alive


def _is_main() -> bool:
    return threading.current_thread() is threading.main_thread()


def _is_timer_free() -> bool:
    if not hasattr(signal, "setitimer"):
        return False
    return signal.getsignal(signal.SIGALRM) is signal.SIG_DFL and not signal.getitimer(signal.ITIMER_REAL)[0]


SAMPLER = Sampler()
