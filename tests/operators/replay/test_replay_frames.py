"""A Replay of a table gives its rows, and resumes only in the same table."""

import asyncio
from datetime import datetime
from zoneinfo import ZoneInfo

import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError, StateError

pd = pytest.importorskip("pandas")


@pytest.mark.parametrize("index", [None, "n", ["n", "a word"]])
def test_rows_are_dicts_with_the_named_index(index):
    rows = [{"n": n, "a word": "x", "half": n / 2} for n in range(600)]
    frame = pd.DataFrame(rows).set_index(index) if index else pd.DataFrame(rows)
    source = sw.Replay("rows", frame)
    assert sw.Graph("frame", source >> sw.Map("same", dict) >> sw.Collect("all")).run_to_end()["all"].items == rows
    source.seek(599)
    assert source.poll(5) == rows[599:]


def test_times_of_an_arrow_table_have_summer_time_in_any_year():
    noon = datetime(2040, 7, 1, 12, tzinfo=ZoneInfo("Europe/Berlin"))
    times = pa.chunked_array([[noon], [None, noon]], pa.timestamp("us", "Europe/Berlin"))
    run = sw.Graph(
        "g", sw.Replay("rows", pa.table({"at": times})) >> sw.Map("text", repr) >> sw.Collect("all")
    ).run_to_end()
    assert run["all"].items == [repr({"at": each}) for each in (noon, None, noon)]


@pytest.mark.parametrize("kind", [pl.Datetime("ns"), pl.Duration("ns")])
def test_nanoseconds_of_polars_are_cut_with_a_warning_whose_remedies_work(kind):
    def replayed(table):
        return sw.Graph("g", sw.Replay("rows", table) >> sw.Collect("all")).run_to_end()["all"].items

    frame = pl.DataFrame({"whole": [1000, None], "fine": [None, 1001]}).cast(kind)
    with pytest.warns(UserWarning, match="cuts the nanoseconds of 'fine'") as caught:
        assert replayed(frame) == frame.to_dicts()
    assert len(caught) == 1
    assert replayed(frame.with_columns(pl.col("fine").dt.cast_time_unit("us"))) == frame.to_dicts()
    assert replayed(frame.to_arrow())[1]["fine"].value == 1001


def test_columns_of_one_name_are_refused():
    with pytest.raises(sw.errors.GraphError, match="'a'"):
        sw.Replay("rows", pd.DataFrame([[1, 2]], columns=["a", "a"]))


ROWS = [{"n": n, "word": f"w{n}"} for n in range(30)]


def resumed(table, folder, on="columns"):
    store, keep = sw.SqliteStore(folder / "state.db"), bool if on == "rows" else sw.col("n") >= 0
    graph = sw.Graph("table", sw.Replay("rows", table) >> sw.Filter("keep", keep) >> sw.Collect("all"))

    async def on_workers():
        run = graph.start(workers=2, shards=2, store=store, resume=True)
        await run.done()
        return run

    run = asyncio.run(on_workers()) if on == "shards" else graph.run_to_end(store=store, resume=True)
    return run["all"].items


@pytest.mark.parametrize("table", [pd.DataFrame, pl.DataFrame, pa.Table.from_pylist], ids=["pandas", "polars", "arrow"])
@pytest.mark.parametrize("on", ["columns", "rows"])
def test_a_resume_refuses_a_changed_table_and_accepts_one_that_has_grown(table, on, tmp_path):
    resumed(table(ROWS[:20]), tmp_path, on)
    for changed in (ROWS[1:], ROWS[:9] + ROWS[10:], ROWS[::-1], [{"other": 1}] * 30):
        with pytest.raises(StateError, match=r"rows: the table was changed .* 20 of its rows .* without resume="):
            resumed(table(changed), tmp_path, on)
    with pytest.raises(StateError, match="rows: it has only 5 items"):
        resumed(table(ROWS[:5]), tmp_path, on)
    assert sorted(resumed(table(ROWS), tmp_path, on), key=lambda row: row["n"]) == ROWS


@pytest.mark.long
def test_workers_refuse_a_changed_table_and_accept_one_that_has_grown(tmp_path):
    resumed(pd.DataFrame(ROWS[:20]), tmp_path, "shards")
    with pytest.raises(RunFailedError, match="rows: the table was changed"):
        resumed(pd.DataFrame(ROWS[1:]), tmp_path, "shards")
    assert sorted(resumed(pd.DataFrame(ROWS), tmp_path, "shards"), key=lambda row: row["n"]) == ROWS


def test_new_rows_may_bring_new_columns_and_types_and_objects_are_not_compared(tmp_path):
    resumed(pd.DataFrame([{"n": -1, "size": 2, "thing": object()}]), tmp_path)
    grown = pd.DataFrame([{"n": -1, "size": 2, "thing": object()}, {"n": 2, "new": "x"}])
    assert resumed(grown, tmp_path) == [{"n": 2, "size": None, "thing": None, "new": "x"}]


def test_a_checkpoint_with_only_a_position_resumes_in_a_table_and_a_list_may_follow(tmp_path):
    resumed(ROWS[:10], tmp_path)
    resumed(pd.DataFrame(ROWS[:20]), tmp_path)
    assert resumed(ROWS, tmp_path) == ROWS


def test_the_fingerprint_that_checkpoints_hold_stays_the_same():
    row = {"n": 1, "word": "é", "at": pd.Timestamp("2024-03-01", tz="UTC"), "took": pd.Timedelta("1s"), "no": None}
    source = sw.Replay("rows", pd.DataFrame([row] * 9))
    source.seek(9)
    assert source.snapshot() == {
        "position": 9,
        "sent": {"at": 3604302753, "n": 2764238695, "no": 557634703, "took": 2764238695, "word": 1426427460},
    }


def test_whole_numbers_inside_the_nested_cells_of_an_arrow_backed_frame_stay_whole():
    rows = [{"info": {"size": 2**53 + 1}}, {"info": {"size": None}}]
    frame = pa.Table.from_pylist(rows).to_pandas(types_mapper=pd.ArrowDtype)
    run = sw.Graph("nested", sw.Replay("rows", frame) >> sw.Collect("out")).run_to_end()
    assert repr(run["out"].items) == repr(rows)
