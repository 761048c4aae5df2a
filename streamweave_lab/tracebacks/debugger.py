"""Open a debugger in the call of the user's function that has failed a run."""

from __future__ import annotations

import sys
from typing import Any

from streamweave_lab.errors import RemoteError, RunFailedError, StreamweaveError
from streamweave_lab.tracebacks.frames import failing_call


def running_shell() -> Any:
    """Return IPython's shell, in a kernel or in a terminal; None if there is none. This imports nothing."""
    return getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()


def debug(run: str, failure: RunFailedError | None) -> None:
    """Open IPython's debugger, or else pdb, in the failing call. Raises: StreamweaveError if there is none."""
    if failure is None:
        raise StreamweaveError(
            f"run {run!r} has not failed, so there is nothing to debug; "
            f"for an item that left by an error port, use pdb.post_mortem(failure.error.__traceback__)"
        )
    call = failing_call(failure.error)
    if call is None or is_from_elsewhere(failure):
        raise StreamweaveError(f"run {run!r} cannot be debugged: {_why_not(failure)}")
    if (shell := running_shell()) is None:
        import pdb

        pdb.post_mortem(call)
    else:
        debugger = shell.InteractiveTB.debugger_cls()
        debugger.reset()
        debugger.interaction(None, call)


def can_debug(failure: RunFailedError) -> bool:
    """Return whether `debug` would open a debugger."""
    return failing_call(failure.error) is not None and not is_from_elsewhere(failure)


def is_from_elsewhere(failure: RunFailedError) -> bool:
    """Return whether a function has failed in another process, so that only the text of its traceback is here."""
    return failure.error.__traceback__ is None and (
        isinstance(failure.error, RemoteError) or hasattr(failure.error, "__notes__")
    )


def _why_not(failure: RunFailedError) -> str:
    if not failure.node:
        return "no node is to blame; run.failure says what has happened"
    if is_from_elsewhere(failure):
        return (
            f"{failure.node!r} has failed in another process; "
            f"to fail in this one, call graph.run_to_end(), or start the graph and its nodes without workers="
        )
    return (
        f"{failure.node!r} has not failed in a Python function of yours, but for example in a sw.col or a built-in; "
        f"run.failure.item is the item, and run.failure.error the error"
    )
