"""Keep every shard on a live worker: start shards, restart missing ones, even them out, and kill hanging workers.

A shard is a copy of the graph that handles some of the keys, and runs on a Dask worker. The `Coordinator` calls these
functions in each of its rounds, on its event loop. Its `roster` has what is known of each shard, and its
`heartbeats.members` are the connected workers, by address.

Starting a shard twice is safe, because the store accepts commits only from the copy that started last.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster import worker
from streamweave_lab.cluster.coordinator.placement import idlest, next_move
from streamweave_lab.cluster.coordinator.roster import MISSING_SECONDS, RESTART_SECONDS, KnownShard
from streamweave_lab.cluster.messages import ShardAnswer
from streamweave_lab.errors import RemoteError, StateError, UnreachableError
from streamweave_lab.status.document import Status

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator

KILL_SECONDS = 20.0
"""A silent worker of this machine is killed after this time, because it may hold the lock of a SQLite file."""
_MOVE_SECONDS = 40.0
"""How long a shard may take to suspend before it moves."""


def kill_silent_workers(cluster: Coordinator) -> None:
    """Kill the workers that have not answered for `KILL_SECONDS`, if this process has started them."""
    for member in cluster.heartbeats.members.values():
        if member.silent_seconds > KILL_SECONDS and cluster.workers.kill(member.name):
            # Silence counts from `asked_at`. This keeps the worker missing, but it is not killed again next round.
            member.asked_at = SYSTEM_CLOCK.now() - MISSING_SECONDS
            message = f"worker {member.name} did not answer for {KILL_SECONDS:g} s and was killed"
            cluster.events.add("worker.ended", message, level="warning")


async def start_shard(cluster: Coordinator, shard: KnownShard) -> None:
    """Start a shard on the worker with the fewest shards. If that fails, it goes missing and is started again."""
    if available := cluster.available_workers():
        shard.worker = cluster.heartbeats.members[idlest(available, cluster.roster.placed())]
        shard.submitted_at = SYSTEM_CLOCK.now()
        with suppress(UnreachableError):
            await cluster.workers.submit(cluster.job, cluster.run_number, shard.number, shard.worker.address)


async def restart_missing_shards(cluster: Coordinator) -> None:
    """Start the shards again for which nobody answers, unless the store says that they have ended.

    Raises: StateError if a newer run has taken over the shards.
    """
    if not _overdue_shards(cluster):
        return
    try:
        # The store has a row for each shard, with the number of its run and, once it has ended, its last Status.
        rows = {row.shard: row for row in await cluster.in_store(cluster.log.shards)}
    except StateError:
        return  # no shard can start without the store
    if any(row.run > cluster.run_number for row in rows.values()):
        raise StateError(f"a newer run of {cluster.name!r} has taken over its shards, so this one has ended")
    for shard in _overdue_shards(cluster):
        # Until this run has begun, the rows are those of the run before it.
        if cluster.orders.is_begun and (final_status := rows[shard.number].last_status) is not None:
            answer = ShardAnswer(rows[shard.number].epoch, Status.model_validate_json(final_status))
            cluster.roster.take(shard.number, shard.worker, answer)  # the roster learns that the shard has ended
        else:
            await start_shard(cluster, shard)


def _overdue_shards(cluster: Coordinator) -> list[KnownShard]:
    """Return the shards that have been silent for too long. Dask restarts them sooner if it notices a worker die."""
    now = SYSTEM_CLOCK.now()
    overdue = []
    for shard in cluster.roster.working():
        silent_seconds = now - max(shard.heard_at or 0.0, shard.submitted_at)
        is_worker_connected = shard.worker.address in cluster.heartbeats.members
        # A worker that is still connected gets the longer time, RESTART_SECONDS, to answer.
        if silent_seconds > (RESTART_SECONDS if is_worker_connected else MISSING_SECONDS):
            overdue.append(shard)
    return overdue


async def balance_shards(cluster: Coordinator) -> None:
    """Move one shard to a worker with fewer shards. The shard is suspended first, so nothing is processed twice."""
    placed = cluster.roster.placed()  # the address of each shard's worker
    move = next_move(cluster.available_workers(), placed, cluster.fixed_shards)
    is_healthy = cluster.status.ready and set(placed.values()) <= set(cluster.answering_workers())
    if move is None or not is_healthy:
        return
    number, _ = move  # `start_shard` chooses the worker again, after the shard has left
    shard = cluster.roster.shards[number]
    if shard.state != "running":
        return
    old_worker = shard.worker
    shard.is_moving = True
    with suppress(RemoteError):
        # `worker.release` runs on the old worker, and suspends the shard there.
        has_left = await cluster.workers.call(
            old_worker.address, worker.release, cluster.job.id, number, seconds=_MOVE_SECONDS
        )
        if has_left and shard.worker is old_worker:  # else it went missing meanwhile, and was started again
            await start_shard(cluster, shard)
            message = f"shard {shard.number} moved from {old_worker.name} to {shard.worker.name}"
            cluster.events.add("shard.moved", message)
            await cluster.until(lambda: not shard.is_moving, RESTART_SECONDS)  # the roster clears it at the new start
    shard.is_moving = False
