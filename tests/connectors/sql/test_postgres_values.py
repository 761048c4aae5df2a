"""PostgresTable stores what a plain INSERT stores, or refuses the row."""

from __future__ import annotations

import json
import math
import random
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import psycopg
import pytest
from psycopg.types.json import Jsonb

from streamweave_lab import Graph, Replay
from streamweave_lab.connectors import PostgresTable
from streamweave_lab.errors import StateError
from tests.connectors.on_worker import OnWorker
from tests.connectors.tables import Table, warnings_of

EAST = datetime(2013, 1, 1, 1, 30, tzinfo=timezone(timedelta(hours=5)))
TYPES = """CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE DOMAIN short AS varchar(3) NOT NULL;
    CREATE DOMAIN numbers AS integer[]; CREATE DOMAIN moment AS timestamp"""
TEXTS = ["", "\\N", "E'\\N'", "\\.", "null", "a\tb\nc\r\\", "'\"", '\\"', "[1,2]", "50% ? %s", "ü\x01\x7f😀", "\\u0000"]
STORED: list[tuple[str, Any]] = [
    *(("text", text) for text in TEXTS),
    *(("float8", number) for number in (0.1, 1e300, 5e-324, math.nan, -math.inf, None)),
    *(("numeric", number) for number in (Decimal("1.10"), Decimal("NaN"), 2**70, 0.5)),
    *((kind, EAST) for kind in ("timestamptz", "timestamp", "date", "moment")),
    ("timestamptz", datetime(1880, 1, 1, tzinfo=timezone(timedelta(minutes=53, seconds=28)))),
    ("timestamptz", EAST.replace(tzinfo=None)), ("date", date(2013, 1, 2)), ("time", time(1, 2, 3, 4)),
    ("interval", timedelta(days=400, microseconds=1)), ("interval", timedelta(seconds=-1.5)),
    ("bytea", b"\x00\xff\\"), ("bytea", bytearray(b"a")), ("uuid", UUID(int=5)), ("boolean", True), ("text", True),
    ("text[]", [*TEXTS, "NULL", None]), ("integer[]", [[1, 2], [3, None]]), ("integer[]", []), ("numbers", [1]),
    ("float8[]", [math.nan, 1.5]), ("timestamp[]", [EAST]), ("bytea[]", [b"a\\"]),
    ("integer", 3.0), ("bigint", -1e18), ("smallint", Decimal("3.00")), ("integer", Decimal("3E+2")),
    ("numbers", [1.0, None]), ("text", "3.0"),
    ("jsonb", '{"a": 1}'), ("json", "[1,  2]"), ("mood", "glad"), ("short", "abc"), ("char(3)", "ab"),
]  # fmt: skip
AS_JSON: list[Any] = [{"a": ["ü", None, 'x"\\']}, [1, {"b": 2.5}], [], 5, True]
REFUSED: list[tuple[str, Any]] = [
    ("integer", 1.5), ("integer", math.inf), ("integer", 2**40), ("integer", True), ("text", "a\0b"),
    ("text", "\ud800"), ("text[]", ["\0"]), ("jsonb", {"a": math.nan}), ("jsonb", {"a": "\0"}), ("jsonb", "no JSON"),
    ("mood", "odd"), ("short", "abcd"), ("short", None), ("varchar(3)", "abcd"), ("integer[]", [[1], [2, 3]]),
    ("numeric(3, 1)", 1000), ("tsquery", "a b &"),
]  # fmt: skip
WAYS = pytest.mark.parametrize("way", ["COPY", "INSERT", "after the commit"])


@pytest.fixture
def table(postgres: str) -> Table:
    table = Table(PostgresTable, f"{postgres}%20-cTimeZone%3DAmerica/New_York")
    table.execute(TYPES)
    return table


def write(table: Table, way: str, items: list[Any], columns: Any = None) -> list[Any]:
    """Write items that have a field n, and return those that left by the port `error`."""
    options = {"key": "n" if way == "INSERT" else None, "mode": "append"}
    if way == "after the commit":
        worker = OnWorker(table.sink(columns, **options))
        worker.commit(items)
        return [failure.item for failure in worker.finish().failures]
    return [failure.item for failure in table.driven(columns, **options).batch(items).finish().failures]


