"""Which tables the function of a MapBatches gets, and what becomes of those that it returns."""

import sys
from dataclasses import make_dataclass
from datetime import UTC, datetime, timedelta, timezone

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.errors import GraphError, MissingExtraError, RunFailedError
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.operators.map_batches import calls
from streamweave_lab.operators.map_batches import node as map_batches
from streamweave_lab.testing import Drive
from streamweave_lab.testing.loop import run_virtual


def driven(f, *batches, **options):
    drive = Drive(sw.MapBatches("it", f, **{"format": "arrow"} | options))
    for rows in batches:
        drive.batch(rows)
    return drive


def tables_for(*batches, **options):
    """Return what the function gets. It refuses a table with the text "bad"."""

    def note(table):
        tables.append(table)
        if isinstance(table, pa.Table) and "bad" in str(table.to_pylist()):
            raise ValueError
        return table

    tables = []
    driven(note, *batches, **options)
    return tables


def rows(*values):
    return [{"a": value} for value in values]


def on_columns(f, table, **options):
    node = sw.MapBatches("it", f, **{"format": "arrow"} | options)
    graph = sw.Graph("g", sw.Replay("rows", table) >> node >> sw.Collect("out"), node.error >> sw.Collect("bad"))
    return graph.run_to_end()


@pytest.mark.parametrize(
    ("count", "options", "sizes"), [(5, {"batch": 2}, [2, 2, 1]), (2, {"batch": 1}, [1, 1]), (4097, {}, [4096, 1])]
)
def test_a_call_has_at_most_a_batch_and_of_dicts_at_most_4096(count, options, sizes):
    assert [*map(len, tables_for(rows(*range(count)), **options))] == sizes


@pytest.mark.parametrize(
    ("batches", "kind"),
    [
        ([rows(1), rows(None)], pa.int64()),
        ([rows(1), rows(None), rows(None)], pa.int64()),
        ([rows(1), [{"b": 1}]], pa.int64()),
        ([rows(1), rows("x"), rows(None)], pa.string()),
        ([rows(1), rows("bad"), rows(None)], pa.int64()),
        ([rows("bad"), rows(None)], pa.string()),
        ([rows(None), rows("bad"), rows(None)], pa.string()),
    ],
)
def test_a_column_without_values_keeps_the_type_that_the_function_has_last_accepted(batches, kind):
    assert tables_for(*batches)[-1]["a"].type == kind


def test_a_table_has_a_limited_number_of_fields(monkeypatch):
    monkeypatch.setattr(calls, "_MOST_FIELDS", 2)
    drive = driven(lambda table: table, [{"a": 1, "b": 2}], [{"c": 3}])
    assert drive.out["out"] == [{"a": 1, "b": 2}]
    assert "up to 2 fields" in str(drive.failures[0].error)


@pytest.mark.parametrize(
    ("values", "kinds"),
    [
        ([1, 2.5, np.int64(3), np.float64(4)], None),
        (["x", float("nan")], None),
        ([np.ones(2), np.ones(2)], None),
        ([datetime(2024, 1, 1, tzinfo=UTC), None, pd.Timestamp("2024-01-02", tz=UTC)], None),
        ([datetime(2024, 1, 1, tzinfo=UTC), datetime(2024, 1, 1)], "separate"),
        ([b"x", "x"], "separate"),
        ([2**70], "int"),
    ],
)
def test_rows_share_a_table_only_if_arrow_changes_none_of_their_values(values, kinds):
    sizes = []
    drive = driven(lambda table: sizes.append(len(table)) or table, rows(*values))
    assert sizes == {None: [len(values)], "separate": [1, 1], "int": []}[kinds]
    assert ["cannot hold the int in" in str(each.error) for each in drive.failures] == [True] * (kinds == "int")


def test_nan_of_numpy_is_a_missing_value_too():
    assert tables_for(rows(np.float64("nan"), 1.5))[0]["a"].to_pylist() == [None, 1.5]


def test_objects_become_rows():
    point = make_dataclass("Point", ["a"])
    assert driven(lambda table: table, [point(1), point(2)]).out["out"] == rows(1, 2)


def test_pandas_gets_floats_for_an_empty_column_and_its_own_types_only_for_gaps():
    [frame] = tables_for(
        [{"none": None, "n": 1, "gap": 1, "flag": True, "tags": [2**60 + 1, None]}, {"n": 2}], format="pandas"
    )
    assert [*map(str, frame.dtypes)] == ["float64", "int64", "Int64", "boolean", "object"]
    assert frame["tags"][0] == [2**60 + 1, None]


