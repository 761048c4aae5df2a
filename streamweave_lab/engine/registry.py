"""The runs of this process, by the name of their graph: the table behind `sw.runs()`.

Starting a graph enters its run here, in place of the earlier run of that name. A run is kept alive until it ends.
After that only its users keep it, and a small summary (an EndedRun) stays here. Runs that are still active when the
interpreter exits are failed and reported, so that a script does not lose items silently.
"""

from __future__ import annotations

import atexit
import os
from collections.abc import Iterator
from concurrent.futures import Future
from typing import cast
from weakref import ref

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.ended_run import EndedRun
from streamweave_lab.engine.events.abandoned import describe_progress, report_abandoned, set_exit_code
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.replacing.succession import HandedOverState
from streamweave_lab.errors import AbandonedError
from streamweave_lab.recording.writer import wait_for_last_writes
from streamweave_lab.tracebacks.script_end import Script

_EXIT_SECONDS = 2.0
"""How long the interpreter waits at its end for a run in another thread to count what it drops."""
_PROGRAM_ENDED = "the program ended"


class _Entry:
    """The newest run of one name."""

    def __init__(self, run: BaseRun, handed_over: HandedOverState) -> None:
        self.run = ref(run)  # `EndedRun.active_run` keeps it alive until it ends
        self.handed_over = handed_over
        if run.record is None:
            run.record = EndedRun(run)
        self._record = run.record

    def run_or_record(self) -> LocalRun:
        """Return the run, or its summary if the run is gone."""
        return cast("LocalRun", self.run() or self._record)


_RUNS: dict[str, _Entry] = {}


def runs() -> dict[str, LocalRun]:
    """Return the newest run of every graph started in this process, by the graph's name, including ended ones.

    Runs on workers are among them. If nothing else refers to an ended run, there is only a record with its last
    `status()`. To look at its nodes later, keep the run: `run = graph.start()`.
    """
    return {name: entry.run_or_record() for name, entry in _RUNS.items()}


def active_runs() -> list[BaseRun]:
    """Return every run of this process that has not ended, including those that are being replaced."""
    return [run for entry in tuple(_RUNS.values()) for run in active_from(entry.run())]


def active_from(run: BaseRun | None) -> Iterator[BaseRun]:
    """Yield this run and the earlier ones that it waits for, newest first, unless they have ended."""
    while run is not None:
        if not run.lifecycle.over:
            yield run
        run = run._waits_for  # the earlier run that it replaces, if that has not ended yet


def handed_over_state(name: str) -> HandedOverState:
    """Return the holder of the state that runs of this name pass to each other in memory. It may be empty."""
    return _RUNS[name].handed_over if name in _RUNS else HandedOverState()


def holder_for(execution: Execution) -> HandedOverState | None:
    """Return the holder in which a run can leave its state; None if it is not one of `start`, or long replaced."""
    is_listed = any(isinstance(run, LocalRun) and run.execution is execution for run in active_runs())
    return _RUNS[execution.name].handed_over if is_listed else None


def enter(run: BaseRun, handed_over: HandedOverState | None = None) -> BaseRun | None:
    """Make `run` the run of its name. Return the run that it replaces, if there is one.

    Without `handed_over`, what earlier runs have left in memory is forgotten.
    """
    _register_exit()
    earlier = _RUNS.get(run.name)
    _RUNS[run.name] = _Entry(run, HandedOverState() if handed_over is None else handed_over)
    return None if earlier is None else earlier.run()


def put_back(run: BaseRun, earlier: BaseRun) -> None:
    """Make `earlier` the run of its name again, because `run` could not replace it."""
    if run.name in _RUNS and _RUNS[run.name].run() is run:
        _RUNS[run.name] = _Entry(earlier, _RUNS[run.name].handed_over)


class _ExitHook:
    """Remembers in which process `_at_exit` is registered. A forked child inherits the hook, but none of the runs."""

    process_id = 0


def _register_exit() -> None:
    if _ExitHook.process_id != os.getpid():
        atexit.unregister(_at_exit)
        atexit.register(_at_exit)
        Script.has_run = True
        _ExitHook.process_id = os.getpid()


def _at_exit() -> None:
    """Fail the runs that are still active when the interpreter ends, and report them on stderr."""
    if _ExitHook.process_id != os.getpid():
        return
    for run in active_runs():
        if not isinstance(run, LocalRun):  # it runs on workers
            fate = "its shards continue on the cluster" if run._outlives_process else "its shards end too"
            report_abandoned(run.name, str(AbandonedError(_PROGRAM_ENDED, fate)))
        elif run.core.clock is SYSTEM_CLOCK:  # otherwise it is a test in virtual time, which nobody waits for
            _abandon(run)
    wait_for_last_writes()
    set_exit_code()


def _abandon(run: LocalRun) -> None:
    """Fail a run: directly if its loop has stopped, and else in the thread in which that loop still runs."""
    loop = run.loop
    if loop is None or loop.is_closed() or not loop.is_running():
        run.execution.abandon(_PROGRAM_ENDED)
        return
    abandoned: Future[None] = Future()

    def abandon_on_loop() -> None:
        run.execution.abandon(_PROGRAM_ENDED)
        abandoned.set_result(None)

    loop.call_soon_threadsafe(abandon_on_loop)
    try:
        abandoned.result(_EXIT_SECONDS)
    except TimeoutError:
        unfinished = [source for source in run.core.sources if not source.finished]
        error = AbandonedError(_PROGRAM_ENDED, describe_progress(unfinished))
        report_abandoned(run.name, f"{error}; its thread does not answer")
