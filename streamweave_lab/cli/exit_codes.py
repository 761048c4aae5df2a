"""The exit codes of `streamweave-lab`, and how to choose one from the last Status of a run.

Scripts and supervisors rely on these numbers. To "drain" a run is to let it finish the items that it has, and then end.
To "suspend" it is to end it with its state saved in a checkpoint.
"""

from __future__ import annotations

from enum import IntEnum

from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import dropped_at_end, ended_text, how_ended
from streamweave_lab.status.shards.parts import is_of_standby


class Exit(IntEnum):
    """Exit codes, as in sysexits.h where it has one."""

    DRAINED = 0
    """Success of any command. For a run: all items were finished, except those that the graph's own rules drop."""
    DROPPED = 3
    """The end of the run dropped items: it was stopped, its drain ran out of time, or a pipe had unread input."""
    FAILED = 70
    """The run failed, or its last checkpoint could not be saved."""
    TRY_AGAIN = 75
    """The run could not start, or ended before its input did; another try may succeed."""
    BAD_CONFIG = 78
    """Something must be changed first, such as the configuration."""


def exit_code(status: Status, *, to_end: bool = False) -> Exit:
    """Return the exit code for a run that has ended. With `to_end` it succeeds only if its sources have ended."""
    how = how_ended(status)
    if how == "failed":
        return Exit.FAILED
    if dropped_at_end(status):
        return Exit.DROPPED
    checkpoint_failed = status.checkpoint is not None and status.checkpoint.problem
    if how == "not_suspended" or checkpoint_failed:  # "not_suspended": a suspend could not save the state
        return Exit.FAILED
    if how == "timed_out" and status.cluster is not None:  # "timed_out": the drain ran out of time
        # The run was on worker processes, and one that no longer answers cannot report what it has dropped.
        return Exit.DROPPED
    if to_end and how != "finished":  # "finished": all sources have reached their end
        return Exit.TRY_AGAIN
    return Exit.DRAINED


def sentence(status: Status) -> str:
    """Return the command's last line, which says how the run ended."""
    if is_of_standby(status) and status.state == "stopped":
        return f"this standby of {status.graph} has ended, and has left the run as it is"
    return f"run {status.graph} {ended_text(status)}"
