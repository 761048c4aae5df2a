"""Checkpoints in PostgreSQL, with a real server that is stopped, killed and started again."""

import os
import pickle
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from threading import Thread
from typing import Any

import psycopg
import pytest

from streamweave_lab import Collect, Graph, PostgresStore, Reduce, Replay
from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.state import EncodedState
from streamweave_lab.state.stores.postgres import lease as postgres_lease
from streamweave_lab.testing import check_store, damages_of
from streamweave_lab.testing.store_checks import example
from tests.messages import mentions, wording
from tests.postgres import PASSWORD, Server
from tests.waiting import wait_until

ROOT = Path(__file__).parents[3]


@pytest.fixture
def store(postgres: str) -> Iterator[PostgresStore]:
    store = PostgresStore(postgres)
    yield store
    store.close()


def epochs(store: PostgresStore, graph: str = "flights") -> list[int]:
    """Return the epochs of a graph's checkpoints, the newest first, none of which is damaged."""
    infos = store.list(graph)
    assert [info.problems for info in infos] == [()] * len(infos)
    return [info.epoch for info in infos]


def test_a_postgres_store_passes_all_checks_and_finds_every_damage(postgres: str) -> None:
    check_store(lambda: PostgresStore(postgres), damages_of(PostgresStore(postgres)))


def test_a_run_resumes_from_postgres(store: PostgresStore) -> None:
    def graph(end: int) -> Graph:
        total = Reduce("total", int.__add__, initial=0)
        return Graph("sum", Replay("n", range(end)) >> total >> Collect("sums"))

    graph(10).run_to_end(store=store, at_end="suspend")
    assert graph(11).run_to_end(store=store, resume=True)["sums"].items[-1] == 55


# --- Passwords, and errors with a remedy ---


def test_no_text_has_the_password(postgres: str, postgres_server: Server) -> None:
    store = PostgresStore(postgres, keep=3)
    assert repr(store) == f"PostgresStore('postgresql://me@127.0.0.1:{postgres_server.port}/postgres', keep=3)"
    wrong = PostgresStore(postgres.replace("pa%2Fss", "secret"))
    with pytest.raises(StateError, match=wording("a wrong password for PostgreSQL")) as error:
        wrong.latest("flights")
    assert "secret" not in "".join(map(str, (error.value, error.value.__cause__, wrong)))


@pytest.mark.parametrize("secret", [PASSWORD, "a@b", "a/b", "1/b", "%zz"])
def test_a_url_whose_password_needs_escapes_is_refused_without_being_shown(secret: str) -> None:
    with pytest.raises(ValueError, match=wording("an invalid URL of PostgreSQL")) as error:
        PostgresStore(f"postgresql://me:{secret}@127.0.0.1/flights")
    assert secret not in str(error.value).partition("; in a password")[0]
    assert error.value.__cause__ is None


def test_a_server_that_does_not_answer_is_named() -> None:
    with socket.create_server(("127.0.0.1", 0)) as mine:
        port = mine.getsockname()[1]
    with pytest.raises(StateError, match=wording("PostgreSQL does not answer")) as error:
        PostgresStore(f"postgresql://me@127.0.0.1:{port}/flights").write(example("flights"))
    assert f"127.0.0.1:{port}" in str(error.value)


def test_the_error_about_a_newer_format_in_postgres_says_what_to_install(store: PostgresStore) -> None:
    with store.transaction() as db:
        db.execute("UPDATE streamweave_about SET value = '2' WHERE key = 'format_version'")
        db.execute("UPDATE streamweave_about SET value = '0.9.1' WHERE key = 'written_by'")
    store.close()
    with pytest.raises(StateError, match=r"has format 2, .*version 0\.9\.1 or newer"):
        store.latest("flights")


def test_a_user_who_may_not_create_tables_is_told_so(postgres: str) -> None:
    with psycopg.connect(postgres, autocommit=True) as db:
        db.execute(f"CREATE ROLE guest LOGIN PASSWORD '{PASSWORD}'")
        db.execute(f"GRANT USAGE ON SCHEMA {postgres.rpartition('%3D')[2]} TO guest".encode())
    with pytest.raises(StateError, match=wording("a user without rights in PostgreSQL")):
        PostgresStore(postgres.replace("me:", "guest:")).write(example("flights"))


# --- Transactions ---


