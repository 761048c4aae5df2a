"""Answer a request whose barrier waits behind a call that hangs. A barrier cannot be called back, so it goes on."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from typing import Any

from streamweave_lab.engine.core.interfaces import BarrierMet
from streamweave_lab.engine.core.runners.pending_calls import Hang
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.reports import Checkpointed

_LOOK_SECONDS = 0.5
_CHECKPOINT_SECONDS = 300.0
"""For so long a requested checkpoint waits in any case: a call that counts as hanging may only be slow."""
_GOING_ON: set[asyncio.Future[Any]] = set()
"""Work for which nobody waits any more. The event loop holds its tasks only weakly."""


async def checkpoint_unless_hanging(run: Execution, taking: Coroutine[Any, Any, Checkpointed]) -> Checkpointed:
    """Return the report of `taking`, or one that names the call for which its barrier waits."""
    is_shard = run.graph._whole is not None  # its coordinator cannot wait long for an answer
    if is_shard and (hangs := run.hangs()):
        taking.close()
        return Checkpointed(False, problem=str(hangs[0]))
    taken = _go_on(taking)
    if not is_shard and run.call_watches:
        await asyncio.wait([taken], timeout=_CHECKPOINT_SECONDS)
    hang = await _first_hang(run, taken)
    return taken.result() if hang is None else Checkpointed(False, problem=str(hang))


async def take_turn(run: Execution, held: AsyncExitStack, *, insists: bool) -> Hang | None:
    """Put the right to send a barrier into `held`. Unless the caller `insists`, return a call that hangs instead."""
    if not insists and (hangs := run.hangs()):
        return hangs[0]
    if insists or not run.changing.locked():
        await run.changing.acquire()
    else:
        turn = asyncio.ensure_future(run.changing.acquire())
        try:
            if (hang := await _first_hang(run, turn)) is not None:
                return hang
        finally:
            turn.cancel()
    held.callback(run.changing.release)
    return None


async def met_unless_hanging(
    run: Execution, held: AsyncExitStack, met: asyncio.Future[BarrierMet | None]
) -> Hang | None:
    """Wait until a barrier is `met`, or return the call that it waits for. Then `held` is released when it is met."""
    if (hang := await _first_hang(run, met)) is not None:
        _go_on(_release_after(met, held.pop_all()))
    return hang


async def _release_after(met: asyncio.Future[Any], held: AsyncExitStack) -> None:
    async with held:
        await met


def _go_on(work: Coroutine[Any, Any, Any]) -> asyncio.Future[Any]:
    task = asyncio.ensure_future(work)
    _GOING_ON.add(task)
    task.add_done_callback(_GOING_ON.discard)
    return task


async def _first_hang(run: Execution, work: asyncio.Future[Any]) -> Hang | None:
    """Wait until `work` is done or a call hangs."""
    while not work.done():
        if hangs := run.hangs():
            return hangs[0]
        await asyncio.wait([work], timeout=_LOOK_SECONDS if run.call_watches else None)
    return None
