"""Each sink against each event between two runs, in each place. `TABLE` states how each cell ends."""

import shutil
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from operator import itemgetter

import duckdb
import psycopg
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.cluster import dask
from tests.connectors.lakes.outputs import DeltaOutput, IcebergOutput, Objects
from tests.slips.operating import WorkerInThisProcess
from tests.systems.servers.seaweed import s3

__all__ = ["s3"]

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")

TABLE = """
                             first  kill   drop     clear    edit     field    type     back   forgot
jsonl single         memory  exact  exact  counted  counted  exact    exact    exact    -      -
jsonl single         store   exact  exact  counted  counted  refused  exact    exact    exact  kept
jsonl single         shards  exact  exact  counted  counted  refused  exact    exact    exact  kept
jsonl rolling        memory  exact  exact  counted  counted  exact    exact    exact    -      -
jsonl rolling        store   exact  exact  counted  counted  refused  exact    exact    exact  kept
jsonl rolling        shards  exact  exact  counted  counted  refused  exact    exact    exact  kept
jsonl partitioned    memory  exact  exact  counted  warned   exact    exact    exact    -      -
jsonl partitioned    store   exact  exact  counted  warned   refused  exact    exact    exact  kept
jsonl partitioned    shards  exact  exact  counted  exact    refused  exact    exact    exact  kept
csv single           memory  exact  exact  counted  counted  exact    refused  exact    -      -
csv single           store   exact  exact  counted  counted  refused  refused  exact    exact  kept
csv single           shards  exact  exact  counted  exact    refused  refused  exact    exact  kept
csv rolling          memory  exact  exact  counted  warned   exact    refused  exact    -      -
csv rolling          store   exact  exact  counted  warned   refused  refused  exact    exact  kept
csv rolling          shards  exact  exact  counted  warned   refused  refused  exact    exact  kept
csv partitioned      memory  exact  exact  counted  warned   exact    refused  exact    -      -
csv partitioned      store   exact  exact  counted  warned   refused  refused  exact    exact  kept
csv partitioned      shards  exact  exact  counted  exact    refused  refused  exact    exact  kept
parquet single       memory  exact  exact  counted  counted  exact    refused  refused  -      -
parquet single       store   exact  exact  counted  counted  refused  refused  refused  exact  kept
parquet single       shards  exact  exact  counted  exact    refused  refused  refused  exact  kept
parquet rolling      memory  exact  exact  counted  warned   exact    refused  refused  -      -
parquet rolling      store   exact  exact  counted  warned   refused  refused  refused  exact  kept
parquet rolling      shards  exact  exact  counted  warned   refused  refused  refused  exact  kept
parquet partitioned  memory  exact  exact  counted  warned   exact    refused  refused  -      -
parquet partitioned  store   exact  exact  counted  warned   refused  refused  refused  exact  kept
parquet partitioned  shards  exact  exact  counted  exact    refused  refused  refused  exact  kept
arrow single         memory  exact  exact  counted  counted  exact    refused  refused  -      -
arrow single         store   exact  exact  counted  counted  refused  refused  refused  exact  kept
arrow single         shards  exact  exact  counted  exact    refused  refused  refused  exact  kept
arrow rolling        memory  exact  exact  counted  warned   exact    refused  refused  -      -
arrow rolling        store   exact  exact  counted  warned   refused  refused  refused  exact  kept
arrow rolling        shards  exact  exact  counted  warned   refused  refused  refused  exact  kept
arrow partitioned    memory  exact  exact  counted  warned   exact    refused  refused  -      -
arrow partitioned    store   exact  exact  counted  warned   refused  refused  refused  exact  kept
arrow partitioned    shards  exact  exact  counted  exact    refused  refused  refused  exact  kept
sqlite plain         memory  exact  exact  counted  counted  refused  refused  exact    -      -
sqlite plain         store   exact  exact  counted  counted  refused  refused  exact    exact  kept
sqlite plain         shards  exact  exact  counted  counted  refused  refused  exact    exact  kept
sqlite keyed         memory  exact  exact  counted  counted  exact    refused  exact    -      -
sqlite keyed         store   exact  exact  counted  counted  exact    refused  exact    exact  exact
sqlite keyed         shards  exact  exact  counted  counted  exact    refused  exact    exact  exact
postgres plain       memory  exact  exact  counted  counted  refused  refused  refused  -      -
postgres plain       store   exact  exact  counted  counted  refused  refused  refused  exact  kept
postgres plain       shards  exact  exact  counted  counted  refused  refused  refused  exact  kept
postgres keyed       memory  exact  exact  counted  counted  exact    refused  refused  -      -
postgres keyed       store   exact  exact  counted  counted  exact    refused  refused  exact  exact
postgres keyed       shards  exact  exact  counted  counted  exact    refused  refused  exact  exact
delta plain          memory  exact  exact  exact    exact    counted  refused  refused  -      -
delta plain          store   exact  exact  exact    counted  exact    refused  refused  exact  kept
delta plain          shards  exact  exact  exact    counted  exact    refused  refused  exact  kept
delta keyed          memory  exact  exact  exact    exact    counted  refused  refused  -      -
delta keyed          store   exact  exact  exact    counted  exact    refused  refused  exact  exact
delta keyed          shards  exact  exact  exact    counted  exact    refused  refused  exact  exact
iceberg partitioned  memory  exact  exact  exact    exact    counted  refused  refused  -      -
iceberg partitioned  store   exact  exact  exact    counted  exact    refused  refused  exact  kept
iceberg partitioned  shards  exact  exact  exact    counted  exact    refused  refused  exact  kept
s3-csv single        memory  exact  exact  exact    exact    exact    refused  exact    -      -
s3-csv single        store   exact  exact  exact    counted  refused  refused  exact    exact  kept
s3-csv single        shards  exact  exact  exact    warned   refused  refused  exact    exact  kept
s3-parquet partitioned memory  exact  exact  exact    exact    exact    refused  refused  -      -
s3-parquet partitioned store   exact  exact  exact    warned   refused  refused  refused  exact  kept
s3-parquet partitioned shards  exact  exact  exact    warned   refused  refused  refused  exact  kept
s3-jsonl rolling     memory  exact  exact  exact    exact    exact    exact    exact    -      -
s3-jsonl rolling     store   exact  exact  counted  warned   refused  exact    exact    exact  kept
s3-jsonl rolling     shards  exact  exact  counted  warned   refused  exact    exact    exact  kept
s3-arrow rolling     memory  exact  exact  exact    exact    exact    refused  refused  -      -
s3-arrow rolling     store   exact  exact  counted  warned   refused  refused  refused  exact  kept
s3-arrow rolling     shards  exact  exact  counted  warned   refused  refused  refused  exact  kept
"""
"""A "counted" or "kept" cell is refused first, and ends so with allow_changed=True. "warned" is for finished files that
were taken away as an uploader does. Suspended shards have no finished file yet, so clearing those takes nothing.
Lake tables and object stores have nothing yet of a run that has failed in memory, and a checkpoint has its few last
rows itself."""
OUTCOMES = {"counted": "refused, then counted", "kept": "refused, then exact"}
COLUMNS, *ROWS = (line.split() for line in TABLE.strip().splitlines())
QUICK = ("jsonl single store", "csv rolling memory", "sqlite plain store", "delta plain store")

