"""Pieces in SQLite and PostgreSQL: large states, copies, and stores of earlier releases."""

import pickle
import sqlite3
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import Any
from uuid import uuid4

import psycopg
import pytest

from streamweave_lab import Count, Graph, PostgresStore, Reduce, Replay, SqliteStore
from streamweave_lab.errors import StateError
from streamweave_lab.state import Checkpoint, EncodedState, pieces
from streamweave_lab.state.pieces import LostPiecesError, takes_pieces
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.state.stores.piece_logs import in_tables
from streamweave_lab.testing.store_checks import example
from tests.postgres import PASSWORD
from tests.state.logs import Log, logs_of, stored
from tests.waiting import wait_until

Make = Callable[..., TransactionalStore]


@pytest.fixture(params=["sqlite", "postgres"])
def make(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Make]:
    """Opens the same database at each call."""
    kind: Any = SqliteStore if request.param == "sqlite" else PostgresStore
    place = tmp_path / "kept.db" if request.param == "sqlite" else request.getfixturevalue("postgres")
    with ExitStack() as opened:
        yield lambda keep=10: opened.enter_context(closing(kind(place, keep)))


def sums(store: TransactionalStore, graph: str = "g") -> EncodedState:
    found = store.latest(graph)
    assert found is not None
    assert found.passed_over == ()
    return found.nodes["sums"]


def make_old(store: TransactionalStore) -> None:
    """Leave a store as an earlier release has made it, with one checkpoint."""
    store.write(example("old"))
    with store.transaction() as db:
        for table in in_tables.TABLES:
            db.execute(f"DROP TABLE {table}")
    store.close()


# --- Large states ---


def test_a_large_state_is_cut_into_pieces_that_go_with_its_checkpoint(
    make: Make, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(in_tables, "LARGE_BYTES", 100)
    monkeypatch.setattr(in_tables, "PIECE_BYTES", 100)
    monkeypatch.setattr(pieces, "PIECE_BYTES", 50)
    store, log, large = make(1), Log(), EncodedState(2, "pickle", bytes(range(256)))
    for _ in range(3):
        assert store.write(Checkpoint("g", 1, 0.0, {"sums": large})).bytes == 256
    assert (sums(store), len(store.list("g")), len(stored(store))) == (large, 1, 6)
    store.write(Checkpoint("g", 1, 0.0, {"sums": replace(log.next().nodes["sums"], data=large.data)}))
    assert sums(store).data == log.joined + large.data


# --- Transactions and copies ---


def test_pieces_are_written_and_deleted_with_their_transaction_or_not_at_all(make: Make) -> None:
    store = make(1)
    for _ in range(2):
        Log().write(store)
    before = stored(store), store.list("g")
    with suppress(ZeroDivisionError), store.transaction() as db:
        store.write_in(db, Log().next())
        raise ZeroDivisionError
    assert (stored(store), store.list("g")) == before


def test_a_copy_shares_its_pieces_and_outlasts_the_original(make: Make) -> None:
    store, log = make(1), Log()
    number, whole = log.write(store, 2)[-1], log.whole
    original = store.read("g", number)
    with store.transaction(alone=False) as db:
        info = store.copy_in(db, "g", number, "copy")
    assert (store.list("copy"), len(stored(store))) == ((info,), 3)
    log.write(store, 4)
    store.write(example("g"))
    assert store.latest("copy") == replace(original, graph="copy", id=info.id)
    assert (sums(store, "copy"), len(stored(store))) == (whole, 3)
    with store.transaction() as db:
        store._delete(db, (info.id,))
    assert stored(store) == {}


def test_a_checkpoint_without_pieces_is_copied_too_and_a_missing_one_is_refused(make: Make) -> None:
    store = make()
    number = store.write(example("g")).id
    with store.transaction() as db:
        info = store.copy_in(db, "g", number, "copy")
    assert store.latest("copy") == replace(example("copy"), id=info.id)
    with pytest.raises(StateError, match="has no checkpoint 99"), store.transaction() as db:
        store.copy_in(db, "g", 99, "copy")


def test_a_copy_keeps_its_pieces_while_another_transaction_prunes_the_original(postgres: str) -> None:
    with closing(PostgresStore(postgres, 1)) as store, closing(PostgresStore(postgres, 1)) as other:
        log = Log()
        (number,) = log.write(store)
        waits = "SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"
        with ThreadPoolExecutor(1) as thread, store.transaction(alone=False) as db:
            store.copy_in(db, "g", number, "copy")
            pruning = thread.submit(other.write, example("g"))
            wait_until(lambda: pruning.done() or db.execute(waits).fetchall())
        pruning.result()
        assert sums(store, "copy") == log.whole


def test_the_pieces_of_checkpoints_that_an_earlier_release_has_pruned_go_at_the_next_write(make: Make) -> None:
    store = make()
    Log().write(store, 2)
    with store.transaction() as db:
        db.execute("DELETE FROM streamweave_checkpoints")
    store.write(example("g"))
    assert stored(store) == {}


# --- Stores of earlier releases ---


def test_several_writers_at_once_add_the_tables_to_an_old_store(make: Make) -> None:
    make_old(make())
    stores, logs = [make() for _ in range(4)], [Log(f"g{number}") for number in range(4)]
    assert all(store.latest("old") for store in stores)
    with pytest.raises(StateError, match="streamweave_pieces"):
        stored(make())  # reading has changed nothing
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(Log.write, logs, stores))
    assert [sums(stores[0], log.graph) for log in logs] == [log.whole for log in logs]
    assert len(logs_of(stores[0])) == 4


