"""Writes `stored/VERSION/aggregates.db.xz`: open sessions that have got two more aggregates at a resume.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_aggregates VERSION`.
"""

from __future__ import annotations

import lzma
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import streamweave_lab as sw
from tests.promises.stored import STORED

ROWS = [{"at": at, "x": x} for at, x in ((0, 9), (16, 8), (17, 3), (8, 4))]
"""The last row joins the session of the first to that of the others."""
BEFORE = {"n": sw.count()}
AFTER = BEFORE | {"opening": sw.first("x"), "high": sw.max(lambda row: row["x"])}


def graph_of(aggregates, rows):
    visits = sw.Window("visits", aggregates, sw.Session("10s"))
    return sw.Graph("added", sw.Replay("rows", rows, time="at", lag=60) >> visits >> sw.Collect("out"))


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        store = sw.SqliteStore(file := Path(folder, "state.db"))
        for aggregates, count in ((BEFORE, 2), (AFTER, 3)):
            graph_of(aggregates, ROWS[:count]).run_to_end(store=store, resume=True, at_end="suspend", record=False)
        store.close()
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        (STORED / sys.argv[1] / "aggregates.db.xz").write_bytes(lzma.compress(file.read_bytes()))
