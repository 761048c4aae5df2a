"""Parquet, Arrow, XLSX and JSONArray read any place, and resume exactly."""

import gzip
import io
import json
import os
import threading
import tracemalloc
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal

import fsspec
import openpyxl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from hypothesis import given
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.connectors.files import places
from streamweave_lab.connectors.files.read import json_array
from streamweave_lab.connectors.files.read.columnar.sources import Arrow, Parquet
from streamweave_lab.connectors.files.read.json_array import JSONArray
from streamweave_lab.connectors.files.read.xlsx import XLSX
from streamweave_lab.engine.questions.settings import settings_of
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.testing import check_source
from tests.connectors.packed_and_served import serving, zipped

ROWS = [{"n": n, "city": f"Köln {n}"} for n in range(10)]


@dataclass
class Row:
    n: int
    city: str


def as_parquet(rows):
    table = pa.Table.from_pylist(rows) if isinstance(rows, list) else rows
    pq.write_table(table, file := io.BytesIO(), row_group_size=3)
    return file.getvalue()


def as_arrow(rows, new=pa.ipc.new_file):
    table = pa.Table.from_pylist(rows)
    with new(file := io.BytesIO(), table.schema) as writer:
        writer.write_table(table, max_chunksize=3)
    return file.getvalue()


def workbook(**sheets):
    book = openpyxl.Workbook(write_only=True)
    for title, rows in sheets.items():
        sheet = book.create_sheet(title)
        for row in rows:
            sheet.append(row)
    book.save(file := io.BytesIO())
    return file.getvalue()


FORMATS = {
    "parquet": (Parquet, as_parquet),
    "arrow": (Arrow, as_arrow),
    "stream": (Arrow, lambda rows: as_arrow(rows, pa.ipc.new_stream)),
    "xlsx": (XLSX, lambda rows: workbook(data=[list(rows[0]), *(list(row.values()) for row in rows)])),
    "json": (JSONArray, lambda rows: json.dumps(rows).encode()),
}
each_format = pytest.mark.parametrize(("kind", "write"), FORMATS.values(), ids=FORMATS)


@pytest.fixture(scope="module")
def read(polled, tmp_path_factory):
    path = tmp_path_factory.mktemp("records") / "file"

    def read(kind, data, **options):
        path.write_bytes(data)
        drive = polled(kind("rows", path, **options))
        return drive.to_end(), drive.failures

    return read


def run_of(source, **options):
    return sw.Graph("g", source >> sw.Collect("got")).run_to_end(**options)


@pytest.mark.one_case_in(4)
@each_format
def test_a_folder_in_mixed_compressions_is_resumed_from_every_position(tmp_path, kind, write):
    (tmp_path / "a").write_bytes(write(ROWS[:7]))
    (tmp_path / "b").write_bytes(gzip.compress(write(ROWS[7:9])))
    (tmp_path / "c").write_bytes(zipped(write(ROWS[9:])))
    (tmp_path / "_SUCCESS").touch()
    assert check_source(lambda: kind("rows", tmp_path), longest_poll=120) == ROWS
    run = run_of(kind("rows", tmp_path / "*", time=lambda row: row["n"]), shards=3)
    assert sorted(run["got"].items, key=lambda row: row["n"]) == ROWS


@each_format
def test_a_live_run_reads_a_signed_address_and_does_not_show_the_signature(kind, write):
    with serving({"/a?sig=hunter22": write(ROWS)}) as host:
        source = kind("rows", f"http://{host}/a?sig=hunter22", storage_options={"headers": {"A": "hunter22"}})
        run = run_of(source, deterministic=False)
    assert list(run["got"].items) == ROWS
    arguments = settings_of(run.graph["rows"], (), run.execution.secrets, redacts=False).arguments
    assert host in arguments["path"]
    assert "hunter22" not in repr((run.status(), run["rows"].snapshot(), arguments))


@each_format
def test_a_named_pipe_is_read(tmp_path, kind, write):
    os.mkfifo(path := tmp_path / "pipe")
    threading.Thread(target=path.write_bytes, args=(write(ROWS),), daemon=True).start()
    assert list(run_of(kind("rows", path))["got"].items) == ROWS


@each_format
def test_a_resumed_run_reads_only_the_new_files_of_a_remote_folder(tmp_path, kind, write):
    folder, store = f"memory://{tmp_path.name}/", sw.SqliteStore(tmp_path / "state.db")
    for name, rows in [("b", ROWS[:4]), ("a", ROWS[4:])]:
        fsspec.filesystem("memory").pipe(folder + name, write(rows))
        got = []
        graph = sw.Graph("g", kind("rows", folder) >> sw.ForEach("got", lambda row, got=got: got.append(row)))
        graph.run_to_end(store=store, resume=True, at_end="suspend")
        assert got == rows


