"""One graph with every sink, every file source and keyed state, which an earlier version left half-way.

`write_jobs` runs it with that version's code, `test_jobs` with today's. So this file uses public names only, and the
graph must stay as it is. All paths are relative to the working directory.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab import connectors
from tests.promises.stored_graphs import COUNT, Bookkeeper, InOrder, Reading, largest, reading, value, who

SHARDS = 2
FILES, ROWS_IN_A_FILE = 8, 10
"""Of each folder that is read."""

FOLDERS: dict[str, tuple[str, str, dict[str, Any]]] = {
    "lines": ("Lines", "txt", {}),
    "csv": ("CSV", "csv", {"types": "guess"}),
    "csv-packed": ("CSV", "csv.gz", {"types": "guess"}),
    "json-lines": ("JSONLines", "jsonl", {}),
    "logfmt": ("Logfmt", "logfmt", {}),
    "syslog": ("Syslog", "syslog", {"year": 2025}),
    "access-log": ("AccessLog", "access", {}),
    "json-array": ("JSONArray", "json", {}),
    "parquet": ("Parquet", "parquet", {}),
    "arrow": ("Arrow", "arrow", {}),
    "xlsx": ("XLSX", "xlsx", {}),
    "followed-lines": ("Lines", "txt", {"follow": True}),
    "followed-csv": ("CSV", "csv", {"follow": True}),
    "followed-parquet": ("Parquet", "parquet", {"follow": True}),
}
"""The class, the suffix of the files and the options of each source that reads a folder."""

ENDS = {"loop": ("killed", "suspended"), "workers": ("killed", "killed-before-writing", "suspended")}
STORES = {"loop": ("folder", "sqlite", "postgres"), "workers": ("sqlite", "postgres")}
CASES = [(where, store, end) for where in ENDS for store in STORES[where] for end in ENDS[where]]
TYPICAL = [
    ("loop", "folder", "suspended"),
    ("loop", "sqlite", "killed"),
    ("workers", "postgres", "killed-before-writing"),
    ("workers", "sqlite", "suspended"),
]
"""Each store and each end. Of versions after 769be4a, only these cases are stored."""


def time(each: Reading) -> float:
    return each.time


def digit(each: Reading) -> int:
    return each.value % 10


def add(total: tuple[int, int], each: Reading) -> tuple[int, int]:
    return digit(each), total[1] + each.value


def is_high(each: Reading) -> bool:
    return each.value > 50


def note_call(row: dict[str, Any]) -> None:
    with Path("calls.txt").open("a") as file:
        file.write(f"{row['id']}\n")


class Rows(sw.KeyedStep[int, Reading, Any]):
    """Makes a row with an id of each reading. It has a key, so the rows come from all shards."""

    count = sw.PerKey(0)

    def on_item(self, item: Reading) -> None:
        self.count += 1
        at, price = datetime.fromtimestamp(item.time + 1e9, UTC), Decimal(item.value) / 4
        row = {"id": self.count * 10 + self.key, "digit": self.key, "text": f'é,"{item.who}"\n'}
        self.emit(self.out, {**row, "at": at, "price": price})


def row_sinks(url: str) -> list[Any]:
    """Return the sinks of the rows. Each file sink has a folder of its own."""
    return [
        connectors.JSONLinesFile("jsonl", "out/jsonl/rows.jsonl"),
        connectors.JSONLinesFile("jsonl-split", "out/jsonl-split/rows.jsonl", max_bytes=1500),
        connectors.CSVFile("csv", "out/csv/rows.csv"),
        connectors.CSVFile("csv-split", "out/csv-split/rows.csv.gz", max_rows=17),
        connectors.ParquetFile("parquet", "out/parquet/rows.parquet"),
        connectors.ParquetFile("parquet-split", "out/parquet-split/rows.parquet", max_rows=17),
        connectors.ArrowFile("arrow", "out/arrow/rows.arrow", mode="replace"),
        connectors.ArrowFile("arrow-split", "out/arrow-split/rows.arrow", max_rows=17, mode="append"),
        connectors.SQLiteTable("sqlite", "out/sqlite.db", "rows"),
        connectors.SQLiteTable("sqlite-by-batch", "out/sqlite-by-batch.db", "rows", commit="batch", mode="replace"),
        connectors.SQLiteTable("sqlite-with-key", "out/sqlite-with-key.db", "rows", key="id"),
        connectors.PostgresTable("postgres", url, "rows"),
        connectors.PostgresTable("postgres-replaced", url, "replaced", mode="replace"),
        connectors.PostgresTable("postgres-with-key", url, "with_key", key="id"),
        sw.Collect("collect"),
        sw.Latest("latest", key=lambda row: row["id"]),
        sw.Count("count"),
        sw.ForEach("for-each", note_call),
    ]


def job(url: str, adapt: Callable[[Any], Any] = lambda kind: kind) -> sw.Graph:
    """Return the graph. `adapt` may replace the classes of the sources and of `Rows`, to hold the run half-way."""
    readings = adapt(sw.Replay)("readings", [*map(reading, range(COUNT))], time=time, lag=5.0)
    rows = adapt(Rows)("rows", key=digit)
    lines = [readings >> rows, *(rows >> sink for sink in row_sinks(url))]
    stateful = (
        sw.Reduce("reduce", add, initial=(0, 0), key=digit),
        sw.Window("tumbling", sw.mean(value), sw.Tumbling(seconds=30), key=digit),
        sw.Window("sliding", largest, sw.Sliding(seconds=60, every=20), key=who),
        sw.Window("session", sw.max(value), sw.Session(gap=12), key=digit),
        sw.Window("counting", sw.min(value), sw.Counting(7), key=digit),
        sw.Deduplicate("deduplicate", value, within=1000.0),
        sw.TopK("top", 2, value, key=digit),
        sw.Batches("batches", 7, key=digit),
        InOrder("timers", key=digit),
        Bookkeeper("own-state"),
    )
    lines += [readings >> node >> sw.Collect(f"of-{node.name}") for node in stateful]
    sides, join = sw.Route("sides", high=is_high), sw.IntervalJoin("join", who, who, within=(4, 5))
    lines += [readings >> sides, sides["high"] >> join.left, sides.rest >> join.right, join >> sw.Collect("of-join")]
    for name, (kind, suffix, options) in FOLDERS.items():
        source = adapt(getattr(connectors, kind))(f"read-{name}", f"in/{suffix}", **options)
        lines.append(source >> sw.Collect(f"from-{name}"))
    return sw.Graph("job", *lines)


def open_store(kind: str, url: str) -> Any:
    if kind == "postgres":
        return sw.PostgresStore(url, keep=1)
    return sw.SqliteStore("state.db", keep=1) if kind == "sqlite" else sw.FolderStore("state", keep=1)


async def complete(run: Any) -> None:
    """Drain the run when its sources have read everything. It cannot end by itself, because it follows folders."""

    def unread() -> list[str]:
        sources = [node for node in run.status().nodes if node.role == "source"]
        return [
            node.name
            for node in sources
            if ((node.position or 0) < FILES * ROWS_IN_A_FILE if "followed" in node.name else node.state != "ended")
        ]

    try:
        async with asyncio.timeout(120):
            while not run.settled and unread():  # noqa: ASYNC110 - a Status has no event
                await asyncio.sleep(0.1)
    except TimeoutError:
        waiting = unread()
        await run.stop()
        raise AssertionError(f"these sources have not read everything: {waiting}") from None
    if not run.settled:
        await run.drain(120)
    await run.done()
