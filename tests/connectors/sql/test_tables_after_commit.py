"""On a worker, both tables get the rows of committed checkpoints, and each of them once."""

import signal
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from enum import IntEnum, StrEnum

import psycopg
import pytest

from streamweave_lab.connector_base.driver import common as driver
from streamweave_lab.connectors import PostgresTable, SQLiteTable
from streamweave_lab.connectors.sql.sqlite import destination as sqlite_destination
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.state.stores.postgres.session import PostgresSession
from tests.connectors.on_worker import OnWorker, numbered, through_failures
from tests.connectors.tables import Table, table_for
from tests.messages import wording


@pytest.fixture(params=["sqlite", "postgres", "pgbouncer"])
def table(request, tmp_path):
    return table_for(request, tmp_path)


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize(("seed", "mode"), list(enumerate(["new", "replace", "append"])))
def test_each_item_is_one_row_or_one_failure_whenever_workers_die_or_wake_up(table, seed, mode):
    table.execute("CREATE TABLE t (n INTEGER CHECK (n % 7 <> 0))")
    failed = through_failures(table.sink(mode=mode), seed, 100, table.numbers)
    assert table.numbers() == [n for n in range(100) if n % 7]
    assert sorted(item["n"] for item in failed) == list(range(0, 100, 7))


def test_workers_that_write_the_same_checkpoint_at_once_take_turns(table):
    first = OnWorker(table.sink())
    first.commit()
    state = first.saved(numbered(5000))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: OnWorker(table.sink(), state).commit(), range(3)))
    assert table.numbers() == list(range(5000))


def test_a_stale_worker_does_not_bring_back_the_old_row_of_a_key(table):
    stale = OnWorker(table.sink(key="k"))
    state = stale.saved([{"k": 1, "n": 1}, {"k": 2, "n": 2}])
    OnWorker(table.sink(key="k"), state).commit([{"k": 1, "n": 3}])
    stale.node.committed(state)
    assert table.numbers() == [2, 3]


def test_old_rows_are_refused_also_after_a_takeover_and_a_replaced_run_adds_no_more(table):
    old = OnWorker(table.sink())
    old.commit(numbered(2))
    with pytest.raises(StateError, match=wording("has rows already; mode=")):
        OnWorker(table.sink(), OnWorker(table.sink()).saved()).commit()
    OnWorker(table.sink(mode="replace")).commit(numbered(5, 7))
    with pytest.raises(StateError, match="another run"):
        old.commit(numbered(2, 4))
    assert table.numbers() == [5, 6]


def test_the_last_refused_items_leave_by_error_with_their_times_before_the_end(table):
    worker = OnWorker(table.sink({"n": "INTEGER UNIQUE CHECK (n < 100)"}))
    items = [{"n": 1}, {"n": 1, "more": 2}, 5, {"n": 2**70}, {"n": "\ud800"}, {"n": object()}, {"n": 2}]
    worker.batch(items, [float(n) for n in range(7)])
    earlier = worker.saved()
    worker.commit()
    worker.finish()
    assert {failure.time: failure.item for failure in worker.failures} == dict(enumerate(items[1:6], 1))
    worker.node.committed(earlier)
    worker.node.committed(worker.saved())
    assert table.numbers() == [1, 2]


def test_values_of_other_classes_fit_into_a_checkpoint(table):
    item = {
        "n": IntEnum("N", "one").one,
        "s": StrEnum("S", "a").a,
        "f": type("F", (float,), {})(0.5),
        "t": type("T", (str,), {})("b"),
    }
    OnWorker(table.sink({"n": "INTEGER", "s": "TEXT", "f": "REAL", "t": "TEXT"})).commit([item])
    assert table.execute("SELECT * FROM t") == [(1, "a", 0.5, "b")]


