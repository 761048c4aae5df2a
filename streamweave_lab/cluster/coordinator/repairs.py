"""Keep every shard on a live worker: start shards, restart missing ones, even them out, and kill hanging workers.

A shard is a copy of the graph that handles some of the keys, and runs on a Dask worker. The `Coordinator` calls these
functions in each of its rounds, on its event loop. Its `roster` has what is known of each shard, and its
`heartbeats.members` are the connected workers, by address.

Starting a shard twice is safe, because the store accepts commits only from the copy that started last.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from streamweave_lab.cluster import worker
from streamweave_lab.cluster.coordinator.heartbeats import Member
from streamweave_lab.cluster.coordinator.placement import idlest, next_move
from streamweave_lab.cluster.coordinator.roster import MISSING_SECONDS, RESTART_SECONDS, KnownShard
from streamweave_lab.cluster.messages import ShardAnswer
from streamweave_lab.errors import RemoteError, StateError, UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.document import Status

if TYPE_CHECKING:
    from streamweave_lab.cluster.coordinator.coordinator import Coordinator

KILL_SECONDS = 20.0
"""A silent worker of this machine is killed after this time, because it may hold the lock of a SQLite file."""
_MOVE_SECONDS = 40.0
"""How long a shard may take to suspend before it moves."""
_CUT_OFF_SECONDS = 3.0
"""A worker loses its shards if another one writes to the store so long after it has reported that it cannot."""
_RECONNECT_SECONDS = 8.0
"""After an outage of the store, the workers may find it again this much after each other."""


def kill_silent_workers(cluster: Coordinator) -> None:
    """Kill the workers that have not answered for `KILL_SECONDS`, if this process has started them."""
    for member in cluster.heartbeats.members.values():
        if member.silent_seconds > KILL_SECONDS and cluster.workers.kill(member.name):
            # Silence counts from `asked_at`. This keeps the worker missing, but it is not killed again next round.
            member.asked_at = SYSTEM_CLOCK.now() - MISSING_SECONDS
            message = f"worker {member.name} did not answer for {KILL_SECONDS:g} s and was killed"
            cluster.events.add("worker.ended", message, level="warning")


async def start_shard(cluster: Coordinator, shard: KnownShard, address: str | None = None) -> None:
    """Start a shard at `address`, or on the worker with the fewest. If that fails, it is later started again."""
    if available := cluster.available_workers():
        shard.worker = cluster.heartbeats.members[address or idlest(available, cluster.roster.placed())]
        shard.submitted_at = SYSTEM_CLOCK.now()
        with suppress(UnreachableError):
            await cluster.workers.submit(cluster.job, cluster.run_number, shard.number, shard.worker.address)


async def restart_missing_shards(cluster: Coordinator) -> None:
    """Start the shards again that have no worker which answers and reaches the store, unless they have ended."""
    if not _overdue_shards(cluster):
        return
    try:
        await cluster.store.confirm_lease()
        # The store has a row for each shard, with the number of its run and, once it has ended, its last Status.
        rows = {row.shard: row for row in await cluster.store.call(cluster.log.shards)}
    except StateError:
        return  # no shard can start without the store
    if any(row.run > cluster.run_number for row in rows.values()):
        raise StateError(f"a newer run of {cluster.name!r} has taken over its shards, so this one has ended")
    for member in cluster.heartbeats.members.values():
        if _is_cut_off(cluster, member) and member.address in cluster.roster.placed().values():
            message = (
                f"worker {member.name} loses its shards, because only others reach the store: {member.store.problem}"
            )
            cluster.events.add("worker.cut_off", message, level="warning", subject=member.name)
    for shard in _overdue_shards(cluster):
        row = rows.get(shard.number)
        if row is not None and row.run == cluster.run_number:  # else this run has not begun
            shard.answer = replace(
                shard.answer, epoch=min(shard.answer.epoch, row.epoch)
            )  # the store may have gone back
            if row.last_status is not None:
                answer = ShardAnswer(row.epoch, Status.model_validate_json(row.last_status))
                cluster.roster.take(shard.number, shard.worker, answer)  # the roster learns that the shard has ended
                continue
        if _is_cut_off(cluster, shard.worker):
            await _abandon(cluster, shard)
        await start_shard(cluster, shard)


async def restart_lost_ends(cluster: Coordinator) -> bool:
    """Start the shards again whose ends a failover of the store has lost. Return whether it has the ends of all."""
    ended = [shard for shard in cluster.roster.shards.values() if shard.has_ended]
    if not ended or SYSTEM_CLOCK.now() >= cluster.deadline:  # from then on, shards report ends that are not stored
        return False
    try:
        rows = await cluster.store.call(cluster.log.shards)
        stored = {row.shard for row in rows if row.run >= cluster.run_number and row.last_status is not None}
        lost = [shard for shard in ended if shard.number not in stored]
        for shard in lost:
            await cluster.store.confirm_lease()
            message = f"the store has lost the end of shard {shard.number}, which continues from what the store has"
            cluster.events.add("store.went_back", message, level="warning")
            await _abandon(cluster, shard)
            cluster.roster.shards[shard.number] = again = KnownShard(shard.number)
            await start_shard(cluster, again)
    except StateError:
        return False
    return not lost and len(ended) == len(cluster.roster.shards)


async def _abandon(cluster: Coordinator, shard: KnownShard) -> None:
    with suppress(RemoteError):  # the store refuses the commits of a copy that stays
        await cluster.workers.call(shard.worker.address, worker.abandon, cluster.job.id, shard.number)


def _is_cut_off(cluster: Coordinator, member: Member) -> bool:
    """Return whether a worker cannot write to the store, while another one does."""
    now = SYSTEM_CLOCK.now()
    others = (cluster.heartbeats.members[address] for address in cluster.available_workers())
    return member.reaches_store is False and any(
        now - other.store.proof_age > member.store_changed_at + _CUT_OFF_SECONDS
        and now > other.store_changed_at + _RECONNECT_SECONDS
        for other in others
    )


def _overdue_shards(cluster: Coordinator) -> list[KnownShard]:
    """Return the shards that are cut off or long silent. Dask restarts them sooner if it notices a worker die."""
    now = SYSTEM_CLOCK.now()
    overdue = []
    for shard in cluster.roster.working():
        silent_seconds = now - max(shard.heard_at or 0.0, shard.submitted_at)
        # The worker of an adopted shard is not known until it answers.
        is_worker_connected = shard.worker.address in ("", *cluster.heartbeats.members)
        # A worker that is still connected gets the longer time, RESTART_SECONDS, to answer.
        is_silent = silent_seconds > (RESTART_SECONDS if is_worker_connected else MISSING_SECONDS)
        if is_silent or (_is_cut_off(cluster, shard.worker) and now > shard.submitted_at + MISSING_SECONDS):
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
