"""Collect, Latest and Count take columns, and hold what they would hold of rows."""

from __future__ import annotations

import pickle
from collections import deque
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from random import Random

import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Columns
from streamweave_lab.connectors import CSV, Parquet
from streamweave_lab.errors import RunFailedError
from streamweave_lab.testing.loop import run_virtual
from tests.columns.jobs import random_condition, random_number, random_table
from tests.columns.test_same_as_rows import on_rows, written
from tests.examples import examples

TABLE = pa.table({"n": range(3000), "key": ["b", "a", None] * 1000})


def collected(path, **options):
    return sw.Graph("g", path >> sw.Collect("out")).run_to_end(**options)["out"]


@pytest.fixture
def rows_made(monkeypatch):
    sizes = []
    tolist = Columns.tolist
    monkeypatch.setattr(Columns, "tolist", lambda columns: (sizes.append(len(columns)), tolist(columns))[1])
    return sizes


def random_graph(seed, folder):
    dice = Random(seed)
    table = random_table(dice)
    source = sw.Replay("rows", table)
    if seed % 3 == 0:
        pq.write_table(pa.table(table), folder / "rows.parquet")
        source = Parquet("rows", folder / "rows.parquet")
    more = sw.Assign("more", new=random_number(dice), copy=sw.col(dice.choice(("at", "x", "day"))), unit="kg")
    route = sw.Route("route", one=random_condition(dice), two=random_condition(dice))
    return sw.Graph(
        "g",
        source >> sw.Collect("all"),
        source >> sw.Latest("latest", dice.choice((None, "sensor", ["flag", "n"], "x", "at"))),
        source >> more >> route,
        route["one"] >> sw.Collect("one"),
        route["two"] >> sw.Select("brief", "at", "new", z="x") >> sw.Collect("two"),
        route.rest >> sw.Collect("rest"),
        *(node.error >> sw.Count(f"{node.name}_errors") for node in (more, route)),
    )


@pytest.mark.filterwarnings("ignore::RuntimeWarning")  # random conditions compare odd things
@pytest.mark.parametrize("seed", range(examples(18)))
def test_frames_tables_and_items_are_those_of_rows(seed, tmp_path):
    run = random_graph(seed, tmp_path).run_to_end(deterministic=bool(seed % 2))
    expected = on_rows(random_graph(seed, tmp_path).run_to_end)
    assert all(run.status().node(name).on_columns for name in ("all", "latest", "route", "two"))
    for name in ("all", "latest", "one", "two", "rest"):
        pd.testing.assert_frame_equal(run[name].to_pandas(), expected[name].to_pandas(), check_exact=True)
        assert pa.table(run[name]).schema == pa.table(expected[name]).schema
        assert written(run[name].items) == written(expected[name].items)


def test_a_frame_and_a_count_need_no_rows_and_a_page_only_its_own(rows_made):
    rows = sw.Replay("rows", TABLE)
    run = sw.Graph("g", rows >> sw.Collect("out"), rows >> sw.Count("n")).run_to_end()
    pd.testing.assert_frame_equal(run["out"].to_pandas(), TABLE.to_pandas())
    assert (pa.table(run["out"]), run["n"].count, rows_made) == (TABLE, 3000, [])
    assert "3,000" in str(run["out"].table()._repr_mimebundle_())
    assert sum(rows_made) < 3000


def test_latest_makes_only_the_rows_that_it_keeps(rows_made):
    run = sw.Graph("g", sw.Replay("rows", TABLE) >> sw.Latest("out", "key")).run_to_end()
    assert [*run["out"].items.items()] == [*{row["key"]: row for row in TABLE.to_pylist()}.items()]
    assert rows_made == [3]


def test_later_changes_of_the_input_or_of_a_result_do_not_reach_the_sink():
    frame = pd.DataFrame({"n": range(1000)})
    out = collected(sw.Replay("rows", frame))
    result = out.to_pandas()
    frame.loc[0, "n"] = result.loc[1, "n"] = -1
    assert out.items[:2] == [{"n": 0}, {"n": 1}]


def test_a_list_that_was_read_during_the_run_gets_the_later_items():
    async def main():
        run = sw.Graph("g", sw.Replay("rows", TABLE) >> sw.Collect("out")).start()
        await run.pause()
        await run.step(items=1000)
        items = run["out"].items
        assert len(items) == 1000
        await run.resume()
        await run.done()
        return items

    assert run_virtual(main()) == TABLE.to_pylist()


def test_collected_columns_survive_a_failure_and_its_resume():
    def graph(divisor):
        return sw.Graph("g", sw.Replay("rows", TABLE) >> sw.Filter("f", 1 / divisor != 0) >> sw.Collect("out"))

    async def main():
        with pytest.raises(RunFailedError):
            await graph(sw.col("n") - 2500).start().done()
        run = graph(sw.col("n") + 1).start(resume=True)
        await run.done()
        return run["out"].items

    assert run_virtual(main()) == TABLE.to_pylist()