def test_a_transaction_writes_everything_or_nothing(store: PostgresStore) -> None:
    with store.transaction() as db:
        db.execute("CREATE TABLE sent (n BIGINT, what TEXT)")
    with suppress(ZeroDivisionError), store.transaction() as db:
        store.write_in(db, example("flights"))
        db.executemany("INSERT INTO sent VALUES (?, ?)", [(1, "100%"), (2, "b")])
        raise ZeroDivisionError
    with store.transaction() as db:
        store.write_in(db, example("flights", 2))
        db.executemany("INSERT INTO sent VALUES (?, ?)", [(3, "100%"), (4, "d")])
    with store.reading() as db:
        assert db.execute("SELECT n FROM sent WHERE what LIKE '%0%' AND n > ?", (0,)).fetchall() == [(3,)]
    assert epochs(store) == [2]


def test_a_transaction_with_a_failed_statement_does_not_pass_as_written(store: PostgresStore) -> None:
    def write() -> None:
        with store.transaction() as db:
            store.write_in(db, example("flights"))
            with suppress(psycopg.Error):
                db.execute("SELECT 1 / 0")

    with pytest.raises(StateError, match=wording("a statement had failed")):
        write()
    assert epochs(store) == []


def test_a_transaction_inside_another_is_refused(store: PostgresStore) -> None:
    def write() -> None:
        with store.transaction() as db:
            store.write_in(db, example("flights"))
            store.latest("flights")

    with pytest.raises(StateError, match=wording("a transaction in a transaction")):
        write()
    assert epochs(store) == []


