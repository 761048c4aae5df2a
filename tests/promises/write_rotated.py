"""Writes `stored/VERSION/rotated.tar.xz`: suspended runs with a Call, a Rolling and rotated files.

One run was on one loop, and one on shards.
Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_rotated VERSION`.
"""

import asyncio
import os
import sys
from contextlib import chdir, closing
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.promises.write_jobs import as_earlier_host, packing
from tests.promises.write_savepoint_of_workers import add, until_seen

STORED_ROWS, ALL_ROWS = 31, 60
KEYS, OVER = 5, 3
PLACES = {"loop": {}, "shards": {"workers": 1, "shards": 3}}


def looked_up(line):
    return {"n": int(line), "k": int(line) % KEYS}


def graph_of():
    rows = sw.Rolling("recent", {"total": sw.sum("n")}, over=OVER, key="k")
    return sw.Graph(
        "rotated",
        c.Lines("numbers", "numbers.txt", follow=True) >> sw.Call("ask", looked_up, attempts=2, rate=1000) >> rows,
        rows >> c.JSONLinesFile("jsonl", "out/rows.jsonl", max_bytes=200),
        rows >> c.CSVFile("csv", "out/rows.csv", max_rows=4, mode="replace"),
        rows >> c.ParquetFile("parquet", "out/rows.parquet", max_rows=4, mode="append"),
        rows >> sw.Count("seen"),
    )


async def run_until(place, count, end):
    """Start or resume in the working directory, and call the verb `end` when the sinks have `count` rows."""
    with closing(sw.SqliteStore("state.db", keep=1)) as store:
        run = graph_of().start(store=store, resume=True, record=False, **PLACES[place])
        if PLACES[place]:
            await run.started()
        await until_seen(run, count)
        await getattr(run, end)()
        await run.done()
    return run


if __name__ == "__main__":
    with as_earlier_host() as environment, packing(sys.argv[1], "rotated"):
        os.environ.update(environment)
        for place in PLACES:
            Path("..", place).mkdir()
            with chdir(Path("..", place)):
                Path("out").mkdir()
                add(range(STORED_ROWS))
                asyncio.run(run_until(place, STORED_ROWS, "suspend"))
