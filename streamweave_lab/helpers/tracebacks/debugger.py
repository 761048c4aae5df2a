"""Open a post-mortem debugger in the user's function whose error has made a run fail. This is `run.debug()`.

A RunFailedError wraps the original exception as `.error`, and names the graph's failing node as `.node`. The debugger
needs that exception's frames, so it cannot be opened if the function ran in another process or is not Python code.
"""

from __future__ import annotations

from streamweave_lab.errors import RemoteError, RunFailedError, StreamweaveError
from streamweave_lab.helpers.platforms.hosts import running_shell
from streamweave_lab.helpers.tracebacks.shortening import failing_call


def debug(run: str, failure: RunFailedError | None) -> None:
    """Open IPython's debugger, or else pdb, in the failing call. `run` is the run's name, for messages.

    Raises: StreamweaveError if the run has not failed, or if the call's frames are not available.
    """
    if failure is None:
        raise StreamweaveError(
            f"run {run!r} has not failed, so there is nothing to debug; "
            f"for an item that left by an error port, use pdb.post_mortem(failure.error.__traceback__)"
        )
    user_frames = failing_call(failure.error)  # the traceback from the user's function on; None if it has none
    if user_frames is None or failed_in_other_process(failure):
        raise StreamweaveError(f"run {run!r} cannot be debugged: {_why_no_debugger(failure)}")
    shell = running_shell()
    if shell is None:
        import pdb

        pdb.post_mortem(user_frames)
    else:
        debugger = shell.InteractiveTB.debugger_cls()
        debugger.reset()
        debugger.interaction(None, user_frames)


def can_debug(failure: RunFailedError) -> bool:
    """Return whether `debug` would open a debugger."""
    return failing_call(failure.error) is not None and not failed_in_other_process(failure)


def failed_in_other_process(failure: RunFailedError) -> bool:
    """Return whether a function has failed in another process, so that only the text of its traceback is here."""
    error = failure.error
    if error.__traceback__ is not None:  # it was raised in this process
        return False
    # An error that a worker process has sent carries the text of its traceback as a note.
    return isinstance(error, RemoteError) or hasattr(error, "__notes__")


def _why_no_debugger(failure: RunFailedError) -> str:
    if not failure.node:
        return "no node is to blame; run.failure says what has happened"
    if failed_in_other_process(failure):
        return (
            f"{failure.node!r} has failed in another process; "
            f"to fail in this one, call graph.run_to_end(), or start the graph and its nodes without workers="
        )
    return (
        f"{failure.node!r} has not failed in a Python function of yours, but for example in a sw.col or a built-in; "
        f"run.failure.item is the item, and run.failure.error the error"
    )
