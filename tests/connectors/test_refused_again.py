"""The manual's ways to process refused items again give the results of plain Python."""

import csv
import json
import re
import sqlite3
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from math import nan
from pathlib import Path
from typing import Any, NamedTuple

import pandas as pd
import pytest
from pydantic import BaseModel, TypeAdapter
from typing_extensions import TypedDict

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, CSVFile, JSONLines, JSONLinesFile, Parquet, ParquetFile, SQLiteTable

START = datetime(2024, 3, 1, tzinfo=UTC)
ROWS = [
    {"at": START + timedelta(seconds=n * 20 - n % 3 * 25), "price": f"{n},5" if n % 2 else f"{n}.5", "weight": nan}
    for n in range(30)
]
REFUSED = [row for row in ROWS if "," in row["price"]]


class Row(TypedDict):
    at: datetime
    price: str
    weight: float


class Named(NamedTuple):
    at: datetime
    price: str
    weight: float


@dataclass
class Data:
    at: datetime
    price: str
    weight: float


class Model(BaseModel):
    at: datetime
    price: str
    weight: float


price_of = sw.col("price").function


def corrected(row: Any) -> float:
    return float(price_of(row).replace(",", "."))


def by_minute(path: Any) -> dict[float, float]:
    windows = (
        path >> sw.Map("parse", corrected) >> sw.Window("w", sw.sum(float), sw.Tumbling("1min")) >> sw.Collect("out")
    )
    return {each.start: each.value for each in sw.Graph("again", windows).run_to_end()["out"].items}


def in_plain_python(rows: list[Any]) -> dict[float, float]:
    totals: Any = Counter()
    for row in rows:
        totals[row["at"].timestamp() // 60 * 60] += corrected(row)
    return dict(totals)


@pytest.mark.parametrize("kind", [Row, Named, Data, Model])
def test_refused_items_come_back_from_every_sink_with_their_types_and_times(kind: Any, tmp_path: Path) -> None:
    parse = sw.Map("parse", lambda row: float(price_of(row)))
    sinks = [
        sw.Collect("bad"),
        JSONLinesFile("j", tmp_path / "bad.jsonl"),
        CSVFile("c", tmp_path / "bad.csv"),
        ParquetFile("p", tmp_path / "bad.parquet"),
        SQLiteTable("s", tmp_path / "bad.db", "bad"),
    ]
    path = sw.Replay("in", [kind(**row) for row in ROWS], time="at", lag=60) >> parse >> sw.Count("n")
    run = sw.Graph("g", path, *(parse.error >> sink for sink in sinks)).run_to_end()
    with closing(sqlite3.connect(tmp_path / "bad.db")) as connection:
        table = pd.read_sql("select * from bad", connection)
    adapter = TypeAdapter(kind)
    timed: dict[str, Any] = {"time": "time", "lag": 60}
    for source, typed in [
        (sw.Replay("refused", run["bad"].items, **timed), lambda item: item),
        (JSONLines("refused", tmp_path / "bad.jsonl", **timed), adapter.validate_python),
        (CSV("refused", tmp_path / "bad.csv", **timed), adapter.validate_json),
        (Parquet("refused", tmp_path / "bad.parquet", **timed), adapter.validate_json),
        (sw.Replay("refused", table, **timed), adapter.validate_json),
    ]:
        items = source >> sw.Map("item", sw.col("item")) >> sw.Map("typed", typed)
        assert by_minute(items) == in_plain_python(REFUSED)
        found = sw.Graph("items", items >> sw.Collect("out")).run_to_end()["out"].items
        assert {type(each) for each in found} == {type(kind(**ROWS[0]))}
        assert list(map(sw.col("at").function, found)) == [row["at"] for row in REFUSED]
        assert {repr(sw.col("weight").function(each)) for each in found} <= {"nan", "None"}


def test_lines_that_a_source_has_refused_come_back(tmp_path: Path) -> None:
    (tmp_path / "in.csv").write_text("at,price\n" + "".join(f'{row["at"]},"{row["price"]}"\n' for row in ROWS))
    source = CSV("in", tmp_path / "in.csv", types={"price": float}, decimal=".", time="at", lag=60)
    keeping = source.error >> sw.Collect("bad"), source.error >> JSONLinesFile("j", tmp_path / "bad.jsonl")
    run = sw.Graph("g", source >> sw.Count("n"), *keeping).run_to_end()
    in_file = [json.loads(line)["item"] for line in (tmp_path / "bad.jsonl").read_text().splitlines()]
    assert in_file == [each.item for each in run["bad"].items]
    rows = list(csv.DictReader(in_file, ["at", "price"]))
    assert by_minute(sw.Replay("refused", rows, time="at", lag=60)) == in_plain_python(REFUSED)


def test_rows_whose_time_had_no_zone_come_back(tmp_path: Path) -> None:
    rows = [row | {"at": row["at"].replace(tzinfo=None)} if row in REFUSED else row for row in ROWS]
    source = sw.Replay("in", rows, time="at", lag=60)
    sw.Graph("g", source >> sw.Count("n"), source.error >> JSONLinesFile("j", tmp_path / "bad.jsonl")).run_to_end()
    items = [json.loads(line)["item"] for line in (tmp_path / "bad.jsonl").read_text().splitlines()]
    assert by_minute(sw.Replay("refused", items, time="at", zone="UTC", lag=60)) == in_plain_python(REFUSED)


def test_the_procedure_for_refused_items_reads_a_file_of_an_earlier_release(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    page = (Path(__file__).parents[2] / "docs/reference/dead-letters.md").read_text(encoding="utf-8")
    (example,) = re.findall(r"```py\n(refused = .*?)```", page, re.DOTALL)
    (tmp_path / "refused.jsonl").write_text('{"node":"p","item":{"price":"2,5"},"error":"ValueError()","time":null}\n')
    monkeypatch.chdir(tmp_path)
    names: dict[str, Any] = {"sw": sw, "corrected": sw.Map("parse", corrected)}
    exec(example, names)
    assert names["again"]["out"].items == [2.5]
