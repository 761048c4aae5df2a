"""Make a savepoint of a run on one event loop: a named copy of a checkpoint, which stays until it is deleted.

`run.savepoint(name)` calls `save`. Calls of the store block, so they are made in threads.
"""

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
    """Take a checkpoint, and keep a copy of it under `name`. Raises: StateError, IllegalMoveError."""
    writer = run.checkpoints
    assert isinstance(writer, StoreWriter)  # noqa: S101 - only the shards of a cluster have another, and never get here
    call_store = partial(_call_without_blocking, is_virtual=checkpointer.commits.is_virtual)
    check_name(name)
    _check_running_or_paused(run)
    await call_store(partial(check_free, writer.store, run.name, name))  # raises if the name is taken
    _check_running_or_paused(run)  # it may have ended meanwhile
    # A checkpoint has to pass through the graph. So a paused run works for that long, but reads no new items.
    is_paused = run.lifecycle.state is State.PAUSED
    async with run.stepper.without_new_items(run.execution) if is_paused else nullcontext():
        # "demand" is the reason that is stored with it. If a node hangs, the report is a failed one.
        report = await checkpoint_unless_hanging(run.execution, checkpointer.take("demand"))
    if not report.committed or report.id is None:
        raise StateError(f"savepoint {name!r} of {run.name} was not saved: {report.problem}")
    saved = await call_store(partial(_copy_newest, writer.store, run.name, name, report.id))
    writer.has_savepoints = True
    run.execution.events.add("savepoint.saved", f"savepoint {name!r} saved", subject=name)
    return saved


def _check_running_or_paused(run: LocalRun) -> None:
    if run.lifecycle.state not in (State.RUNNING, State.PAUSED):
        raise IllegalMoveError(run.name, "savepoint", run.lifecycle.state.value)


def _copy_newest(store: Store, graph: str, name: str, at_least: int) -> Savepoint:
    """Copy the newest checkpoint to a savepoint. `at_least` is the id of the checkpoint that was just taken."""
    newest = store.latest(graph)  # not read by its id, because the store deletes old checkpoints as new ones come
    if newest is None or newest.id < at_least:
        raise StateError(
            f"savepoint {name!r} of {graph} was not saved: checkpoint {at_least} is damaged; try again", code="damaged"
        )
    return write_savepoint(store, name, newest)


async def _call_without_blocking(call: Callable[[], T], *, is_virtual: bool) -> T:
    if is_virtual:  # a virtual clock would jump ahead while a thread works
        return call()
    return await asyncio.to_thread(call)
