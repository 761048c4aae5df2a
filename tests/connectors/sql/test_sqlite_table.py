import asyncio
import math
import sqlite3
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import NamedTuple

import pytest

from streamweave_lab import Graph, Replay, SqliteStore
from streamweave_lab.connectors import SQLiteTable
from streamweave_lab.errors import GraphError, RunFailedError, StateError
from streamweave_lab.testing import Drive
from streamweave_lab.testing.loop import run_virtual
from tests.messages import wording


class Row(NamedTuple):
    carrier: str
    delay: float


@dataclass
class Odd:
    at: datetime
    tags: list[str]
    mean: float


@pytest.fixture
def path(tmp_path):
    return tmp_path / "flights.db"


@pytest.fixture
def drives():
    """Return a function that opens a sink. All are closed after the test."""
    opened = []

    def drive(node):
        opened.append(Drive(node))
        return opened[-1]

    yield drive
    for each in opened:
        each.node.closed()


def rows(path, table="delays"):
    """Return the rows that another program sees."""
    db = sqlite3.connect(path)
    try:
        return db.execute(f"SELECT * FROM {table} ORDER BY rowid").fetchall()
    finally:
        db.close()


def execute(path, *statements):
    db = sqlite3.connect(path)
    with db:
        for statement in statements:
            db.execute(statement)
    db.close()


def test_every_item_is_a_row_of_the_columns_asked_for(path):
    items = [Row("UA", 2.0), {"delay": -1, "carrier": "AA", "more": 1}]
    table = SQLiteTable("table", path, "delays", ["delay", "carrier"])
    Graph("write", Replay("items", items) >> table).run_to_end()
    assert rows(path) == [(2.0, "UA"), (-1, "AA")]


def test_without_columns_the_fields_of_the_first_item_are_the_columns(path):
    class Other(NamedTuple):
        carrier: str

    items = [Row("UA", 2.0), {"carrier": "AA"}, Other("B6"), Row("DL", 3.0)]
    drive = Drive(SQLiteTable("table", path, "delays")).batch(items)
    drive.finish()
    assert rows(path) == [("UA", 2.0), ("AA", None), ("DL", 3.0)]
    assert [str(failure.error) for failure in drive.failures] == [wording("a field is missing")]


def test_readers_see_rows_with_the_snapshot_and_all_at_once(path, drives):
    drive = drives(SQLiteTable("table", path, "delays", ["n"]))
    drive.node.snapshot()
    drive.node.make_durable()
    drive.batch([{"n": 1}]).batch([{"n": 2}])
    drive.node.snapshot()
    assert rows(path) == []
    drive.node.make_durable()
    assert rows(path) == [(1,), (2,)]


def test_rows_that_come_before_a_snapshot_is_durable_belong_to_the_next(path, drives):
    drive = drives(SQLiteTable("table", path, "delays", ["n"]))
    drive.batch([{"n": 1}]).node.snapshot()
    drive.batch([{"n": 2}]).batch([{"n": 3}]).node.make_durable()
    assert rows(path) == [(1,)]
    drive.node.snapshot()
    drive.node.make_durable()
    assert rows(path) == [(1,), (2,), (3,)]


def test_readers_can_see_every_batch_at_once(path, drives):
    drives(SQLiteTable("table", path, "delays", ["n"], commit="batch")).batch([{"n": 1}, {"n": 2}])
    assert rows(path) == [(1,), (2,)]


def test_the_table_of_the_user_holds_nothing_but_the_columns(path):
    Drive(SQLiteTable("table", path, "delays", {"n": "INTEGER NOT NULL", "why": "TEXT"})).finish()
    db = sqlite3.connect(path)
    [(made,)] = db.execute("SELECT sql FROM sqlite_master WHERE name = 'delays'").fetchall()
    db.close()
    assert made == 'CREATE TABLE "delays" ("n" INTEGER NOT NULL, "why" TEXT)'


def test_values_that_sqlite_does_not_know_are_written_as_text_and_json(path):
    item = Odd(datetime(2013, 1, 1, tzinfo=UTC), ["a", "ü"], math.nan)
    Drive(SQLiteTable("table", path, "delays")).batch([item]).finish()
    assert rows(path) == [("2013-01-01T00:00:00Z", '["a", "ü"]', None)]


def test_items_that_cannot_be_rows_leave_by_error_and_the_others_are_written(path):
    table = SQLiteTable("table", path, "delays", {"n": "INTEGER NOT NULL CHECK (n < 100)"})
    items = [{"n": 1}, 5, {"m": 1}, {"n": None}, {"n": 2**70}, {"n": object()}, {"n": 100}, {"n": "\ud800"}, {"n": 2}]
    drive = Drive(table).batch(items, [float(n) for n in range(9)]).finish()
    assert rows(path) == [(1,), (2,)]
    assert [failure.time for failure in sorted(drive.failures, key=lambda f: f.time)] == [1, 2, 3, 4, 5, 6, 7]


def test_with_a_key_an_item_replaces_the_row_of_its_key(path):
    board = SQLiteTable("board", path, "delays", ["carrier", "delay"], key="carrier")
    Drive(board).batch([Row("UA", 2.0), Row("AA", 1.0)]).batch([Row("UA", 5.0)]).finish()
    Drive(board).batch([Row("AA", 7.0)]).finish()
    assert rows(path) == [("UA", 5.0), ("AA", 7.0)]


