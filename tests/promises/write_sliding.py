"""Writes `stored/VERSION/sliding.db.xz`: open sliding windows, of one loop and of workers.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_sliding VERSION`.
"""

from __future__ import annotations

import asyncio
import lzma
import sqlite3
import sys
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import streamweave_lab as sw
from tests.promises.stored import STORED
from tests.promises.write_pieces import PLACES, Numbers

TAKEN = 50


class Seconds(Numbers):
    """Each number is its own event time."""

    time = staticmethod(float)


def row_of(n):
    return {"k": n % 3, "x": n % 7}


def graph_of(name, until, *, ends):
    seconds = Seconds("seconds")
    seconds.until, seconds.ends = until, ends
    how = {"n": sw.count(), "mean": sw.mean("x"), "most": sw.max("x"), "kinds": sw.count_distinct("x")}
    recent = sw.Window("recent", how, sw.Sliding(seconds=22, every=4), key="k", allowed_lateness=5)
    return sw.Graph(name, seconds >> sw.Map("rows", row_of) >> recent >> sw.Collect("all"))


async def write(store):
    for name, place in PLACES.items():
        run = graph_of(name, TAKEN, ends=False).start(store=store, **place)
        await run.started()
        while run.status().node("recent").items_in["in"] < TAKEN:  # noqa: ASYNC110 - a count has no event
            await asyncio.sleep(0.1)
        await run.suspend()


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        asyncio.run(write(store := sw.SqliteStore(file := Path(folder, "state.db"), keep=2)))
        store.close()
        with closing(sqlite3.connect(file)) as db:
            db.execute("VACUUM INTO ?", (str(file := file.with_name("whole.db")),))
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        (STORED / sys.argv[1] / "sliding.db.xz").write_bytes(lzma.compress(file.read_bytes()))
