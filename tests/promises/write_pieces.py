"""Writes `stored/VERSION/pieces.db.xz`: state in pieces and a savepoint, of one loop and of workers.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_pieces VERSION`.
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

KEYS = 3000
PLACES = {"loop": {}, "workers": {"workers": 1, "shards": 2}}


class Numbers(sw.Source):
    """Waits at `until`, and ends there if `ends`."""

    until, ends = 0, False

    def poll(self, limit):
        numbers = [*range(self.position, min(self.until, self.position + limit))]
        self.position += len(numbers)
        return numbers or (sw.END if self.ends else sw.Wait(0.05))

    def seek(self, position):
        self.position = position


def graph_of(name, until, *, ends):
    numbers = Numbers("numbers")
    numbers.until, numbers.ends = until, ends
    lists = sw.Reduce("lists", lambda seen, n: [*seen, n], initial=[], key=lambda n: n % KEYS)
    return sw.Graph(name, numbers >> lists >> sw.Collect("all"))


async def write(store):
    for name, place in PLACES.items():
        run = graph_of(name, KEYS + 100, ends=False).start(store=store, **place)
        await run.started()
        while len(run["all"].items) < KEYS + 100:  # noqa: ASYNC110 - a list has no event
            await asyncio.sleep(0.1)
        await run.savepoint("before")
        await run.suspend()


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        asyncio.run(write(store := sw.SqliteStore(file := Path(folder, "state.db"), keep=2)))
        store.close()
        with closing(sqlite3.connect(file)) as db:
            db.execute("VACUUM INTO ?", (str(file := file.with_name("whole.db")),))
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        (STORED / sys.argv[1] / "pieces.db.xz").write_bytes(lzma.compress(file.read_bytes()))
