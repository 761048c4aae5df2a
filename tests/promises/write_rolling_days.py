"""Writes `stored/VERSION/rolling_days.tar.xz`: a suspended Rolling with closed="left", min_rows= and zone=.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_rolling_days VERSION`.
"""

import sys

import streamweave_lab as sw
from tests.promises.write_jobs import as_earlier_host, packing

ROWS = [{"day": f"2024-10-{20 + n // 2}", "x": n % 7 or None} for n in range(24)]
STORED = 15


def graph_of(rows):
    columns = {"sum": sw.sum("x"), "kinds": sw.count_distinct("x")}
    recent = sw.Rolling("recent", columns, over="3d", closed="left", min_rows=3, zone="Europe/Berlin")
    return sw.Graph("days", sw.Replay("rows", rows, time="day", zone="Europe/Berlin") >> recent >> sw.Collect("out"))


if __name__ == "__main__":
    with as_earlier_host(), packing(sys.argv[1], "rolling_days"):
        graph_of(ROWS[:STORED]).run_to_end(store="state.db", at_end="suspend")