def test_collected_columns_are_copied_as_rows():
    held = collected(sw.Replay("rows", TABLE))._collected
    assert list(pickle.loads(pickle.dumps(held))) == TABLE.to_pylist()


def test_with_a_store_collect_says_why_it_takes_rows(tmp_path):
    run = sw.Graph("g", sw.Replay("rows", TABLE) >> sw.Collect("out")).run_to_end(store=tmp_path)
    assert "checkpoints save its items as rows" in run.status().node("rows").columns_note


def test_files_with_other_columns_and_types_give_the_frame_of_their_rows(tmp_path):
    first = [{"n": 2**60 + n, "price": Decimal(n), "tags": [n], "late": None} for n in range(600)]
    second = [{"n": None, "price": 1.5, "new": True, "late": "x"}] * 600
    for name, rows in ("a", first), ("b", second):
        pq.write_table(pa.Table.from_pylist(rows), tmp_path / f"{name}.parquet")
    with pytest.warns(RuntimeWarning, match="column"):
        out = collected(Parquet("rows", tmp_path))
    for name, column in out.to_pandas().astype(object).items():
        assert column.where(column.notna(), None).tolist() == [row.get(name) for row in first + second]
    assert out.items == first + second


@pytest.mark.parametrize("endings", [["Z"], ["+05:30"], [""], ["+01:00", "+02:00"]])
def test_the_times_of_a_csv_keep_their_offsets(endings, tmp_path):
    texts = [f"2024-03-01T10:{n % 60:02}:00{endings[n % len(endings)]}" for n in range(6000)]
    (tmp_path / "a.csv").write_text("at,n\n" + "".join(f"{each},1\n" for each in texts))
    items = collected(CSV("rows", tmp_path / "a.csv", types={})).items
    assert [repr(row["at"]) for row in items] == [repr(datetime.fromisoformat(each)) for each in texts]


@dataclass
class Sale:
    n: int
    unit: str = "kg"


def test_objects_of_a_csv_stay_objects_and_give_their_defaults_to_new_rows(tmp_path):
    (tmp_path / "a.csv").write_text("n\n" + "".join(f"{n}\n" for n in range(30_000)))
    assert collected(CSV("rows", tmp_path / "a.csv", types=Sale)).items[-1] == Sale(29_999)
    path = CSV("rows", tmp_path / "a.csv", types=Sale) >> sw.Assign("more", one=1) >> sw.Latest("out")
    assert sw.Graph("g", path).run_to_end()["out"].items[None] == {"n": 29_999, "unit": "kg", "one": 1}


def test_three_hundred_steps_in_a_row_need_no_deep_calls():
    at = datetime(2024, 1, 1, tzinfo=UTC)
    path = sw.Replay("rows", pa.table({"n": range(150), "at": [at] * 150}))
    for n in range(300):
        path = path >> sw.Assign(f"step{n}", n=sw.col("n") + 1)
    assert collected(path).items[-1] == {"n": 449, "at": at}
    path = sw.Replay("rows", pa.table({"at": [at, None]}))
    for n in range(200):
        path = path >> sw.Assign(f"step{n}", at=sw.col("at").fill_null(at + timedelta(n)))
    assert collected(path).items == [{"at": at}] * 2


def test_a_select_behind_parquet_still_names_a_misspelt_column_and_refuses_a_time_that_it_drops(tmp_path):
    pq.write_table(TABLE, tmp_path / "a.parquet")
    assert collected(Parquet("rows", tmp_path / "a.parquet") >> sw.Select("s", m="n")).items[-1] == {"m": 2999}
    with pytest.raises(RunFailedError, match="did you mean 'key'"):
        collected(Parquet("rows", tmp_path / "a.parquet") >> sw.Select("s", "n", "kay"))
    pq.write_table(TABLE.append_column("at", pa.array([2**60] * 3000, pa.timestamp("us"))), tmp_path / "b.parquet")
    with pytest.raises(RunFailedError, match="'at' cannot be read"):
        collected(Parquet("rows", tmp_path / "b.parquet") >> sw.Select("s", "n"))


def test_some_rows_of_a_table_with_string_views_can_be_kept():
    table = pa.table({"key": pa.array(["a", "b", "a"], pa.string_view()), "n": [1, 2, 3]})
    run = sw.Graph("g", sw.Replay("rows", table) >> sw.Latest("out", "key")).run_to_end()
    assert run["out"].items == {"a": {"key": "a", "n": 3}, "b": {"key": "b", "n": 2}}


class OwnList(sw.Collect):
    items = None

    def opened(self):
        self.items = []


class LastThree(sw.Collect):
    def opened(self):
        self._items = deque(maxlen=3)


@pytest.mark.parametrize(("kind", "first"), [(OwnList, 0), (LastThree, 2997)])
def test_a_subclass_of_collect_gets_the_items_into_its_own_list(kind, first):
    async def main():
        run = sw.Graph("g", sw.Replay("rows", TABLE) >> kind("out")).start()
        await run.done()
        return run["out"].to_pandas()

    assert run_virtual(main())["n"].tolist() == [*range(first, 3000)]
