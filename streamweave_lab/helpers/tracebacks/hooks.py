"""Install the hooks that leave this package's frames out of tracebacks, in plain Python and in IPython.

The package's `__init__` calls `shorten_tracebacks` once. Each hook wraps the function that was there before. Full
tracebacks remain in Python's development mode (`-X dev`) and with IPython's `%xmode Verbose`. The hooks also mask
secrets in the tracebacks of this package's errors, where a line of code or a variable may show one.

IPython's methods must be replaced, because its own two means do not suffice. `__tracebackhide__` never hides the frame
that raised, and it would also hide the frames of this package's bugs. `_render_traceback_` is a method of the error,
which a plain ValueError lacks.
"""

from __future__ import annotations

import sys
from contextlib import redirect_stderr, suppress
from functools import cache, wraps
from io import StringIO
from types import TracebackType
from typing import Any

from streamweave_lab.errors import RunFailedError, StreamweaveError
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.platforms.hosts import running_shell
from streamweave_lab.helpers.showing import error_chain, traceback_text
from streamweave_lab.helpers.tracebacks.debugger import can_debug, debug
from streamweave_lab.helpers.tracebacks.shortening import without_own_frames


@cache  # `%reload_ext` runs the package's __init__ again
def shorten_tracebacks() -> None:
    """Leave this package's frames out when an uncaught error is shown."""
    if (shell := running_shell()) is None:
        _hook_python()
    else:
        _hook_ipython_traceback(shell)
        _hook_ipython_text(shell.InteractiveTB)
        _hook_ipython_debugger(shell)


def _hook_python() -> None:
    original = sys.excepthook

    def excepthook(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
        trace = trace if sys.flags.dev_mode else _shortened(error, trace)
        text = traceback_text(error) if _involves_package(error) else ""
        if hide_undeclared(text) == text:
            original(kind, error, trace)  # on the terminal itself, for which it may choose colours
            return
        with redirect_stderr(StringIO()) as printed:
            original(kind, error, trace)
        sys.stderr.write(hide_undeclared(printed.getvalue()))

    sys.excepthook = excepthook


def _hook_ipython_traceback(shell: Any) -> None:
    original = shell.showtraceback

    @wraps(original)
    def showtraceback(exc_tuple: Any = None, *args: Any, **options: Any) -> Any:
        kind, error, trace = exc_tuple or sys.exc_info()
        if error is not None and getattr(shell.InteractiveTB, "mode", None) != "Verbose":
            exc_tuple = kind, error, _shortened(error, trace)
        return original(exc_tuple, *args, **options)

    shell.showtraceback = showtraceback


def _hook_ipython_text(formatter: Any) -> None:
    original = formatter.structured_traceback

    @wraps(original)
    def structured_traceback(*args: Any, **options: Any) -> Any:
        parts = original(*args, **options)
        return list(map(hide_undeclared, parts)) if any(map(_involves_package, args)) else parts

    formatter.structured_traceback = structured_traceback


def _involves_package(error: object) -> bool:
    """Return whether this is an error of this package, or follows from one."""
    return isinstance(error, BaseException) and any(isinstance(each, StreamweaveError) for each in error_chain(error))


def _hook_ipython_debugger(shell: Any) -> None:
    """Let `%debug` and `%pdb` stop in the failing call of a run, not at the line that waited for the run."""
    original = shell.debugger

    @wraps(original)
    def debugger(force: bool = False) -> None:
        error = getattr(sys, "last_value", None)  # the last uncaught error
        is_wanted = force or shell.call_pdb  # `%debug` forces it; `%pdb` sets call_pdb
        if is_wanted and isinstance(error, RunFailedError) and can_debug(error):
            debug(error.graph, error)
        else:
            original(force)

    shell.debugger = debugger


def _shortened(error: BaseException, trace: TracebackType | None) -> TracebackType | None:
    """Shorten the tracebacks of `error` and its causes in place, and return the traceback to show.

    If the caller wants to show another `trace` than the error's own, that one is returned unchanged.
    """
    with suppress(Exception):  # any error of the program comes here, also one whose attributes cannot be set
        is_errors_own_trace = trace is error.__traceback__
        without_own_frames(error)
        return error.__traceback__ if is_errors_own_trace else trace
    return trace
