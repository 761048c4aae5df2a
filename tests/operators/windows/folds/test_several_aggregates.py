"""Several aggregates in a Window or a Reduce: their rows, the items that they refuse, and their checkpoints."""

import csv
import json
import sqlite3
from contextlib import closing, nullcontext
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from decimal import Decimal
from math import nan
from operator import itemgetter
from types import SimpleNamespace

import psycopg
import pyarrow.parquet as pq
import pytest
from hypothesis import given
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.engine.core.snapshots.marks.made_with import check_made_with, marks_of
from streamweave_lab.errors import GraphError, NoSuchFieldError, StateError
from streamweave_lab.operators.windows.folds.several import combined
from streamweave_lab.testing import Drive

MINUTE = sw.Tumbling("1min")
START, END = datetime(1970, 1, 1, tzinfo=UTC), datetime(1970, 1, 1, 0, 1, tzinfo=UTC)
TIMES = {"start": START, "end": END}
temp_of = itemgetter("temp")


def reading(temp, sensor="a", at=1.0):
    return {"sensor": sensor, "temp": temp, "at": at}


def driven(how, items, size=MINUTE, **options):
    times = [item["at"] if isinstance(item, dict) else 1.0 for item in items]
    return Drive(sw.Window("w", how, size, **options)).batch(items, times).finish()


def rows_of(*args, **options):
    drive = driven(*args, **options)
    assert not drive.failures
    return drive.out["out"]


def appended(kept, item):
    kept.append(1 / item["temp"])
    return kept


# --- Rows ---


@pytest.mark.parametrize(
    ("key", "columns"),
    [
        (None, {}),
        ("sensor", {"sensor": "a"}),
        (["sensor"], {"sensor": "a"}),
        (["temp", "sensor"], {"temp": 3, "sensor": "a"}),
        (sw.col("temp") > 0, {"key": True}),
        (temp_of, {"key": 3}),
    ],
)
def test_a_row_begins_with_the_columns_of_its_key(key, columns):
    [row] = rows_of({"n": sw.count()}, [reading(3)], key=key)
    assert [*row.items()] == [*columns.items(), *TIMES.items(), ("n", 1)]
    [row] = Drive(sw.Reduce("r", {"n": sw.count()}, key=key)).batch([reading(3)]).out["out"]
    assert [*row.items()] == [*columns.items(), ("n", 1)]


def test_items_whose_key_is_missing_are_one_group():
    rows = rows_of({"n": sw.count()}, [reading(1, nan), reading(1, None), reading(1, float("nan"))], key="sensor")
    assert rows == [{"sensor": None, **TIMES, "n": 3}]


def test_names_of_columns_are_any_text():
    name = "'}; \"{x}\n"
    assert rows_of({name: sw.max(name)}, [{name: 1, "at": 1.0}]) == [{**TIMES, name: 1}]


def test_start_and_end_are_in_the_zone_of_the_window():
    [row] = rows_of({"n": sw.count()}, [reading(1, at=1711843200.0)], sw.Tumbling("1d", zone="Europe/Berlin"))
    assert (str(row["start"]), str(row["end"])) == ("2024-03-31 00:00:00+01:00", "2024-04-01 00:00:00+02:00")


def test_a_count_of_items_without_event_times_has_no_start_and_end():
    drive = Drive(sw.Window("w", {"n": sw.count()}, sw.Counting(2))).batch([1, 2])
    assert drive.out["out"] == [{"start": None, "end": None, "n": 2}]


def test_a_pane_whose_time_no_datetime_holds_leaves_by_error():
    [failure] = driven({"n": sw.count()}, [reading(1, at=1.7e12)]).failures
    assert "divide milliseconds by 1000" in str(failure.error)


def test_quantiles_and_items_get_a_column_for_each_part_also_without_values():
    how = {
        "t": sw.quantiles("temp", 0.5, 0.999),
        "hot": sw.max_by("temp"),
        "cold": sw.min_by("temp", pick=["sensor", "at"]),
        "who": sw.max_by("temp", pick="sensor"),
    }
    empty, full = rows_of(how, [reading(None), reading(5, "b", 61.0), reading(5, "c", 62.0)])
    assert dict([*full.items()][2:]) == {
        "t_p50": 5, "t_p99_9": 5, "hot_sensor": "b", "hot_temp": 5, "hot_at": 61, "cold_sensor": "b", "cold_at": 61,
        "who": "b",
    }  # fmt: skip
    assert [*empty.items()] == [*(dict.fromkeys(full) | TIMES).items()]


def test_an_item_without_fields_has_one_column():
    assert rows_of({"longest": sw.max_by(len)}, ["a", "bb", "cc"]) == [{**TIMES, "longest": "bb"}]


