"""Writes the files that the stored job reads, and reads what it has written, without the package's own readers."""

from __future__ import annotations

import csv
import gzip
import json
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import openpyxl
import psycopg
import pyarrow as pa
from psycopg.rows import dict_row
from pyarrow import parquet
from pydantic_core import to_jsonable_python

import streamweave_lab as sw
from tests.promises.job import FILES, ROWS_IN_A_FILE, job
from tests.promises.stored_graphs import Reading, reading


def write_inputs() -> None:
    """Write a folder of files for each format, and make the folders of the file sinks."""
    for number in range(FILES):
        _write_formats("abcdefgh"[number], [reading(number * ROWS_IN_A_FILE + n) for n in range(ROWS_IN_A_FILE)])
    for kind in ("jsonl", "csv", "parquet", "arrow"):
        Path("out", kind).mkdir(parents=True)
        Path("out", f"{kind}-split").mkdir()


def _write_formats(stem: str, rows: list[Reading]) -> None:
    def file(suffix: str) -> Path:
        Path("in", suffix).mkdir(parents=True, exist_ok=True)
        return Path("in", suffix, f"{stem}.{suffix}")

    def lines(line: str) -> str:
        return "".join(line.format(*each) + "\n" for each in rows)

    file("txt").write_bytes(lines("{} é{} {}").encode("utf-16"))
    file("csv").write_text("time,who,value\n" + lines('{0},"{1}\n{1}",{2}'))
    european = "time;who;value\r\n" + lines("{:.0f},5;é{};{}\r")
    file("csv.gz").write_bytes(gzip.compress(european.encode("cp1252"), mtime=0))
    file("jsonl").write_text(lines('{{"time": {}, "who": "{}", "value": {}}}'))
    file("logfmt").write_text(lines("time={} who={} value={}"))
    file("syslog").write_text(lines("Mar  5 13:00:00 web {1}[{2}]: at {0}"))
    file("access").write_text(lines('192.0.2.1 - {1} [05/Mar/2025:13:00:00 +0000] "GET /{0} HTTP/1.1" 200 {2}'))
    table = pa.Table.from_pylist([each._asdict() for each in rows])
    file("json").write_text(json.dumps(table.to_pylist()))
    parquet.write_table(table, file("parquet"), row_group_size=4)
    with pa.ipc.new_file(file("arrow"), table.schema) as writer:
        writer.write_table(table, max_chunksize=4)
    book = openpyxl.Workbook()
    for each in (Reading._fields, *rows):
        book.active.append(tuple(each))
    book.save(file("xlsx"))


def outputs(run: Any, url: str) -> dict[str, list[Any]]:
    """Return what each sink holds, as JSON holds it. The rows of a file sink are in the order of its files."""
    return {node.name: to_jsonable_python(_held(run, node, url)) for node in job(url) if isinstance(node, sw.Sink)}


def _held(run: Any, node: Any, url: str) -> list[Any]:
    if isinstance(node, sw.Collect):
        return list(run[node.name].items)
    if isinstance(node, sw.Latest):
        return sorted(run[node.name].items.items())
    if isinstance(node, sw.Count):
        return [run[node.name].count]
    if isinstance(node, sw.ForEach):  # it promises at least one call
        return sorted({*Path("calls.txt").read_text().split()})
    if isinstance(node, sw.connectors.PostgresTable):
        with psycopg.connect(url, row_factory=dict_row) as db:
            db.execute("SET TIME ZONE 'UTC'")
            return db.execute(f"SELECT * FROM {node.table} ORDER BY id").fetchall()
    if isinstance(node, sw.connectors.SQLiteTable):
        with closing(sqlite3.connect(node.path)) as db:
            db.row_factory = sqlite3.Row
            return [*map(dict, db.execute("SELECT * FROM rows ORDER BY id"))]
    return [row for file in sorted(Path("out", node.name).glob("[!.]*")) for row in _rows_in(file)]


def _rows_in(file: Path) -> list[Any]:
    if file.suffix == ".parquet":
        return parquet.read_table(file).to_pylist()
    if file.suffix == ".arrow":
        return pa.ipc.open_file(file.read_bytes()).read_all().to_pylist()
    with (gzip.open if file.suffix == ".gz" else open)(file, "rt", encoding="utf-8", newline="") as text:
        return [*map(json.loads, text)] if file.suffix == ".jsonl" else [*csv.DictReader(text)]
