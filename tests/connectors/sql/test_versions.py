"""A keyed table keeps the row with the highest version, also across runs."""

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from tests.connectors.on_worker import OnWorker
from tests.connectors.tables import checkpoint, table_for, warnings_of
from tests.operators.newest.change_log import (
    BY_VERSION,
    CDC,
    VERSIONS,
    answer,
    delete,
    graph_of,
    put,
    shuffled,
    warnings_in,
)

each_kind = pytest.mark.parametrize("version", VERSIONS.values(), ids=VERSIONS)


@pytest.fixture(params=["sqlite", "postgres"])
def table(request, tmp_path):
    return table_for(request, tmp_path)


def rows(table):
    return table.execute("SELECT k, n FROM t ORDER BY k")


def apply(table, log, **options):
    return table.driven(**{"key": "k"} | BY_VERSION | options).batch(log).finish()


@each_kind
@pytest.mark.parametrize("columns", [None, ["k", "n"]])
def test_separate_runs_end_as_in_duckdb(table, version, columns):
    log = [row | {"at": version(row["at"])} for row in shuffled()]
    for part in (log[:1], log[1:200], log[200:]):
        drive = apply(table, part, columns=columns)
        assert (drive.failures, warnings_of(drive)) == ([], [])
    assert rows(table) == answer(shuffled())


@pytest.mark.parametrize("zone", [None, "UTC", "Europe/Berlin"])
@pytest.mark.parametrize("columns", [None, ["k", "n"]])
def test_times_that_differ_by_nanoseconds_end_as_in_duckdb(table, zone, columns):
    start = pd.Timestamp("2024-01-01", tz=zone)
    log = [row | {"at": start + pd.Timedelta(100 * row["at"], "ns")} for row in shuffled()]
    for part in (log[:1], log[1:200], log[200:]):
        assert apply(table, part, columns=columns).failures == []
    assert rows(table) == answer(shuffled())


@pytest.mark.parametrize("table", ["sqlite"], indirect=True)
def test_times_of_another_program_are_not_compared_in_the_order_of_their_texts(table):
    times = [pd.Timestamp("2024-01-01", tz="UTC") + pd.Timedelta(n, "ns") for n in (0, 1, 1000, 1001, 1002, 10**9)]
    pairs = [(stored, new) for stored in times for new in times]
    apply(table, [put(k, stored, 1) for k, (stored, _) in enumerate(pairs)], newest="arrival")
    assert apply(table, [put(k, new, 2) for k, (_, new) in enumerate(pairs)]).failures == []
    assert rows(table) == [(k, 1 if new < stored else 2) for k, (stored, new) in enumerate(pairs)]


def test_a_list_of_names_is_compared_in_its_order_whatever_the_event_times_are(table):
    log = [put(1, 2, 0) | {"file": 1}, put(1, 1, 1) | {"file": 2}, put(1, 9, 2) | {"file": 1}]
    run = graph_of(log, table.sink(key="k", newest=["file", "at"]), every=1).run_to_end()
    assert (rows(table), warnings_in(run), run.status().node("sink").ignored_older) == ([(1, 1)], [], 1)


@each_kind
def test_a_row_of_another_program_has_the_version_in_its_column(table, version):
    apply(table, [put(1, version(1), 1)])
    apply(table, [put(1, version(5), 2), put(2, version(5), 2)], newest="arrival")
    drive = apply(table, [put(1, version(4), 3), put(2, version(6), 3)])
    assert (rows(table), drive.failures) == ([(1, 2), (2, 3)], [])


@pytest.mark.parametrize(("stored", "earlier"), [(2**60 + 1, 2**60), (5.5, 5), (5, -1), (5, 4.5)])
def test_a_version_just_before_that_of_an_earlier_batch_is_ignored(table, stored, earlier):
    apply(table, [put(1, stored, 1), delete(2, stored)], columns=["k", "n"])
    drive = apply(table, [put(1, earlier, 2), put(2, earlier, 2)], columns=["k", "n"])
    assert (rows(table), drive.failures) == ([(1, 1)], [])


def test_a_number_is_not_taken_for_later_than_a_stored_text(table):
    apply(table, [put(1, "a", 1), delete(2, "a")], columns=["k", "n"])
    drive = apply(table, [put(1, 7, 2), put(2, 7, 2)], columns=["k", "n"])
    assert (rows(table), len(drive.failures)) == ([(1, 1)], 2)


def test_versions_are_never_compared_with_event_times(table):
    table.driven(["k", "n"], key="k", **CDC).batch([put(1, 900, 1), delete(2, 900)], [900, 900]).finish()
    drive = apply(table, [put(1, 1, 2), put(2, 1, 2)], columns=["k", "n"])
    assert rows(table) == [(1, 2), (2, 2)]
    assert ["has no version" in each for each in warnings_of(drive)] == [True]


@pytest.mark.parametrize("table", ["sqlite"], indirect=True)
def test_rows_in_a_checkpoint_are_not_written_by_another_rule(table):
    worker = OnWorker(table.sink(key="k", **CDC), None).batch([put(1, 1)], [1])
    with pytest.raises(StateError, match="newest="):
        OnWorker(table.sink(key="k", **BY_VERSION), worker.saved())
    worker.node.closed()


@pytest.mark.parametrize("version", [None, "seven", {1}, 3j])
def test_an_item_without_a_usable_version_leaves_by_error_alone(table, version):
    drive = apply(table, [put(1, 5, 1), delete(1, version), put(2, 5, 2)])
    assert (rows(table), [each.item["op"] for each in drive.failures]) == ([(1, 1), (2, 2)], ["d"])


@pytest.mark.parametrize("kind", VERSIONS)
def test_a_forgotten_deletion_is_never_undone(table, kind):
    version = VERSIONS[kind]
    apply(table, [put(0, version(0)), delete(1, version(5)), delete(2, version(7))], keep_deletes=1)
    drive = apply(table, [put(1, version(4)), put(3, version(900_000))], keep_deletes=1)
    assert rows(table) == [(0, 0), (3, 0)]
    assert len(drive.failures) == (kind != "texts")  # the marks of texts stay for good


def test_a_resume_takes_back_later_versions(table):
    first = table.driven(key="k", **BY_VERSION).batch([put(1, 1, 1), put(2, 1, 1)])
    state = checkpoint(first)
    first.batch([put(1, 900, 2), delete(2, 900)]).finish()
    apply(table, [put(1, 2, 3), put(2, 2, 3)], state=state)
    assert rows(table) == [(1, 3), (2, 3)]


@pytest.mark.parametrize("table", ["sqlite"], indirect=True)
def test_numbers_that_are_compared_as_texts_get_a_warning(table):
    graph = sw.Graph("g", sw.Replay("log", [put(1, "10"), put(1, "9")]) >> table.sink(key="k", newest="at"))
    assert ["orders numbers as text" in each for each in warnings_in(graph.run_to_end())] == [True]