ITEMS = [{"id": n, "day": "ab"[n % 2], "price": 10 + n} for n in range(12)]


def filled(names, rows):
    return [{name: value for name, value in zip(names, row, strict=True) if value is not None} for row in rows]


class Files:
    KINDS = {"jsonl": c.JSONLinesFile, "csv": c.CSVFile, "parquet": c.ParquetFile, "arrow": c.ArrowFile}  # noqa: RUF012 - never changed

    def __init__(self, suffix, form):
        self.suffix, self.form = suffix, form

    def make(self, folder, *, is_edited=False):
        kind = self.KINDS[self.suffix]
        if (self.form == "partitioned") != is_edited:
            return kind("out", folder / f"rows-{{day}}.{self.suffix}", partition_by="day", mode="replace")
        limit = {"max_bytes": 60} if self.suffix == "jsonl" else {"max_rows": 2}
        return kind("out", folder / f"rows.{self.suffix}", mode="replace", **limit if self.form == "rolling" else {})

    def visible(self, folder):
        return [file for file in folder.glob(f"rows*.{self.suffix}*") if file.stat().st_size]

    def read(self, folder):
        if not (files := [str(file) for file in self.visible(folder)]):
            return []
        with duckdb.connect(config={"threads": 1}) as db:
            if self.suffix == "arrow":
                tables = [pa.ipc.open_file(pa.OSFile(file)).read_all() for file in files]
                rows = db.from_arrow(pa.concat_tables(tables, promote_options="permissive"))
            else:
                rows = db.sql(f"FROM read_{self.suffix.removesuffix('l')}({files}, union_by_name = true)")
            return filled(rows.columns, rows.fetchall())

    def clear(self, folder):
        for file in self.visible(folder):
            file.unlink()

    def drop(self, folder):
        shutil.rmtree(folder)
        folder.mkdir()


