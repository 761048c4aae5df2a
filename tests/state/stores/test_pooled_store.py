"""PostgresStore behind a real PgBouncer: one run has the lease, and other clients inherit nothing."""

import asyncio
import signal
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StoreHeldError
from streamweave_lab.state.lease import LeaseOwner
from streamweave_lab.testing import check_store, damages_of
from streamweave_lab.testing.store_checks import example
from tests.postgres import Pooler, Server
from tests.state.stores.test_postgres_store import OWNER, epochs
from tests.waiting import wait_until

HOLDERS = """SELECT pid FROM pg_locks
    WHERE locktype = 'advisory' AND classid = 'streamweave_leases'::regclass AND granted"""


@pytest.fixture(params=["transaction", "session"])
def pooled(request: pytest.FixtureRequest, postgres: str) -> Iterator[str]:
    with Pooler(postgres, request.param) as pooler:
        yield pooler.url


def end_holder(url: str) -> None:
    with psycopg.connect(url, autocommit=True) as db:
        ((pid,),) = db.execute(HOLDERS).fetchall()
        db.execute("SELECT pg_terminate_backend(%s, 10000)", (pid,))


def test_a_store_behind_a_pooler_passes_all_checks(pgbouncer: str) -> None:
    check_store(lambda: sw.PostgresStore(pgbouncer), damages_of(sw.PostgresStore(pgbouncer)))


def test_a_process_has_the_lease_until_it_is_killed(pooled: str, postgres: str) -> None:
    store = sw.PostgresStore(pooled)
    with subprocess.Popen([sys.executable, "-c", OWNER, pooled], stdout=subprocess.PIPE, text=True) as owner:
        try:
            assert owner.stdout is not None
            assert owner.stdout.readline() == "held\n"
            owner.send_signal(signal.SIGSTOP)
            assert sw.PostgresStore(postgres).held("flights") is not None
            with pytest.raises(StoreHeldError, match=f"process {owner.pid} on "):
                store.hold("flights")
        finally:
            owner.kill()
    with store.hold("flights") as lease:
        lease.write(example("flights", 2))
    assert epochs(store) == [2, 1]


def test_other_clients_get_no_lock_and_no_setting_of_a_lease(postgres: str) -> None:
    ours = """SELECT name FROM pg_settings WHERE source = 'session' AND name ~ 'timeout|keepalive|commit'
        UNION SELECT locktype FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"""
    with Pooler(postgres, size=2) as pooler, psycopg.connect(pooler.url, autocommit=True) as other:
        store = sw.PostgresStore(pooler.url)
        with store.hold("flights") as lease:
            lease.write(example("flights"))
            assert store.held("weather") is None
            assert other.execute(ours).fetchall() == []
            horizon = f"SELECT backend_xid, backend_xmin FROM pg_stat_activity WHERE pid IN ({HOLDERS})"
            assert other.execute(horizon).fetchall() == [(None, None)]  # nothing holds up VACUUM
        with psycopg.connect(pooler.url) as first, psycopg.connect(pooler.url) as second:
            assert first.execute(ours).fetchall() == second.execute(ours).fetchall() == []


def test_a_run_takes_its_lock_again_unless_another_has_had_it(
    pooled: str, postgres: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "streamweave_lab.state.stores.postgres.lease._POLL_SECONDS", 3600
    )  # so that the other run is first
    store = sw.PostgresStore(pooled)
    with store.hold("flights") as lease:
        end_holder(postgres)
        lease.write(example("flights", 1))
        lease._renew()
        assert store.held("flights") is not None
        end_holder(postgres)
        with store.hold("flights") as other:
            other.write(example("flights", 2))
        with pytest.raises(StoreHeldError):
            lease.write(example("flights", 3))
        assert lease.is_lost
        store.hold("flights").leave()
    assert epochs(store) == [2, 1]


def test_a_lease_behind_a_pooler_outlasts_a_restart_of_the_server(pooled: str, postgres_server: Server) -> None:
    store = sw.PostgresStore(pooled)
    with store.hold("flights") as lease:
        postgres_server.stop()
        postgres_server.start()
        lease.write(example("flights", 1))
        wait_until(lambda: store.held("flights"))
    assert epochs(store) == [1]


def test_each_write_checks_who_owns_the_lease(postgres: str) -> None:
    store = sw.PostgresStore(postgres)
    with store.hold("flights") as lease:
        with store.transaction() as db:
            db.execute("UPDATE streamweave_leases SET owner = ?", (LeaseOwner.this_process().to_json(),))
        with pytest.raises(StoreHeldError):
            lease.write(example("flights"))
    assert epochs(store) == []


@pytest.mark.long
def test_workers_share_a_store_behind_a_pooler(pgbouncer: str) -> None:
    store = sw.PostgresStore(pgbouncer)

    async def main() -> Any:
        run = sw.Graph("pooled", sw.Replay("n", range(100)) >> sw.Count("all")).start(workers=1, shards=2, store=store)
        await run.done()
        return run

    assert asyncio.run(main())["all"].count == 100
    store.hold("pooled").leave()
