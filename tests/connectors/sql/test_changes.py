"""A keyed table keeps the newest row by event time and deletes keys, also across runs."""

from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime

import pytest

from streamweave_lab.connectors import SQLiteTable
from streamweave_lab.errors import GraphError, NoEventTimeError, StateError
from tests.connectors.on_worker import OnWorker
from tests.connectors.tables import table_for
from tests.operators.newest.change_log import CDC, answer, delete, graph_of, put, shuffled, through_kills, warnings_in


@pytest.fixture(params=["sqlite", "postgres"])
def table(request, tmp_path):
    return table_for(request, tmp_path)


def rows(table):
    return table.execute("SELECT k, n FROM t ORDER BY k")


def apply(table, log, **options):
    return warnings_in(graph_of(log, table.sink(**{"key": "k"} | options)).run_to_end())


def failures_of(table, log, **options):
    drive = table.driven(key="k", **CDC | options).batch(log, [row["at"] for row in log]).finish()
    return [each.item for each in drive.failures]


@pytest.mark.parametrize("newest", ["arrival", "event_time"])
@pytest.mark.parametrize("place", [{}, {"shards": 3}])
def test_a_shuffled_log_ends_as_in_duckdb(table, newest, place):
    run = graph_of(shuffled(), table.sink(key="k", **CDC | {"newest": newest})).run_to_end(**place)
    assert rows(table) == answer(shuffled(), newest)
    assert len(warnings_in(run)) == (newest == "arrival")


@pytest.mark.long
def test_a_shuffled_log_ends_as_in_duckdb_after_kills(table, tmp_path):
    through_kills(table.kind.__name__, table.where, tmp_path / "state.db")
    assert rows(table) == answer(shuffled())


@pytest.mark.long
def test_two_runs_may_write_at_the_same_time(table):
    log = [row | {"at": row["at"] + n / 1e6} for n, row in enumerate(shuffled(20_000))]
    graphs = [graph_of(log[half::2], table.sink(key="k", **CDC)) for half in (0, 1)]
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda graph: graph.run_to_end(deterministic=False), graphs))
    assert rows(table) == answer(log)


@pytest.mark.parametrize("columns", [None, ["k", "n"]])
def test_separate_runs_end_as_one_even_if_the_first_only_deletes(table, columns):
    log = shuffled()
    for part in (log[:1], log[1:200], log[200:]):
        assert apply(table, part, columns=columns, **CDC) == []
    assert rows(table) == answer(log)


def test_a_worker_writes_the_changes_of_a_checkpoint_but_not_with_other_options(table):
    log, state = shuffled(), None
    for part in (log[:1], log[1:200], log[200:]):
        worker = OnWorker(table.sink(key="k", **CDC), state).batch(part, [row["at"] for row in part])
        state = worker.saved()
        successor = OnWorker(table.sink(key="k", **CDC), state)
        successor.node.committed(state)
        for each in (worker, successor):
            each.node.closed()
    assert rows(table) == answer(log)
    with pytest.raises(StateError, match="newest="):
        OnWorker(table.sink(key="k"), state)


@pytest.mark.parametrize("at", [float, lambda seconds: datetime.fromtimestamp(seconds, UTC)])
def test_rows_that_were_written_by_arrival_have_the_time_of_their_column(table, at):
    for time in (30, 60):
        assert apply(table, [put(k, at(time), 1) for k in (1, 2, 3)]) == []
        assert apply(table, [put(1, at(time - 5), 2), put(2, at(time + 5), 2), delete(3, at(9))], **CDC) == []
        assert rows(table) == [(1, 1), (2, 2), (3, 1)]
    apply(table, [put(2, at(90), 3)])
    apply(table, [put(2, at(80), 4)], **CDC)
    assert rows(table)[1] == (2, 3)


def test_a_row_without_a_known_time_is_replaced_with_a_warning(table):
    table.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, n INTEGER)")
    table.execute("INSERT INTO t VALUES (1, 1), (2, 1)")
    assert len(apply(table, [put(1, 5, 2), put(2, 5, 2), put(1, 4, 3)], columns=["k", "n"], **CDC)) == 1
    assert table.execute("SELECT * FROM t ORDER BY k") == [(1, 2), (2, 2)]


def test_by_arrival_an_older_row_warns_in_a_backfill_and_within_a_run(table):
    assert apply(table, [put(1, 30), put(2, 10)]) == []
    assert len(apply(table, [put(1, 20)])) == 1
    assert len(apply(table, [put(3, 20), put(3, 10), put(3, 5)])) == 1


@pytest.mark.parametrize("key_type", ["INTEGER", "TEXT"])
@pytest.mark.parametrize("newest", ["arrival", "event_time"])
def test_the_database_decides_which_keys_are_equal(table, key_type, newest):
    log = [
        put(1, 5),
        delete("1", 6),
        put("2", 5, 1),
        put(2, 4, 2),
        put("3", 1),
        delete(3, 2),
        delete(4, 1),
        put("4", 2, 9),
    ]
    assert failures_of(table, log, columns={"k": key_type, "n": "INTEGER"}, newest=newest) == []
    assert table.numbers() == [2 if newest == "arrival" else 1, 9]