def test_names_read_the_attributes_of_objects():
    @dataclass
    class Reading:
        temp: Decimal

    how = {"sum": sw.sum("temp"), "mean": sw.mean("temp"), "std": sw.std("temp"), "hot": sw.max_by("temp")}
    [row] = rows_of(how, [Reading(Decimal(n)) for n in (1, 2, 3)])
    assert row == {**TIMES, "sum": Decimal(6), "mean": 2.0, "std": 1.0, "hot_temp": Decimal(3)}


@pytest.mark.parametrize(
    ("values", "sums"),
    [([None, 2.5, None], "[0.0, 2.5, 0.0]"), ([0, 2, None], "[0, 2, 0]"), ([None, 2, None], "[0.0, 2, 0]")],
)
def test_a_sum_of_nothing_has_the_type_of_the_other_sums(values, sums):
    rows = rows_of({"sum": sw.sum("temp")}, [reading(value, at=60.0 * n) for n, value in enumerate(values)])
    assert repr([row["sum"] for row in rows]) == sums


def test_a_row_does_not_change_after_it_was_sent():
    how = {"all": sw.fold([], appended), "kinds": sw.count_distinct("temp")}
    window = Drive(sw.Window("w", how, MINUTE, allowed_lateness="1min")).batch([reading(1)], [1.0]).advance(60.0)
    window.batch([reading(2)], [2.0])
    running = Drive(sw.Reduce("r", how)).batch([reading(1), reading(2)])
    for drive in (window, running):
        assert [(row["all"], row["kinds"]) for row in drive.out["out"]] == [([1.0], 1), ([1.0, 0.5], 2)]


def test_every_kind_of_sink_writes_the_rows_also_if_the_first_has_no_values(tmp_path, postgres):
    how = {"sum": sw.sum("temp"), "mean": sw.mean("temp"), "t": sw.quantiles("temp", 0, 1), "hot": sw.max_by("temp")}
    source = sw.Replay("rows", [reading(None), reading(2.5, at=61.0)], time="at")
    stats = sw.Window("stats", how, MINUTE, key="sensor")
    # Without a type, PostgreSQL makes a column TEXT, with a warning, if it has only None in the first write.
    columns = {"sensor": "", "start": "", "sum": "", "mean": "FLOAT", "hot_sensor": "TEXT"}
    sinks = [
        sw.connectors.CSVFile("csv", tmp_path / "out.csv"),
        sw.connectors.JSONLinesFile("json", tmp_path / "out.jsonl"),
        sw.connectors.ParquetFile("parquet", tmp_path / "out.parquet"),
        sw.connectors.SQLiteTable("sqlite", tmp_path / "out.db", "stats"),
        sw.connectors.PostgresTable("postgres", postgres, "stats", columns),
        sw.Collect("out"),
    ]
    rows = sw.Graph("g", source >> stats, *(stats >> sink for sink in sinks)).run_to_end()["out"].items
    assert pq.read_table(tmp_path / "out.parquet").to_pylist() == rows
    lines = csv.DictReader((tmp_path / "out.csv").read_text().splitlines())
    assert [(line["sum"], line["hot_temp"]) for line in lines] == [("0.0", ""), ("2.5", "2.5")]
    assert [json.loads(line)["t_p100"] for line in (tmp_path / "out.jsonl").read_text().splitlines()] == [None, 2.5]
    for connection in (sqlite3.connect(tmp_path / "out.db"), psycopg.connect(postgres)):
        with closing(connection):
            found = connection.execute("SELECT sum, mean, hot_sensor FROM stats ORDER BY start").fetchall()
        assert found == [(0, None, None), (2.5, 2.5, "a")]


# --- Refused items ---

KEYS = st.sampled_from("aab")
VALUES = st.one_of(st.integers(-3, 3), st.floats(), st.sampled_from([None, "text", [], 10**400, Decimal(1)]))
PARTS = {
    "n": sw.count(), "kinds": sw.count_distinct("temp"), "t": sw.quantiles("temp", 0.5), "sum": sw.sum("temp"),
    "mean": sw.mean(temp_of), "std": sw.std("temp"), "max": sw.max("temp"), "min": sw.min(temp_of),
    "u": sw.quantiles(temp_of, 0.5), "last": sw.last(temp_of), "cold": sw.min_by("temp", pick="at"),
}  # fmt: skip


