"""The catalogue: each cause of trouble that we know, and each kind of healthy run that might be mistaken for one.

A cause is a coroutine function. Up to its first `await` it prepares the world, before the service starts.
"""

from __future__ import annotations

import asyncio
import sqlite3
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import dataclass
from math import inf
from typing import Any, NoReturn

import streamweave_lab as sw
from streamweave_lab.errors import ConfigError
from tests.troubles.process import Process
from tests.troubles.world import DAY, HOUR, KEYS, MINUTE, Row, World

Plant = Callable[[World, Process], Awaitable[None]]


@dataclass(frozen=True)
class Cause:
    name: str
    plant: Plant
    needs: str | None = None
    """The trait that a service must have."""
    on: str = "both"
    """Where it can be planted: on one "loop", on "shards", or on "both"."""
    lasts: float = 40 * MINUTE
    is_single: bool = False
    """Whether it happens once, at the beginning of its time."""
    outlives_restart: bool = True
    """Whether it is still there after a planned restart."""
    is_healthy: bool = False


CAUSES: dict[str, Cause] = {}


def cause(**facts: Any) -> Callable[[Plant], Plant]:
    """Add a function to the catalogue, under its name with spaces."""

    def add(plant: Plant) -> Plant:
        name = plant.__name__.replace("_", " ")
        CAUSES[name] = Cause(name, plant, **facts)
        return plant

    return add


def single(**facts: Any) -> Callable[[Plant], Plant]:
    return cause(lasts=10 * MINUTE, is_single=True, outlives_restart=False, **facts)


def healthy(**facts: Any) -> Callable[[Plant], Plant]:
    return cause(is_healthy=True, outlives_restart=False, **facts)


async def until(world: World, time: float) -> None:
    await asyncio.sleep(max(0.0, time - world.now))


def raising(make: Callable[[], Exception]) -> Callable[..., NoReturn]:
    def fail(*_: object) -> NoReturn:
        raise make()

    return fail


def _sqlite_error(code: int, text: str) -> sqlite3.Error:
    error = sqlite3.OperationalError(text)
    error.sqlite_errorcode = code
    return error


def change(world: World, changes: Callable[[Row], Row], which: Callable[[Row], bool]) -> None:
    """Change some rows of the first source."""
    first = world.service.sources[0]
    world.tamper = lambda source, _, row: row | changes(row) if source == first and which(row) else row


def _every(number: int) -> Callable[[Row], bool]:
    return lambda row: row["id"] % number == 0


def _first(world: World) -> Callable[[Row], bool]:
    return lambda row: row["at"] < world.begins + world.gap(world.begins)


def _unreadable(_: Row) -> Row:
    return {"amount": "n/a"}


# --- Event time ---


@cause(needs="short windows")
async def late_items(world: World, _: Process) -> None:
    change(world, lambda row: {"at": row["at"] - 10 * MINUTE}, _every(3))


@single(needs="short windows")
async def one_late_item(world: World, _: Process) -> None:
    change(world, lambda row: {"at": row["at"] - 10 * MINUTE}, _first(world))


@cause(needs="sliding")
async def partly_late_items(world: World, _: Process) -> None:
    change(world, lambda row: {"at": row["at"] - 90}, _every(3))


@cause(needs="short windows")
async def late_items_that_are_kept(world: World, process: Process) -> None:
    await late_items(world, process)
    kept = sw.Count("kept")
    world.adapt = lambda nodes: [node.late >> kept for node in nodes.values() if hasattr(node, "late")]


@cause(needs="short windows")
async def time_in_the_future(world: World, process: Process) -> None:
    """The producer's clock jumps for a moment, so each partition has one such item."""
    change(world, lambda row: {"at": row["at"] + 365 * DAY}, lambda row: row["at"] < world.begins + 4)
    await until(world, world.ends)
    world.streams.clear()
    world.tamper = lambda _source, _partition, row: row
    await process.restart(fresh=True)