def test_an_old_store_is_upgraded_although_its_first_transaction_fails(make: Make) -> None:
    make_old(make())
    store, log = make(), Log()
    with suppress(ZeroDivisionError), store.transaction():
        raise ZeroDivisionError
    log.write(store, 2)
    assert sums(store) == log.whole


def test_an_old_file_is_read_while_another_program_writes_to_it(tmp_path: Path) -> None:
    make_old(store := SqliteStore(tmp_path / "kept.db"))
    with closing(sqlite3.connect(store.path)) as other, closing(store):
        other.execute("BEGIN IMMEDIATE")
        assert [info.problems for info in store.list("old")] == [()]


@pytest.mark.parametrize("are_there", [False, True])
def test_a_user_of_postgres_without_rights_on_the_new_tables_stores_whole_states(
    postgres: str, are_there: bool
) -> None:
    role, schema = f"guest_{uuid4().hex}", postgres.rpartition("%3D")[2]
    make_old(PostgresStore(postgres))
    with psycopg.connect(postgres, autocommit=True) as db:
        db.execute(f"CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'".encode())
        for what in ("USAGE ON", "ALL ON ALL TABLES IN", "ALL ON ALL SEQUENCES IN"):
            db.execute(f"GRANT {what} SCHEMA {schema} TO {role}".encode())
    if are_there:
        with closing(PostgresStore(postgres)) as owner:
            owner.write(example("old"))
    url = postgres.replace("me:", f"{role}:")
    with closing(deepcopy(pickle.loads(pickle.dumps(PostgresStore(url))))) as store:
        log = Log()
        log.write(store)
        assert (sums(store), takes_pieces(store)) == (log.whole, False)
        with pytest.raises(LostPiecesError):
            log.write(store)
    with closing(PostgresStore(url)) as store:
        graph = Graph(
            "run", Replay("n", range(30_000)) >> Reduce("sums", int.__add__, initial=0, key=int) >> Count("c")
        )
        graph.run_to_end(store=store, at_end="suspend")
        assert [info.reason for info in store.list("run")] == ["suspend", "start"]
        assert store.read("run", store.list("run")[0].id).nodes["sums"].encoding == "msgpack"
