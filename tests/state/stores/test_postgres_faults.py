"""Leases and transactions in PostgreSQL when a process freezes, the server falls silent, or a replica takes over.

The server's clock cannot be virtual, so the limits are shortened.
"""

import json
import os
import pickle
import shutil
import signal
import subprocess
from concurrent.futures import wait
from contextlib import closing
from threading import Event

import psycopg
import pytest

from streamweave_lab import PostgresStore
from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.recording.entries import Segment
from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.outages import is_locked_or_away, without_waiting
from streamweave_lab.state.stores.postgres import connection, lookout
from streamweave_lab.state.stores.postgres import lease as postgres_lease
from streamweave_lab.state.stores.postgres.session import PostgresSession, UnknownOutcomeError
from streamweave_lab.testing.store_checks import example
from tests.postgres import Pooler, Server
from tests.state.stores.test_pooled_store import HOLDERS, end_holder
from tests.state.stores.test_postgres_store import epochs
from tests.waiting import wait_until

LIMIT = 1.5


@pytest.fixture
def short_limits(monkeypatch):
    monkeypatch.setattr(lookout, "SILENT_SECONDS", LIMIT)
    monkeypatch.setattr(lookout, "_SECONDS_BETWEEN_LOOKS", 0.2)
    monkeypatch.setattr(connection, "_PING_SECONDS", 0.1)
    monkeypatch.setattr(connection, "_GIVE_UP_SECONDS", LIMIT)
    monkeypatch.setattr(postgres_lease, "_POLL_SECONDS", 0.05)
    monkeypatch.setattr(postgres_lease, "_OVERDUE_SECONDS", LIMIT * 0.9)


@pytest.fixture(params=["direct", "transaction", pytest.param("session", marks=pytest.mark.long)])
def url(request, postgres):
    if request.param == "direct":
        yield postgres
    else:
        with Pooler(postgres, request.param) as pooler:
            yield pooler.url


def frozen(lease):
    """Return a context in which a lease is not renewed."""
    return lease._renewing


def test_a_silent_holder_is_replaced_and_writes_nothing_more(url, short_limits):
    store, standby = PostgresStore(url), PostgresStore(url)
    with store.hold("flights") as lease:
        guarded = store._under(lease)
        guarded.write(example("flights", 1))
        with frozen(lease):
            wait_until(lambda: standby.held("flights") is None)
            assert store._where in lease.problem
            with standby.hold("flights") as successor:
                assert successor.term > lease.term > 0
            for write in (guarded.write, lease.write):
                with pytest.raises(StoreHeldError):
                    write(example("flights", 2))
        assert lease.lost_to == successor.me
    assert epochs(guarded) == [1]
    for on_a_worker in (pickle.loads(pickle.dumps(guarded)), guarded._pooled(2)):
        on_a_worker.write(example("flights.shard-0"))


def test_a_silent_holder_that_nobody_has_replaced_continues(url, short_limits):
    store = PostgresStore(url)
    with store.hold("100% o'clock?") as lease:
        with frozen(lease):
            wait_until(lambda: store.held(lease.graph) is None)
        wait_until(lambda: lease.problem is None)
        assert store.held(lease.graph) is not None
        lease.write(example(lease.graph))


def test_a_slow_writer_keeps_its_transaction_and_its_lease_while_another_waits(url, short_limits):
    store = PostgresStore(url)
    with store.hold("flights") as lease:
        with lease._lock, store._under(lease).transaction() as db:
            waiting = in_thread(lambda: PostgresStore(url).write(example("flights", 2)), "waiting")
            assert not wait([waiting], LIMIT * 1.5).done
            assert PostgresStore(url).held("flights") is not None
            store.write_in(db, example("flights", 1))
        waiting.result()
    assert epochs(store) == [2, 1]


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("statement", [b"COPY sent FROM STDIN", b"SELECT repeat('x', 50000000)", b"SELECT 1"])
def test_a_writer_that_stops_in_a_statement_or_after_it_holds_up_nobody(url, short_limits, monkeypatch, statement):
    def stop_while_another_waits():
        with store.transaction() as db:
            db.execute("CREATE TABLE sent (n BIGINT)")
            db.raw.pgconn.send_query(statement)
            PostgresStore(url).write(example("flights"))

    monkeypatch.setenv("PGAPPNAME", "a name of the user")
    store = PostgresStore(url)
    with pytest.raises(StateError):
        stop_while_another_waits()
    assert epochs(store) == [1]


def test_a_writer_that_stops_after_many_rows_holds_up_nobody(postgres, short_limits):
    def stop_while_another_waits():
        with store.transaction() as db, db.raw._pinging:
            db.executemany("INSERT INTO streamweave_about VALUES (?, '')", [("one",), ("two",)])
            PostgresStore(postgres).write(example("flights"))

    store = PostgresStore(postgres)
    with pytest.raises(StateError):
        stop_while_another_waits()
    assert epochs(store) == [1]


def test_a_connection_without_an_answer_is_replaced(postgres, short_limits):
    session = PostgresSession(postgres)
    with session.reading() as db:
        pid = db.raw.info.backend_pid
    os.kill(pid, signal.SIGSTOP)
    try:
        with session.writing() as db:
            assert db.raw.info.backend_pid != pid
    finally:
        os.kill(pid, signal.SIGCONT)


