"""A sampling profiler's clock: take the stacks of threads at random moments, and hand them to subscribers.

A profile (`session.py`) adds a `Subscription` to the one `SAMPLER` of the process, calls `keep_alive` often while it
runs, and removes the subscription at its end. Samples are taken in two ways:

- The main thread is interrupted by the signal SIGALRM of the interval timer, if nobody else uses these. This is exact.
- All other threads, and the main thread without the timer, are read from a sampling thread. That thread needs the GIL,
  so it sees too much of a line that gives the GIL up a moment later.

The timer is only borrowed. It is given back when the last profile ends, or when the user's code sets its own handler.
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

from streamweave_lab.engine.core.thread_stacks import stack_of, stacks_of_threads
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

THREAD_BLUR_SECONDS = 1e-4
"""By about this much a sample of the sampling thread may come late, while that thread waits for the GIL."""
_MEAN_PAUSE_SECONDS = 0.002
"""Between two samples."""
_MIN_PAUSE_SECONDS = 1e-5
"""A pause of 0 would switch the timer off."""
_SWITCH_SECONDS = 2e-5
"""Python's switch interval while the sampling thread runs, so that it gets the GIL soon."""
_OVERDUE_SECONDS = 0.1
"""A signal that is this late will not come any more."""
_SIGNAL_C_MODULE: Any = import_module("_signal")
"""`signal.signal` calls this module, however it was imported. Only by patching it can we notice a new handler."""
_ORIGINAL_SET_HANDLER = _SIGNAL_C_MODULE.signal


@dataclass(eq=False)
class Subscription:
    """The request of one profile for samples."""

    threads: Collection[int]
    """The idents of the threads to sample."""
    on_sample: Callable[[int, list[FrameType], int, float], None]
    """Gets a thread, its frames from the innermost on, that frame's `f_lasti` then, and the sample's seconds."""
    until: float
    """When sampling ends even if the event loop is blocked or gone."""