@cause(needs="short windows")
async def a_clock_that_stands(world: World, _: Process) -> None:
    change(world, lambda _: {"at": world.begins}, _every(1))


# --- Silence ---


@cause(lasts=HOUR)
async def silent_sources(world: World, _: Process) -> None:
    world.tamper = lambda *_: None


@cause(needs="two sources", lasts=HOUR)
async def one_of_two_sources_silent(world: World, _: Process) -> None:
    world.tamper = lambda source, _, row: None if source == world.service.sources[0] else row


@cause(lasts=HOUR)
async def silent_from_the_start(world: World, _: Process) -> None:
    world.begins, world.first_at = 0.0, world.ends


@cause(lasts=HOUR, outlives_restart=False)
async def silent_across_restarts(world: World, process: Process) -> None:
    """No run lasts as long as a source may be quiet."""
    await silent_sources(world, process)
    for minutes in (18, 40):
        await until(world, world.begins + minutes * MINUTE)
        await process.restart()


@cause(needs="timed partitions")
async def a_quiet_partition(world: World, _: Process) -> None:
    world.tamper = lambda source, partition, row: (
        None if (source, partition) == (world.service.sources[0], "1") else row
    )


# --- Work that is slow, or does not end ---


@cause(needs="call")
async def a_hanging_call(world: World, _: Process) -> None:
    async def hang(row: Row) -> None:
        if row["id"] % 50 == 9:
            await until(world, world.ends)

    world.in_call = hang


@cause()
async def a_slow_step(world: World, _: Process) -> None:
    world.gap = lambda at: 0.5 if world.begins <= at < world.ends else 2.0
    world.in_step = lambda _: world.spend(0.9)


@cause(needs="call")
async def a_slow_call(world: World, _: Process) -> None:
    world.gap = lambda at: 0.5 if world.begins <= at < world.ends else 2.0
    world.in_call = lambda _: asyncio.sleep(10)


@cause()
async def a_slow_sink(world: World, _: Process) -> None:
    async def audit(_: Row) -> None:
        await asyncio.sleep(4 if world.is_troubled else 0)

    world.adapt = lambda nodes: [nodes[world.service.step] >> sw.ForEach("audit", audit, concurrency=1)]


@cause(needs="partitions")
async def a_growing_backlog(world: World, _: Process) -> None:
    """The server hands out fewer items than arrive. No node is slow."""
    world.read_limit = 2


@cause(on="loop", outlives_restart=False)
async def a_blocked_loop(world: World, _: Process) -> None:
    world.in_step = lambda _: world.spend(world.ends - world.now)


@cause(on="loop")
async def a_loop_that_stalls_often(world: World, _: Process) -> None:
    world.in_step = lambda row: row["id"] % 23 == 0 and world.spend(20)


@cause(on="loop", outlives_restart=False)
async def edges_that_wait_for_each_other(world: World, process: Process) -> None:
    def uneven(nodes: dict[str, Any]) -> list[Any]:
        step, pairs = nodes[world.service.step], sw.Zip("pairs", hold=20)
        some = sw.Filter("some", lambda row: not world.is_troubled)
        return [step >> some >> pairs.left, (step >> pairs.right).capacity(20), pairs >> sw.Count("paired")]

    world.adapt, world.has_store = uneven, False  # barriers would move the items on
    await until(world, world.ends)
    await process.restart("stop")


@cause(outlives_restart=False)
async def a_forgotten_pause(world: World, process: Process) -> None:
    await until(world, world.begins)
    await process.ask("pause")
    await until(world, world.ends)
    await process.ask("resume")


# --- Items that are refused or lost ---


@cause()
async def refused_items(world: World, _: Process) -> None:
    change(world, _unreadable, _every(5))
    world.adapt = lambda nodes: [nodes[world.service.step].error >> sw.Count("refused")]


@cause()
async def skipped_items(world: World, _: Process) -> None:
    change(world, _unreadable, _every(5))
    world.supervise = {world.service.step: "skip"}