@each_format
@pytest.mark.parametrize("other", [ROWS[::-1], ROWS[:1]])
def test_a_resume_refuses_another_file(polled, tmp_path, kind, write, other):
    (path := tmp_path / "a").write_bytes(write(ROWS))
    before, after = polled(kind("rows", path)).node, polled(kind("rows", path)).node
    assert before.poll(2) == ROWS[:2]
    before.closed()
    path.write_bytes(write(other))
    after.restore(before.snapshot())
    with pytest.raises(StateError, match="replaced"):
        after.poll(1)


@each_format
def test_a_followed_folder_waits_for_the_rest_of_a_file_and_tells_of_changes(polled, tmp_path, kind, write):
    drive, data = polled(kind("rows", tmp_path, follow=True)), write(ROWS)
    got = drive.now()
    for size in (0, len(data) - 21, len(data), len(data)):
        (tmp_path / "a").write_bytes(data[:size])
        got += drive.now()
    assert got == ROWS
    (tmp_path / "a").write_bytes(write(ROWS[5:]))
    (tmp_path / "b").touch()
    assert drive.now() == ROWS[5:]
    (tmp_path / "b").unlink()
    assert drive.now() + drive.now() == []
    told = [event.removeprefix("source.file_") for event, _, _ in drive.events]
    assert told == ["incomplete", "replaced", "incomplete", "removed"]


@each_format
def test_a_cut_file_is_refused_and_another_format_names_its_reader(read, kind, write):
    with pytest.raises(OSError, match="cut off"):
        read(kind, write(ROWS)[:-21])
    texts = [(connectors.CSV, b"a,b\n1,2\n"), (connectors.JSONLines, b'{"a": [1]}\n{"a": [2]}\n')]
    for other, data in [*texts, *((other, make(ROWS)) for other, make in FORMATS.values() if other is not kind)]:
        with pytest.raises(ValueError, match=f"connectors.{other.__name__}"):
            read(kind, data)


@each_format
def test_a_record_that_does_not_fit_the_types_leaves_by_error(read, kind, write):
    items, [failure] = read(kind, write([*ROWS, {"n": None, "city": "x"}]), types=Row)
    assert items == [Row(**row) for row in ROWS]
    assert (" 12: " if kind is XLSX else " 11: ") in str(failure.error)


@pytest.mark.parametrize(
    ("kind", "option", "value"),
    [(Parquet, "columns", "a"), (Arrow, "follow", True), (XLSX, "skip_rows", -1), (JSONArray, "encoding", "x")],
)
def test_a_bad_argument_is_named(read, kind, option, value):
    with pytest.raises(GraphError, match=option):
        read(kind, b"", **{option: value})


def test_a_pattern_without_files_is_refused(polled, tmp_path):
    with pytest.raises(FileNotFoundError, match="no file matches"):
        polled(Parquet("rows", tmp_path / "*.parquet")).to_end()


# --- Parquet and Arrow ---


def test_values_keep_their_types_and_one_that_python_cannot_hold_costs_one_row(read):
    row = {"at": datetime(2024, 1, 2, tzinfo=UTC), "price": Decimal("1.10"), "tags": [{"a": b"x"}], "none": None}
    table = pa.Table.from_pylist([row, row]).append_column("at", pa.array([2**30, 0], pa.date32()))
    items, [failure] = read(Parquet, as_parquet(table))
    assert items == [{**row, "at_2": date(1970, 1, 1)}]
    assert "row 1: the value of 'at_2'" in str(failure.error)


@pytest.mark.parametrize("columns", [None, ["n"], ["city"]])
def test_the_folders_of_a_partitioned_table_are_columns(polled, tmp_path, columns):
    pq.write_to_dataset(pa.Table.from_pylist(ROWS), tmp_path, partition_cols=["city"])
    expected = [{name: row[name] for name in columns or row} for row in ROWS]
    assert polled(Parquet("rows", tmp_path, columns=columns)).to_end() == expected


def test_an_unknown_column_and_damage_are_named(read):
    data = as_parquet(ROWS)
    with pytest.raises(ValueError, match="from n, city"):
        read(Parquet, data, columns=["town"])
    with pytest.raises(OSError, match="file cannot be read"):
        read(Parquet, data[:4] + bytes(50) + data[54:])


