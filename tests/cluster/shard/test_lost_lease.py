"""A run keeps its store when PostgreSQL drops its connections, also if it writes nothing through its lease."""

import asyncio

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster import dask
from streamweave_lab.errors import RunFailedError, StoreHeldError
from streamweave_lab.state.lease import LeaseOwner
from streamweave_lab.state.stores.postgres import lease as postgres_lease
from tests.slips.operating import WorkerInThisProcess
from tests.waiting import until, wait_until

HOLDERS = "FROM pg_locks WHERE locktype = 'advisory' AND classid = 'streamweave_leases'::regclass AND granted"
GRAPH = sw.Graph("ticks", sw.Replay("n", range(1000), every=1) >> sw.Count("seen"))


@pytest.fixture(autouse=True)
def quick_and_without_dask(monkeypatch):
    monkeypatch.setattr(postgres_lease, "_POLL_SECONDS", 0.02)
    monkeypatch.setattr(postgres_lease, "_NOTICED_AFTER", 0.0)
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)


def drop_the_lock_and_wait_for_it(url):
    with psycopg.connect(url, autocommit=True) as db:
        ((before, _),) = db.execute(f"SELECT pid, pg_terminate_backend(pid) {HOLDERS}").fetchall()
        others = f"SELECT 1 {HOLDERS} AND pid <> %s"
        wait_until(lambda: db.execute(others, (before,)).fetchall(), what="the lock is taken again")


@pytest.mark.parametrize(
    "where", [{"workers": 1, "shards": 1}, {"checkpoint_every": 3600}], ids=["workers", "one loop"]
)
def test_a_second_run_is_still_refused_after_the_connection_was_dropped(postgres, where):
    async def main():
        run = GRAPH.start(store=store, **where)
        await until(run.status, lambda status: status.state == "running")
        await asyncio.to_thread(drop_the_lock_and_wait_for_it, postgres)
        with pytest.raises(StoreHeldError):
            store.hold("ticks")
        assert (await run.suspend()).committed

    store = sw.PostgresStore(postgres)
    asyncio.run(main())
    store.close()


def test_a_lease_behind_a_pooler_is_taken_again_too(pgbouncer, postgres):
    with sw.PostgresStore(pgbouncer).hold("ticks") as lease:
        drop_the_lock_and_wait_for_it(postgres)
        assert not lease.is_lost


def test_a_coordinator_ends_and_names_the_process_that_has_its_store_now(postgres):
    async def main():
        run = GRAPH.start(store=store, workers=1, shards=1)
        await run.started()
        with store.transaction() as db:
            db.execute("UPDATE streamweave_leases SET owner = ?", (LeaseOwner("there", 7, "", 0, 0, "t").to_json(),))
        with pytest.raises(RunFailedError, match=r"has taken over its store, .* process 7 on there"):
            await asyncio.wait_for(run.done(), 60)

    store = sw.PostgresStore(postgres)
    asyncio.run(main())
    store.close()


def test_a_coordinator_with_an_overdue_lease_is_not_ready_even_before_its_next_round(postgres, monkeypatch):
    async def main():
        run = GRAPH.start(store=store, workers=1, shards=1)
        await until(run.status, lambda status: status.ready)
        monkeypatch.setattr(run._cluster, "publish", lambda: None)
        monkeypatch.setattr(postgres_lease, "_OVERDUE_SECONDS", 0.0)
        assert not run.status().ready
        assert "has not been renewed" in run.status().reasons[0]
        await run.stop()

    store = sw.PostgresStore(postgres)
    asyncio.run(main())
    store.close()


@pytest.mark.usefixtures("patient_record")
def test_the_store_stays_held_while_the_workers_end_so_that_a_standby_does_not_find_the_run_killed(
    tmp_path, monkeypatch
):
    class SlowToEnd(WorkerInThisProcess):
        async def close(self):
            await super().close()
            await asyncio.wrap_future(run._parts.store.thread.submit(int))  # what was asked of the store is done
            try:
                store.hold("ticks").leave()
            except StoreHeldError:
                was_held.append(True)

    async def main():
        nonlocal run
        run = GRAPH.start(store=store, workers=1, shards=1)
        await run.started()
        await run.suspend()
        await run.done()
        store.hold("ticks").leave()

    monkeypatch.setattr(dask, "OwnWorkers", SlowToEnd)
    store, run, was_held = sw.SqliteStore(tmp_path / "state.db"), None, []
    asyncio.run(main())
    assert was_held == [True]
    assert sw.read_record(store).runs[-1].end.how == "suspended"
    store.close()
