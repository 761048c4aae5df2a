"""The verb `savepoint` of a run on one event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from streamweave_lab.engine.behind_hangs import checkpoint_unless_hanging
from streamweave_lab.engine.checkpoints.writer import StoreWriter
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.errors import IllegalMoveError, StateError
from streamweave_lab.state.savepoints import Savepoint, check_free, check_name, write_savepoint
from streamweave_lab.state.store import Store

if TYPE_CHECKING:
    from streamweave_lab.engine.checkpoints.scheduler import CheckpointScheduler
    from streamweave_lab.engine.local_run import LocalRun

T = TypeVar("T")


async def save(run: LocalRun, checkpointer: CheckpointScheduler, name: str) -> Savepoint:
    """Take a checkpoint, and keep a copy of it under `name`; see `LocalRun.savepoint`."""
    writer, off_loop = run.checkpoints, partial(_off_loop, is_virtual=checkpointer.commits.is_virtual)
    assert isinstance(writer, StoreWriter)  # noqa: S101 - only a shard has another, and nobody asks it
    check_name(name)
    _check_state(run)
    await off_loop(partial(check_free, writer.store, run.name, name))
    _check_state(run)
    is_paused = run.lifecycle.state is State.PAUSED
    async with run.stepper.without_new_items(run.execution) if is_paused else nullcontext():
        report = await checkpoint_unless_hanging(run.execution, checkpointer.take("demand"))
    if not report.committed or report.id is None:
        raise StateError(f"savepoint {name!r} of {run.name} was not saved: {report.problem}")
    saved = await off_loop(partial(_copy_newest, writer.store, run.name, name, report.id))
    writer.has_savepoints = True
    run.execution.events.add("savepoint.saved", f"savepoint {name!r} saved")
    return saved


def _check_state(run: LocalRun) -> None:
    if run.lifecycle.state not in (State.RUNNING, State.PAUSED):
        raise IllegalMoveError(run.name, "savepoint", run.lifecycle.state.value)


def _copy_newest(store: Store, graph: str, name: str, at_least: int) -> Savepoint:
    newest = store.latest(graph)  # not by its id, because a later one may have pruned it
    if newest is None or newest.id < at_least:
        raise StateError(f"savepoint {name!r} of {graph} was not saved: checkpoint {at_least} is damaged; try again")
    return write_savepoint(store, name, newest)


async def _off_loop(call: Callable[[], T], *, is_virtual: bool) -> T:
    return call() if is_virtual else await asyncio.to_thread(call)  # virtual time would run ahead of a thread
