"""The settings of a session do not decide whether a row counts as changed by another program."""

from datetime import UTC, datetime

import pytest

from streamweave_lab.connectors import PostgresTable
from tests.connectors.tables import Table
from tests.operators.newest.change_log import graph_of, put

TRIGGER = """CREATE FUNCTION touch() RETURNS trigger AS $$ BEGIN NEW.at = '2030-01-02 03:04:05.25'; RETURN NEW; END $$
    LANGUAGE plpgsql; CREATE TRIGGER touch BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION touch()"""


@pytest.fixture
def table(postgres):
    return Table(PostgresTable, postgres)


def make(table, kind="timestamptz"):
    table.execute("CREATE DOMAIN moment AS timestamptz")
    table.execute(f"CREATE TABLE t (k bigint PRIMARY KEY, at {kind}, op text, n bigint); {TRIGGER}")


def write(table, day, *, store=None):
    """Write the row of a day of March, and return the day of the row that the table has then."""
    log = [put(1, datetime(2024, 3, day, tzinfo=UTC), day)]
    graph_of(log, table.sink(key="k", newest="event_time"), zone="UTC").run_to_end(store=store)
    return table.numbers()[0]


@pytest.mark.parametrize(
    ("kind", "setting", "first", "second"),
    [
        ("timestamptz", "PGTZ", "Europe/Berlin", "America/New_York"),
        ("moment", "PGTZ", "UTC", "Asia/Kolkata"),
        ("timestamp", "PGDATESTYLE", "ISO", "German"),
        ("date", "PGDATESTYLE", "SQL, DMY", "ISO"),
    ],
)
def test_a_row_that_a_trigger_has_touched_keeps_its_time_in_another_session(
    table, monkeypatch, tmp_path, kind, setting, first, second
):
    make(table, kind)
    monkeypatch.setenv(setting, first)
    write(table, 2, store=tmp_path / "state.db")
    monkeypatch.setenv(setting, second)
    assert [write(table, 1), write(table, 3)] == [2, 3]


@pytest.mark.parametrize("stamp", ["", "@0123456789ab000000000001"])
@pytest.mark.parametrize(("hours", "day"), [(0, 3), (1, 2)])
def test_the_text_of_an_earlier_release_counts_in_any_zone_if_it_is_the_rows_time(table, stamp, hours, day):
    make(table)
    write(table, 2)
    [times] = [name for name in table.all_tables() if name.startswith("_streamweave_times")]
    seen = f"'{stamp}' || (SELECT at + interval '{hours}h' FROM t)::text"
    table.execute(f"SET timezone = 'Asia/Kolkata'; UPDATE {times} SET seen = {seen}")
    assert write(table, 3) == day
