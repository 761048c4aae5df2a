"""Shorten tracebacks where Python and IPython show them, whichever method of this package has raised the error.

IPython's own means do not suffice: `__tracebackhide__` never hides the frame that raised and would hide bugs too, and a
plain ValueError has no `_render_traceback_`.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from functools import cache, wraps
from types import TracebackType
from typing import Any

from streamweave_lab.errors import RunFailedError
from streamweave_lab.tracebacks.debugger import can_debug, debug, running_shell
from streamweave_lab.tracebacks.frames import without_own_frames


@cache  # `%reload_ext` runs the package's __init__ again
def shorten_tracebacks() -> None:
    """Leave this package's frames out when an uncaught error is shown. What showed errors before still shows them."""
    if (shell := running_shell()) is None:
        _hook_python()
    else:
        _hook_traceback(shell)
        _hook_debugger(shell)


def _hook_python() -> None:
    show = sys.excepthook

    def excepthook(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
        show(kind, error, trace if sys.flags.dev_mode else _shortened(error, trace))

    sys.excepthook = excepthook


def _hook_traceback(shell: Any) -> None:
    show = shell.showtraceback

    @wraps(show)
    def showtraceback(exc_tuple: Any = None, *args: Any, **options: Any) -> Any:
        kind, error, trace = exc_tuple or sys.exc_info()
        if error is not None and shell.InteractiveTB.mode != "Verbose":
            exc_tuple = kind, error, _shortened(error, trace)
        return show(exc_tuple, *args, **options)

    shell.showtraceback = showtraceback


def _hook_debugger(shell: Any) -> None:
    """Let `%debug` and `%pdb` stop in the failing call of a run, not at the line that waited for the run."""
    as_before = shell.debugger

    @wraps(as_before)
    def debugger(force: bool = False) -> None:
        error = getattr(sys, "last_value", None)
        if (force or shell.call_pdb) and isinstance(error, RunFailedError) and can_debug(error):
            debug(error.graph, error)
        else:
            as_before(force)

    shell.debugger = debugger


def _shortened(error: BaseException, trace: TracebackType | None) -> TracebackType | None:
    with suppress(Exception):  # any error of the program comes here, also one whose attributes cannot be set
        is_its_own = trace is error.__traceback__
        without_own_frames(error)
        return error.__traceback__ if is_its_own else trace
    return trace
