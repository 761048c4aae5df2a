"""Settle a run on workers: pause its sources, and let it work until no item is left between two shards.

A suspend and a savepoint do this first. Items pass from shard to shard only with a commit, so the paused shards are
asked to process and commit again and again. Windows stay open, and nodes keep what they hold back.

A shard is a copy of the graph for some of the keys. `cluster.want(…)` orders all shards to run, pause or end, and
`cluster.orders.wanted` is the latest such order. Another command, such as a stop, may change it during any await.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from streamweave_lab.cluster.coordinator.coordinator import Coordinator
from streamweave_lab.cluster.coordinator.shard_verbs import pass_on
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.errors import RemoteError, StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

_SETTLE_SHARE = 0.7
"""The share of a suspend's time that the items between shards may take."""
_RETRY_SECONDS = 0.1


async def suspend(cluster: Coordinator, timeout: float) -> None:
    """Finish the items between shards if there is time for that, and then have all shards suspend."""
    deadline = SYSTEM_CLOCK.now() + timeout
    settle_seconds = timeout * _SETTLE_SHARE
    if cluster.orders.wanted in ("run", "pause"):
        cluster.want("pause")
        if not await settle(cluster, settle_seconds) and cluster.orders.wanted == "pause":
            message = (
                f"items were still on their way between shards after {settle_seconds:g} s; they are saved, and "
                f"the next run continues with them"
            )
            cluster.events.add("run.unsettled", message, level="warning")
    if cluster.orders.wanted == "pause":  # else a stop has come meanwhile
        cluster.want("suspend", max(0.0, deadline - SYSTEM_CLOCK.now()))


@asynccontextmanager
async def sources_paused(cluster: Coordinator) -> AsyncIterator[None]:
    """Pause the shards during this block. The state of the run stays what it is."""
    if cluster.orders.wanted == "run":
        cluster.want("pause")
    try:
        yield
    finally:
        if cluster.orders.wanted == "pause" and cluster.lifecycle.state is State.RUNNING:
            cluster.want("run")


async def settle(cluster: Coordinator, seconds: float) -> bool:
    """Have paused shards process and commit what they have sent each other. Return whether nothing is left."""
    deadline = SYSTEM_CLOCK.now() + seconds
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            while cluster.orders.wanted == "pause" and not cluster.lifecycle.over:
                if await _commit_all_once(cluster, deadline - SYSTEM_CLOCK.now()):
                    return True
    return False


async def _commit_all_once(cluster: Coordinator, seconds: float) -> bool:
    """Have every shard process its input and commit (`pass_on`). Return whether all did, and no items are left."""
    shards = cluster.roster.working()  # those that have not ended
    with suppress(RemoteError, StateError):
        # Each worker gets a second more than its shard, so that the shard's own timeout comes first.
        committed = await asyncio.gather(*(cluster.ask(each, pass_on, seconds, seconds=seconds + 1) for each in shards))
        if all(committed):
            waiting_by_shard = await asyncio.to_thread(cluster.log.waiting)  # the unread items in the store
            return not any(waiting_by_shard.values())
    await asyncio.sleep(_RETRY_SECONDS)
    return False
