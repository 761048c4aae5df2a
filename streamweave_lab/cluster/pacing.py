"""Decide when a shard on a worker commits."""

from __future__ import annotations

import asyncio
from collections import deque
from statistics import median
from typing import TYPE_CHECKING

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.engine.lifecycle import State

if TYPE_CHECKING:
    from streamweave_lab.cluster.block_reader import ShardBlocks
    from streamweave_lab.cluster.exchange import Outgoing
    from streamweave_lab.cluster.hosted_shard import Host
    from streamweave_lab.cluster.shard_writer import ShardWriter
    from streamweave_lab.engine.run import LocalRun

_TICK_SECONDS = 0.1
_COMMIT_SHARE = 0.1
"""The share of a worker's time that commits may cost before they become less frequent."""
_LONGEST_INTERVAL = 5.0
_HURRY = 5
"""How many times as often a shard commits while other shards wait for that."""


async def commit_regularly(
    host: Host, run: LocalRun, writer: ShardWriter, outgoing: Outgoing, blocks: ShardBlocks
) -> None:
    """Take the checkpoints of a shard until the task is cancelled."""
    assert run.checkpointer is not None  # noqa: S101 - it was started with a writer
    writer.every = outgoing.commit_seconds = every = least = host.job.commit_every
    costs = deque([0.0] * 5, maxlen=5)
    last = SYSTEM_CLOCK.now()
    while True:
        await asyncio.sleep(min(_TICK_SECONDS, every))
        state = run.lifecycle.state
        if blocks.error is not None:
            run.execution.failed("", NO_ITEM, blocks.error)
        hurries = outgoing.is_full or state is State.DRAINING
        is_due = SYSTEM_CLOCK.now() - last >= (every / _HURRY if hurries else every)
        if not is_due or state not in (State.RUNNING, State.DRAINING):
            continue
        await run.checkpointer.take("interval")
        last = SYSTEM_CLOCK.now()
        costs.append(writer.seconds)
        affordable = median(costs) * len(host.shards) / _COMMIT_SHARE
        writer.every = outgoing.commit_seconds = every = max(least, round(min(affordable, _LONGEST_INTERVAL), 1))
