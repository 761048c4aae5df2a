"""Parquet and Arrow files give the same on columns as on rows."""

import random
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import accumulate, cycle
from uuid import UUID

import pandas as pd
import pyarrow as pa
import pytest
from pyarrow import ipc, parquet

import streamweave_lab as sw
from streamweave_lab.columns.batch import BLOCK_ROWS, Columns
from streamweave_lab.connector_base.splits import on_columns, split
from streamweave_lab.connectors import Arrow, Parquet
from streamweave_lab.connectors.files.read.columnar import blocks, files
from streamweave_lab.connectors.files.read.records import reader
from streamweave_lab.graph.on_columns import WantedColumns
from streamweave_lab.state.codec import codec
from tests.connectors.conftest import Polled
from tests.examples import examples

START = 1_700_000_000
TIMES = {
    "instant": lambda seconds: pa.array(seconds, pa.timestamp("s", "Europe/Rome")),
    "local": lambda seconds: pa.array(seconds, pa.timestamp("s")).cast(pa.timestamp("ns")),
    "whole": lambda seconds: pa.array(seconds, pa.int64()),
    "text": lambda seconds: pa.array(
        [each and str(datetime.fromtimestamp(each, UTC)) for each in seconds], pa.string()
    ),
}
GOOD = {
    "float32": pa.array([0.1, None, -2.5], pa.float32()),
    "uint64": pa.array([0, 2**64 - 1, None], pa.uint64()),
    "bool": pa.array([True, None, False]),
    "null": pa.nulls(3),
    "large text": pa.array(["é", None, ""], pa.large_string()),
    "text view": pa.array(["a text that is not inlined", None, ""], pa.string_view()),
    "category": pa.array(["a", None, "b"]).dictionary_encode(),
    "bytes": pa.array([b"\xff", None, b""]),
    "decimal": pa.array([Decimal("1.50"), None, Decimal(-3)]),
    "date": pa.array([date(2024, 2, 29), None, date(1600, 1, 1)]),
    "time": pa.array([time(1, 2, 3, 4), None, time()]),
    "duration": pa.array([timedelta(days=-3), None, timedelta(microseconds=1)]),
    "nanoseconds": pa.array([1, None, 10**18 + 1], pa.timestamp("ns", "Asia/Tokyo")),
    "uuid": pa.array([UUID(int=7).bytes, None, bytes(16)], pa.binary(16)),
    "list": pa.array([[date(2020, 1, 1), None], None, []]),
    "struct": pa.array([{"a": "x", "b": [1]}, None, {"a": None, "b": None}]),
    "map": pa.array([[("k", 1)], None, []], pa.map_(pa.string(), pa.int8())),
}
BAD = {
    "year 10000": pa.array([0, 253_402_300_800_000], pa.timestamp("ms", "UTC")),
    "year 10000 in its zone": pa.array([0, 253_402_299_000_000], pa.timestamp("ms", "Asia/Tokyo")),
    "nested date": pa.array([[0], [0, 4_000_000]], pa.list_(pa.date32())),
    "24:00": pa.array([0, 86_400_000_000], pa.int64()).view(pa.time64("us")),
    "fine time": pa.array([0, 1], pa.time64("ns")),
    "long duration": pa.array([0, 2**60], pa.duration("s")),
    "no UTF-8": pa.array([b"fine", b"\xff"]).view(pa.string()),
}


def write(path, table, rows=None, **options):
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.suffix == ".parquet":
        parquet.write_table(table, path, row_group_size=rows, **options)
    else:
        with (ipc.new_file if path.suffix == ".arrow" else ipc.new_stream)(path, table.schema) as writer:
            writer.write_table(table, rows)
    return path


