"""Writes `stored/VERSION/newest.db.xz`: the times and deletions of `newest="event_time"`, in nodes and in a table.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_newest VERSION`.
"""

import lzma
import sqlite3
import sys
from contextlib import chdir, closing
from pathlib import Path
from tempfile import TemporaryDirectory

import streamweave_lab as sw
from streamweave_lab.connectors import SQLiteTable
from tests.promises.stored import STORED

LOG = [{"k": n % 31, "at": n * 37 % 101, "op": "u" if n % 3 else "d", "n": n} for n in range(100)]
TAKEN = 60


def run_until(end):
    """Continue in `newest.db` of the working directory, which has both the store and the table."""
    options = {"newest": "event_time", "delete": sw.col("op") == "d"}
    log = sw.Replay("log", LOG[:end], time="at", lag=200)
    best = sw.TopK("best", 99, "n", unique="k", expire_after=500, expire_by="event_time", **options)
    table = SQLiteTable("table", "newest.db", "t", ["k", "n"], key="k", **options)
    graph = sw.Graph("g", log >> sw.Latest("latest", "k", **options), log >> best >> sw.Count("sent"), log >> table)
    with closing(sw.SqliteStore("newest.db")) as store:
        return graph.run_to_end(store=store, resume=True, at_end="suspend")


if __name__ == "__main__":
    with TemporaryDirectory() as folder, chdir(folder):
        run_until(TAKEN)
        with closing(sqlite3.connect("newest.db")) as db:
            db.execute("VACUUM INTO 'whole.db'")
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        (STORED / sys.argv[1] / "newest.db.xz").write_bytes(lzma.compress(Path("whole.db").read_bytes()))
