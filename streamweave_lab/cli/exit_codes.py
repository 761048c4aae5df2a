"""The exit codes of the command, and the one that an ended run gives."""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING

from streamweave_lab.status.ending import dropped_at_end, ended_text, how_ended

if TYPE_CHECKING:
    from streamweave_lab.status.document import Status


class Exit(IntEnum):
    """Exit codes, as in sysexits.h where it has one."""

    DRAINED = 0
    """All items were finished, or dropped as the graph says: late ones, and those that supervision drops."""
    DROPPED = 3
    """The end of the run dropped items: it was stopped, its drain ran out of time, or a pipe had more."""
    FAILED = 70
    """The run failed, or its end is not in a checkpoint."""
    TRY_AGAIN = 75
    """The run could not start, or ended before its sources; another try may succeed."""
    BAD_CONFIG = 78
    """Something must be changed first, such as the configuration."""


def exit_code(status: Status, *, to_end: bool = False) -> Exit:
    """Return the exit code for a run that has ended. With `to_end` it succeeds only if its sources have ended."""
    how = how_ended(status)
    if how == "failed":
        return Exit.FAILED
    if dropped_at_end(status):
        return Exit.DROPPED
    if how == "not_suspended" or (status.checkpoint is not None and status.checkpoint.problem):
        return Exit.FAILED
    if how == "timed_out" and status.cluster is not None:  # a silent worker cannot say what it has dropped
        return Exit.DROPPED
    return Exit.TRY_AGAIN if to_end and how != "finished" else Exit.DRAINED


def sentence(status: Status) -> str:
    """Return how a run ended."""
    return f"run {status.graph} {ended_text(status)}"


__all__ = ["Exit", "exit_code", "sentence"]
