"""The runs of this process, by the name of their graph.

A run is kept while it works. After its end only its users keep it, and a small record stays here.
"""

from __future__ import annotations

import atexit
import os
from concurrent.futures import Future
from typing import cast
from weakref import ref

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.base_run import OwnRun
from streamweave_lab.engine.ended_run import EndedRun
from streamweave_lab.engine.events.abandoned import progress, say, set_exit_code
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.replacing.succession import LeftState
from streamweave_lab.errors import AbandonedError
from streamweave_lab.recording.writer import wait_for_last_writes

_EXIT_SECONDS = 2.0
"""How long the interpreter waits at its end for a run in another thread to count what it drops."""
_PROGRAM_ENDED = "the program ended"


class _Place:
    """The newest run of one name."""

    def __init__(self, run: OwnRun, left: LeftState) -> None:
        self._run, self.left = ref(run), left
        if run.record is None:
            run.record = EndedRun(run)
        self._record = run.record

    def run(self) -> OwnRun | None:
        """Return the run itself, unless it has ended and nobody uses it any more."""
        return self._run()

    def run_or_record(self) -> LocalRun:
        """Return the run, or its record if the run is gone."""
        return cast("LocalRun", self._run() or self._record)


_RUNS: dict[str, _Place] = {}


def runs() -> dict[str, LocalRun]:
    """Return the newest run of every graph started in this process, by the graph's name, including ended ones.

    Runs on workers are among them. If nothing else refers to an ended run, there is only a record with its last
    `status()`. To look at its nodes later, keep the run: `run = graph.start()`.
    """
    return {name: place.run_or_record() for name, place in _RUNS.items()}


def working() -> list[OwnRun]:
    """Return every run of this process that has not ended, including those that are being replaced."""
    found: list[OwnRun] = []
    for place in tuple(_RUNS.values()):
        run = place.run()
        while run is not None:
            if not run.lifecycle.over:
                found.append(run)
            run = run._waits_for
    return found


def left_by(name: str) -> LeftState:
    """Return the place for the state that runs of this name hand over."""
    return _RUNS[name].left if name in _RUNS else LeftState()


def enter(run: OwnRun, left: LeftState | None = None) -> OwnRun | None:
    """Make `run` the run of its name. Return the run that it replaces, if there is one.

    Without `left`, state that was handed over and not used is forgotten.
    """
    _register_exit()
    earlier = _RUNS.get(run.name)
    _RUNS[run.name] = _Place(run, left or LeftState())
    return None if earlier is None else earlier.run()


def put_back(run: OwnRun, earlier: OwnRun) -> None:
    """Make `earlier` the run of its name again, because `run` could not replace it."""
    if run.name in _RUNS and _RUNS[run.name].run() is run:
        _RUNS[run.name] = _Place(earlier, _RUNS[run.name].left)


def _register_exit() -> None:
    if _Exit.process != os.getpid():
        atexit.unregister(_at_exit)
        atexit.register(_at_exit)
        _Exit.process = os.getpid()


class _Exit:
    process = 0
    """The process that registered this. A fork of it has no threads, and so none of the runs."""


def _at_exit() -> None:
    """Fail the runs that still work when the interpreter ends, and report them on stderr."""
    if _Exit.process != os.getpid():
        return
    for run in working():
        if not isinstance(run, LocalRun):
            fate = "its shards continue on the cluster" if run._outlives_process else "its shards end too"
            say(run.name, str(AbandonedError(_PROGRAM_ENDED, fate)))
            continue
        if run.core.clock is not SYSTEM_CLOCK:  # a test in virtual time, which nobody waits for
            continue
        loop = run.loop
        if loop is None or loop.is_closed() or not loop.is_running():
            run.execution.abandon(_PROGRAM_ENDED)
            continue
        said: Future[None] = Future()
        loop.call_soon_threadsafe(_abandon_and_tell, run, said)
        try:
            said.result(_EXIT_SECONDS)
        except TimeoutError:
            sources = [state for state in run.core.sources if not state.finished]
            say(run.name, f"{AbandonedError(_PROGRAM_ENDED, progress(sources))}; its thread does not answer")
    wait_for_last_writes()
    set_exit_code()


def _abandon_and_tell(run: LocalRun, said: Future[None]) -> None:
    run.execution.abandon(_PROGRAM_ENDED)
    said.set_result(None)