@single()
async def one_skipped_item(world: World, _: Process) -> None:
    change(world, _unreadable, _first(world))
    world.supervise = {world.service.step: "skip"}


@cause(needs="partitions")
async def gaps_in_the_input(world: World, _: Process) -> None:
    """The server's queue overflows, or it deletes messages before they are read."""

    def go_on(nodes: dict[str, Any]) -> list[Any]:
        for source in world.service.sources:
            nodes[source].on_gap = "continue"
        return []

    world.adapt, world.deleted = go_on, lambda position: world.is_troubled and position % 30 == 5


@cause()
async def a_node_that_restarts(world: World, _: Process) -> None:
    change(world, _unreadable, _every(75))
    world.supervise = {world.service.step: "restart"}


@cause(on="loop", outlives_restart=False)
async def a_node_that_supervision_stops(world: World, process: Process) -> None:
    """The run then drains, and its process ends with exit code 0."""
    change(world, _unreadable, _first(world))
    world.supervise = {world.service.step: "stop"}
    await until(world, world.ends)
    process.start()


@cause(outlives_restart=False)
async def a_poison_item(world: World, process: Process) -> None:
    """The run fails on the same item after each start, until a new version can read it."""
    change(world, lambda _: {"currency": "XXX"}, _first(world))
    world.in_step = lambda row: "currency" in row and {"EUR": 1.0}[row["currency"]]
    await until(world, world.ends)
    process.start()


@cause(on="loop", outlives_restart=False)
async def a_failed_run(world: World, process: Process) -> None:
    world.is_in_notebook = True
    world.in_step = raising(lambda: ZeroDivisionError("division by zero"))
    await until(world, world.ends)
    await process.restart(seconds=0)


# --- Servers and disks ---


@cause(needs="partitions")
async def the_server_of_a_source_is_away(world: World, _: Process) -> None:
    world.in_read = raising(lambda: ConnectionRefusedError("connection refused"))


@cause(needs="partitions")
async def a_server_that_comes_and_goes(world: World, _: Process) -> None:
    """It is never away for two minutes."""

    def refuse(_: str) -> None:
        if (world.now - world.begins) % 130 < 90:
            raise ConnectionResetError("connection reset by peer")

    world.in_read = refuse


@cause(needs="publishes")
async def the_server_of_a_sink_is_away(world: World, _: Process) -> None:
    world.in_write = raising(lambda: ConnectionRefusedError("connection refused"))


@cause(needs="table")
async def a_locked_sink(world: World, _: Process) -> None:
    world.in_write = raising(lambda: _sqlite_error(sqlite3.SQLITE_BUSY, "database is locked"))


@cause()
async def failing_checkpoints(world: World, _: Process) -> None:
    world.in_save = raising(lambda: _sqlite_error(sqlite3.SQLITE_BUSY, "database is locked"))


@cause()
async def a_full_disk(world: World, _: Process) -> None:
    world.in_save = raising(lambda: _sqlite_error(sqlite3.SQLITE_FULL, "database or disk is full"))


@single(needs="partitions", on="loop")
async def a_lost_lock_on_the_store(world: World, _: Process) -> None:
    """A run that cannot do without checkpoints then fails, and the next one takes a new lock."""
    await until(world, world.begins)
    for lock in world.folder.glob("*.held"):
        lock.unlink()


@single(on="loop")
async def a_start_that_forgets_the_state(world: World, process: Process) -> None:
    await until(world, world.begins)
    await process.restart(seconds=10, fresh=True)


def _damage(process: Process, which: str) -> None:
    with closing(sqlite3.connect(process.store)) as db, db:
        db.execute(f"UPDATE streamweave_states SET data = substr(data, 2) WHERE checkpoint IN ({which})")


@single(on="loop")
async def a_damaged_checkpoint(world: World, process: Process) -> None:
    await until(world, world.begins)
    await process.end()
    _damage(process, "SELECT max(id) FROM streamweave_checkpoints")
    process.start()