@WAYS
def test_values_are_stored_as_a_plain_insert_stores_them(table: Table, way: str) -> None:
    cases = [*STORED, *(("jsonb", value) for value in AS_JSON)]
    table.execute(f"CREATE TABLE t (n int UNIQUE, {', '.join(f'c{n} {kind}' for n, (kind, _) in enumerate(cases))})")
    with psycopg.connect(table.where) as db:
        plain = [*(value for _, value in STORED), *map(Jsonb, AS_JSON)]
        db.execute(f"INSERT INTO t VALUES (0{', %s' * len(cases)})".encode(), plain)
    assert write(table, way, [{"n": 1} | {f"c{n}": value for n, (_, value) in enumerate(cases)}]) == []
    expected, stored = table.execute(f"SELECT {', '.join(f'c{n}::text' for n in range(len(cases)))} FROM t ORDER BY n")
    assert list(zip(cases, stored, strict=True)) == list(zip(cases, expected, strict=True))


@WAYS
def test_any_text_and_any_float_arrive_in_a_batch_of_plain_values(table: Table, way: str) -> None:
    chance, pieces = random.Random(1), [*TEXTS, *"\\\"',[]nNuE\x02\x08\x0c"]
    texts = [None, *("".join(chance.choices(pieces, k=chance.randrange(5))) for _ in range(3000))]
    items = [{"n": n, "s": text, "x": math.inf if n == 2500 else chance.random()} for n, text in enumerate(texts)]
    assert write(table, way, items, {"n": "int", "s": "text", "x": "float8"}) == []
    assert table.execute("SELECT * FROM t ORDER BY n") == [tuple(item.values()) for item in items]


@pytest.mark.parametrize("way", ["COPY", "INSERT"])
def test_a_value_that_its_column_cannot_hold_leaves_by_error(table: Table, way: str) -> None:
    for kind, value in REFUSED:
        table.execute(f"DROP TABLE IF EXISTS t; CREATE TABLE t (n int UNIQUE, v {kind})")
        assert len(write(table, way, [{"n": 1, "v": value}])) == 1, (kind, value)
        assert table.numbers() == []


@WAYS
@pytest.mark.parametrize(
    "made",
    [
        "CREATE TABLE t (n int UNIQUE, s text UNIQUE)",
        """CREATE TABLE known AS SELECT 'a' AS s; ALTER TABLE known ADD UNIQUE (s);
        CREATE TABLE t (n int UNIQUE, s text REFERENCES known (s) DEFERRABLE INITIALLY DEFERRED)""",
        "CREATE TABLE u (n int UNIQUE, s text); CREATE VIEW t AS SELECT * FROM u WHERE s = 'a' WITH CHECK OPTION",
    ],
    ids=["a key too large for its index", "a deferred constraint", "the check of a view"],
)
def test_a_row_that_the_table_refuses_leaves_by_error(table: Table, way: str, made: str) -> None:
    table.execute(made)
    bad = {"n": 2, "s": random.Random(1).randbytes(2000).hex()}
    assert write(table, way, [{"n": 1, "s": "a"}, bad]) == [bad]
    assert table.numbers() == [1]


@WAYS
def test_the_floats_and_gaps_of_pandas_enter_columns_of_other_types(table: Table, way: str) -> None:
    items = [{"n": 1.0, "v": math.nan, "b": 1.0, "d": math.nan}, {"n": 2, "v": 4.0, "b": math.nan, "d": "2024-03-01"}]
    assert write(table, way, items, {"n": "int", "v": "int", "b": "boolean", "d": "date"}) == []
    assert table.execute("SELECT * FROM t ORDER BY n") == [(1, None, True, None), (2, 4, None, date(2024, 3, 1))]


def test_a_whole_float_replaces_the_row_of_its_integer(table: Table) -> None:
    assert write(table, "INSERT", [{"n": 1, "v": "old"}, {"n": 1.0, "v": "new"}]) == []
    assert table.execute("SELECT * FROM t") == [(1, "new")]


