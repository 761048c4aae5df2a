"""Read single key presses for `streamweave-lab top`, without Enter and without showing them.

    with keyboard() as keys:
        key = keys.key(timeout=0.1)

Windows and other systems each have their own `keyboard`.
"""

from __future__ import annotations

import os
import select
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event

from streamweave_lab.helpers.clock import SYSTEM_CLOCK


class Keyboard:
    """Reads keys from a terminal. Without a terminal no key is ever pressed."""

    def __init__(self, descriptor: int | None) -> None:
        self._descriptor = descriptor
        """The file descriptor of the terminal; None without one."""

    def key(self, timeout: float) -> str | None:
        """Return the key pressed within `timeout` seconds, None if there was none, or "" at the end of the input."""
        if self._descriptor is None:
            Event().wait(timeout)
            return None
        readable, _, _ = select.select([self._descriptor], [], [], timeout)
        if not readable:
            return None
        return os.read(self._descriptor, 64).decode("utf-8", "replace")  # an arrow key sends several bytes at once


if sys.platform == "win32":
    import msvcrt

    class _ConsoleKeyboard(Keyboard):
        """Reads keys from a console of Windows, which neither shows them nor waits for Enter."""

        def key(self, timeout: float) -> str | None:
            until = SYSTEM_CLOCK.now() + timeout
            while not msvcrt.kbhit():
                if SYSTEM_CLOCK.now() >= until:
                    return None
                Event().wait(0.02)  # poll, because `select` does not work on a console
            key = msvcrt.getwch()
            return key + msvcrt.getwch() if key in ("\x00", "\xe0") else key  # an arrow key comes in two parts

    @contextmanager
    def keyboard() -> Iterator[Keyboard]:
        """Read keys without Enter and without showing them."""
        # The console needs no descriptor. A plain Keyboard without one never reports a key.
        yield _ConsoleKeyboard(None) if sys.stdin.isatty() else Keyboard(None)

else:
    import termios
    import tty

    @contextmanager
    def keyboard() -> Iterator[Keyboard]:
        """Read keys without Enter and without showing them, and restore the terminal afterwards."""
        if not sys.stdin.isatty():
            yield Keyboard(None)
            return
        descriptor = sys.stdin.fileno()
        before = termios.tcgetattr(descriptor)
        try:
            tty.setcbreak(descriptor)
            yield Keyboard(descriptor)
        finally:
            termios.tcsetattr(descriptor, termios.TCSADRAIN, before)