@cause(on="loop", outlives_restart=False)
async def no_intact_checkpoint(world: World, process: Process) -> None:
    await until(world, world.begins)
    await process.end()
    _damage(process, "SELECT id FROM streamweave_checkpoints")
    process.start()
    await until(world, world.ends)
    process.start(fresh=True)


# --- Trouble that comes slowly ---


def _branch(world: World, make: Callable[[], Any]) -> None:
    """Give the service one more node behind its step."""
    world.adapt = lambda nodes: [nodes[world.service.step] >> make() >> sw.Count("branched")]


def _session(row: Row) -> str:
    return str(row.get("session", row["key"])).zfill(500)


def _new_sessions(world: World) -> None:
    change(world, lambda row: {"session": row["id"]}, _every(1))


@cause()
async def keys_that_are_never_forgotten(world: World, _: Process) -> None:
    def paths(nodes: Any) -> list[Any]:
        step, count = nodes[world.service.step], sw.Count("branched")
        # It gets each item too, or it would rightly be found dry when no session is new any more.
        return [step >> sw.Deduplicate("branch", _session, inf) >> count, step >> count]

    world.adapt = paths
    _new_sessions(world)


@cause()
async def values_that_grow(world: World, _: Process) -> None:
    def collect(sessions: list[str], row: Row) -> list[str]:
        return [*sessions, _session(row)] if "session" in row else sessions

    _branch(world, lambda: sw.Reduce("branch", collect, initial=[], key="key"))
    _new_sessions(world)


@cause(on="loop", outlives_restart=False)
async def a_death_from_lack_of_memory(world: World, process: Process) -> None:
    await keys_that_are_never_forgotten(world, process)
    world.memory_limit = 1_000_000
    await until(world, world.begins)
    # not a wait: it plays the system, which kills what has no memory left
    while process.scrapes[-1].status.processes[0].memory.ratio < 1:  # noqa: ASYNC110 - as the system would
        await asyncio.sleep(MINUTE)
    process.kill(stays_down=True)
    await until(world, world.ends)
    world.memory_limit = 1_000_000_000
    process.start()


@cause(on="loop", outlives_restart=False)
async def a_cache_that_grows(world: World, process: Process) -> None:
    def cache(_: Row) -> None:
        world.cached_bytes += 14_000 if world.cached_bytes < 18_000_000 else 0

    world.in_step = cache
    await until(world, world.ends)
    world.cached_bytes = 0
    await process.restart()


@cause(needs="event time", on="loop")
async def a_hold_that_fills(world: World, process: Process) -> None:
    _branch(world, lambda: sw.Deduplicate("branch", _session, DAY, hold=1300 if world.now < world.ends else 100_000))
    _new_sessions(world)
    await until(world, world.ends)
    await process.restart()


@cause(needs="event time")
async def producers_that_fall_behind(world: World, _: Process) -> None:
    world.tamper = lambda _source, _partition, row: row | {"at": (world.begins + row["at"]) / 2}


def _declare_an_age(world: World) -> None:
    world.max_age = {world.service.step: "5min"}


@cause(needs="event time")
async def items_that_arrive_old(world: World, _: Process) -> None:
    _declare_an_age(world)
    world.begins = 0.0
    world.tamper = lambda _source, _partition, row: row | {"at": row["at"] - 3 * HOUR}


@cause(needs="event time")
async def old_data_behind_a_slow_step(world: World, process: Process) -> None:
    _declare_an_age(world)
    await a_slow_step(world, process)


@cause(needs="timed partitions")
async def old_data_without_a_server(world: World, process: Process) -> None:
    _declare_an_age(world)
    await the_server_of_a_source_is_away(world, process)


def _shout(world: World) -> None:
    world.tamper = lambda _source, _partition, row: row | {"key": row["key"].upper()}


@cause(outlives_restart=False)
async def a_lookup_that_stops_matching(world: World, _: Process) -> None:
    _branch(world, lambda: sw.Lookup("branch", [{"key": key, "team": 1} for key in KEYS], on="key"))
    _shout(world)


