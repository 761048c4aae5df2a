"""A flat join has the columns of pandas also if one side sends nothing."""

import os
from dataclasses import make_dataclass

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, JSONLines, Parquet
from streamweave_lab.graph.facts import facts_of

LEFT = pd.DataFrame({"at": [1], "id": [1], "amount": [5], "who": ["a"]})
RIGHT = pd.DataFrame({"at": [2, 3], "id": [2, 3], "amount": [7, 8]})
JOINS = [
    lambda: sw.IntervalJoin("join", on="id", within=(0, 9), flat=True),
    lambda: sw.WindowJoin("join", size=sw.Tumbling(seconds=9), on="id", flat=True),
]


def replay(name, rows):
    return sw.Replay(name, rows, time="at")


def nothing(source):
    return source >> sw.Filter("none", sw.col("id") < 0)


SILENT = {
    "pandas": lambda frame, _: replay("silent", frame[:0]),
    "polars": lambda frame, _: replay("silent", pl.from_pandas(frame[:0])),
    "arrow": lambda frame, _: replay("silent", pa.Table.from_pandas(frame[:0])),
    "csv": lambda frame, folder: (
        frame[:0].to_csv(folder / "in", index=False) or CSV("silent", folder / "in", time="at")
    ),
    "parquet": lambda frame, folder: (
        frame.to_parquet(folder / "p") or nothing(Parquet("silent", folder / "p", time="at"))
    ),
    "filtered list": lambda frame, _: nothing(replay("silent", frame.to_dict("records"))),
    "select": lambda frame, _: replay("silent", []) >> sw.Select("fields", *frame),
    "assign": lambda frame, _: (
        replay("silent", frame[:0].iloc[:, :-1]) >> sw.Assign("more", **{frame.columns[-1]: sw.lit(1)})
    ),
}


def outer(join, left, right, **where):
    out = sw.Collect("out")
    ends = (port >> out for port in (join.out, join.left_only, join.right_only))
    return sw.Graph("job", left >> join.left, right >> join.right, *ends).run_to_end(**where)["out"].items


def records(frame):
    return frame.astype(object).where(frame.notna(), None).to_dict("records")


@pytest.mark.parametrize("join", JOINS)
@pytest.mark.parametrize("silent", SILENT)
@pytest.mark.filterwarnings("ignore:.*match")
def test_an_outer_join_with_an_empty_side_is_that_of_pandas(join, silent, tmp_path):
    options = {"on": "id", "how": "outer", "suffixes": ("", "_right")}
    rows = outer(join(), SILENT[silent](LEFT, tmp_path), replay("right", RIGHT))
    assert rows == records(LEFT[:0].merge(RIGHT, **options))
    rows = outer(join(), replay("left", LEFT), SILENT[silent](RIGHT, tmp_path))
    assert rows == records(LEFT.merge(RIGHT[:0], **options))


@pytest.mark.filterwarnings("ignore:.*match")
def test_a_file_without_rows_has_the_fields_of_its_class(tmp_path):
    (tmp_path / "in.csv").write_text("AT,ID,AMOUNT\n")
    left = CSV(
        "left",
        tmp_path / "in.csv",
        types=make_dataclass("Order", [("at", int), ("id", int), ("amount", int)]),
        time="at",
    )
    assert [*outer(JOINS[0](), left, replay("right", RIGHT))[0]] == ["at", "id", "amount", "at_right", "amount_right"]


@pytest.mark.filterwarnings("ignore:.*match")
def test_an_enrich_with_an_empty_table_has_its_columns():
    join = sw.Enrich("join", on="id", flat=True)
    paths = replay("items", LEFT) >> join.in_, replay("rows", RIGHT[:0]) >> join.table, join >> sw.Collect("out")
    expected = pd.merge(LEFT, RIGHT[:0], on="id", how="left", suffixes=("", "_right"))
    assert sw.Graph("job", *paths).run_to_end()["out"].items == records(expected)


@pytest.mark.parametrize("join", [*JOINS, lambda: sw.Zip("join", flat=True)])
def test_a_left_side_whose_fields_nobody_knows_gets_one_warning(join, recwarn):
    assert outer(join(), replay("left", []), replay("right", RIGHT)) == records(RIGHT)
    assert sum("sw.Select before left" in str(each.message) for each in recwarn) == 1


@pytest.mark.parametrize(("left", "right"), [(LEFT, []), ([], [])])
def test_no_warning_comes_if_no_field_can_be_in_the_wrong_column(left, right, recwarn):
    outer(JOINS[0](), replay("left", left), replay("right", right))
    assert not any("sw.Select" in str(each.message) for each in recwarn)


@pytest.mark.parametrize("side", ["left", "right"])
@pytest.mark.parametrize("name", ["one.csv", "*.csv", "one.parquet", "*.parquet"])
@pytest.mark.parametrize("length", [0, len(LEFT)])
@pytest.mark.filterwarnings("ignore:.*match")
def test_a_shard_that_gets_no_row_of_a_file_has_its_columns(length, name, side, tmp_path):
    many = pd.DataFrame({"at": 1, "id": range(40), "amount": 7})
    LEFT[:length].to_csv(tmp_path / "one.csv", index=False)
    pq.write_table(pa.Table.from_pandas(LEFT).slice(0, length), tmp_path / "one.parquet")
    file = (CSV if name.endswith("csv") else Parquet)("file", tmp_path / name, time="at")
    sides = [(file, LEFT[:length]), (replay("many", many), many)]
    (left, left_frame), (right, right_frame) = sides if side == "left" else sides[::-1]
    rows = outer(JOINS[0](), left, right, shards=7)
    expected = records(left_frame.merge(right_frame, on="id", how="outer", sort=True, suffixes=("", "_right")))
    assert sorted(rows, key=lambda row: row["id"]) == expected


def test_a_source_that_has_not_started_looks_for_its_header_and_stays_as_it_was(tmp_path):
    rows = pd.DataFrame({"at": 1, "id": range(50_000)})
    rows.to_parquet(tmp_path / "a.parquet")
    rows.to_json(tmp_path / "a.jsonl", orient="records", lines=True)
    (tmp_path / "broken.parquet").write_text("at,id")
    (tmp_path / "empty").mkdir()
    parquet = Parquet("in", tmp_path / "a.parquet")
    assert facts_of(parquet).field_names() == ["at", "id"]
    assert facts_of(JSONLines("in", tmp_path / "a.jsonl")).field_names() == []
    assert facts_of(Parquet("in", tmp_path / "broken.parquet")).field_names() == []
    assert facts_of(CSV("in", tmp_path / "empty", follow=True)).field_names() == []
    assert sw.Graph("job", parquet >> sw.Count("all")).run_to_end()["all"].count == len(rows)


@pytest.mark.skipif(not hasattr(os, "mkfifo"), reason="needs named pipes")
def test_a_source_does_not_look_into_a_pipe_whose_lines_would_be_lost(tmp_path):
    os.mkfifo(tmp_path / "in.csv")
    with (tmp_path / "in.csv").open("r+b", buffering=0) as pipe:
        pipe.write(b"at,id\n1,2\n")
        os.set_blocking(pipe.fileno(), False)
        assert facts_of(CSV("in", tmp_path / "in.csv")).field_names() == []
        assert pipe.read(100) == b"at,id\n1,2\n"