@given(names=st.lists(st.sampled_from([*PARTS]), min_size=1, unique=True), data=st.lists(st.tuples(VALUES, KEYS)))
def test_many_items_at_once_give_what_they_give_one_by_one(names, data):
    fold = combined("w", {name: PARTS[name] for name in names})
    items = [reading(*pair, at=float(at % 2)) for at, pair in enumerate([(1, "a"), *data])]
    at_once, singly = (driven(how, items, key="sensor") for how in (fold, replace(fold, at_once=None)))
    assert repr(at_once.out["out"]) == repr(singly.out["out"])
    assert [id(each.item) for each in at_once.failures] == [id(each.item) for each in singly.failures]


SIZES = [MINUTE, sw.Sliding("2min", every="1min"), sw.Session(gap=60), sw.Counting(9), sw.ProcessingTime(5)]


@pytest.mark.parametrize("size", SIZES, ids=repr)
@pytest.mark.parametrize("own", [0, 1, 2])
def test_an_item_that_one_part_refuses_is_in_none(size, own):
    how = {"n": sw.count(), "kinds": sw.count_distinct("at"), "t": sw.quantiles("at", 1)}
    how |= {"all": sw.fold([], lambda kept, item: (kept.append(item["at"]), kept)[1])} if own == 2 else {}
    how |= {"picky": sw.fold([], appended) if own else sw.quantiles(lambda item: item["temp"] or nan, 1)}
    drive = driven(how, [reading(1, at=1.0), reading(0, at=9.0), reading(2, at=3.0)], size)
    assert [failure.item["at"] for failure in drive.failures] == [9.0]
    assert drive.out["out"]
    for row in drive.out["out"]:
        assert (row["n"], row["kinds"], row["t"], row.get("all", [1, 3])) == (2, 2, 3.0, [1, 3])


@pytest.mark.parametrize("make", [sw.sum, sw.mean, sw.std, lambda name: sw.quantiles(name, 0.5)])
@pytest.mark.parametrize("size", [MINUTE, sw.Counting(2)], ids=repr)
def test_text_is_refused_with_the_way_to_read_numbers(make, size):
    [failure] = driven(make("temp"), [reading("21.5")], size).failures
    assert str(failure.error).endswith(
        "('temp') needs numbers, not the text '21.5'; "
        "if it comes from a CSV file, give the column's type, as in types={'name': float}"
    )


@pytest.mark.parametrize("make", [sw.count, sw.std, sw.first, sw.last, sw.count_distinct, sw.max_by, sw.min_by])
def test_the_missing_values_of_a_function_leave_by_error(make):
    drive = driven(make(temp_of), [reading(None), reading(1), reading(nan)])
    assert ["give the name of a field" in str(failure.error) for failure in drive.failures] == [True, True]
    assert len(drive.out["out"]) == 1


@pytest.mark.parametrize("fold", [sw.sum("tmep"), sw.max_by("tmep"), sw.max_by("at", pick="tmep")])
def test_a_misspelt_name_fails_at_the_first_item(fold):
    [failure] = Drive(sw.Window("w", {"x": fold}, MINUTE)).batch([reading(1)], [1.0]).failures
    assert isinstance(failure.error, NoSuchFieldError)
    assert "did you mean 'temp'" in str(failure.error)


# --- Drawing ---


@pytest.mark.parametrize(
    ("how", "key", "problem"),
    [
        ({}, None, "needs at least one aggregate"),
        ({1: sw.count()}, None, "must be text, not 1"),
        ({"n": "count"}, None, "the aggregate 'n' must be one fold"),
        ({"n": {"m": sw.count()}}, None, "the aggregate 'n' must be one fold"),
        ({"n": sw.count}, None, r"call it, as in sw.count\("),
        ({"n": max}, None, "max is Python's own"),
        ({"sensor": sw.count()}, "sensor", "the key and the aggregate 'sensor' would both be the column 'sensor'"),
        ({"key": sw.count()}, temp_of, "would both be the column 'key'; rename an aggregate"),
        ({"n": sw.count()}, ["a", "a"], "the key has the column 'a' twice"),
        ({"t": sw.quantiles("temp", 0, 1), "t_p0": sw.count()}, None, "would both be the column 't_p0'"),
        ({"hot": sw.max_by("temp"), "hot_temp": sw.count()}, None, "a field of the item 'hot'"),
    ],
)
def test_wrong_aggregates_are_refused_when_they_are_drawn(how, key, problem):
    with pytest.raises(GraphError, match=problem):
        sw.Window("w", how, MINUTE, key=key)
    with pytest.raises(GraphError, match=problem):
        sw.Reduce("r", how, key=key)


def test_no_column_may_be_named_as_the_times_of_the_window():
    with pytest.raises(GraphError, match="the window's end and the aggregate 'end'"):
        sw.Window("w", {"end": sw.last("at")}, MINUTE)
    with pytest.raises(GraphError, match="give the key as a function"):
        sw.Window("w", {"n": sw.count()}, MINUTE, key="start")