@cause()
async def a_lookup_that_never_matches(world: World, process: Process) -> None:
    await a_lookup_that_stops_matching(world, process)
    world.begins = 0.0


@cause(needs="two sources")
async def a_join_that_never_matches(world: World, _: Process) -> None:
    def joined(nodes: dict[str, Any]) -> list[Any]:
        left, right = (nodes[name] for name in world.service.sources)
        join = sw.IntervalJoin("branch", lambda row: row.get("ref", row["id"]), "id", within=(30, 30))
        return [left >> join.left, right >> join.right, join >> sw.Count("branched")]

    world.adapt, world.begins = joined, 0.0
    change(world, lambda row: {"ref": -1 - row["id"]}, _every(1))


@cause(outlives_restart=False)
async def a_filter_that_closes(world: World, _: Process) -> None:
    _branch(world, lambda: sw.Filter("branch", sw.col("key") == "ann"))
    _shout(world)


@cause()
async def items_that_break_a_rule(world: World, _: Process) -> None:
    _branch(world, lambda: sw.Expect("branch", lower=sw.col("key") == sw.col("key").str.to_lowercase(), at_least=0.9))
    _shout(world)


# --- Configuration ---


@cause(on="loop", outlives_restart=False)
async def a_refused_reload(world: World, process: Process) -> None:
    await until(world, world.begins)
    await process.ask("configure", region="south")
    await until(world, world.ends)
    await process.ask("configure", limit=5)


@cause(on="loop", outlives_restart=False)
async def a_reload_that_is_rolled_back(world: World, process: Process) -> None:
    world.in_step = lambda _: process.host.run.execution.config.limit or 1 / 0
    world.adapt = lambda nodes: [nodes[world.service.step].error >> sw.Count("refused")]
    await until(world, world.begins)
    await process.ask("configure", None, 60, limit=0)
    await until(world, world.ends)
    await process.ask("configure", limit=5)


@cause()
async def folded_metrics(world: World, process: Process) -> None:
    await until(world, world.begins)
    world.metric_ports = 3
    await until(world, world.ends)
    world.metric_ports = 1000


# --- The process ---


@cause(lasts=5 * HOUR, outlives_restart=False)
async def down_for_hours(world: World, process: Process) -> None:
    world.gap = lambda at: 60.0 if world.begins + MINUTE <= at < world.ends - MINUTE else 2.0
    await until(world, world.begins)
    process.kill(stays_down=True)
    await until(world, world.ends)
    process.start()


@cause(on="loop", lasts=2 * DAY, outlives_restart=False)
async def down_for_days(world: World, process: Process) -> None:
    await down_for_hours(world, process)


@cause(on="loop", outlives_restart=False)
async def never_came_up(world: World, process: Process) -> None:
    world.begins = 0.0
    world.in_start = raising(lambda: ConfigError("settings.toml", ("limit: must be a number",)))
    await until(world, world.ends)
    process.start()


@cause(outlives_restart=False)
async def a_kill_loop(world: World, process: Process) -> None:
    """Each process runs out of memory after a minute and a half."""
    await until(world, world.begins)
    while world.is_troubled:  # not a wait: it kills again and again
        process.kill(stays_down=True)
        await asyncio.sleep(20)
        process.start()
        await asyncio.sleep(90)


@single(on="loop")
async def one_kill(world: World, process: Process) -> None:
    await until(world, world.begins)
    process.kill()


async def _end_too_slowly(world: World, process: Process, verb: str) -> None:
    world.in_call = lambda _: asyncio.sleep(max(0.0, world.begins + 80 - world.now))
    await until(world, world.begins + 40)
    await process.restart(verb, seconds=15)


@single(needs="call", on="loop")
async def a_timed_out_drain(world: World, process: Process) -> None:
    await _end_too_slowly(world, process, "drain")


@single(needs="call", on="loop")
async def a_timed_out_suspend(world: World, process: Process) -> None:
    await _end_too_slowly(world, process, "suspend")


