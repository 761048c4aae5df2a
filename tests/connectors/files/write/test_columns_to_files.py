"""File sinks write from columns exactly what they write from rows, and refuse the same items."""

import asyncio
import os
import random
import struct
import threading
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.connectors import ArrowFile, CSVFile, JSONLinesFile, Parquet, ParquetFile
from streamweave_lab.engine.core.batch_size import TurnCost
from streamweave_lab.testing import Drive
from tests.connectors.driven import kill
from tests.connectors.on_worker import OnWorker

EDGES = [sign * 2**bits + step for bits in (0, 5, 7, 8, 15, 16, 31, 32, 62) for sign in (1, -1) for step in (-1, 0, 1)]
FLOATS = [0.0, -0.0, 1.0, 1e-4, 9.9e-5, 1e10, 1e10 - 1, 1e15, 1e16, 5e-324, float("inf"), -float("nan")]
TEXTS = ["", "a,b", 'a"b', "a\nb", "a\r", "a\\", "a\x00\x1f\x7f", "Ünï 東京 😀\u2028", "-5", " a", "a;\t|"]


def odd_table(seed, rows=600):
    chance = random.Random(seed)

    def column(draw, kind=None):
        share = 0.2 * (seed % 2)
        return pa.array([None if chance.random() < share else draw() for _ in range(rows)], kind)

    def moment():
        start = datetime(chance.choice([33, 1969, 2024, 2050]), 10, 27, tzinfo=UTC)
        return start + timedelta(minutes=chance.randrange(300), microseconds=chance.choice([0, 1, 120_000]))

    return pa.table(
        {
            "int": column(lambda: chance.choice([*EDGES, -(2**63), 2**63 - 1])),
            "small": column(lambda: chance.randrange(9), pa.int8()),
            "edge": column(lambda: chance.choice(FLOATS)),
            "bits": column(lambda: struct.unpack("d", chance.randbytes(8))[0]),
            'a "text"': column(lambda: chance.choice(TEXTS)),
            "long": column(lambda: "x" * chance.choice([31, 32, 255, 256] * 9 + [65_535, 65_536]), pa.large_string()),
            "code": column(lambda: chance.choice(["ab\0", "äb"])),
            "medium": column(lambda: "y" * chance.randrange(30, 65)),
            "same": column(lambda: -200),
            "float": column(lambda: chance.uniform(-1, 1) * 10 ** chance.randrange(-5, 12)),
            "single": column(lambda: chance.random() * 1000, pa.float32()),
            "bool": column(lambda: chance.random() < 0.5),
            "none": pa.nulls(rows, pa.string()),
            "late": [None] * (rows - 1) + [1],
            "date": column(lambda: date.fromordinal(chance.randrange(400, 3_000_000))),
            "naive": column(moment, pa.timestamp("us")),
            "utc": column(moment, pa.timestamp("us", "UTC")),
            "coarse": column(moment, pa.timestamp("ms", "UTC")),
            "zoned": column(moment, pa.timestamp("us", "Europe/London")),
        }
    )


def columns_of(table):
    return Columns(ArrowBlock(len(table), dict(zip(table.column_names, table.columns, strict=True)), {}))


@pytest.mark.parametrize("kind", [CSVFile, JSONLinesFile, ParquetFile])
@pytest.mark.parametrize("seed", range(2))
def test_columns_are_encoded_into_the_bytes_of_their_rows(tmp_path, kind, seed):
    table = odd_table(seed)
    for part in (table, *(table.select([name]) for name in table.column_names)):
        columns, sink = columns_of(part)[3:], kind("out", tmp_path / "out")
        assert sink.destination().rows_of_columns(columns) == list(map(sink.destination().row, columns))


@pytest.mark.parametrize("seed", range(2))
def test_a_parquet_file_has_the_values_and_the_given_types_of_its_input(tmp_path, seed):
    table = odd_table(seed)
    drive = Drive(ParquetFile("out", tmp_path / "out", table.schema))
    drive.node._take_columns(columns_of(table), None)
    drive.finish()
    written = pq.read_table(tmp_path / "out")
    assert written.schema == table.schema
    assert list(map(repr, written.to_pylist())) == list(map(repr, table.to_pylist()))


@pytest.mark.parametrize(
    ("kind", "options", "refused"),
    [
        (ParquetFile, {"max_bytes": 9000}, 0),
        (ArrowFile, {"max_rows": 700}, 0),
        (ParquetFile, {"schema": {"x": "float32", "n": "uint16", "text": str, "more": date}}, 2),
        (ParquetFile, {"schema": {"n": float, "x": int, "text": str}}, 1),
        (ParquetFile, {"schema": {"n": str, "x": float, "text": str}}, 1000),
        (CSVFile, {"escape_formulas": False, "columns": ["text", "more", "x", "n"], "delimiter": "\t"}, 0),
        (CSVFile, {"escape_formulas": True, "encoding": "latin-1"}, 1),
        (CSVFile, {"columns": ["n"]}, 1000),
        (JSONLinesFile, {"max_bytes": 9000}, 0),
        (JSONLinesFile, {"allow_nan": False}, 1),
    ],
)
def test_a_run_on_columns_writes_and_refuses_what_one_on_rows_does(tmp_path, kind, options, refused):
    rows = [{"n": n, "x": float(n), "text": "a"} for n in range(1000)]
    rows[300]["n"], rows[301]["x"], rows[302]["x"] = -1, 0.1, float("nan")
    rows[900]["text"], rows[901]["text"] = "=1+1", "東"
    pq.write_table(pa.Table.from_pylist(rows), tmp_path / "in")
    results = []
    for source in (sw.Replay("rows", rows), Parquet("columns", tmp_path / "in")):
        (folder := tmp_path / source.name).mkdir()
        sink = kind("out", folder / "out", **options)
        run = sw.Graph("g", source >> sink, sink.error >> sw.Collect("bad")).run_to_end()
        results.append(({file.name: file.read_bytes() for file in folder.glob("out*")}, repr(run["bad"].items)))
    assert results[0] == results[1]
    assert len(run["bad"].items) == refused
    assert run["columns"]._columns_wanted is not None
    assert bool(run["out"]._columns_problem) == bool(refused)


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_file_from_columns_is_cut_back_to_a_checkpoint(tmp_path, is_killed):
    table, path = odd_table(5), tmp_path / "out"
    drive = Drive(ParquetFile("out", path))
    drive.node._take_columns(columns_of(table)[:250], None)
    state = drive.node.snapshot()
    drive.node._take_columns(columns_of(table)[250:], None)
    kill(drive) if is_killed else drive.finish()
    drive = Drive(ParquetFile("out", path))
    drive.node.restore(state)
    drive.batch(table[250:].to_pylist()).finish()
    assert pq.read_table(path)["int"] == table["int"]