def test_a_row_that_is_refused_after_the_end_fails_the_run_and_a_resumed_one_rejects_it(table):
    table.execute("CREATE TABLE t (n INTEGER UNIQUE)")
    worker = OnWorker(table.sink(mode="append"))
    state = worker.batch(numbered(3)).finish().saved()
    table.execute("INSERT INTO t VALUES (1)")
    with pytest.raises(StateError, match="resume=True"):
        worker.node.committed(state)
    resumed = OnWorker(table.sink(mode="append"), state)
    resumed.commit()
    assert [failure.item for failure in resumed.failures] == [{"n": 1}]


def test_a_table_that_does_not_fit_does_not_look_like_an_outage(table):
    table.execute("CREATE TABLE t (other INTEGER)")
    with pytest.raises(StateError, match="column") as caught:
        OnWorker(table.sink()).commit(numbered(1))
    assert not isinstance(caught.value.__cause__, sqlite3.OperationalError | psycopg.OperationalError)


def test_rows_of_a_checkpoint_are_not_written_to_other_columns(table):
    with pytest.raises(StateError, match="the columns n"):
        OnWorker(table.sink(["m"]), OnWorker(table.sink(["n"])).saved(numbered(1)))


def test_a_full_sink_takes_no_items_until_the_locked_database_has_its_rows(tmp_path, monkeypatch):
    monkeypatch.setattr(driver, "MAX_WAITING_ROWS", 5)
    monkeypatch.setattr(sqlite_destination, "BUSY_SECONDS", 0)
    table = Table(SQLiteTable, tmp_path / "rows.db")
    worker = OnWorker(table.sink())
    worker.commit()
    with closing(sqlite3.connect(table.where)) as other:
        other.execute("BEGIN EXCLUSIVE")
        with pytest.raises(sqlite3.OperationalError, match="locked"):
            worker.commit(numbered(5))
    assert not worker.node.accepts("in")
    worker.commit()
    assert worker.node.accepts("in")
    assert table.numbers() == list(range(5))


def test_a_deleted_database_is_begun_again_and_reported(tmp_path):
    table = Table(SQLiteTable, tmp_path / "rows.db")
    worker = OnWorker(table.sink())
    worker.commit(numbered(3))
    table.where.unlink()
    worker.commit(numbered(3, 5))
    assert table.numbers() == [3, 4]
    assert [event for event, _, _ in worker.events] == ["sink.file_changed"]


def test_a_subclass_keeps_its_own_hooks_on_a_worker(tmp_path):
    class Wrapping(SQLiteTable):
        def on_batch(self, port, batch):
            super().on_batch(port, Batch([{"n": n} for n in batch.items], None))

    OnWorker(Wrapping("sink", tmp_path / "rows.db", "t")).commit([1, 2])
    assert Table(SQLiteTable, tmp_path / "rows.db").numbers() == [1, 2]


def test_a_worker_takes_items_while_postgres_is_down_and_writes_them_afterwards(postgres, postgres_server):
    table = Table(PostgresTable, postgres)
    state = OnWorker(table.sink()).commit(numbered(3))
    postgres_server.stop(signal.SIGQUIT)
    try:
        worker = OnWorker(table.sink(), state)
        with pytest.raises(StateError) as caught:
            worker.commit(numbered(3, 6))
    finally:
        postgres_server.start()
    assert isinstance(caught.value.__cause__, psycopg.OperationalError)
    worker.commit()
    assert table.numbers() == list(range(6))


def test_a_transaction_that_a_crash_lost_is_not_taken_for_the_one_that_got_its_number(postgres, postgres_server):
    def write():
        with closing(PostgresSession(postgres)) as session, session.writing():
            postgres_server.stop(signal.SIGQUIT)
            postgres_server.start()
            for n in range(10):
                Table(PostgresTable, postgres).execute(f"CREATE TABLE other{n} ()")

    with pytest.raises(StateError) as caught:
        write()
    assert isinstance(caught.value.__cause__, psycopg.OperationalError)
