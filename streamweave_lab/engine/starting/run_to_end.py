"""Run a graph to its end, in virtual or real time, and wait for that."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping
from functools import partial
from math import inf
from typing import Any

from streamweave_lab.clock import VirtualClock
from streamweave_lab.config.model import Config
from streamweave_lab.engine.checkpoints.commit_calls import needs_commits
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.resuming.resume import CheckpointOptions
from streamweave_lab.engine.starting.calling_thread import interruptible, run_here
from streamweave_lab.engine.starting.start import Asked, begin_on, made_for
from streamweave_lab.engine.starting.virtual_time import VirtualHost
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.gc_pacing import collect_as_before, collect_less_often
from streamweave_lab.graph.source import AsyncSource

_FIXED_BATCH = 256
_OF_ANOTHER_LOOP = re.compile("different (event )?loop|Event loop is closed|should be used inside a task")
"""What asyncio and aiohttp say of an object that belongs to another loop."""


def run_to_end(graph: Graph, config: Config | None, *, deterministic: bool, keeping: Mapping[str, Any]) -> LocalRun:
    """See `Graph.run_to_end`."""
    asked = Asked(graph, config, None, "virtual" if deterministic else "thread", CheckpointOptions(**keeping))
    has_store = asked.keeping.store is not None
    if deterministic and not any(
        node.awaits or isinstance(node, AsyncSource) or needs_commits(node, has_store=has_store) for node in graph
    ):
        with interruptible():
            run = _run_virtually(asked)
    else:
        run = _run_on_a_loop_of_its_own(asked, deterministic)
    raise_failure(run)
    return run


def _run_virtually(asked: Asked) -> LocalRun:
    clock = VirtualClock()
    host = VirtualHost(clock)
    run = asked.made(clock, host, None, _FIXED_BATCH)
    run.lifecycle.move(State.STARTING, "start")
    run.execution.begin(partial(asked.resumed, run))
    before = collect_less_often()
    try:
        while not run.lifecycle.over:
            run.execution.take_turns(clock.now(), inf)
            idle = not run.core.runnable and not run.core.facts
            if idle and not run.lifecycle.over and not host.jump():
                raise StreamweaveError(
                    f"run {run.name!r} cannot continue: {'; '.join(run.status().reasons) or 'nothing moves'}"
                )
    finally:
        collect_as_before(before)
        if run.execution.recording is not None and not run.lifecycle.over:
            run.execution.recording.end()
        if run.checkpoints is not None:  # after an interrupt it never ends
            run.checkpoints.leave()
    return run


def _run_on_a_loop_of_its_own(asked: Asked, deterministic: bool) -> LocalRun:
    begun: list[LocalRun] = []

    async def live() -> LocalRun:
        loop = asyncio.get_running_loop()
        run = made_for(loop, asked, _FIXED_BATCH if deterministic else None)
        begun.append(run)
        run.lifecycle.move(State.STARTING, "start")
        begin_on(run, loop, partial(asked.resumed, run))
        await run.execution.over()
        return run

    def stop() -> None:
        for run in begun:
            run.execution.stop()

    return run_here(live, stop, is_virtual=deterministic, nodes=asked.graph)


def raise_failure(run: LocalRun) -> None:
    """Raise the failure of a run that has ended, if it has one. Say so if the loop of its own is the cause."""
    error = None if run.failure is None else run.failure.error
    if run.failure and type(error) is RuntimeError and _OF_ANOTHER_LOOP.search(str(error)):
        run.failure.add_note(
            "run_to_end() has an event loop of its own, on which a client, lock or queue of another loop does not "
            "work; make it inside the function, or use run = graph.start() and await run.done()"
        )
    run.raise_failure()