@pytest.mark.parametrize(("minutes", "hour"), [(60, 10), (330, 4)])
def test_polars_gets_times_in_their_zone_if_it_has_that_and_the_rows_keep_it(minutes, hour):
    at = datetime(2024, 3, 1, 10, tzinfo=timezone(timedelta(minutes=minutes)))
    drive = driven(lambda frame: frame.with_columns(hour=pl.col("a").dt.hour()), rows(at), format="polars")
    assert repr(drive.out["out"]) == repr([{"a": at, "hour": hour}])


def test_a_map_column_passes_through_pandas(tmp_path):
    table = pa.table({"a": pa.array([[("x", 1)], []], pa.map_(pa.string(), pa.int64()))})
    pq.write_table(table, tmp_path / "a.parquet")
    path = sw.connectors.Parquet("rows", tmp_path / "a.parquet") >> sw.MapBatches("it", lambda frame: frame)
    assert sw.Graph("g", path >> sw.Collect("out")).run_to_end()["out"].items == table.to_pylist()


def test_nan_in_a_column_is_a_missing_value_and_periods_become_texts():
    def months(frame):
        return pd.DataFrame({"a": [float("nan"), 1.5], "month": pd.PeriodIndex([None, "2024-03"], freq="M")})

    expected = [{"a": None, "month": None}, {"a": 1.5, "month": "2024-03"}]
    assert driven(months, rows(1, 2), format="pandas").out["out"] == expected


@pytest.mark.parametrize(
    ("given", "returned"), [([1, 2], [None, None]), ([None, None], [1, 2]), ([1, None], [None, 1])]
)
def test_the_function_may_empty_and_fill_a_column(given, returned):
    assert driven(lambda _: pa.table({"a": returned}), rows(*given)).out["out"] == rows(*returned)


def test_a_field_that_a_row_lacks_stays_absent_if_its_column_stays_empty():
    assert driven(lambda frame: frame, [{"a": None, "b": 1}, {"b": 2}], format="pandas").out["out"][1] == {"b": 2}


def test_a_function_may_reuse_its_buffer_for_the_next_call():
    def doubled(table):
        np.multiply(table["a"].to_numpy(), 2, out=buffer)
        return pa.table({"a": buffer})

    buffer = np.empty(100, np.int64)
    run = on_columns(doubled, pa.table({"a": range(500)}), batch=100)
    assert run["out"].items == rows(*range(0, 1000, 2))


def test_columns_may_be_many_in_one_call():
    sizes = []
    node = sw.MapBatches("it", lambda table: sizes.append(len(table)) or table, format="arrow")
    path = sw.Replay("rows", pa.table({"a": range(20_000)})) >> node >> sw.Count("out")
    sw.Graph("g", path).run_to_end()
    assert max(sizes) > 4096


def columns(*values):
    return Columns(ArrowBlock(len(values), {"a": pa.array(values)}, {}))


@pytest.mark.parametrize(("last", "kind"), [(columns(3), Columns), (rows(3), list)])
def test_the_results_for_columns_are_columns_so_that_later_nodes_stay_fast(last, kind):
    def with_copy(table):
        return table.append_column("b", table["a"])

    table_calls = calls.TableCalls(sw.MapBatches("it", with_copy, format="arrow", batch=2))
    out, _ = table_calls.outcome(with_copy, [columns(1, 2), last], ends_at_error=False)
    assert (type(out), [*out]) == (kind, [{"a": n, "b": n} for n in (1, 2, 3)])


def test_the_search_for_bad_rows_ends_when_the_run_is_stopped():
    def stop(table):
        sizes.append(len(table))
        table_calls.is_stopped = True
        raise ValueError

    sizes, table_calls = [], calls.TableCalls(sw.MapBatches("it", stop, format="arrow"))
    table_calls.outcome(stop, [rows(1, 2, 3)], ends_at_error=False)
    assert sizes == [3]


@pytest.mark.parametrize("time", [None, "a"])
def test_a_run_that_fails_at_its_last_row_continues_with_that_row(time):
    def graph(f):
        path = sw.Replay("rows", rows(1, 2, 3), time=time) >> sw.MapBatches("it", f, format="arrow")
        return sw.Graph("g", path >> sw.Collect("out"))

    async def main():
        with pytest.raises(RunFailedError, match="'a': 3"):
            await graph(lambda table: table if 3 not in table["a"].to_pylist() else 1 / 0).start().done()
        run = graph(lambda table: table.append_column("new", table["a"])).start(resume=True)
        await run.done()
        return run["out"].items

    assert run_virtual(main()) == [{"a": 1}, {"a": 2}, {"a": 3, "new": 3}]


