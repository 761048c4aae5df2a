"""Writes `stored/VERSION/savepoint.tar.xz`: a savepoint in a folder, and sinks that have written more since.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_savepoint VERSION`.
"""

from __future__ import annotations

import asyncio
import sys

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.testing.loop import run_virtual
from tests.promises.write_jobs import packing

SAVED, SUSPENDED, ALL = 10, 20, 30
"""How many rows there are at the savepoint, at the end of the stored run, and altogether."""


def graph_of(writer):
    rows = sw.Map("rows", lambda n: {"n": n, "writer": writer})
    return sw.Graph(
        "saved",
        sw.Replay("numbers", range(ALL), time=float, speed=1) >> rows,
        rows >> c.JSONLinesFile("jsonl", "rows.jsonl"),
        rows >> c.CSVFile("csv", "rows.csv"),
        rows >> c.SQLiteTable("sqlite", "rows.db", "rows"),
    )


async def leave():
    run = graph_of("earlier").start(store=sw.FolderStore("state", keep=1))
    await asyncio.sleep(SAVED - 0.5)
    await run.savepoint("before")
    await asyncio.sleep(SUSPENDED - SAVED)
    await run.suspend()


if __name__ == "__main__":
    with packing(sys.argv[1], "savepoint"):
        run_virtual(leave())