def random_input(dice, folder):
    """Write a file or a folder, and return a function that makes its source."""
    count, suffix = dice.choice([40, 300, 700]), dice.choice([".parquet", ".parquet", ".arrow", ".arrows"])
    disorder, gaps = dice.choice([0, 0, 9]), dice.choice([0, 0, 0.005])
    steps = accumulate(dice.choices([0, 1, 1, 5], k=count), initial=START)
    seconds = [None if dice.random() < gaps else each - dice.randint(0, disorder) for each in steps][:count]
    columns = {
        "at": TIMES[dice.choice([*TIMES])](seconds),
        "sensor": dice.choices(["a", "b", "c", None], k=count),
        "temp": [dice.choice([None, *range(-3, 9)]) for _ in range(count)],
        "id": range(count),
    }
    for name in dice.sample(sorted(GOOD.keys() - {"text view"}), 2):  # pyarrow cannot take from views
        columns[name] = GOOD[name].take(dice.choices(range(3), k=count))
    if dice.random() < 0.3:
        columns["bad"] = BAD["year 10000"].take(dice.choices([0, 1], [150, 1], k=count))
    table, options = pa.table(columns), {"time": dice.choice(["at"] * 5 + [None]), "lag": dice.choice([0, 4])}
    options |= {"zone": "UTC"} if options["time"] else {}
    file_of = dice.choice(
        [None, lambda n: n * 4 // count, lambda _: dice.randrange(4), lambda n: (n + n % 2 * 9) // 90]
    )
    if file_of is None:
        folder = write(folder / f"one{suffix}", table, dice.choice([None, 3, 70]))
    else:
        numbers = [file_of(n) for n in range(count)]
        for number in sorted(set(numbers)):
            own = table.filter([each == number for each in numbers])
            write(folder / f"site={number % 2}" / f"{9 - number}{suffix}", own, dice.choice([None, None, 3, 70]))
        options["file_column"] = "file"
    return lambda: (Parquet if suffix == ".parquet" else Arrow)("in", folder, **options)


@pytest.fixture
def small(monkeypatch):
    """Returns a function that sets limits so low, at random, that a few hundred rows meet them all."""

    def small(dice):
        for owner, name, values in (
            (blocks, "_FEWEST_ROWS", [0, 5]), (blocks, "BLOCK_ROWS", [33, 500]), (files, "_PARQUET_ROWS", [8, 1024]),
            (files, "_DICTIONARY_ROWS", [0]), (files, "_DECODER_BUDGET", [1, 2**30]),
            (on_columns, "_MAX_INTERLEAVED", [2, 32, 32]), (on_columns.ColumnWork, "merge_size", [50, 8192]),
            (split, "_BUFFER_BYTES", [50_000, 2**26]), (reader, "_MAX_OPEN_FILES", [2, 99]),
        ):  # fmt: skip
            monkeypatch.setattr(owner, name, dice.choice(values))

    return small


def opened(source, *, on_columns, state=None):
    source._columns_wanted = WantedColumns(frozenset(), becomes_rows=False) if on_columns else None
    drive = Polled(source)
    if state is not None:
        drive.node.restore(state)
    return drive


def batches_of(drive, limit=4096):
    while (answer := drive.node.poll(limit)) is not sw.END:
        if not isinstance(answer, sw.Wait) and len(answer):
            yield answer
    drive.node.closed()


def refused(failures):
    return [(each.item, str(each.error)) for each in failures]


def job(source, *, on_columns):
    if not on_columns:
        source._why_rows = lambda _: "this is the reference"
    valid = sw.Filter("valid", sw.col("temp") > 0)
    edges = [source >> valid, source.error >> sw.Collect("refused")]
    if source.time is None:
        return sw.Graph("job", *edges, valid >> sw.Collect("out"))
    folds = {"sum": sw.sum("temp"), "first": sw.first("id"), "last": sw.last("id"), "n": sw.count()}
    key = "sensor" if source.file_column is None else ["sensor", "site"]
    stats = sw.Window("stats", folds, sw.Tumbling("20s"), key=key)
    return sw.Graph("job", *edges, valid >> stats >> sw.Collect("out"), stats.late >> sw.Collect("late"))


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("seed", range(examples(20)))
def test_a_job_has_the_same_results_and_late_and_refused_items_on_columns(tmp_path, small, seed):
    small(dice := random.Random(seed))
    source = random_input(dice, tmp_path)
    rows, columns = (job(source(), on_columns=each).run_to_end() for each in (False, True))
    assert [run.status().nodes[0].on_columns for run in (rows, columns)] == [False, True]
    assert sorted(columns["out"].items, key=repr) == sorted(rows["out"].items, key=repr)
    # Within a batch, the source refuses its items before the engine refuses those without a time.
    assert sorted(refused(columns["refused"].items), key=repr) == sorted(refused(rows["refused"].items), key=repr)
    if source().time is not None:
        assert columns["late"].items == rows["late"].items


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("seed", range(examples(20)))
def test_items_keep_their_order_through_checkpoints_of_columns_and_of_rows(tmp_path, small, seed):
    small(dice := random.Random(seed + 1000))
    source = random_input(dice, tmp_path)
    whole = opened(source(), on_columns=False)
    expected, items, failures, state = whole.to_end(), [], [], None
    for is_on_columns in cycle([True, False, True]):
        drive = opened(source(), on_columns=is_on_columns, state=state)
        taken = [*zip(range(dice.randint(1, 6)), batches_of(drive, dice.choice([1, 30, 200])), strict=False)]
        items += [item for _, batch in taken for item in batch]
        failures += drive.failures
        if not taken:
            break
        state = codec.decode(codec.encode(drive.node.snapshot()))
        drive.node.closed()
    assert (items, refused(failures)) == (expected, refused(whole.failures))


@pytest.mark.parametrize("suffix", [".parquet", ".arrow"])
def test_odd_types_stay_columns_and_any_of_their_rows_are_right(tmp_path, suffix):
    path = write(tmp_path / f"a{suffix}", pa.table(GOOD))
    source = (Parquet if suffix == ".parquet" else Arrow)("in", path)
    rows = opened(source, on_columns=False).to_end()
    [batch] = batches_of(opened(source, on_columns=True))
    assert (batch.tolist(), batch[::2].tolist(), batch[1]) == (rows, rows[::2], rows[1])


@pytest.mark.parametrize("name", BAD)
def test_only_the_block_with_a_value_that_python_cannot_hold_becomes_rows(tmp_path, monkeypatch, name):
    monkeypatch.setattr(blocks, "BLOCK_ROWS", 10)
    path = write(tmp_path / "a.parquet", pa.table({"odd": BAD[name].take([0] * 15 + [1] + [0] * 14)}))
    rows, columns = (opened(Parquet("in", path), on_columns=each) for each in (False, True))
    batches = list(batches_of(columns))
    assert [item for batch in batches for item in batch] == rows.to_end()
    assert refused(columns.failures) == refused(rows.failures) != []
    assert columns.node._columns_problem == "'odd' has a value that Python may not be able to hold"
    assert isinstance(batches[-1], Columns) or name == "no UTF-8"  # its dictionary has the bad text throughout


@pytest.mark.parametrize(
    ("column", "options", "problem"),
    [
        (pa.array(pd.period_range("2026-01", periods=2, freq="M").array), {}, "'odd' has periods"),
        (pa.array([0, 0], pa.timestamp("ms", "Mars/Olympus")), {}, "'odd' has a value that"),
        (pa.StructArray.from_arrays([[1], [2]], ["a", "a"]), {}, "'odd' has the type struct"),
        (pa.array([1], pa.timestamp("ns")), {"use_deprecated_int96_timestamps": True}, "'odd' has INT96 times"),
    ],
)
def test_columns_that_only_rows_can_read_are_named(tmp_path, column, options, problem):
    path = write(tmp_path / "a.parquet", pa.table({"odd": column}), **options)
    rows, columns = (opened(Parquet("in", path), on_columns=each) for each in (False, True))
    assert (columns.to_end(), refused(columns.failures)) == (rows.to_end(), refused(rows.failures))
    assert columns.node._columns_problem.startswith(problem)


def test_the_columns_of_paths_indexes_and_other_files_have_the_values_of_the_rows(tmp_path):
    frame = pd.DataFrame({"n": range(600), "unused": 1.0}, index=pd.RangeIndex(1800, 0, -3, name="back"))
    write(tmp_path / "year=2024" / "a.parquet", pa.Table.from_pandas(frame))
    write(tmp_path / "year=2025" / "b.parquet", pa.Table.from_pandas(frame.assign(new="x")))
    source = Parquet("in", tmp_path, columns=["back", "year", "new", "n"], file_column="file")
    batches = list(batches_of(opened(source, on_columns=True), 170))
    assert [item for batch in batches for item in batch] == opened(source, on_columns=False).to_end()
    for some in (batch[3::7] for batch in batches):
        for name in ("back", "year", "new", "n", "file"):
            assert some.vector(name).tolist() == [row[name] for row in some]


def readings(seconds):
    return pa.table({"at": pa.array(seconds, pa.timestamp("ms", "UTC")), "sensor": ["a"] * len(seconds)})


@pytest.mark.parametrize("is_int96", [False, True])
def test_blocks_grow_to_their_full_size_unless_rows_are_large(tmp_path, is_int96):
    def largest(table):
        path = write(tmp_path / "a.parquet", table, use_deprecated_int96_timestamps=is_int96)
        return max(batch.block.length for batch in batches_of(opened(Parquet("in", path), on_columns=True)))

    assert largest(table := readings(range(40_000))) == 4 * BLOCK_ROWS
    assert largest(table[:12_000].append_column("blob", pa.repeat(bytes(2000), 12_000))) < 2200


@pytest.mark.parametrize(
    ("number", "rows", "do_overlap", "problem"),
    [
        (40, 500, False, None),
        (5, 1500, True, None),
        (33, 500, True, "more than 32 files overlap in time"),
        (3, 50, False, "its files or their batches have fewer than 500 rows"),
    ],
)
def test_a_folder_is_merged_by_time_on_columns_or_says_why_not(tmp_path, number, rows, do_overlap, problem):
    every = range(number * rows)
    for n in range(number):
        write(tmp_path / f"{99 - n}.parquet", readings(every[n::number] if do_overlap else every[n * rows :][:rows]))
    drive = opened(Parquet("in", tmp_path, time="at"), on_columns=True)
    batches = list(batches_of(drive))
    assert drive.node._columns_problem == problem
    assert problem or {type(batch) for batch in batches} == {Columns}
    assert [round(row["at"].timestamp() * 1000) for batch in batches for row in batch] == list(every)


def test_a_file_that_gets_a_decoder_of_its_own_in_the_middle_repeats_no_row(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "_DECODER_BUDGET", 1)
    for n in range(2):
        write(tmp_path / f"{n}.parquet", readings(range(n * 6000, n * 6000 + 6000)))
    batches = batches_of(opened(Parquet("in", tmp_path, time="at"), on_columns=True))
    assert [at // 1000 for batch in batches for at in batch.vector("at").values] == list(range(12_000))


def test_files_that_overlap_and_differ_in_a_type_are_filtered_as_rows(tmp_path):
    write(tmp_path / "a.parquet", pa.table({"at": range(0, 1200, 2), "n": [1] * 600}))
    write(tmp_path / "b.parquet", pa.table({"at": range(1, 1200, 2), "n": [1.5] * 600}))
    run = sw.Graph("g", Parquet("in", tmp_path, time="at") >> sw.Filter("f", sw.col("n") > 1) >> sw.Collect("out"))
    ended = run.run_to_end()
    assert [row["at"] for row in ended["out"].items] == list(range(1, 1200, 2))
    assert "'n' has different types in files that overlap in time" in ended.status().nodes[1].columns_note


@pytest.mark.parametrize(("number", "rows"), [(5, 600), (2, 11_000)])
def test_files_that_overlap_go_on_as_rows_if_a_step_needs_most_of_them(tmp_path, number, rows):
    for n in range(number):
        write(tmp_path / f"{n}.parquet", pa.table({"at": range(n, number * rows, number)}))
    steps = (
        Parquet("in", tmp_path, time="at") >> sw.Filter("f", sw.col("at") >= 0) >> sw.Map("m", lambda row: row["at"])
    )
    run = sw.Graph("g", steps >> sw.Collect("out")).run_to_end()
    assert run["out"].items == list(range(number * rows))
    assert "many of their items are needed as rows" in run.status().nodes[0].columns_note


def test_types_are_a_reason_for_rows(tmp_path):
    @dataclass
    class Reading:
        sensor: str

    source = Parquet("in", write(tmp_path / "a.parquet", readings([1])), types=Reading)
    run = sw.Graph("g", source >> sw.Filter("f", sw.col("sensor") == "a") >> sw.Collect("out")).run_to_end()
    assert run["out"].items == [Reading("a")]
    assert "types=" in run.status().nodes[0].columns_note
