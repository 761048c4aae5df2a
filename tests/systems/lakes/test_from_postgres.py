"""A Delta table on S3 that follows a table of PostgreSQL equals it, whatever SQL does, and after kills."""

import json
from datetime import time, timedelta
from random import Random
from uuid import UUID

import pytest
from pydantic import TypeAdapter

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.connectors.lakes.outputs import DeltaOutput, without_empty
from tests.connectors.sql.following.conftest import server, shop  # noqa: F401 - fixtures
from tests.connectors.sql.following.shop import large_text
from tests.connectors.sql.following.test_kills import NEW_ROWS, steady_changes
from tests.systems.lakes.scene import job
from tests.systems.mqtt.runs import failure, running
from tests.waiting import wait_until

# ruff: noqa: F811 - imported fixtures are arguments too
pytestmark = pytest.mark.filterwarnings("ignore:run '.*:RuntimeWarning")


class Mirror:
    """The table `orders` of a shop, and its copy on the server."""

    def __init__(self, shop, s3, folder):
        self.shop, self.s3, self.folder, self.output = shop, s3, folder, DeltaOutput(s3=s3)

    def following(self, **options):
        place = self.output.place(self.folder)
        sink = c.DeltaTable("out", place, max_seconds=0.1, storage_options=self.s3.options, **options)
        graph = sw.Graph("mirror", self.shop.source() >> sink)
        return running(graph, store=self.folder / "state.db", resume=True, ends_by="suspend")

    def rows(self):
        return sorted(self.output.read(self.folder), key=lambda row: row["id"])

    def wait_until_equal(self, during, columns="*", **patience):
        wanted = without_empty(self.shop(f"SELECT {columns} FROM orders ORDER BY id"))
        patience = {
            "during": during,
            "every": 0.1,
            "seconds": 40,
            "story": lambda: f"wanted: {wanted!s:.900}",
        } | patience
        wait_until(self.rows, lambda rows: rows == wanted, **patience)


@pytest.fixture
def mirror(shop, s3, tmp_path):
    return Mirror(shop, s3, tmp_path)


STATEMENTS = (
    "INSERT INTO orders VALUES (4, 40, '{large}'), (5, NULL, '{large}'), (6, 60, NULL)",
    "UPDATE orders SET price = price + 1",
    "UPDATE orders SET id = 14 WHERE id = 4",
    "DELETE FROM orders WHERE id = 2; UPDATE orders SET id = 2 WHERE id = 5; UPDATE orders SET price = 7 WHERE id = 2",
    "; ".join(f"UPDATE orders SET id = {new} WHERE id = {old}" for old, new in ((2, 0), (14, 2), (0, 14))),
    "UPDATE orders SET note = NULL WHERE id = 2; UPDATE orders SET price = 8 WHERE id = 2",
    "TRUNCATE orders; INSERT INTO orders VALUES (14, 1, NULL), (7, 2, '{large}'); UPDATE orders SET price = 3",
    "TRUNCATE orders",
    "INSERT INTO orders VALUES (1, 1, 'again')",
    "DELETE FROM orders",
)


@pytest.mark.long
@pytest.mark.parametrize("options", [{}, {"partition_by": "price"}, {"key": "id"}])
def test_the_table_follows_each_kind_of_statement(shop, mirror, options):
    shop.fill()
    with mirror.following(**options) as run:
        mirror.wait_until_equal(run)
        for statement in STATEMENTS:
            shop(statement.format(large=large_text()))
            mirror.wait_until_equal(run)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("count", [6, 7, 9])
def test_statements_that_come_in_one_commit_give_the_same_table(shop, mirror, count):
    shop.fill()
    with mirror.following() as run:
        mirror.wait_until_equal(run)
    for statement in STATEMENTS[:count]:
        shop(statement.format(large=large_text()))
    with mirror.following() as run:
        mirror.wait_until_equal(run)


def test_a_table_that_is_empty_at_first_and_a_column_without_values_are_followed(shop, mirror):
    shop.fill(0)
    with mirror.following() as run:
        wait_until(shop.slots)
        for statement in ("TRUNCATE orders; INSERT INTO orders VALUES (1)", "UPDATE orders SET price = 5, note = 'a'"):
            shop(statement)
            mirror.wait_until_equal(run)