class Table:
    def __init__(self, url, form):
        self.url, self.form = url, form

    def make(self, folder, *, is_edited=False):
        options = {"mode": "replace", "key": "id" if (self.form == "keyed") != is_edited else None}
        if self.url:
            return c.PostgresTable("out", self.url, folder.name, **options)
        return c.SQLiteTable("out", folder / "out.db", folder.name, **options)

    def execute(self, statement, folder):
        with closing(psycopg.connect(self.url) if self.url else sqlite3.connect(folder / "out.db")) as db:
            cursor = db.execute(f"{statement} {folder.name}")
            rows = filled([each[0] for each in cursor.description], cursor.fetchall()) if cursor.description else []
            db.commit()
            return rows

    def read(self, folder):
        return self.execute("SELECT * FROM", folder)

    def clear(self, folder):
        self.execute("DELETE FROM", folder)

    def drop(self, folder):
        self.execute("DROP TABLE", folder)


def arguments_for(output):
    """Return by column of the table the event of `check_between_runs`, and its argument."""
    return {
        "first": ("first row fails", {}),
        "kill": ("kill", {}),
        "drop": ("removal", {"remove": output.drop}),
        "clear": ("removal", {"remove": output.clear}),
        "edit": ("edit", {"edit": partial(output.make, is_edited=True)}),
        "field": ("change", {"change": lambda item: item | {"note": "new"}}),
        "type": ("change", {"change": lambda item: item | {"price": item["price"] + 0.5}}),
        "back": ("rollback", {}),
        "forgot": ("forgetting", {}),
    }


def output_of(sink, server=None):
    kind, form = sink.split()
    if kind in ("delta", "iceberg"):
        return {"delta": DeltaOutput, "iceberg": IcebergOutput}[kind](form)
    if kind.startswith("s3-"):
        return Objects(kind.removeprefix("s3-"), form, server)
    return Files(kind, form) if kind in Files.KINDS else Table(server, form)


def case(kind, form, place, *outcomes):
    name = f"{kind} {form} {place}"
    expected = {column: OUTCOMES.get(cell, cell) for column, cell in zip(COLUMNS, outcomes, strict=True) if cell != "-"}
    marks = [pytest.mark.long] * (name not in QUICK) + [pytest.mark.systems] * kind.startswith("s3-")
    return pytest.param(kind, form, place, expected, id=name, marks=marks)


@pytest.mark.parametrize(("kind", "form", "place", "expected"), [case(*row) for row in ROWS])
def test_each_cell_ends_as_the_table_says(request, monkeypatch, tmp_path, kind, form, place, expected):
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    server = {"postgres": "postgres", "s3": "s3"}.get(kind.partition("-")[0])
    output = output_of(f"{kind} {form}", server and request.getfixturevalue(server))
    (folder := tmp_path / "plain").mkdir()
    sw.Graph("plain", sw.Replay("items", ITEMS) >> output.make(folder)).run_to_end()
    assert sorted(output.read(folder), key=itemgetter("id")) == ITEMS  # the check takes such a run for the truth

    def outcome(column):
        event, argument = arguments_for(output)[column]
        try:
            found = sw.testing.check_between_runs(
                output.make, ITEMS, output.read, events=[event], places=[place], **argument
            )
        except AssertionError as error:
            return str(error)
        return found[event, place]

    with ThreadPoolExecutor(len(COLUMNS) if place == "shards" else 1) as threads:  # shards mostly wait
        assert dict(zip(expected, threads.map(outcome, expected), strict=True)) == expected
