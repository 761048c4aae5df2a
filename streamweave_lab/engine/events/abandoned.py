"""Report *abandoned* runs: those that were still active when their event loop, their thread or the program ended.

Such a run has dropped items, and usually nobody is left to ask it. So a line goes to stderr, and a script that would
exit with code 0 exits with 120; any other code stays. The engine calls `set_exit_code` in its `atexit` hook.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.readings.node_counts import read_count
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.helpers.showing import how_many, printable
from streamweave_lab.helpers.tracebacks.script_end import Script, ends_with_zero


class _ExitState:
    """The process-wide flag for the exit code."""

    has_abandoned_run = False


def report_abandoned(name: str, message: str) -> None:
    """Write a line about the run `name` to stderr, and note that the script shall exit with a nonzero code."""
    _ExitState.has_abandoned_run = True
    line = printable(f"run {name!r}: {message}\n")
    with suppress(Exception):  # stderr may be closed
        if in_kernel():  # to the kernel's terminal, because the notebook may be closed and its cells have finished
            os.write(sys.stderr.fileno(), line.encode())
        else:
            sys.stderr.write(line)
            sys.stderr.flush()


def describe_drops(dropped: Mapping[str, int]) -> str:
    """Return where items were dropped, as " (3 in parse.out -> end.in)"; "" if none were."""
    places = ", ".join(f"{items:,} in {place}" for place, items in dropped.items() if items)
    return f" ({places})" if places else ""


def describe_progress(sources: Sequence[SourceRunner]) -> str:
    """Return how far sources have come, as "rows had brought in 1 of 200,000 items"."""
    if not sources:
        return "items were still in flight"
    phrases = []
    for runner in sources:
        sent, total = runner.items_out["out"], read_count(runner.source, "total")
        amount = f"{sent:,} of {how_many(total, 'item')}" if total else how_many(sent, "item")
        phrases.append(f"{runner.node.name} had brought in {amount}")
    return ", ".join(phrases)


# --- The exit code ---


def keep_exit_code() -> None:
    """Leave the exit code to the program, which reports itself how its runs ended."""
    Script.frame = None


def set_exit_code() -> None:
    """Make a script that has abandoned a run exit with a nonzero code, unless something else decides that code."""
    has_uncaught_error = hasattr(sys, "last_value")
    is_interactive = hasattr(sys, "ps1") or in_kernel()
    is_decided = has_uncaught_error or is_interactive or "pytest" in sys.modules
    if _ExitState.has_abandoned_run and not is_decided and ends_with_zero():
        _fail_exit()


def _fail_exit() -> None:
    """Make the exit code 120, which Python uses if a stream cannot be flushed at its end.

    An `atexit` hook has no plain way to set the code. `os._exit` could, but files that the program still has open
    would lose their buffered data.
    """
    if sys.stderr is not None:
        sys.stderr = _Unflushable(sys.stderr)
    elif sys.stdout is not None:
        sys.stdout = _Unflushable(sys.stdout)


class _Unflushable:
    """A stream that writes as before, and fails after each flush."""

    def __init__(self, stream: Any) -> None:
        self._stream = stream

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def flush(self) -> None:
        self._stream.flush()
        raise OSError("a run was still working when the program ended")