@pytest.mark.parametrize(
    ("kind", "rows", "words"),
    [("timestamptz", 2, []), ("timestamp", 1, ["share one row"]), ("date", 1, ["drops the time of day"])],
)
def test_two_instants_of_the_repeated_hour_are_two_keys_or_get_a_warning(
    table: Table, kind: str, rows: int, words: list[str]
) -> None:
    items = [{"at": datetime(2024, 11, 3, 1, 30, fold=fold, tzinfo=ZoneInfo("America/New_York"))} for fold in (0, 1)]
    said = warnings_of(table.driven({"at": kind}, key="at").batch(items).batch(items).finish())
    assert table.execute("SELECT count(*) FROM t") == [(rows,)]
    assert all(word in each for word, each in zip(words, said, strict=True))


def test_texts_without_commas_differ_from_none_and_none_from_nan(table: Table) -> None:
    drive = table.driven({"s": "text", "t": "text", "x": "float8", "n": "numeric"})
    batches = [[("null", None, None, 1)], [(None, 'null"', -math.inf, 2)], [("", "\\N", math.inf, 2**70)]]
    for rows in batches:
        drive.batch([dict(zip("stxn", row, strict=True)) for row in rows])
    drive.finish()
    assert table.execute("SELECT * FROM t ORDER BY n") == [row for rows in batches for row in rows]


def test_a_column_gets_the_type_of_its_first_value_that_is_not_none(table: Table) -> None:
    items = [{"n": 1, "v": None, "e": None}, {"n": 2, "v": 5, "e": Enum("Level", {"low": 1.5}).low}]
    drive = table.driven().batch(items).finish()
    assert (table.execute("SELECT v, e FROM t ORDER BY n"), drive.events) == ([(None, None), (5, 1.5)], [])


def test_a_column_that_becomes_text_for_lack_of_values_is_reported(table: Table) -> None:
    (warning,) = warnings_of(table.driven().batch([{"n": 1, "v": None}]).batch([{"n": 2, "v": 5}]).finish())
    assert "TEXT for v" in warning
    assert "columns=" in warning


@pytest.mark.parametrize("name", ["line", "date", "Odd name?", "x" * 70])
def test_tables_and_columns_may_have_any_name(postgres: str, name: str) -> None:
    for _ in range(2):
        sink = PostgresTable("table", postgres, name, mode="append")
        Graph("write", Replay("items", [{name: EAST, "é" * 40: [1]}]) >> sink).run_to_end()
    assert Table(PostgresTable, postgres).execute(f'SELECT * FROM "{name}"') == [(EAST.astimezone(UTC), [1])] * 2


@pytest.mark.parametrize(
    ("made", "columns"),
    [
        ("CREATE TABLE t (n int GENERATED ALWAYS AS IDENTITY)", ["n"]),
        ("CREATE TABLE t (m int, n int GENERATED ALWAYS AS (m) STORED)", ["n"]),
        ("SELECT", ["x" * 63 + "a", "x" * 63 + "b"]),
        ("SELECT", {"n": "no_such_type"}),
    ],
)
def test_columns_that_cannot_be_written_are_refused_before_any_item(table: Table, made: str, columns: Any) -> None:
    table.execute(made)
    drive = table.driven(columns)
    with pytest.raises(StateError, match="does not fit"):
        drive.sleep(1)
    drive.node.closed()


def test_rows_that_769be4a_saved_as_json_are_written_together_with_new_ones(table: Table) -> None:
    table.execute("CREATE TABLE t (n text CHECK (n <> 'b'), v jsonb)")
    old = [("", json.dumps({"n": "a", "v": "text"})), ("", json.dumps({"n": "b", "v": [1]}))]
    state = {"writer": "w", "begun": True, "first": 0, "rows": old, "layout": {"n": "TEXT", "v": "JSONB"}}
    worker = OnWorker(table.sink(), state)
    worker.commit([{"n": "", "v": '{"n": 1}'}])
    assert [failure.item for failure in worker.finish().failures] == [{"n": "b", "v": [1]}]
    assert table.execute("SELECT * FROM t ORDER BY n") == [("", {"n": 1}), ("a", "text")]
