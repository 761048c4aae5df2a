"""Writes `stored/VERSION/savepoint_of_workers.tar.xz`: a savepoint of shards, whose sinks have written more since.

Run it with the code of that version, as `write_stored` says.
"""

from __future__ import annotations

import asyncio
import os
import sys
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.promises.write_jobs import as_earlier_host, packing

SAVED, ALL = 10, 20
"""How many rows there are at the savepoint, and altogether."""


def graph_of(writer):
    rows = sw.Map("rows", lambda line: {"n": int(line), "writer": writer})
    return sw.Graph(
        "saved",
        c.Lines("numbers", "numbers.txt", follow=True) >> sw.Deduplicate("spread", str, float("inf")) >> rows,
        rows >> c.JSONLinesFile("jsonl", "rows.jsonl"),
        rows >> c.CSVFile("csv", "rows.csv", max_rows=3),
        rows >> c.SQLiteTable("sqlite", "rows.db", "rows"),
        rows >> sw.Count("seen"),
    )


def add(numbers):
    with Path("numbers.txt").open("a") as file:
        file.writelines(f"{n}\n" for n in numbers)


async def until_seen(run, count):
    while not run.settled and run["seen"].count < count:  # noqa: ASYNC110 - other processes count
        await asyncio.sleep(0.05)


async def leave():
    add(())
    store = sw.SqliteStore("state.db", keep=1)
    run = graph_of("earlier").start(workers=1, shards=2, store=store, record=False)
    await run.started()
    for first, end in ((0, SAVED), (SAVED, ALL)):
        add(range(first, end))
        await until_seen(run, end)
        await (run.suspend() if first else run.savepoint("before"))
    store.close()


if __name__ == "__main__":
    with as_earlier_host() as environment, packing(sys.argv[1], "savepoint_of_workers"):
        os.environ.update(environment)
        asyncio.run(leave())
