"""A store that goes back may lose what the coordinator has written: the beginning of a run, an order, or an end."""

import asyncio
import sqlite3
from contextlib import closing

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster import dask
from streamweave_lab.cluster.coordinator import handover, repairs
from tests.slips.operating import WorkerInThisProcess
from tests.waiting import until


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    monkeypatch.setattr(handover, "NOTE_SECONDS", 0.05)
    with closing(sw.SqliteStore(tmp_path / "state.db")) as store:
        yield store


def start(store, every, **options):
    spread = sw.Reduce("spread", lambda _, n: n, initial=None, key=lambda n: n % 7)
    graph = sw.Graph("numbers", sw.Replay("n", range(50), every=every) >> spread >> sw.Collect("all"))
    return graph.start(workers=1, shards=2, store=store, **options)


def replica_of(store):
    """Copy the store as it is now. Return a function that fails over to the copy."""
    replica = sqlite3.connect(":memory:", check_same_thread=False)
    with closing(sqlite3.connect(store.path)) as primary:
        primary.backup(replica)

    def fail_over():
        with closing(replica), closing(sqlite3.connect(store.path)) as primary:
            replica.backup(primary)

    return fail_over


async def assert_exact_at_the_end(run):
    await run.tune("n", every=0.001)
    status = await run.done()
    assert sorted(run["all"].items) == list(range(50))
    return [each.message for each in status.events if each.event == "store.went_back"]


def test_a_pause_and_a_tuning_that_the_store_has_lost_are_written_again(store):
    async def main():
        run = start(store, every=60)
        await run.started()
        fail_over, log = replica_of(store), run._cluster.log
        await run.tune("n", every=50)
        await run.pause()
        await until(lambda: log.record().wanted == "pause")
        fail_over()
        await until(lambda: log.record().wanted == "pause")
        assert log.record().config == {"tune": {"n": {"every": 50}}}
        assert handover.read(log).intent.is_paused
        await run.stop()

    asyncio.run(main())


def test_a_run_begins_again_if_the_store_has_lost_its_beginning(store):
    async def main():
        earlier = start(store, every=60)
        await earlier.suspend()
        fail_over = replica_of(store)
        run = start(store, every=60, resume=True)
        await run.checkpoint()
        fail_over()
        await until(run.status, lambda status: [each.event for each in status.events].count("run.started") == 2)
        assert any("before this run began" in each for each in await assert_exact_at_the_end(run))

    asyncio.run(main())


def test_shards_run_again_if_the_store_has_lost_their_ends(store, monkeypatch):
    async def after_a_failover(cluster):
        if failovers and not cluster.roster.working():
            failovers.pop()()
        return await real(cluster)

    async def main():
        run = start(store, every=60)
        await run.checkpoint()
        failovers.append(replica_of(store))
        assert any("lost the end of shard" in each for each in await assert_exact_at_the_end(run))

    failovers, real = [], repairs.restart_lost_ends
    monkeypatch.setattr(repairs, "restart_lost_ends", after_a_failover)
    asyncio.run(main())
