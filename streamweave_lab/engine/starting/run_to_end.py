"""Run a graph until its sources have ended, and block meanwhile. `Graph.run_to_end` leads here.

By default the run is *deterministic*: its batches have a fixed size, and its time is virtual, which means that the
clock jumps ahead whenever the run would wait. If no node needs asyncio, a plain `while` loop drives the run. Otherwise
it gets a new event loop in the caller's thread.
"""

from __future__ import annotations

import asyncio
import re
from functools import partial
from math import inf

from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpoints.commit_calls import needs_commits
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.engine.starting.calling_thread import interruptible, run_here
from streamweave_lab.engine.starting.start import StartOptions, begin_on
from streamweave_lab.engine.starting.virtual_time import VirtualHost
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.gc_pacing import collect_as_before, collect_less_often
from streamweave_lab.graph.source import AsyncSource
from streamweave_lab.helpers.clock import VirtualClock

_FIXED_BATCH = 256
"""Items in a batch of a deterministic run. Other runs adapt the size to the speed of their nodes."""
_WRONG_LOOP_MESSAGE = re.compile("different (event )?loop|Event loop is closed|should be used inside a task")
"""Matches the errors of asyncio and aiohttp about an object that belongs to another loop."""


def run_to_end(
    graph: Graph, config: Config | None, *, deterministic: bool, checkpointing: CheckpointOptions
) -> LocalRun:
    """Return the ended run, or raise its failure. The arguments are those of `Graph.run_to_end`."""
    where = "virtual" if deterministic else "thread"
    options = StartOptions(graph, config, replace=None, where=where, checkpointing=checkpointing)
    if deterministic and not _needs_event_loop(graph, has_store=checkpointing.store is not None):
        with interruptible():
            run = _run_without_loop(options)
    else:
        run = _run_on_new_loop(options, deterministic)
    raise_failure(run)
    return run


def _needs_event_loop(graph: Graph, *, has_store: bool) -> bool:
    return any(
        node.awaits or isinstance(node, AsyncSource) or needs_commits(node, has_store=has_store) for node in graph
    )


def _run_without_loop(options: StartOptions) -> LocalRun:
    clock = VirtualClock()
    host = VirtualHost(clock)
    run = options.create_run(clock, host, loop=None, batch_size=_FIXED_BATCH)
    run.lifecycle.move(State.STARTING, "start")
    run.execution.begin(partial(options.find_resume, run))
    gc_thresholds = collect_less_often()  # garbage collection, for speed
    try:
        while not run.lifecycle.over:
            run.execution.take_turns(clock.now(), until=inf)
            # The clock stays while a node can run, or the scheduler has results ("facts") that were not acted on.
            if run.lifecycle.over or run.core.runnable or run.core.facts:
                continue
            has_jumped = host.jump()  # nothing can run now, so go to the next timer
            if not has_jumped:
                reasons = "; ".join(run.status().reasons) or "nothing moves"
                raise StreamweaveError(f"run {run.name!r} cannot continue: {reasons}")
    finally:
        collect_as_before(gc_thresholds)
        # After an interrupt the run never ends, so end its recorded history and release its lock on the store here.
        if run.execution.recording is not None and not run.lifecycle.over:
            run.execution.recording.end()
        if run.checkpoints is not None:
            run.checkpoints.leave()
    return run


def _run_on_new_loop(options: StartOptions, deterministic: bool) -> LocalRun:
    started_runs: list[LocalRun] = []  # empty if an interrupt comes before the run exists

    async def start_and_wait() -> LocalRun:
        loop = asyncio.get_running_loop()
        run = options.create_run_on(loop, _FIXED_BATCH if deterministic else None)
        started_runs.append(run)
        run.lifecycle.move(State.STARTING, "start")
        begin_on(run, loop, partial(options.find_resume, run))
        await run.execution.over()
        return run

    def stop() -> None:
        for run in started_runs:
            run.execution.stop()

    def keep_paid_work() -> None:
        for run in started_runs:
            if run.checkpoints is not None and any(runner.facts.makes_calls for runner in run.core.runners):
                run.core.fail("", KeyboardInterrupt(), is_whole=True)  # a failure saves the state, and a stop does not
                run.execution.act(run.core.take_facts())
        stop()

    return run_here(start_and_wait, stop, is_virtual=deterministic, nodes=options.graph, keep=keep_paid_work)


def raise_failure(run: LocalRun) -> None:
    """Raise the failure of a run that has ended, if it has one. Add a note if the new event loop is the cause."""
    error = None if run.failure is None else run.failure.error
    if run.failure and type(error) is RuntimeError and _WRONG_LOOP_MESSAGE.search(str(error)):
        run.failure.add_note(
            "run_to_end() has an event loop of its own, on which a client, lock or queue of another loop does not "
            "work; make it inside the function, or use run = graph.start() and await run.done()"
        )
    run.raise_failure()
