"""The verb `savepoint` of a run on workers."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import Any

from streamweave_lab.cluster.coordinator import Coordinator
from streamweave_lab.cluster.resuming.whole_state import WholeState, read_present
from streamweave_lab.cluster.settling import settle, sources_paused
from streamweave_lab.cluster.shard_log import ShardLog
from streamweave_lab.connectors.base.destination_sink import DestinationSink
from streamweave_lab.engine.run import LocalRun
from streamweave_lab.errors import RemoteError, StateError
from streamweave_lab.state.savepoint_upkeep import held_to_save
from streamweave_lab.state.savepoints import Savepoint, check_free, write_of_workers

_SETTLE_SECONDS = 30.0
_MEASURE_SECONDS = 10.0


async def save(cluster: Coordinator, name: str) -> Savepoint:
    """Keep the state of all shards under a name; see `ClusterRun.savepoint`. Raises: StateError."""
    log = cluster.log
    await asyncio.to_thread(check_free, log.store, cluster.name, name)
    async with cluster.resting, sources_paused(cluster):
        is_settled = await settle(cluster, _SETTLE_SECONDS)
        state = await asyncio.to_thread(_read, log, cluster.run_number, name)
        output = await _output(cluster) if is_settled else {}
        if output and await asyncio.to_thread(log.commits) == state.head.commits:  # else more rows may be written
            state = replace(state, head=replace(state.head, output=output))
    saved = await asyncio.to_thread(_write, log, name, state)
    said = f"savepoint {name!r} saved; resume={name!r} goes back to it"
    if not is_settled:
        said += "; the shards did not come to rest, so sinks will then keep the rows that they have written since"
    cluster.events.add("savepoint.saved", said, level="info" if is_settled else "warning")
    return saved


def save_stored(log: ShardLog, name: str) -> Savepoint:
    """Keep the last commits of a run that has ended. It does not know how much sinks wrote. Raises: StateError."""
    with held_to_save(log.store, log.graph, name):
        with log.store.reading() as db:
            state = read_present(log, db)
        return _write(log, name, state)


def _read(log: ShardLog, run: int, name: str) -> WholeState:
    with log.store.reading() as db:
        if (record := log.record_in(db)) is None or record.run != run:
            raise StateError(f"savepoint {name!r} of {log.graph} was not saved: a newer run has taken over its shards")
        return read_present(log, db)


def _write(log: ShardLog, name: str, state: WholeState) -> Savepoint:
    with log.store.transaction() as db:
        head = state.head
        return write_of_workers(log.store, db, name, head.as_checkpoint(log.graph), state.parts, head.shards)


async def _output(cluster: Coordinator) -> dict[str, dict[str, Any]]:
    """Return how much each sink has written, if all its shards can say. Only workers are sure to see the files."""
    shards = cluster.roster.shards
    try:
        found = await asyncio.gather(
            *(cluster.ask(each, _measure, seconds=_MEASURE_SECONDS) for each in shards.values())
        )
    except RemoteError:
        return {}
    answers = {number: each or {} for number, each in zip(shards, found, strict=True)}
    return {
        sink: {file: length for shard in places for file, length in answers[shard][sink].items()}
        for sink, places in cluster.plan.places.items()
        if all(sink in answers[shard] for shard in places)
    }


async def _measure(run: LocalRun) -> dict[str, dict[str, Any]]:
    sinks = [node for node in run.graph if isinstance(node, DestinationSink)]
    lengths = await asyncio.to_thread(lambda: {sink.name: sink._lengths() for sink in sinks})
    return {name: each for name, each in lengths.items() if each is not None}