@pytest.mark.long
def test_a_column_that_is_added_later_is_left_out_with_a_warning_as_the_source_says(shop, mirror):
    shop.fill()
    with mirror.following() as run:
        mirror.wait_until_equal(run)
        shop("ALTER TABLE orders ADD COLUMN city text DEFAULT 'Rome'; UPDATE orders SET price = 1 WHERE id = 1")
        mirror.wait_until_equal(run, "id, price, note")
        assert any("city" in each.message for each in run.status().events if each.level == "warning")


COLUMNS = (
    ("numeric(12, 2)", "1.50", "1234567890.12"),
    ("timestamptz", "'2024-03-01 12:00+02'", "'1969-01-01 00:00:00.000001Z'"),
    ("timestamp", "'2024-03-01 12:00'", "'2024-03-02'"),
    ("date", "'2024-03-01'", "'0001-01-01'"),
    ("time", "'12:30'", "'23:59:59.5'"),
    ("interval", "'1 day'", "'2 hours'"),
    ("bigint", "1", "9223372036854775807"),
    ("float8", "1", "2.5"),
    ("boolean", "true", "false"),
    ("bytea", r"'\x00ff'", "''"),
    ("int[]", "'{}'", "'{NULL,3}'"),
    ("text[]", "'{}'", "'{a,b c}'"),
    ("uuid", "gen_random_uuid()", "gen_random_uuid()"),
    ("jsonb", "jsonb_build_object('a', 1)", "jsonb_build_object('a', 'x', 'b', ARRAY[2])"),
    ("jsonb", "'{}'", "'[1]'"),
)
"""A type, a first value, and one that would not fit a type that was guessed from the first."""
FROM_TEXT = {
    UUID: UUID,
    time: time.fromisoformat,
    timedelta: TypeAdapter(timedelta).validate_python,
    dict: json.loads,
    list: json.loads,
}


def test_usual_types_of_columns_arrive_and_those_that_delta_lacks_are_text(shop, mirror):
    def parsed(value, wanted):
        return FROM_TEXT[type(wanted)](value) if isinstance(value, str) else value

    shop(f"CREATE TABLE orders (id int PRIMARY KEY, {', '.join(f'c{n} {each[0]}' for n, each in enumerate(COLUMNS))})")
    with mirror.following() as run:
        for number in (1, 2):
            shop(f"INSERT INTO orders VALUES ({number}, {', '.join(each[number] for each in COLUMNS)})")
            rows = wait_until(mirror.rows, lambda rows, number=number: len(rows) == number, during=run, every=0.1)
    wanted = shop("SELECT * FROM orders ORDER BY id")
    assert [
        {name: parsed(row[name], own[name]) for name in own} for row, own in zip(rows, wanted, strict=True)
    ] == wanted


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("kind", "value"), [("numeric", "1e25"), ("numeric", "NaN"), ("timestamptz", "infinity")])
def test_a_value_that_the_table_cannot_hold_fails_the_run_and_its_column_is_named(shop, mirror, kind, value):
    shop(f"CREATE TABLE orders (id int PRIMARY KEY, odd {kind}); INSERT INTO orders VALUES (1, '{value}')")
    with mirror.following() as run:
        assert "the column 'odd'" in failure(run)


@pytest.mark.long
def test_the_table_equals_sql_after_kills_while_sql_keeps_changing_it(shop, mirror, s3_relay, tmp_path):
    shop("CREATE TABLE orders (id int PRIMARY KEY, shop int, price int, note text NOT NULL)")
    shop("CREATE TABLE shops (number int PRIMARY KEY, city text)")
    shop(NEW_ROWS.format(first=0, last=4999))
    options = {"max_seconds": 0.3, "storage_options": s3_relay.options}
    plan = {"kind": "DeltaTable", "arguments": [mirror.output.place(tmp_path)], "options": options}
    random = Random(1)
    with steady_changes(shop.url, 5000):
        for life in range(10):
            enough = len(s3_relay.requests) + random.randint(5, 200)
            with job(tmp_path, plan, [shop.url, "orders"]) as process:
                if life % 3 == 2:
                    s3_relay.lose_answer(rb"PUT \S*_delta_log/")
                wait_until(lambda enough=enough: len(s3_relay.requests) >= enough, during=process, every=0.002)
    with job(tmp_path, plan, [shop.url, "orders"]) as process:
        mirror.wait_until_equal(process, seconds=240, every=1)
