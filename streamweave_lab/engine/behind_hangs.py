"""Answer a request for a checkpoint or a configuration change when a call of an async node hangs.

Such a request sends a *barrier*, a marker that follows the items through the graph. It cannot pass a node that has an
unfinished call, so the request would wait for ever. The functions here return the hanging call instead, and the caller
reports it. A barrier cannot be called back, so it continues in the background. The same holds for a barrier
behind the item at which a breakpoint has paused the run.

Only one barrier is under way at a time: its sender holds the lock `run.changing`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from typing import Any

from streamweave_lab.engine.breakpoints.breakpoint import Breakpoint
from streamweave_lab.engine.core.interfaces import BarrierMet
from streamweave_lab.engine.core.runners.pending_calls import HangText
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.reports import Checkpointed

_POLL_SECONDS = 0.5
_MIN_CHECKPOINT_WAIT_SECONDS = 300.0
"""A requested checkpoint gets this long before a hang is reported: a call that counts as hanging may only be slow."""
_BACKGROUND_TASKS: set[asyncio.Future[Any]] = set()
"""Keeps tasks alive for which nobody may wait any more. The event loop holds its tasks only weakly."""


async def checkpoint_unless_hanging(run: Execution, taking: Coroutine[Any, Any, Checkpointed]) -> Checkpointed:
    """Run `taking`, which takes a checkpoint. Return its report, or a failed one that names the call that hangs."""
    # A shard is a worker's part of a larger run, whose coordinator cannot wait long for an answer.
    is_shard = run.graph._whole is not None  # the graph of which it is a part
    if is_shard and (hangs := run.hangs()):
        taking.close()  # it will never be awaited
        return Checkpointed(False, problem=str(hangs[0]))
    task = start_in_background(taking)
    hang = await _first_hang(run, task, patience=0.0 if is_shard else _MIN_CHECKPOINT_WAIT_SECONDS)
    if isinstance(hang, Breakpoint):
        return Checkpointed(False, problem=f"{hang.sentence}; resume it or remove the breakpoint, then ask again")
    return task.result() if hang is None else Checkpointed(False, problem=str(hang))


async def acquire_barrier_lock(run: Execution, held: AsyncExitStack, *, insists: bool) -> HangText | Breakpoint | None:
    """Acquire `run.changing`, let `held` release it at its exit, and return None.

    If a call hangs, return that call without the lock. A caller that `insists` waits for the lock in any case.
    """
    if not insists and (hangs := run.hangs()):
        return hangs[0]
    if insists or not run.changing.locked():
        await run.changing.acquire()
    else:
        acquiring = asyncio.ensure_future(run.changing.acquire())
        try:
            if (hang := await _first_hang(run, acquiring)) is not None:
                return hang
        finally:
            acquiring.cancel()
    held.callback(run.changing.release)
    return None


async def met_unless_hanging(
    run: Execution, held: AsyncExitStack, met: asyncio.Future[BarrierMet | None]
) -> HangText | Breakpoint | None:
    """Wait for `met`, which is done when the barrier has passed all nodes, and return None.

    If a call hangs, return that call instead. A background task then takes over what is in `held`, such as the lock,
    and releases it when `met` is done.
    """
    if (hang := await _first_hang(run, met)) is not None:
        start_in_background(_release_after(met, held.pop_all()))
    return hang


async def _release_after(met: asyncio.Future[Any], held: AsyncExitStack) -> None:
    async with held:
        await met


def start_in_background(work: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
    """Return a task that goes on even if nobody waits for it."""
    task = asyncio.ensure_future(work)
    _BACKGROUND_TASKS.add(task)
    task.add_done_callback(_BACKGROUND_TASKS.discard)
    return task


async def _first_hang(run: Execution, work: asyncio.Future[Any], patience: float = 0.0) -> HangText | Breakpoint | None:
    """Wait until `work` is done and return None, or return what holds it up: a call only after `patience` seconds."""
    patient_until = run.core.clock.now() + patience
    while not work.done():
        if (hangs := run.hangs()) and run.core.clock.now() >= patient_until:
            return hangs[0]
        point = run.breakpoint
        if point is not None and point.holds_barrier:
            return point
        can_hang = bool(run.call_watches or point)  # only the calls of async nodes are watched
        await asyncio.wait([work], timeout=_POLL_SECONDS if can_hang else None)
    return None