@single(needs="event time", on="loop")
async def windows_cut_by_a_drain(world: World, process: Process) -> None:
    await until(world, world.begins + 30)
    await process.restart("drain", seconds=10)


# --- Workers ---


async def _without_workers(world: World, process: Process, shards: tuple[int, ...], back_at: float) -> None:
    await until(world, world.begins)
    for shard in shards:
        process.host.lose_worker(shard)
    await until(world, back_at)
    for shard in shards:
        process.host.add_worker(shard)


@single(on="shards")
async def a_lost_worker(world: World, process: Process) -> None:
    await _without_workers(world, process, (1,), world.begins + 5)


@cause(on="shards", outlives_restart=False)
async def a_missing_shard(world: World, process: Process) -> None:
    await _without_workers(world, process, (1,), world.ends)


@cause(on="shards", outlives_restart=False)
async def a_lost_quorum(world: World, process: Process) -> None:
    await _without_workers(world, process, (1, 2), world.ends)


@cause(on="shards", outlives_restart=False)
async def configuration_skew(world: World, process: Process) -> None:
    """The new configuration does not reach one worker."""
    await until(world, world.begins)
    first, *others = process.host.runs
    await asyncio.gather(*(run.configure(limit=5) for run in others))
    await until(world, world.ends)
    await first.configure(limit=5)


# --- Healthy runs ---


@healthy()
async def steady(_: World, _process: Process) -> None:
    pass


@healthy()
async def bursts(world: World, _: Process) -> None:
    """Every ten minutes comes more than the step can take for two minutes, and then nothing."""
    world.gap = lambda at: 0.1 if at % 600 < 30 else 600 - at % 600
    world.in_step = lambda _: world.spend(0.4)


@healthy(lasts=2 * HOUR)
async def a_low_rate(world: World, _: Process) -> None:
    world.gap = lambda _: 7 * MINUTE


@healthy(lasts=HOUR)
async def catching_up(world: World, _: Process) -> None:
    """The service starts three hours behind, and needs most of an hour to catch up."""
    world.first_at, world.begins = -3 * HOUR, 0.0
    world.in_step = lambda _: world.spend(0.4)


@healthy(needs="long windows", lasts=3 * HOUR)
async def windows_of_an_hour(_: World, _process: Process) -> None:
    pass


@healthy()
async def a_planned_restart(world: World, process: Process) -> None:
    await until(world, world.begins + 30)
    await process.restart()


@healthy(on="loop")
async def a_few_upgrades(world: World, process: Process) -> None:
    for minutes in (0, 7, 15, 22):
        await until(world, world.begins + minutes * MINUTE + 30)
        await process.restart(seconds=40)


@healthy()
async def a_reload(world: World, process: Process) -> None:
    await until(world, world.begins)
    await process.ask("configure", limit=5)


@healthy(lasts=2 * HOUR)
async def quiet_at_night(world: World, process: Process) -> None:
    world.quiet = dict.fromkeys(world.service.sources, sw.Quiet("00:15-02:30", zone="UTC"))
    await silent_sources(world, process)
    await until(world, world.begins + HOUR)
    await process.restart()


@healthy(on="loop", lasts=HOUR)
async def a_batch_job(world: World, _: Process) -> None:
    """It reads yesterday's items for half an hour, as fast as it can. Then its process ends."""
    world.first_at, world.last_at, world.begins = -DAY, -DAY + HOUR, 0.0
    world.in_step = lambda _: world.spend(0.9 / len(world.service.sources))


@healthy()
async def keys_that_expire(world: World, _: Process) -> None:
    _branch(world, lambda: sw.Deduplicate("branch", lambda row: str(row["id"]).zfill(500), inf, expire_after="30min"))


@healthy()
async def a_filter_for_rare_items(world: World, _: Process) -> None:
    _branch(world, lambda: sw.Filter("branch", _every(700)))


@healthy(needs="event time")
async def a_restart_within_the_declared_age(world: World, process: Process) -> None:
    _declare_an_age(world)
    await a_planned_restart(world, process)
