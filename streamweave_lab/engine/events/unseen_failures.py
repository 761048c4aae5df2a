"""In a kernel, print the failure of a run once, unless a console shows it or a call raises it."""

from __future__ import annotations

import sys
import threading
from contextvars import Context, copy_context
from functools import partial
from traceback import walk_tb
from typing import TYPE_CHECKING, TypeVar
from weakref import ref

from streamweave_lab.engine.event_loop import in_kernel
from streamweave_lab.engine.profiling.sources import own_sources
from streamweave_lab.engine.readings.read_losses import has_no_viewer
from streamweave_lab.showing import printable
from streamweave_lab.status.ending import failed_at
from streamweave_lab.tracebacks.debugger import can_debug, running_shell
from streamweave_lab.tracebacks.frames import failing_call

if TYPE_CHECKING:
    from streamweave_lab.engine.base_run import OwnRun
    from streamweave_lab.errors import RunFailedError

R = TypeVar("R", bound="OwnRun")

_GRACE_SECONDS = 0.5
"""How long a failure waits for a console or `done()`, which the next line or the next cell of Run All may bring."""
_MOST_PLACES = 5


class _Notebook:
    lock = threading.Lock()
    waiting: list[OwnRun] = []  # noqa: RUF012 - there is one notebook
    """Runs that have failed a moment ago."""
    cell: Context | None = None
    """The context of the newest cell. A kernel sends what is printed in it to that cell, where the user is looking.

    Otherwise it would go to the cell that woke the run, or with a click or a Tab, and then Jupyter does not show it.
    """


def show_failure_if_unseen(run: R) -> R:
    """Return `run`. Call this when its start can no longer raise. Outside a kernel it does nothing."""
    if not in_kernel() or running_shell() is None:
        return run
    if _Notebook.cell is None:
        _note_cell()
        running_shell().events.register("pre_run_cell", _note_cell)
        running_shell().events.register("post_run_cell", _after_cell)
    run.on_end(partial(_ended, ref(run)))
    return run


def _note_cell(*_: object) -> None:
    _Notebook.cell = copy_context()


def _after_cell(*_: object) -> None:
    for run in tuple(_Notebook.waiting):
        _show(run)


def _ended(ended: ref[OwnRun]) -> None:
    if (run := ended()) is not None and run.failure is not None:
        _show_soon(run)


def _show_soon(run: OwnRun) -> None:
    with _Notebook.lock:
        _Notebook.waiting.append(run)
    timer = threading.Timer(_GRACE_SECONDS, _show, [run])  # a thread, because a cell may block the loop
    timer.daemon = True
    timer.start()


def _show(run: OwnRun) -> None:
    with _Notebook.lock:
        if run not in _Notebook.waiting:
            return
        _Notebook.waiting.remove(run)
    if run._awaited_by:  # it raises the failure after the clean-up of the nodes, unless it is cancelled before
        _show_soon(run)
    elif has_no_viewer(run) and not run._has_raised and (failure := run.failure) is not None:
        text = printable("\n".join(_lines(run, failure)))
        (_Notebook.cell or Context()).copy().run(print, text, file=sys.stderr, flush=True)


def _lines(run: OwnRun, failure: RunFailedError) -> list[str]:
    lines = [f"RunFailedError: {failure}"]
    places = _places(run, failure)
    sources = own_sources(file for file, _, _ in places)
    for file, number, function in [place for place in places if place[0] in sources][-_MOST_PLACES:]:
        lines.append(f"  {sources[file].name}, line {number}, in {function}")
        lines += [f"    {line.strip()}" for line in sources[file].lines[number - 1 : number]]
    if can_debug(failure):
        lines.append(_how_to_debug(run))
    return lines


def _places(run: OwnRun, failure: RunFailedError) -> list[tuple[str, int, str]]:
    """Return the file, line and function of each frame of the failing call. Of another process there is only a text."""
    if can_debug(failure):
        frames = walk_tb(failing_call(failure.error))
        return [(frame.f_code.co_filename, number, frame.f_code.co_name) for frame, number in frames]
    return failed_at(run.status())


def _how_to_debug(run: OwnRun) -> str:
    names = [name for name, value in running_shell().user_ns.copy().items() if value is run and name[0] != "_"]
    if not names:
        return "After run = graph.start(), run.debug() opens the debugger in that call."
    return f"{names[0]}.debug() opens the debugger in that call."
