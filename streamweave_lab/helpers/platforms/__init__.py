"""The one place that knows what this Python can do.

Python in a browser (Pyodide, which JupyterLite uses) has one thread, and no processes, sockets or file locks. Code that
can do without them asks this package for a substitute. Code that cannot raises NotInBrowserError.

`background.py` stands in for threads, `loops.py` has event loops, and `messages.py` carries the messages of widgets.
`hosts.py` knows the hosts of notebooks.
"""

from __future__ import annotations

import errno
import os
import sys
import time

IN_BROWSER: bool = sys.platform == "emscripten"
HAS_SHUTDOWN = not IN_BROWSER
"""Whether a kernel is told before it ends."""

thread_time = time.process_time if IN_BROWSER else time.thread_time


class NotInBrowserError(RuntimeError):
    """A feature needs threads, processes, sockets or a package, and Python in a browser lacks them."""

    def _render_traceback_(self) -> list[str]:
        """Have IPython show one line, because no line of the code is wrong."""
        return [f"{type(self).__name__}: {self}"]


def refuse_in_browser(feature: str, need: str, remedy: str = "run this in JupyterLab on a computer") -> None:
    """Do nothing on a computer. Raises: NotInBrowserError in a browser."""
    if IN_BROWSER:
        raise NotInBrowserError(f"{feature} needs {need}, which Python in a browser does not have; {remedy}")


def is_other_user(user_id: int) -> bool:
    """Return whether this process acts as another user than that. Windows and browsers have no such ids."""
    return sys.platform != "win32" and not IN_BROWSER and user_id != os.geteuid()


def hard_link(file: os.PathLike[str], link: os.PathLike[str]) -> None:
    """Give a file a second name. Raises: OSError, also where there are no links."""
    if IN_BROWSER:
        raise OSError(errno.EPERM, "a browser has no hard links")
    os.link(file, link)


def flock(descriptor: int, *, shared: bool, wait: bool) -> None:
    """Lock a file as POSIX does. In a browser, do nothing. Raises: BlockingIOError, unless it may `wait`."""
    if sys.platform != "win32" and not IN_BROWSER:
        import fcntl

        operation = fcntl.LOCK_SH if shared else fcntl.LOCK_EX
        fcntl.flock(descriptor, operation if wait else operation | fcntl.LOCK_NB)


if IN_BROWSER:
    from streamweave_lab.helpers.platforms.browser import prepare_pyodide

    prepare_pyodide()
