"""Helpers that let `reprocess` and `discard` work in a paused run, and save their result in a checkpoint."""

from __future__ import annotations

import asyncio
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.behind_hangs import checkpoint_unless_hanging, start_in_background
from streamweave_lab.engine.lifecycle import State

if TYPE_CHECKING:
    from streamweave_lab.engine.local_run import LocalRun

_POLL_SECONDS = 0.25


def working(run: LocalRun) -> AbstractAsyncContextManager[None]:
    """Return a context in which the nodes work, even if the run is paused. Its sources then bring in nothing."""
    is_paused = run.lifecycle.state is State.PAUSED
    return run.stepper.without_new_items(run.execution) if is_paused else nullcontext()


async def is_done_before_pause(run: LocalRun, work: asyncio.Future[Any]) -> bool:
    """Wait for work that needs a barrier. Return False if the run is paused meanwhile, because none passes then."""
    while not work.done():
        await asyncio.wait([work], timeout=_POLL_SECONDS)
        if run.core.paused:
            break
    return work.done()


async def saved(run: LocalRun) -> str | None:
    """Take a checkpoint if the run has a store, or sinks that commit. Return a clause if that has failed."""
    execution = run.execution
    is_ending = execution.requested_end is not None or run.lifecycle.over  # its end saves, or tells why not
    if execution.checkpointer is None or is_ending:
        return None
    if hangs := execution.hangs():
        return f"no checkpoint has saved that yet: {hangs[0]}"
    taking = start_in_background(checkpoint_unless_hanging(execution, execution.checkpointer.take("demand")))
    if not await is_done_before_pause(run, taking):
        return "no checkpoint has saved that yet: the run was paused"
    report = taking.result()
    return None if report.committed or run.lifecycle.over else f"no checkpoint has saved that yet: {report.problem}"
