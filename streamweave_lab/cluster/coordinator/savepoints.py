"""Save a savepoint, a named copy of the whole state, of a graph on workers.

Shards commit independently, so `save` first pauses the sources and *settles* the run: it has all shards commit until no
item is left between them. Their last commits are then copied as one state. `save_stored` serves the command line.
"""

from __future__ import annotations

import asyncio

from streamweave_lab.cluster.coordinator.coordinator import Coordinator
from streamweave_lab.cluster.coordinator.settling import settle, sources_paused
from streamweave_lab.cluster.resuming.copies import read_current
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.resuming.stored_state import WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.state.savepoints import Savepoint, check_free, write_of_workers
from streamweave_lab.state.savepoints_offline import held_to_save
from streamweave_lab.status.health import hanging_calls

_SETTLE_SECONDS = 30.0


async def save(cluster: Coordinator, name: str) -> Savepoint:
    """Keep the state of all shards of a running graph under a name. Raises: StateError."""
    log = cluster.log
    await asyncio.to_thread(check_free, log.store, cluster.name, name)
    _refuse_if_a_call_hangs(cluster, name)
    async with cluster.savepoint_lock, sources_paused(cluster):
        # `settle` returns whether it succeeded in time. After one settling, rows may still wait in a sink that can
        # refuse them; after the second, none does.
        if await settle(cluster, _SETTLE_SECONDS):
            await settle(cluster, _SETTLE_SECONDS)
        else:
            _refuse_if_a_call_hangs(cluster, name)
        state = await asyncio.to_thread(_read_state, log, cluster.run_number, name)
    saved = await asyncio.to_thread(_write_savepoint, log, name, state)
    cluster.events.add("savepoint.saved", f"savepoint {name!r} saved; resume={name!r} goes back to it", subject=name)
    return saved


def save_stored(log: ShardLog, name: str) -> Savepoint:
    """Keep the last commits of a run that has ended. Raises: StateError."""
    with held_to_save(log.store, log.graph, name):  # takes the graph's lease, so that no run starts meanwhile
        with log.store.reading() as db:
            state = read_current(log, db)
        return _write_savepoint(log, name, state)


def _refuse_if_a_call_hangs(cluster: Coordinator, name: str) -> None:
    if hangs := hanging_calls(cluster.status):
        raise StateError(f"savepoint {name!r} of {cluster.name} was not saved: {hangs[0]}")


def _read_state(log: ShardLog, run: int, name: str) -> WholeState:
    """Return the last commits of all shards. Raises: StateError if they no longer belong to run number `run`."""
    with log.store.reading() as db:
        if (record := log.record_in(db)) is None or record.run != run:
            raise StateError(f"savepoint {name!r} of {log.graph} was not saved: a newer run has taken over its shards")
        return read_current(log, db)


def _write_savepoint(log: ShardLog, name: str, state: WholeState) -> Savepoint:
    with log.store.transaction() as db:
        head = state.head  # all of the state except `parts`, the checkpoints of the shards
        return write_of_workers(log.store, db, name, head.as_checkpoint(log.graph), state.parts, head.shards)
