"""In a notebook, print the failure of a run once, unless a console shows it or a call raises it.

A run works in the background, so its failure could pass unnoticed. When a run fails, it is put on a list. After half a
second, or when the present cell ends, its error is printed under the newest cell, if nobody has seen it by then.
In marimo, whose cells have no order, it is printed under the cell that has started the run.
"""

from __future__ import annotations

import threading
from contextvars import Context, copy_context
from functools import partial
from textwrap import indent
from typing import TypeVar
from weakref import ref

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.events.ways_on import failure_help
from streamweave_lab.engine.readings.read_losses import has_no_viewer
from streamweave_lab.errors import RunFailedError
from streamweave_lab.helpers.extras import optional
from streamweave_lab.helpers.platforms.background import call_after
from streamweave_lab.helpers.platforms.hosts import in_kernel, running_shell, say
from streamweave_lab.helpers.platforms.marimo import in_this_session
from streamweave_lab.helpers.showing import printable

R = TypeVar("R", bound="BaseRun")

_GRACE_SECONDS = 0.5
"""How long to wait before printing. The next line or cell may still open a console, or await `run.done()`."""
_MAX_CODE_LINES = 4
"""Longer code of a way on is left to the console."""


class _Notebook:
    """The state of this module. A kernel has one notebook."""

    lock = threading.Lock()
    failed_runs: list[BaseRun] = []  # noqa: RUF012 - there is one notebook
    """Runs that have failed a moment ago, and wait to be printed."""
    cell_context: Context | None = None
    """The context of the newest cell. A kernel sends what is printed in it to that cell, where the user is looking.

    Otherwise the text would go to whatever last woke the run: an old cell, or a click, for which Jupyter shows nothing.
    """


def show_failure_if_unseen(run: R) -> R:
    """Watch `run` for a failure, and return it. Call this when its start can no longer raise. Only acts in a kernel."""
    if not in_kernel():
        return run
    if _Notebook.cell_context is None and running_shell() is not None:  # the first run of this kernel
        _note_cell()
        with optional("showing failures below the newest cell"):
            running_shell().events.register("pre_run_cell", _note_cell)
            running_shell().events.register("post_run_cell", _after_cell)
    run.on_end(in_this_session(partial(_on_run_end, ref(run))))
    return run


def _note_cell(*_: object) -> None:
    _Notebook.cell_context = copy_context()


def _after_cell(*_: object) -> None:
    for run in list(_Notebook.failed_runs):
        _print_if_unseen(run)


def _on_run_end(weak_run: ref[BaseRun]) -> None:
    run = weak_run()
    if run is not None and run.failure is not None:
        _print_soon(run)


def _print_soon(run: BaseRun) -> None:
    with _Notebook.lock:
        _Notebook.failed_runs.append(run)
    # Not on the loop, because a cell may block it.
    call_after(_GRACE_SECONDS, in_this_session(partial(_print_if_unseen, run)))


def _print_if_unseen(run: BaseRun) -> None:
    with _Notebook.lock:
        if run not in _Notebook.failed_runs:
            return
        _Notebook.failed_runs.remove(run)
    # A call that awaits the run will raise the failure after the nodes' clean-up. It may be cancelled, so look again.
    if run._awaited_by:
        _print_soon(run)
    elif has_no_viewer(run) and not run._has_raised and (failure := run.failure) is not None:
        text = printable("\n".join(_failure_lines(run, failure)))
        context = Context() if _Notebook.cell_context is None else _Notebook.cell_context.copy()
        context.run(say, run.name, text, is_warning=True)


def _failure_lines(run: BaseRun, failure: RunFailedError) -> list[str]:
    """Return the error, the last frames that are in the user's own code, what is kept, and the ways on."""
    lines = [f"RunFailedError: {failure}"]
    if (told := failure_help(run, run.status())) is None:
        return lines
    lines += [f"  {line}\n    {line.code}" for line in told.lines]
    lines += [f"State: {told.kept}"] if told.kept else []
    short = [way for way in told.ways if way.code.count("\n") < _MAX_CODE_LINES]
    if titles := [way.title for way in told.ways if way not in short]:
        lines.append(f"End a cell with the run. Its console has the code for: {'; '.join(titles)}.")
    return lines + [f"{way.title}. {way.text}\n{indent(way.code, '    ')}" for way in short]
