"""Write rows with the columns t and id into files of every format, and make the sources that read them."""

import gzip
import json
from dataclasses import dataclass
from typing import Any

import openpyxl
import pyarrow as pa
from pyarrow import feather, parquet

from streamweave_lab.connectors import CSV, XLSX, Arrow, JSONArray, JSONLines, Logfmt, Parquet

SCHEMA = pa.schema({"t": pa.int64(), "id": pa.int64()})


def json_lines(rows):
    return "".join(json.dumps(row) + "\n" for row in rows)


def workbook(path, rows):
    book = openpyxl.Workbook()
    for row in [list(SCHEMA.names), *([row["t"], row["id"]] for row in rows)]:
        book.active.append(row)
    book.save(path)


@dataclass
class Format:
    source: Any
    suffix: str
    write: Any

    def put(self, folder, name, rows):
        """Write a file under another name first, as a careful program does."""
        path = folder / f"{name}{self.suffix}"
        path.parent.mkdir(parents=True, exist_ok=True)
        self.write(hidden := path.with_name(f".{path.name}"), rows)
        return hidden.rename(path)


def packed(path, rows):
    path.write_bytes(gzip.compress(json_lines(rows).encode()))


def as_lines(line, header=""):
    return lambda path, rows: path.write_text(header + "".join(line.format(**row) for row in rows))


def table(rows):
    return pa.Table.from_pylist(rows, SCHEMA)


FORMATS = {
    "jsonl": Format(JSONLines, ".jsonl", lambda path, rows: path.write_text(json_lines(rows))),
    "gzip": Format(JSONLines, ".jsonl.gz", packed),
    "csv": Format(CSV, ".csv", as_lines("{t},{id}\n", "t,id\n")),
    "logfmt": Format(Logfmt, ".log", as_lines("t={t} id={id}\n")),
    "json": Format(JSONArray, ".json", lambda path, rows: path.write_text(json.dumps(rows))),
    "parquet": Format(Parquet, ".parquet", lambda path, rows: parquet.write_table(table(rows), path, 50)),
    "arrow": Format(Arrow, ".arrow", lambda path, rows: feather.write_feather(table(rows), path, chunksize=50)),
    "xlsx": Format(XLSX, ".xlsx", workbook),
}


def time_of(row):
    return float(row["t"])


def ids(rows):
    return [int(row["id"]) for row in rows]
