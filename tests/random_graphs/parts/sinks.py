"""Sinks, and how to read what they have written."""

import csv
import json
import sqlite3
from collections.abc import Callable, Iterable
from contextlib import closing
from pathlib import Path
from typing import Any

import pyarrow.parquet as pq

import streamweave_lab as sw
from streamweave_lab import connectors
from tests.ledger import To
from tests.random_graphs.model import Item, Row, row_of
from tests.random_graphs.plan import Output, Plan, Stream


def any_sink(plan: Plan, stream: Stream) -> None:
    plan.one_of(collect, collect, collect, sqlite, json_lines, csv_files, parquet_files, server, server)(plan, stream)


def latest(plan: Plan, stream: Stream, key: str | list[str]) -> None:
    """The rows of `stream` are the last of each key."""
    node = sw.Latest(plan.name("latest"), key=key)
    _add(plan, stream, node, lambda run: map(row_of, run[node.name].items.values()))


def collect(plan: Plan, stream: Stream) -> None:
    node = sw.Collect(plan.name("collect"))
    _add(plan, stream, node, lambda run: map(row_of, run[node.name].items))


def sqlite(plan: Plan, stream: Stream) -> None:
    commit = plan.one_of("checkpoint", "batch")
    name = plan.name("to_sqlite", commit)
    path = plan.folder / f"{name}.db"

    def read(_: Any) -> list[Any]:
        with closing(sqlite3.connect(path)) as database:
            return database.execute("SELECT t, k, v FROM results").fetchall()

    columns = {"t": "REAL", "k": "INTEGER", "v": "INTEGER"}
    _add(plan, stream, connectors.SQLiteTable(name, path, "results", columns, commit=commit), read)


def json_lines(plan: Plan, stream: Stream) -> None:
    name = plan.name("to_json")
    node = connectors.JSONLinesFile(name, plan.folder / f"{name}.jsonl")
    _add_files(plan, stream, node, lambda path: map(json.loads, _lines(path)))


def csv_files(plan: Plan, stream: Stream) -> None:
    name, max_rows = plan.name("to_csv"), plan.one_of(None, plan.scale.burst)
    node = connectors.CSVFile(name, plan.folder / f"{name}.csv", columns=list(Row._fields), max_rows=max_rows)
    _add_files(plan, stream, node, lambda path: csv.DictReader(_lines(path)))


def parquet_files(plan: Plan, stream: Stream) -> None:
    name = plan.name("to_parquet")
    node = connectors.ParquetFile(name, plan.folder / f"{name}.parquet", {"t": float, "k": int, "v": int})
    _add_files(plan, stream, node, lambda path: pq.read_table(path).to_pylist())


class _Server:
    """A destination in memory. It refuses some rows, and loses some requests and some answers."""

    def __init__(self) -> None:
        self.stored: dict[tuple[str, int], Row] = {}
        self._calls = 0

    def row(self, item: Item) -> Item:
        return dict(item)

    def write(self, pending: Any) -> sw.Written:
        self._calls += 1
        if self._calls in (3, 8, 21):
            raise ConnectionError("the request is lost")
        refused = {}
        for number, row in pending.since(0):
            if _is_unlucky(row_of(row)):
                refused[number] = ValueError("unlucky")
            else:
                self.stored.setdefault((pending.writer, number), row_of(row))
        if self._calls in (5, 13, 34):
            raise ConnectionError("the answer is lost")
        return sw.Written(refused)

    def close(self) -> None:
        pass


def _is_unlucky(row: Row) -> bool:
    return row.v % 13 == 0


def server(plan: Plan, stream: Stream) -> None:
    destination = _Server()
    node = To(plan.name("to_server"), lambda: destination)
    stored = Stream(stream.ports, [row for row in stream.rows if not _is_unlucky(row)])
    _add(plan, stored, node, lambda _: destination.stored.values())
    refused = Stream([node.error], list(filter(_is_unlucky, stream.rows)))
    collect(plan, plan.mapped(refused, lambda failure: failure.item))


def _add(plan: Plan, stream: Stream, node: Any, read: Callable[[Any], Iterable[Any]]) -> None:
    plan.link(stream, node)
    plan.outputs[node.name] = Output(stream.rows, read)


def _add_files(plan: Plan, stream: Stream, node: Any, items_in: Callable[[Path], Iterable[Item]]) -> None:
    def read(_: Any) -> list[Row]:
        paths = plan.folder.glob(f"{node.name}*")
        return [Row(*map(float, row_of(item))) for path in paths for item in items_in(path)]

    _add(plan, stream, node, read)


def _lines(path: Path) -> list[str]:
    return path.read_text(encoding="utf-8").splitlines()