@pytest.mark.parametrize(
    ("column", "refused"),
    [
        (pa.array([[1], [2, 3]]), 0),
        (pa.array([0, 2**60], pa.timestamp("us")), 1),
        (pa.array([[0], [2**60]], pa.list_(pa.timestamp("us"))), 1),
    ],
    ids=["lists", "a time beyond the year 9999", "such a time in a list"],
)
def test_a_result_that_columns_cannot_hold_becomes_rows_and_one_that_python_cannot_hold_is_refused(column, refused):
    run = on_columns(lambda table: pa.table({"b": column.take(table["a"])}), pa.table({"a": [0, 1]}))
    assert run["out"].items == [{"b": value} for value in column[: 2 - refused].to_pylist()]
    assert len(run["bad"].items) == refused


def swapped(table):
    return table.rename_columns(["b", "a", *table.column_names[2:]])


def backwards(table):
    return table.take([*reversed(range(len(table)))])


@pytest.mark.parametrize(
    ("f", "count", "row", "is_refused"),
    [
        (backwards, 16, lambda n: {"a": n, "b": -n}, True),
        (backwards, 16, lambda n: {"a": n, "b": -n, "tags": [n]}, True),
        (lambda table: backwards(table).append_column("c", [range(16)]), 16, lambda n: {"a": n, "b": -n}, True),
        (
            lambda table: backwards(table).set_column(2, "c", [["x"] * 16]),
            16,
            lambda n: {"a": n, "b": -n, "c": 0},
            True,
        ),
        (backwards, 16, lambda n: {"a": n, "b": 0}, False),  # it may have calculated 15 - a
        (swapped, 15, lambda n: {"a": n, "b": 14 - n}, False),
        (swapped, 16, lambda n: {"a": n, "b": 15 - n, "id": n}, False),
        (swapped, 16, lambda n: {"a": n, "b": str(n)}, False),
    ],
)
def test_another_order_is_refused_only_if_16_rows_and_two_columns_show_it(f, count, row, is_refused):
    drive = driven(f, [*map(row, range(count))])
    assert ["in another order" in str(each.error) for each in drive.failures] == [True] * count * is_refused


@pytest.mark.parametrize(
    ("f", "expected"),
    [
        (lambda frame: frame.set_index("a", drop=False), [2, 0, 1]),
        (lambda frame: frame.set_axis(["z", "x", "y"]), [2, 0, 1]),
        (lambda frame: frame.set_axis([2.0, 0.0, 1.0]), [2, 0, 1]),
        (lambda frame: frame.sort_values("a"), [2, 0, 1]),
        (lambda frame: frame.sort_values("a").set_index(pd.Index([7, 7, 7]), append=True).swaplevel(), [2, 0, 1]),
    ],
)
def test_only_an_index_of_positions_puts_a_frame_back_in_order(f, expected):
    assert driven(f, rows(2, 0, 1), format="pandas").out["out"] == rows(*expected)


@pytest.mark.parametrize(("good", "bad", "warnings"), [(0, 99, 0), (0, 100, 1), (1, 100, 0)])
def test_only_a_function_that_fails_for_the_first_100_rows_gets_a_warning(good, bad, warnings, recwarn):
    run = on_columns(lambda table: table if table["a"][0].as_py() else None, rows(*[1] * good, *[0] * bad), batch=1)
    assert len(run["bad"].items) == bad
    assert sum("each of the first 100 rows" in str(each.message) for each in recwarn) == warnings


def test_a_wrong_answer_refuses_all_rows_of_its_call_with_their_event_times():
    drive = driven(lambda table: table.slice(0, 1)).batch(rows(1, 2), [10, 20])
    assert [(each.item, each.time) for each in drive.failures] == [({"a": 1}, 10), ({"a": 2}, 20)]


def test_a_library_that_is_not_installed_is_named_and_arrow_needs_none(monkeypatch):
    monkeypatch.setattr(map_batches, "find_spec", lambda _: None)
    sw.MapBatches("it", len, format="arrow")
    with pytest.raises(GraphError, match="needs the package polars"):
        sw.MapBatches("it", len, format="polars")


def test_without_the_extra_for_tables_the_node_is_refused_at_once(monkeypatch):
    monkeypatch.delitem(sys.modules, calls.__name__)
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    with pytest.raises(MissingExtraError, match="tables"):
        sw.MapBatches("it", len, format="arrow")


def test_a_batch_is_a_whole_number():
    with pytest.raises(GraphError, match="batch must be a whole number"):
        sw.MapBatches("it", len, batch=2.5)


def test_it_declares_one_result_for_each_row_whatever_came_before():
    facts = declared_facts(sw.MapBatches("it", len))
    assert (facts.multiplies, facts.depends_on_order, facts.takes_tables) == (False, False, True)