# --- XLSX ---


def test_title_rows_margins_and_empty_rows_are_passed_and_dates_stay_dates(read):
    @dataclass
    class Sale:
        day: date
        at: datetime
        price: float
        paid: bool
        code: str

    names, cells = list(Sale.__annotations__), [date(2024, 1, 2), datetime(2024, 1, 2), 1.234, True, "007"]
    data = workbook(notes=[], sales=[[None, "Sales"], [], [None, *names], [None, *cells], [], [None, *cells]])
    for options in ({"sheet": "sales"}, {"sheet": 1, "skip_rows": 2}):
        assert read(XLSX, data, **options) == ([dict(zip(names, cells, strict=True))] * 2, [])
    assert read(XLSX, data, sheet=1, types=Sale) == ([Sale(*cells)] * 2, [])
    for sheet in (None, "Sale", 2):
        with pytest.raises(ValueError, match=r"sheet= .*'sales'"):
            read(XLSX, data, sheet=sheet)


def test_a_cell_outside_the_columns_is_not_dropped(read):
    items, [failure] = read(XLSX, workbook(data=[["a", "b"], *[[1, 2]] * 300, [3], [4, 5, 6]]))
    assert (len(items), items[-1], failure.item) == (301, {"a": 3, "b": None}, [4, 5, 6])


# --- JSON arrays ---

texts = st.text('a"\\\n[]{},: é😀', max_size=5)
values = st.recursive(
    st.none() | st.integers() | st.floats(allow_nan=False) | texts,
    lambda inner: st.lists(inner) | st.dictionaries(texts, inner),
    max_leaves=5,
)


@given(st.lists(values), values, st.integers(1, 50), st.sampled_from(["utf-8", "utf-8-sig", "utf-16"]), st.booleans())
def test_elements_are_the_same_however_the_file_is_cut(read, items, other, piece, encoding, indent):
    document = {"a": other, "data": {"items": items, "z": other}, "z": other}
    data = json.dumps(document, ensure_ascii=False, indent=indent or None).encode(encoding)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(places, "CHUNK_BYTES", piece)
        assert read(JSONArray, data, key="data.items") == (items, [])


def test_a_bad_element_costs_only_itself(read):
    items, failures = read(JSONArray, b'[1, {"a": x, "b": "]"}, "K\xf6ln", 2 3, 4,]')
    assert (items, [each.item for each in failures]) == ([1, 4], ['{"a": x, "b": "]"}', b'"K\xf6ln"', "2 3"])
    assert read(JSONArray, b'["K\xf6ln"]', encoding="cp1252") == (["Köln"], [])


@pytest.mark.parametrize(
    ("data", "key", "words"),
    [
        (b'{"n": 1, "rows": []}', None, "key= one of 'rows'"),
        (b'{"a": {"rows": []}}', "a.row", "key= one of 'a.rows'"),
        (b'{"a.b": 1}', ["a.b"], "not an array"),
        (b"{'a': []}", "a", "double quotes"),
        (b"[1]", "a", "leave it out"),
        (b"[1}, 2]", None, "closes nothing"),
        (b"[1]\n[2]\n", None, "JSONLines"),
        (b'["' + b"a" * 200, None, "more than 100 characters"),
    ],
)
def test_a_document_of_another_shape_is_explained(read, monkeypatch, data, key, words):
    monkeypatch.setattr(json_array, "LONGEST_ELEMENT", 100)
    with pytest.raises(ValueError, match=words):
        read(JSONArray, data, key=key)


def test_memory_stays_flat_for_an_array_on_one_line(polled, tmp_path):
    (path := tmp_path / "a").write_text(json.dumps(dict.fromkeys(["before", "rows"], ["x" * 2000] * 5000)))
    source = polled(JSONArray("rows", path, key="rows")).node
    tracemalloc.start()
    try:
        assert sum(map(len, iter(lambda: source.poll(1000), sw.END))) == 5000
        assert tracemalloc.get_traced_memory()[1] < 4_000_000
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(("taken", "warns"), [(1, True), (20_000, False)])
def test_a_run_that_ends_before_its_pipe_says_that_records_are_lost(tmp_path, taken, warns):
    os.mkfifo(path := tmp_path / "pipe")
    threading.Thread(target=path.write_text, args=(json.dumps([0] * 15_000),), daemon=True).start()
    run = sw.Graph("g", JSONArray("rows", path) >> sw.Take("some", taken) >> sw.Count("got")).run_to_end()
    assert ("source.lines_lost" in {each.event for each in run.status().events}) == warns
