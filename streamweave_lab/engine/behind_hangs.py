"""Answer a request for a checkpoint or a configuration change when a call of an async node hangs.

Such a request sends a *barrier*, a marker that follows the items through the graph. It cannot pass a node that has an
unfinished call, so the request would wait for ever. The functions here return the hanging call instead, and the caller
reports it. A barrier cannot be called back, so it continues in the background.

Only one barrier is under way at a time: its sender holds the lock `run.changing`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from typing import Any

from streamweave_lab.engine.core.interfaces import BarrierMet
from streamweave_lab.engine.core.runners.pending_calls import Hang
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
    task = _start_in_background(taking)
    if not is_shard and run.call_watches:  # one for each async node; only their calls can hang
        await asyncio.wait([task], timeout=_MIN_CHECKPOINT_WAIT_SECONDS)
    hang = await _first_hang(run, task)
    return task.result() if hang is None else Checkpointed(False, problem=str(hang))


async def acquire_barrier_lock(run: Execution, held: AsyncExitStack, *, insists: bool) -> Hang | None:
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
) -> Hang | None:
    """Wait for `met`, which is done when the barrier has passed all nodes, and return None.

    If a call hangs, return that call instead. A background task then takes over what is in `held`, such as the lock,
    and releases it when `met` is done.
    """
    if (hang := await _first_hang(run, met)) is not None:
        _start_in_background(_release_after(met, held.pop_all()))
    return hang


async def _release_after(met: asyncio.Future[Any], held: AsyncExitStack) -> None:
    async with held:
        await met


def _start_in_background(work: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
    task = asyncio.ensure_future(work)
    _BACKGROUND_TASKS.add(task)
    task.add_done_callback(_BACKGROUND_TASKS.discard)
    return task


async def _first_hang(run: Execution, work: asyncio.Future[Any]) -> Hang | None:
    """Wait until `work` is done and return None, or until a call hangs and return that call."""
    while not work.done():
        if hangs := run.hangs():
            return hangs[0]
        can_hang = bool(run.call_watches)  # only the calls of async nodes are watched
        await asyncio.wait([work], timeout=_POLL_SECONDS if can_hang else None)
    return None