def test_cells_that_look_like_the_start_of_a_staged_row_stay_cells(tmp_path):
    # Such a row has a length in four bytes, and then 0x91. The first of these seems to end where the second begins.
    rows = [{"a": b"\0\0\0\x01\x91" * (n % 2 + n // 9000)} for n in range(10_000)]
    Drive(ParquetFile("out", tmp_path / "out")).batch(rows).finish()
    assert pq.read_table(tmp_path / "out").to_pylist() == rows


@pytest.mark.parametrize("partition_by", [None, "k"])
def test_columns_may_follow_rows_that_still_wait(tmp_path, partition_by):
    table = pa.table({"n": range(300), "k": [0, 1, 2] * 100})
    drive = OnWorker(ParquetFile("out", tmp_path / "out", partition_by=partition_by))
    drive.batch(table[:5].to_pylist())
    drive.node._take_columns(columns_of(table)[5:100], None)
    drive.commit()
    drive.node._take_columns(columns_of(table)[100:200], None)
    drive.node._take_columns(columns_of(table)[200:290], None)
    drive.batch(table[290:].to_pylist()).finish()
    drive.commit()
    assert pq.read_table(tmp_path / "out").sort_by("n").to_pylist() == table.to_pylist()


@pytest.mark.parametrize("limits", [{}, {"max_rows": 40}, {"max_bytes": 900}])
def test_partitions_have_the_same_state_and_files_after_rows_and_columns(tmp_path, limits):
    chance = random.Random(1)
    times = [n * 600.0 + chance.randrange(9000) for n in range(400)]
    values = [1.0] * 100 + chance.choices([None, float("nan"), 0.0, -0.0, 1.0], k=300)
    table = pa.table({"n": range(400), "k": values, "day": [datetime.fromtimestamp(at, UTC).date() for at in times]})
    results = []
    for name in ("rows", "columns"):
        drive = Drive(ParquetFile("out", tmp_path / name, partition_by=["k", "day"], **limits)).sleep(0)
        take = drive.node._take_columns if name == "columns" else drive.batch
        for part in (slice(30), slice(30, 100), slice(100, 400)):
            take(columns_of(table)[part], times[part])
        state = drive.node.snapshot()
        drive.finish()
        files = {file.parts[-3:]: file.read_bytes() for file in (tmp_path / name).rglob("*.parquet")}
        results.append((state["open"], state["periods"], files))
    assert results[0] == results[1]


def test_only_columns_whose_values_repeat_get_a_dictionary(tmp_path):
    rows = [{"id": n, "gaps": n if n % 3 else None, "few": n % 5, "in turn": n % 2500} for n in range(5000)]
    Drive(ParquetFile("out", tmp_path / "out")).batch(rows).finish()
    group = pq.read_metadata(tmp_path / "out").row_group(0)
    assert [group.column(n).has_dictionary_page for n in range(4)] == [False, False, True, True]


def test_the_loop_does_not_wait_for_the_disk_after_the_last_line(tmp_path, monkeypatch):
    path, threads = tmp_path / "out", []

    def note_thread(descriptor):
        if path.exists() and path.stat().st_size and os.path.samestat(os.fstat(descriptor), path.stat()):
            threads.append(threading.current_thread())

    async def main():
        await sw.Graph("g", sw.Replay("rows", [{"n": 1}]) >> JSONLinesFile("out", path)).start().done()

    monkeypatch.setattr(os, "fsync", note_thread)
    asyncio.run(main())
    assert threads
    assert threading.current_thread() not in threads


@pytest.mark.skipif(pa.cpp_version_info.major < 22, reason="older releases cannot write decimal32 to Parquet")
def test_a_long_file_may_have_values_that_arrow_cannot_compare(tmp_path):
    rows = [{"a": Decimal(n)} for n in range(2000)]
    Drive(ParquetFile("out", tmp_path / "out", pa.schema({"a": pa.decimal32(8, 2)}))).batch(rows).finish()
    assert pq.read_table(tmp_path / "out").to_pylist() == rows


def test_slow_turns_do_not_cut_columns_into_batches_of_a_few_rows(tmp_path, monkeypatch):
    pq.write_table(pa.table({"n": range(1000), "k": [0, 1] * 500}), tmp_path / "in")

    async def main():
        sink = CSVFile("out", tmp_path / "out", partition_by="k")
        run = sw.Graph("g", Parquet("in", tmp_path / "in") >> sink).start()
        await run.done()
        return run.core.by_name["out"].limit

    monkeypatch.setattr(TurnCost, "next_limit", lambda *_: 4)
    assert asyncio.run(main()) > 100