def test_a_lease_is_left_while_its_server_is_silent(postgres, short_limits):
    store = PostgresStore(postgres)
    lease = store.hold("flights")
    with store.reading() as db:
        (pid,) = db.execute(HOLDERS).fetchone()
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_until(lambda: lease.problem)
        lease.leave()
    finally:
        os.kill(pid, signal.SIGCONT)
    wait_until(lambda: store.held("flights") is None)


def test_after_an_outage_a_standby_waits_for_the_holder(url, postgres_server):
    standby = PostgresStore(url)
    with PostgresStore(url).hold("flights") as lease:
        assert standby.held("flights") is not None
        with frozen(lease):
            postgres_server.stop()
            postgres_server.start()
            standby.graphs()
            with without_waiting(), pytest.raises(InUseError):
                standby.hold("flights")
        assert standby.held("flights") is not None
        lease.write(example("flights"))


# --- Earlier releases ---


def take_as_earlier_release(db):
    """Do what releases without terms do to take the lease of flights, and return whether it was free."""
    lock = "SELECT pg_try_advisory_lock('streamweave_leases'::regclass::oid::int, hashtext('flights'))"
    (was_free,) = db.execute(lock).fetchone()
    if was_free:
        owner = json.dumps({"host": "old", "pid": 7, "process": "", "since": 0, "seen": 0, "token": "t"}).encode()
        enter = "INSERT INTO streamweave_leases VALUES ('flights', %s) ON CONFLICT (graph) DO UPDATE SET owner = %s"
        db.execute(enter, (owner, owner))
    return was_free


def test_an_earlier_release_and_this_one_never_both_hold_a_run(url, postgres, short_limits):
    store = PostgresStore(url)
    with psycopg.connect(postgres, autocommit=True) as earlier:
        with store.hold("flights") as lease:
            assert not take_as_earlier_release(earlier)
            with frozen(lease):
                end_holder(postgres)
                assert take_as_earlier_release(earlier)
            wait_until(lambda: lease.is_lost)
        Event().wait(LIMIT / 2)  # together with the wait of `hold`, this is longer than a lease of ours lasts
        with pytest.raises(StoreHeldError, match="process 7 on old"):
            store.hold("flights")
    with store.hold("flights") as later:
        assert later.term > lease.term


def test_a_deposed_holder_does_not_change_the_record(postgres):
    store, page = PostgresStore(postgres), Segment("flights", 1, 1).name
    with closing(store.record_shelf()) as record, store.hold("flights") as lease, frozen(lease):
        record.append(page, b"1")
        end_holder(postgres)
        with psycopg.connect(postgres, autocommit=True) as other:
            assert take_as_earlier_release(other)
        with pytest.raises(StoreHeldError):
            record.append(page, b"2")
        with pytest.raises(StoreHeldError):
            record.delete(page)
        record.append(Segment("flights.other", 1, 1).name, b"3")
        assert record.read(page) == b"1"


# --- Failover ---


@pytest.mark.parametrize("is_taken_since", [False, True])
def test_a_holder_enters_itself_again_in_a_row_that_went_back_unless_another_was_faster(postgres, is_taken_since):
    store = PostgresStore(postgres)
    (first := store.hold("flights")).leave()
    store.hold("flights").leave()
    with store.hold("flights") as lease, frozen(lease):
        end_holder(postgres)
        with store.transaction() as db:
            db.execute("UPDATE streamweave_leases SET owner = ?", (first.me.to_json(),))
        if is_taken_since:
            store.hold("flights").leave()
            with pytest.raises(StoreHeldError):
                lease.write(example("flights"))
        else:
            lease.write(example("flights"))


@pytest.mark.systems
def test_a_url_with_two_hosts_follows_a_failover_to_a_replica_without_the_tables():
    def fail_over_in_a_commit():
        with store.transaction(), psycopg.connect(replica.url, autocommit=True) as db:
            primary.stop()
            db.execute("SELECT pg_promote()")
            for _ in range(20):  # one of them gets the id of the lost transaction
                db.execute("SELECT txid_current()")

    with Server() as primary, Server() as replica:
        replica.stop()
        shutil.rmtree(data := replica.folder / "data")
        backup = [primary._programs / "pg_basebackup", "-d", primary.url, "-D", data, "--no-sync", "-c", "fast"]
        subprocess.run(backup, check=True, cwd=replica.folder, **replica._user)
        (data / "standby.signal").touch()
        replica.start()
        with pytest.raises(StateError, match="read-only copy") as refused, PostgresSession(replica.url).writing():
            pass
        assert is_locked_or_away(refused.value)
        store = PostgresStore(primary.url.replace("@", f"@{replica.host}:{replica.port},"))
        with store.hold("flights") as lease:
            lease.write(example("flights", 1))
            with pytest.raises(UnknownOutcomeError):
                fail_over_in_a_commit()
            lease.write(example("flights", 2))
            wait_until(lambda: store.held("flights"))
        assert epochs(store) == [2]
