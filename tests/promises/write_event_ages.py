"""Writes `stored/VERSION/event_ages.db.xz`: keys that expire by event time.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_event_ages VERSION`.
"""

from __future__ import annotations

import lzma
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import streamweave_lab as sw
from tests.promises.stored import STORED

ROWS = [{"key": "a", "at": 0}, {"key": "b", "at": 4}, {"key": "a", "at": 6}, {"key": "b", "at": 7}]


def graph_of(rows):
    source = sw.Replay("rows", rows, time="at")
    options = {"key": "key", "expire_after": 5, "expire_by": "event_time"}
    return sw.Graph(
        "ages",
        source >> sw.Reduce("so_far", {"n": sw.count()}, **options) >> sw.Collect("counts"),
        source >> sw.Window("threes", {"n": sw.count()}, sw.Counting(3), **options) >> sw.Collect("panes"),
    )


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        store = sw.SqliteStore(file := Path(folder, "state.db"))
        graph_of(ROWS[:2]).run_to_end(store=store, at_end="suspend", record=False)
        store.close()
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        (STORED / sys.argv[1] / "event_ages.db.xz").write_bytes(lzma.compress(file.read_bytes()))
