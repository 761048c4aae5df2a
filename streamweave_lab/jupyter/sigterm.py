"""Shut a kernel down in order when it gets only SIGTERM, which is how VS Code and marimo restart and close it.

JupyterLab interrupts the running cell, asks the kernel to shut down, and kills it if that takes too long. After SIGTERM
a thread takes the same three steps. It learns of the signal through a socket, because Python runs a handler only on the
main thread, which may be in native code. If that code holds the GIL, the thread too must wait until it returns.

The handler is borrowed. One that the program had before is called when the runs have ended, and a forked child gets it
back. One that the program installs later takes the place of ours, until the next run starts.
"""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import cache
from types import FrameType
from typing import Any

from streamweave_lab.helpers.platforms.hosts import in_kernel_with_signals

Ending = Callable[[], Coroutine[Any, Any, object]]

_EXIT_SECONDS = 3.0
"""How long the kernel may take to exit, after the time that its runs have to end."""
_FROM_HANDLER = 0
"""The byte that our handler sends to the thread. Python itself sends the number of each signal."""


def borrow_sigterm(end_runs: Ending, budget: float, stop_kernel: Callable[[], object] = lambda: None) -> None:
    """Have SIGTERM call `end_runs`, which gets `budget` seconds, then the former handler, and then `stop_kernel`.

    Safe to call twice.
    This does nothing where no handler can be installed, or if the program ignores the signal.
    """
    if _can_handle_signals():
        _listener().borrow(end_runs, budget, stop_kernel)


def give_back_sigterm() -> None:
    """Undo `borrow_sigterm`."""
    if _can_handle_signals():
        _listener().give_back()


def _can_handle_signals() -> bool:
    is_main_thread = threading.current_thread() is threading.main_thread()
    return sys.platform != "win32" and in_kernel_with_signals() and is_main_thread


@cache
def _listener() -> _SigtermListener:
    return _SigtermListener()


class _SigtermListener:
    """The handler of SIGTERM, and the thread that acts on it."""

    def __init__(self) -> None:
        self._process = os.getpid()
        self._former: Any = signal.SIG_DFL
        self._is_former_due = False
        """Whether the runs have ended, so that the next signal is for the former handler."""
        self._masks: dict[int, Any] = {}
        """By thread that is forking: the signals that it had blocked."""
        self._receiver, self._sender = socket.socketpair()
        self._sender.setblocking(False)
        threading.Thread(target=self._listen, name="streamweave SIGTERM", daemon=True).start()
        os.register_at_fork(before=self._block, after_in_parent=self._unblock, after_in_child=self._leave_child)

    @property
    def _is_installed(self) -> bool:
        return signal.getsignal(signal.SIGTERM) == self._on_signal

    def borrow(self, end_runs: Ending, budget: float, stop_kernel: Callable[[], object]) -> None:
        """Install the handler, and have Python tell the thread of signals unless it tells an event loop."""
        self._end_runs, self._budget, self._stop_kernel = end_runs, budget, stop_kernel
        is_taboo = signal.getsignal(signal.SIGTERM) in (signal.SIG_IGN, None)  # None: native code has installed it
        if not (self._is_installed or is_taboo) and os.getpid() == self._process:
            self._former = signal.signal(signal.SIGTERM, self._on_signal)
            self._replace_wakeup(-1, self._sender.fileno())

    def give_back(self) -> None:
        """Restore the former handler, unless the program has installed another one since."""
        self._replace_wakeup(self._sender.fileno(), -1)
        if self._is_installed:
            signal.signal(signal.SIGTERM, self._former)

    def _replace_wakeup(self, old: int, new: int) -> None:
        """Have Python write signals to the descriptor `new`, if it has written them to `old`. -1 stands for none."""
        if (found := signal.set_wakeup_fd(new, warn_on_full_buffer=False)) != old:
            signal.set_wakeup_fd(found, warn_on_full_buffer=False)

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        if self._is_former_due:
            self._is_former_due = False  # the former handler may call ours
            self._former(number, frame)
        elif os.getpid() == self._process:
            with suppress(OSError):  # the socket is full
                self._sender.send(bytes([_FROM_HANDLER]))

    def _listen(self) -> None:
        """Wait for the first SIGTERM, and shut the kernel down. Further ones change nothing."""
        while arrived := self._receiver.recv(1):
            if arrived[0] == _FROM_HANDLER or (arrived[0] == signal.SIGTERM and self._is_installed):
                self._shut_down()
                return

    def _shut_down(self) -> None:
        last_resort = threading.Timer(self._budget + _EXIT_SECONDS, os.kill, (self._process, signal.SIGKILL))
        last_resort.start()  # a daemon, as this thread is
        _signal_main_thread(signal.SIGINT)  # a cell that blocks keeps the runs on the kernel's loop from ending
        asyncio.run(self._end_runs())
        if callable(self._former) and self._is_installed:
            self._is_former_due = True
            _signal_main_thread(signal.SIGTERM)
        self._stop_kernel()

    # A child must die of SIGTERM as ever, because `Pool.terminate` and others rely on that. Python forgets a signal
    # that comes during the fork, so it is blocked until the child has its handler back.

    def _block(self) -> None:
        self._masks[threading.get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])

    def _unblock(self) -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, self._masks.pop(threading.get_ident()))

    def _leave_child(self) -> None:
        self.give_back()
        self._unblock()


def _signal_main_thread(number: int) -> None:
    signal.pthread_kill(threading.main_thread().ident or 0, number)