# --- Running values ---


def test_a_reduce_needs_initial_for_a_function_and_refuses_it_for_folds():
    with pytest.raises(TypeError, match="such as initial=0"):
        sw.Reduce("r", lambda total, n: total + n)
    with pytest.raises(GraphError, match="leave them out with folds"):
        sw.Reduce("r", sw.count(), initial=0)


def test_a_running_fold_sends_a_row_for_each_item_that_it_accepts_with_its_time():
    drive = Drive(sw.Reduce("r", sw.sum("temp"), key="sensor"))
    drive.batch([reading(1), reading("x"), reading(None), reading(2, "b"), reading(2)], [1.0, 2.0, 3.0, 4.0, 5.0])
    assert [tuple(row.items()) for row in drive.out["out"]] == [
        (("sensor", sensor), ("value", total)) for sensor, total in (("a", 1), ("a", 1), ("b", 2), ("a", 3))
    ]
    assert (drive.times["out"], [failure.time for failure in drive.failures]) == ([1.0, 3.0, 4.0, 5.0], [2.0])


def test_running_aggregates_forget_idle_keys():
    drive = Drive(sw.Reduce("r", {"n": sw.count()}, key="sensor", expire_after="1min"))
    drive.batch([reading(1)]).sleep(59).batch([reading(1)]).sleep(61).batch([reading(1)])
    assert [row["n"] for row in drive.out["out"]] == [1, 2, 1]


# --- Checkpoints ---


@pytest.mark.parametrize("kind", ["Window", "Reduce"])
def test_a_resumed_row_without_values_has_the_columns_and_types_of_those_before(kind):
    how = {"sum": sw.sum("temp"), "hot": sw.max_by("temp")}
    node = sw.Window("x", how, MINUTE, key="sensor") if kind == "Window" else sw.Reduce("x", how, key="sensor")
    state = Drive(node).batch([reading(1)], [1.0]).node.snapshot()
    resumed = Drive(node)
    resumed.node.restore(state)
    row = resumed.batch([{"sensor": "b", "temp": None}], [2.0]).finish().out["out"][-1]
    assert repr([*row.values()][-4:]) == "[0, None, None, None]"


BEFORE = {"mean": sw.mean("temp"), "top": sw.max(lambda item: item["temp"])}


@pytest.mark.parametrize("kind", ["Window", "Reduce"])
@pytest.mark.parametrize(
    ("now", "problem"),
    [
        (dict(BEFORE), None),
        (dict(reversed(BEFORE.items())), "which is now {'top': sw.max, 'mean': sw.mean}"),
        ({"average": BEFORE["mean"], "top": BEFORE["top"]}, "which is now {'average': sw.mean"),
        (BEFORE | {"n": sw.count()}, "'n': sw.count}"),
        (BEFORE | {"mean": sw.std("temp")}, "which is now {'mean': sw.std"),
        (BEFORE | {"mean": sw.mean("at")}, r"\['mean'\]=sw.mean\(col\('temp'\)\), which is now sw.mean\(col\('at'\)\)"),
        (BEFORE | {"top": sw.max(lambda item: item["at"])}, r"\['top'\]=sw.max\(lambda"),
    ],
)
def test_a_resume_notices_a_changed_part_name_or_order(kind, now, problem):
    def draw(how):
        return sw.Window("x", how, MINUTE) if kind == "Window" else sw.Reduce("x", how)

    node = Drive(draw(BEFORE)).batch([reading(1)], [1.0]).node
    kept = {"x": SimpleNamespace(state=node.snapshot(), marks=marks_of(node))}
    with pytest.raises(StateError, match=problem) if problem else nullcontext():
        check_made_with({"x": draw(now)}, kept, allow_changed=False)


def test_shards_give_the_same_rows():
    rows = sw.Replay("rows", [reading(n % 7, f"s{n % 5}", float(n)) for n in range(150)], time="at")
    how = {"mean": sw.mean("temp"), "kinds": sw.count_distinct("temp"), "t": sw.quantiles("temp", 0.5)}
    window, running = sw.Window("w", how, MINUTE, key=["sensor"]), sw.Reduce("r", how, key="sensor")
    graph = sw.Graph("g", rows >> window >> sw.Collect("windows"), rows >> running >> sw.Collect("running"))
    one, many = graph.run_to_end(), graph.run_to_end(shards=3)
    for name in ("windows", "running"):
        assert sorted(map(repr, many[name].items)) == sorted(map(repr, one[name].items))