@pytest.mark.parametrize(("key_type", "one", "other"), [("TEXT COLLATE NOCASE", "a", "A"), ("INTEGER", "1", "01")])
def test_sqlite_decides_which_texts_of_one_batch_are_equal_keys(request, tmp_path, key_type, one, other):
    request.param = "sqlite"
    table = table_for(request, tmp_path)
    table.execute(f"CREATE TABLE t (k {key_type} PRIMARY KEY, n INTEGER)")
    assert failures_of(table, [put(one, 9, 1), put(other, 5, 2)], columns=["k", "n"]) == []
    assert table.numbers() == [1]


@pytest.mark.parametrize("newest", ["event_time", "n"])
def test_a_batch_loses_only_the_items_that_cannot_be_changes(table, newest):
    def is_deletion(row):
        return {"u": False, "d": True}[row["op"]]

    good = [put(1, 1, 1), put(2, 2, 2), delete(1, 3) | {"n": 3}]
    drive = table.driven(key="k", newest=newest, delete=is_deletion).batch([put(0, 0, 0)], [0.0])
    odd = [put(2, 9, 9) | {"op": "unknown"}, put(None, 9, 9), delete(None, 9) | {"n": 9}, put(2, 9, 9) | {"new": 1}]
    for item in odd:
        drive.batch([*good, item], [1.0, 2.0, 3.0, 9.0])
    assert [each.item for each in drive.finish().failures] == odd
    assert rows(table) == [(0, 0), (2, 2)]


def test_a_key_may_have_several_columns_and_odd_values(table):
    log = [row | {"k": f"it's\t%s?\\{row['k'] % 7}", "Da y?": date(2024, 1, 1 + row["k"] // 7)} for row in shuffled()]
    for part in (log[:1], log[1:200], log[200:]):
        apply(table, part, key=["Da y?", "k"], **CDC)
    assert table.numbers() == sorted(n for _, n in answer(shuffled()))


def test_a_refused_row_leaves_no_time(table):
    log = [put(1, 9, None), put(1, 5, 1), delete(None, 3)]
    assert len(failures_of(table, log, columns={"k": "INTEGER", "n": "INTEGER NOT NULL"})) == 2
    assert rows(table) == [(1, 1)]


def test_deletions_are_bounded_and_a_row_from_before_them_is_refused(table):
    failures_of(table, [put(-1, 0), *(delete(k, k) for k in range(50))], keep_deletes=3)
    [times] = [name for name in table.all_tables() if "times" in name]
    assert table.execute(f"SELECT count(*) FROM {times}") == [(4,)]
    assert failures_of(table, [delete(5, 1), put(5, 2), put(48, 2), put(-1, 2, 7), put(6, 46)]) == [put(5, 2)]
    assert rows(table) == [(-1, 7), (6, 0)]


@pytest.mark.parametrize("mode", ["replace", "append"])
def test_a_table_that_is_replaced_or_dropped_forgets_its_times(table, mode):
    apply(table, [put(1, 9), delete(2, 9), delete(3, 8)], keep_deletes=1, **CDC)
    if mode == "append":
        table.execute("DROP TABLE t")
    apply(table, [put(1, 1, 5), put(2, 1, 5)], mode=mode, **CDC)
    assert rows(table) == [(1, 5), (2, 5)]


def test_a_table_that_its_user_has_emptied_forgets_its_deletions(table):
    apply(table, [put(1, 9), delete(2, 9)], **CDC)
    table.execute("DELETE FROM t")
    apply(table, [put(1, 1, 5), put(2, 1, 5)], **CDC)
    assert rows(table) == [(1, 5), (2, 5)]


def test_the_time_of_a_row_that_its_user_has_deleted_no_longer_counts(table):
    apply(table, [put(1, 9, 1), put(2, 9, 1), delete(3, 7), delete(4, 8)], keep_deletes=1, **CDC)
    table.execute("DELETE FROM t WHERE k = 1")
    assert failures_of(table, [put(1, 5, 2)], keep_deletes=1) == [put(1, 5, 2)], "it is behind the horizon"


def test_only_deletions_work_without_event_times(table):
    [failure] = table.driven(key="k", **CDC).batch([put(1, 1)]).finish().failures
    assert isinstance(failure.error, NoEventTimeError)
    table.driven(key="k", delete=lambda row: len(row) == 1).batch([put(1, 1), put(2, 1), {"k": 1}]).finish()
    assert rows(table) == [(2, 0)]


def test_the_options_need_a_key(tmp_path):
    with pytest.raises(GraphError, match="key="):
        SQLiteTable("sink", tmp_path / "rows.db", "t", **CDC)
