"""The runs of this process, by the name of their graph: the table behind `sw.runs()`.

Starting a graph enters its run here, in place of the earlier run of that name. A run is kept alive until it ends.
After that only its users keep it, and a small summary (an EndedRun) stays here. Runs that are still active when the
interpreter exits are failed and reported, so that a script does not lose items silently.

The sessions of a marimo app share a process, but not their variables. So each has its own runs.
"""

from __future__ import annotations

import atexit
import os
from collections.abc import Iterator
from concurrent.futures import Future
from typing import cast
from weakref import ref

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.ended_run import EndedRun
from streamweave_lab.engine.events.abandoned import describe_progress, report_abandoned, set_exit_code
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.resuming.replacing.succession import HandedOverState
from streamweave_lab.errors import AbandonedError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms.marimo import MarimoSession, marimo_session
from streamweave_lab.helpers.tracebacks.script_end import Script
from streamweave_lab.recording.writer import wait_for_last_writes

_EXIT_SECONDS = 2.0
"""How long the interpreter waits at its end for a run in another thread to count what it drops."""
_PROGRAM_ENDED = "the program ended"


class _NewestRun:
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


_RUNS: dict[str, _NewestRun] = {}
_OF_SESSIONS: dict[MarimoSession, dict[str, _NewestRun]] = {}
"""Each session of an app has its own runs here, in place of `_RUNS`."""


def _table() -> dict[str, _NewestRun]:
    """Return the runs that the caller sees."""
    session = marimo_session()
    return _OF_SESSIONS.setdefault(session, {}) if session is not None and session.is_app else _RUNS


def _all_tables() -> list[dict[str, _NewestRun]]:
    return [_RUNS, *_OF_SESSIONS.values()]


def runs() -> dict[str, LocalRun]:
    """Return the newest run of every graph started in this process, by the graph's name, including ended ones.

    Runs on workers are among them. If nothing else refers to an ended run, there is only a record with its last
    `status()`. To look at its nodes later, keep the run: `run = graph.start()`. Under `marimo run`, each browser
    tab has its own runs.
    """
    return {name: entry.run_or_record() for name, entry in _table().items()}


def _entries(session: MarimoSession | None) -> list[_NewestRun]:
    tables = [_OF_SESSIONS.get(session, {})] if session is not None and session.is_app else _all_tables()
    return [entry for table in tables for entry in list(table.values())]


def newest_runs(session: MarimoSession | None = None) -> list[BaseRun]:
    """Return the newest run of each name, unless it is gone: those of this process, or of a session."""
    return [run for entry in _entries(session) if (run := entry.run()) is not None]


def active_runs(session: MarimoSession | None = None) -> list[BaseRun]:
    """Return every run of this process, or of a session, that has not ended, also those that are being replaced."""
    return [run for newest in newest_runs(session) for run in active_from(newest)]


def adopt(name: str, store: object) -> None:
    """Take over the active run of this name and store from another session, so that a start here replaces it.

    A store has one run of a name, and the session of a page that was reloaded lives on for minutes.
    """
    for table in _all_tables():
        run = table[name].run() if name in table else None
        if isinstance(run, LocalRun) and run._has_store and not run.lifecycle.over:
            has_own = name in _table() and bool([*active_from(_table()[name].run())])
            if not has_own and repr(getattr(run.checkpoints, "store", None)) == repr(store):
                _table()[name] = table.pop(name)


def forget(session: MarimoSession) -> None:
    """Drop what is kept of the runs of a session that has ended."""
    _OF_SESSIONS.pop(session, None)


def active_from(run: BaseRun | None) -> Iterator[BaseRun]:
    """Yield this run and the earlier ones that it waits for, newest first, unless they have ended."""
    while run is not None:
        if not run.lifecycle.over:
            yield run
        run = run._waits_for  # the earlier run that it replaces, if that has not ended yet


def handed_over_state(name: str) -> HandedOverState:
    """Return the holder of the state that runs of this name pass to each other in memory. It may be empty."""
    return _table()[name].handed_over if name in _table() else HandedOverState()


def holder_for(execution: Execution) -> HandedOverState | None:
    """Return the holder in which a run can leave its state; None if it is not one of `start`, or long replaced."""
    for entry in _entries(None):
        if any(isinstance(run, LocalRun) and run.execution is execution for run in active_from(entry.run())):
            return entry.handed_over
    return None


def enter(run: BaseRun, handed_over: HandedOverState | None = None) -> BaseRun | None:
    """Make `run` the run of its name. Return the run that it replaces, if there is one.

    Without `handed_over`, what earlier runs have left in memory is forgotten.
    """
    _register_exit()
    if (session := marimo_session()) is not None:
        session.note_start(run.name)
    earlier = _table().get(run.name)
    _table()[run.name] = _NewestRun(run, HandedOverState() if handed_over is None else handed_over)
    return None if earlier is None else earlier.run()


def put_back(run: BaseRun, earlier: BaseRun) -> None:
    """Make `earlier` the run of its name again, because `run` could not replace it."""
    for table in _all_tables():  # the caller may be a thread that serves all sessions
        if run.name in table and table[run.name].run() is run:
            table[run.name] = _NewestRun(earlier, table[run.name].handed_over)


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