class Sampler:
    """Serves all profiles of a process, which has only one timer. Its methods are called on their event loops.

    A sample stands for the mean pause and for the time by which it came late, as it does after a long call in C. The
    pauses are exponentially distributed, so this favours neither long nor short calls.
    """

    def __init__(self) -> None:
        self._subscriptions: tuple[Subscription, ...] = ()
        self._lock = threading.Lock()
        self._random = Random()  # noqa: S311 - for pauses
        self._has_sampling_thread = False
        self._thread_with_timer: int | None = None
        """The ident of the main thread while we have the timer; else None."""
        self._expects_signal = False
        """Whether the timer was set, and our handler has not run since."""
        self._signal_due_at = 0.0
        self._timer_mean_pause = 0.0
        """The mean of the distribution from which the timer's present pause was drawn, in seconds."""
        self._kept_alive_at = 0.0
        """When the main thread's event loop last showed that it is not blocked."""
        atexit.register(self._give_timer_back)  # at exit our handler goes, and a signal would kill the process

    def add(self, subscription: Subscription) -> None:
        """Begin to take samples for a subscription."""
        with self._lock:
            self._subscriptions += (subscription,)
        if _is_main_thread() and self._thread_with_timer is None and _is_timer_free():
            self._borrow_timer()
        self.keep_alive()

    def remove(self, subscription: Subscription) -> None:
        """End a subscription. The last one leaves the process as it was."""
        with self._lock:
            self._subscriptions = tuple(each for each in self._subscriptions if each is not subscription)
        if _is_main_thread() and not any(self._thread_with_timer in each.threads for each in self._subscriptions):
            self._give_timer_back()

    def keep_alive(self) -> None:
        """Call this often. It starts the sampling thread when needed, also if the user's code has taken the timer."""
        if _is_main_thread():
            self._kept_alive_at = SYSTEM_CLOCK.now()
            if self._kept_alive_at > self._signal_due_at + _OVERDUE_SECONDS:  # the timer has stopped ringing for us
                self._give_timer_back()
        with self._lock:
            if not self._has_sampling_thread and self._targets_of_sampling_thread():
                threading.Thread(target=self._sample_threads, name="streamweave-profile", daemon=True).start()
                self._has_sampling_thread = True

    # --- Sampling by the timer's signal ---

    def _borrow_timer(self) -> None:
        signal.signal(signal.SIGALRM, self._on_signal)
        signal.siginterrupt(signal.SIGALRM, False)  # system calls of the user's code restart after a signal
        self._thread_with_timer = threading.get_ident()
        self._kept_alive_at = SYSTEM_CLOCK.now()
        _SIGNAL_C_MODULE.signal = self._before_handler_changes
        self._set_timer()

    def _set_timer(self) -> None:
        now = SYSTEM_CLOCK.now()
        # Each signal leaves a byte in the loop's wake-up socket. If a blocked loop let that fill up, SIGTERM would be
        # lost. So the longer the loop has been blocked, the rarer the signals.
        self._timer_mean_pause = max(_MEAN_PAUSE_SECONDS, (now - self._kept_alive_at) / 20)
        pause = _MIN_PAUSE_SECONDS + self._random.expovariate(1 / self._timer_mean_pause)
        self._signal_due_at = now + pause
        self._expects_signal = True
        signal.setitimer(signal.ITIMER_REAL, pause)

    def _on_signal(self, _number: int, frame: FrameType | None) -> None:
        self._expects_signal = False
        thread = self._thread_with_timer
        due_at = self._signal_due_at
        now = SYSTEM_CLOCK.now()
        subscriptions = [each for each in self._subscriptions if thread in each.threads and due_at < each.until]
        if thread is None or frame is None or not subscriptions:
            return
        try:
            stack = list(stack_of(frame))
            for subscription in subscriptions:
                subscription.on_sample(thread, stack, frame.f_lasti, self._timer_mean_pause + max(0.0, now - due_at))
            self._set_timer()
        except RecursionError:  # it would be raised in the user's function; the sampling thread takes over
            return

    def _before_handler_changes(self, number: int, handler: Any) -> Any:
        """Stand in for `signal.signal`, so that our timer never rings in the handler of a user's own timeout."""
        if number == signal.SIGALRM and _is_main_thread():
            self._give_timer_back()
        return _ORIGINAL_SET_HANDLER(number, handler)

    def _give_timer_back(self) -> None:
        """Undo `_borrow_timer`, except for what somebody else has replaced since. Without the timer, do nothing."""
        had_timer = self._thread_with_timer is not None
        self._thread_with_timer = None
        if _SIGNAL_C_MODULE.signal == self._before_handler_changes:
            _SIGNAL_C_MODULE.signal = _ORIGINAL_SET_HANDLER
        if had_timer and signal.getsignal(signal.SIGALRM) == self._on_signal:
            seconds_left, _ = signal.setitimer(signal.ITIMER_REAL, 0)
            if not seconds_left:  # it has rung already
                self._wait_for_last_signal()
            signal.signal(signal.SIGALRM, signal.SIG_IGN)  # drops a blocked signal, which would kill the process later
            signal.signal(signal.SIGALRM, signal.SIG_DFL)

    def _wait_for_last_signal(self) -> None:
        """Wait briefly for a signal that another thread has caught, but not yet passed on to Python.

        Without our handler, Python would print an error for it, or call the next handler.
        """
        never_set = threading.Event()  # waiting for it is a plain sleep
        for _ in range(round(_OVERDUE_SECONDS / _MEAN_PAUSE_SECONDS)):
            if not self._expects_signal:
                return
            never_set.wait(_MEAN_PAUSE_SECONDS)

    # --- Sampling from a thread ---

    def _targets_of_sampling_thread(self) -> list[tuple[Subscription, int]]:
        """Return each subscription that has not expired, with each of its threads that the timer does not sample."""
        now = SYSTEM_CLOCK.now()
        active = [each for each in self._subscriptions if now < each.until]
        return [(each, thread) for each in active for thread in each.threads if thread != self._thread_with_timer]

    def _sample_threads(self) -> None:
        """Take samples until nobody wants any. This is the body of the sampling thread."""
        never_set = threading.Event()
        old_interval = sys.getswitchinterval()
        sys.setswitchinterval(_SWITCH_SECONDS)
        our_interval = sys.getswitchinterval()  # as Python has rounded it
        sampled_at = SYSTEM_CLOCK.now()
        while True:
            with self._lock:
                targets = self._targets_of_sampling_thread()
                if not targets:
                    if sys.getswitchinterval() == our_interval:  # else somebody has set another, such as an ending run
                        sys.setswitchinterval(old_interval)
                    self._has_sampling_thread = False
                    return
            threads = {thread for _, thread in targets}
            # The pause counts from the last sample, because this thread may have waited long for the GIL since then.
            due_at = sampled_at + self._random.expovariate(1 / _MEAN_PAUSE_SECONDS)
            never_set.wait(max(0.0, due_at - SYSTEM_CLOCK.now()))
            sampled_at = SYSTEM_CLOCK.now()
            stacks = stacks_of_threads(threads)
            instructions = {thread: stack[0].f_lasti for thread, stack in stacks.items()}
            seconds = _MEAN_PAUSE_SECONDS + max(0.0, sampled_at - due_at)
            for subscription, thread in targets:
                if thread in stacks:
                    subscription.on_sample(thread, stacks[thread], instructions[thread], seconds)
            del stacks  # they keep the user's items alive


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def _is_timer_free() -> bool:
    if not hasattr(signal, "setitimer"):  # Windows
        return False
    seconds_left, _ = signal.getitimer(signal.ITIMER_REAL)
    return signal.getsignal(signal.SIGALRM) is signal.SIG_DFL and not seconds_left


SAMPLER = Sampler()