def test_transactions_take_turns(postgres: str, store: PostgresStore) -> None:
    """Each reads a number and writes the next, which goes wrong if two do so at the same time."""
    with store.transaction() as db:
        db.execute("CREATE TABLE counted (n BIGINT)")
        db.execute("INSERT INTO counted VALUES (0)")

    def count() -> None:
        own = PostgresStore(postgres)
        for _ in range(20):
            with own.transaction() as db:
                (n,) = db.execute("SELECT n FROM counted").fetchone()
                db.execute("UPDATE counted SET n = ?", (n + 1,))
        own.close()

    threads = [Thread(target=count) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with store.reading() as db:
        assert db.execute("SELECT n FROM counted").fetchone() == (80,)


# --- Connections that break, and servers that stop ---


def test_a_store_and_a_lease_continue_after_the_server_was_restarted(
    store: PostgresStore, postgres_server: Server
) -> None:
    with store.hold("flights") as lease:
        lease.write(example("flights", 1))
        for epoch, how in ((2, signal.SIGINT), (3, signal.SIGKILL)):
            postgres_server.stop(how)
            starting = Thread(target=postgres_server.start)
            starting.start()
            lease.write(example("flights", epoch))  # waits until the server answers
            starting.join()
            wait_until(lambda: store.held("flights"))
            with pytest.raises(StoreHeldError):
                store.hold("flights")
    assert epochs(store) == [3, 2, 1]


def test_a_server_killed_while_checkpoints_are_written_has_only_whole_ones(
    store: PostgresStore, postgres_server: Server
) -> None:
    big = EncodedState.of(bytes(2_000_000))
    written: list[int] = []

    def write() -> None:
        with suppress(StateError):
            while True:
                checkpoint = replace(example("flights", len(written)), nodes={"big": big, "bigger": big})
                written.append(store.write(checkpoint).id)

    writing = Thread(target=write)
    writing.start()
    wait_until(lambda: len(written) >= 5, every=0)
    postgres_server.stop(signal.SIGKILL)
    writing.join()
    postgres_server.start()
    latest = store.latest("flights")
    assert latest is not None
    assert latest.id >= written[-1]
    assert latest.passed_over == ()
    assert len(epochs(store)) >= 5
    assert store.write(example("flights")).id > latest.id


@pytest.mark.parametrize("after", [True, False])
def test_the_server_is_asked_how_a_transaction_ended_if_the_connection_breaks_in_its_commit(
    store: PostgresStore, monkeypatch: pytest.MonkeyPatch, after: bool
) -> None:
    execute: Any = psycopg.Connection.execute

    def break_in_commit(connection: Any, statement: Any, *arguments: Any, **how: Any) -> Any:
        if statement != "COMMIT":
            return execute(connection, statement, *arguments, **how)
        monkeypatch.undo()
        if after:
            execute(connection, statement)
        connection.close()
        raise psycopg.OperationalError("the connection broke")

    store.graphs()
    monkeypatch.setattr(psycopg.Connection, "execute", break_in_commit)
    if after:
        assert store.write(example("flights")).id == 1
    else:
        with pytest.raises(StateError, match="the connection broke"):
            store.write(example("flights"))
    assert epochs(store) == [1] * after


# --- Leases ---

OWNER = """
import sys, time
from streamweave_lab import PostgresStore
from streamweave_lab.testing.store_checks import example
lease = PostgresStore(sys.argv[1]).hold("flights")
lease.write(example("flights"))
print("held", flush=True)
time.sleep(60)
"""


@pytest.fixture
def owner(postgres: str) -> Iterator[subprocess.Popen[str]]:
    """Another process that has the lease of flights."""
    with subprocess.Popen([sys.executable, "-c", OWNER, postgres], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "held\n"
        yield process
        process.kill()


def test_another_process_keeps_its_lease_through_a_short_stop_and_loses_it_when_it_is_killed(
    store: PostgresStore, owner: subprocess.Popen[str]
) -> None:
    owner.send_signal(signal.SIGSTOP)
    with pytest.raises(StoreHeldError, match=f"process {owner.pid} on ") as refused:
        store.hold("flights")
    assert mentions(str(refused.value), "the lease of flights is taken")
    assert str(store.held("flights")) == str(refused.value)
    store.hold("weather").leave()
    owner.kill()
    owner.wait()
    with store.hold("flights") as lease:
        lease.write(example("flights", 2))
    assert store.held("flights") is None
    assert epochs(store) == [2, 1]


def break_connection(session: Any) -> socket.socket:
    """Break a connection so that only this side notices. The server sees it end when the result is closed."""
    handle = session._open.fileno()
    there = socket.socket(fileno=os.dup(handle))
    ours, closed = socket.socketpair()
    closed.close()
    os.dup2(ours.fileno(), handle)
    ours.close()
    return there


def test_a_run_takes_its_lease_again_on_a_new_connection(store: PostgresStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(postgres_lease, "_POLL_SECONDS", 3600)
    lease: Any = store.hold("flights")
    lease.write(example("flights", 1))
    there = break_connection(lease._lock_session)
    lease.write(example("flights", 2))
    there.close()
    lease._renew()
    assert store.held("flights") is not None
    lease.write(example("flights", 3))
    lease.leave()
    assert epochs(store) == [3, 2, 1]


def test_a_run_that_had_no_connection_while_another_had_the_lease_writes_nothing(
    store: PostgresStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(postgres_lease, "_POLL_SECONDS", 3600)  # so that the other run is first
    lease: Any = store.hold("flights")
    lease.write(example("flights", 1))
    break_connection(lease._lock_session).close()
    wait_until(lambda: store.held("flights") is None)
    with store.hold("flights") as other:
        other.write(example("flights", 2))
    with pytest.raises(StoreHeldError, match=wording("the lease went to another process")):
        lease.write(example("flights", 3))
    assert lease.is_lost
    lease.leave()
    assert epochs(store) == [2, 1]


@pytest.mark.skipif(not hasattr(os, "fork"), reason="there are no forks here")
def test_a_forked_child_has_neither_the_lease_nor_the_connection_of_its_parent(
    postgres: str, store: PostgresStore
) -> None:
    code = """
import os, sys, time
from streamweave_lab import PostgresStore
store = PostgresStore(sys.argv[1])
lease = store.hold("flights")
assert store.graphs() == ()
if os.fork():
    os._exit(1)
assert store.graphs() == ()
print(os.getpid(), flush=True)
time.sleep(30)
"""
    with subprocess.Popen([sys.executable, "-c", code, postgres], stdout=subprocess.PIPE, text=True) as parent:
        assert parent.stdout is not None
        child = int(parent.stdout.readline())
        parent.wait()
        try:
            store.hold("flights").leave()
        finally:
            with suppress(ProcessLookupError):
                os.kill(child, signal.SIGKILL)


# --- Many processes ---

WRITER = """
import sys
from streamweave_lab import PostgresStore
from streamweave_lab.testing.store_checks import example
with PostgresStore(sys.argv[1]).hold(sys.argv[2]) as lease:
    for epoch in range(20):
        lease.write(example(sys.argv[2], epoch))
"""


def test_many_processes_create_and_fill_one_database_at_once(postgres: str, store: PostgresStore) -> None:
    graphs = [f"graph {n}" for n in range(4)]
    command = [sys.executable, "-c", WRITER, postgres]
    processes = [subprocess.Popen([*command, graph], stderr=subprocess.PIPE, text=True) for graph in graphs]
    assert [process.communicate(timeout=60)[1] for process in processes] == [""] * 4
    assert store.graphs() == tuple(graphs)
    assert [epochs(store, graph) for graph in graphs] == [[*range(19, 9, -1)]] * 4


def test_a_store_can_be_sent_to_another_process(store: PostgresStore) -> None:
    store.write(example("flights"))
    sent: Callable[[], PostgresStore] = lambda: pickle.loads(pickle.dumps(store))  # noqa: E731
    assert epochs(sent()) == [1]
    assert repr(sent()) == repr(store)