def test_a_key_of_several_columns_and_nothing_else(path):
    seen = SQLiteTable("seen", path, "delays", ["a", "b"], key=["a", "b"])
    drive = Drive(seen).batch([{"a": 1, "b": 1}, {"a": 1, "b": 2}, {"a": 1, "b": 1}, {"a": None, "b": 1}]).finish()
    assert rows(path) == [(1, 1), (1, 2)]
    assert [str(failure.error) for failure in drive.failures] == [wording("a key of None")]


def test_a_table_with_rows_is_refused_by_default(path):
    execute(path, "CREATE TABLE delays (n)", "INSERT INTO delays VALUES (0)")
    with pytest.raises(RunFailedError, match=wording("has rows already; mode=")):
        Graph("write", Replay("items", [{"n": 1}]) >> SQLiteTable("table", path, "delays", ["n"])).run_to_end()
    assert rows(path) == [(0,)]


@pytest.mark.parametrize(("mode", "expected"), [("append", [(0,), (1,)]), ("replace", [(1,)])])
def test_a_table_with_rows_can_be_extended_or_replaced(path, mode, expected):
    execute(path, "CREATE TABLE delays (n)", "INSERT INTO delays VALUES (0)")
    Drive(SQLiteTable("table", path, "delays", ["n"], mode=mode)).batch([{"n": 1}]).finish()
    assert rows(path) == expected


def test_two_sinks_can_write_to_one_database_with_a_transaction_per_batch(path):
    items = Replay("items", [{"n": n} for n in range(1000)])
    left = SQLiteTable("left", path, "left_table", ["n"], commit="batch")
    right = SQLiteTable("right", path, "right_table", ["n"], commit="batch")
    Graph("both", items >> left, items >> right).run_to_end()
    assert rows(path, "left_table") == rows(path, "right_table") == [(n,) for n in range(1000)]


def with_many_checkpoints(graph, store):
    async def main():
        await graph.start(store=store, checkpoint_every=0.03 if store else None).done()

    return main()


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("run", [run_virtual, asyncio.run])
@pytest.mark.parametrize("kept", [None, "state.db", "flights.db"])
def test_two_sinks_with_long_transactions_and_a_store_can_share_a_database(path, kept, run):
    items = Replay("items", [{"n": n} for n in range(1000)], every=0.0002)
    graph = Graph("both", *(items >> SQLiteTable(name, path, name) for name in ("one", "other")))
    run(with_many_checkpoints(graph, kept and SqliteStore(path.with_name(kept))))
    assert rows(path, "one") == rows(path, "other") == [(n,) for n in range(1000)]


def test_a_sink_with_long_transactions_can_share_the_file_of_the_store(path):
    graph = Graph("one", Replay("items", [{"n": n} for n in range(1000)], every=0.0002) >> SQLiteTable("t", path, "t"))
    asyncio.run(with_many_checkpoints(graph, SqliteStore(path)))
    assert rows(path, "t") == [(n,) for n in range(1000)]


def test_a_run_without_a_store_adds_nothing_but_its_table(path):
    Graph("write", Replay("items", [{"n": 1}]) >> SQLiteTable("table", path, "delays")).run_to_end()
    assert [name for _, name, *_ in rows(path, "sqlite_master")] == ["delays"]


def test_a_table_may_have_more_columns_than_fit_into_a_statement_for_many_rows(path):
    items = [{f"c{column}": n for column in range(1500)} for n in range(300)]
    Drive(SQLiteTable("table", path, "delays")).batch(items).finish()
    assert rows(path) == [(n,) * 1500 for n in range(300)]


@pytest.mark.parametrize(
    ("made", "arguments", "message"),
    [
        ("CREATE TABLE delays (other)", {}, wording("no column named n")),
        ("CREATE TABLE delays (n)", {"key": "n"}, wording("ON CONFLICT clause does not match")),
        (
            "CREATE TABLE delays (n INTEGER PRIMARY KEY)",
            {},
            wording("n is the row id"),
        ),
        ("CREATE TABLE delays (n, rowid)", {}, wording("'rowid' is its row id")),
        ("CREATE TABLE delays (n PRIMARY KEY) WITHOUT ROWID", {}, wording("no such column: rowid")),
    ],
)
def test_a_table_that_does_not_fit_is_refused(path, drives, made, arguments, message):
    execute(path, made)
    with pytest.raises(StateError, match=message):
        drives(SQLiteTable("table", path, "delays", ["n"], **arguments)).batch([{"n": 1}])


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"commit": "never"}, wording("the values of commit")),
        ({"mode": "w"}, wording("the values of mode")),
        ({"columns": []}, wording("at least one column")),
        ({"columns": ["a"], "key": "b"}, wording("the key is not a column")),
    ],
)
def test_an_invalid_argument_is_refused_at_once(path, arguments, message):
    with pytest.raises(GraphError, match=message):
        SQLiteTable("table", path, "delays", **arguments)


def test_a_missing_folder_is_refused_at_once(tmp_path):
    with pytest.raises(FileNotFoundError, match=wording("no folder nowhere")):
        SQLiteTable("table", tmp_path / "nowhere" / "flights.db", "delays")


def test_names_that_need_quotes_are_quoted(path):
    Drive(SQLiteTable("table", path, 'a "table"', ['a "column"', "select"])).batch(
        [{'a "column"': 1, "select": 2}]
    ).finish()
    assert rows(path, '"a ""table"""') == [(1, 2)]
