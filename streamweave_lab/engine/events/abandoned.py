"""What stderr and the exit code say if runs were still working when their event loop, thread or program ended."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.event_loop import in_kernel
from streamweave_lab.engine.events.event_log import reading
from streamweave_lab.showing import how_many, printable


def say(name: str, what: str) -> None:
    """Write a line about a run to stderr, and make the script exit with a nonzero code."""
    _Exit.is_failure = True
    line = printable(f"run {name!r}: {what}\n")
    with suppress(Exception):  # stderr may be closed
        if in_kernel():  # to the kernel's terminal, because the notebook may be closed and its cells have finished
            os.write(sys.stderr.fileno(), line.encode())
        else:
            sys.stderr.write(line)
            sys.stderr.flush()


def told_where(dropped: Mapping[str, int]) -> str:
    """Return where items were dropped, as " (3 in parse.out -> end.in)"."""
    places = ", ".join(f"{items:,} in {place}" for place, items in dropped.items() if items)
    return f" ({places})" if places else ""


def progress(sources: Sequence[SourceRunner]) -> str:
    """Return how far sources have come, as "rows had brought in 1 of 200,000 items"."""
    told = []
    for state in sources:
        came, total = state.items_out["out"], reading(state.source, "total")
        of = f"{came:,} of {how_many(total, 'item')}" if total else how_many(came, "item")
        told.append(f"{state.node.name} had brought in {of}")
    return ", ".join(told) or "items were still in flight"


# --- The exit code ---


def keep_exit_code() -> None:
    """Leave the exit code to the program, which reports itself how its runs ended."""
    _Exit.has_own_code = True


class _Exit:
    has_own_code = False
    is_failure = False


def set_exit_code() -> None:
    """Make a script that lost a run exit with a nonzero code, unless the program reports the end itself."""
    # Leave alone the exit code of an uncaught error, of a test runner, and of an interactive prompt.
    has_own_code = (
        _Exit.has_own_code
        or hasattr(sys, "last_value")
        or "pytest" in sys.modules
        or hasattr(sys, "ps1")
        or in_kernel()
    )
    if _Exit.is_failure and not has_own_code:
        _fail_exit()


def _fail_exit() -> None:
    """Make the exit code 120, which Python uses if a stream cannot be flushed at its end.

    `os._exit` could do that too, but files that the program still has open would lose their buffered data.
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
