"""Writes `stored/VERSION/spaces.tar.xz`: a CSV that has dropped the spaces after delimiters, and one that kept them.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_spaces VERSION`.
"""

import os
import sys
from pathlib import Path

import streamweave_lab as sw
from tests.promises.write_jobs import packing


def add_file(name, station):
    Path("in").mkdir(exist_ok=True)
    Path("in", name).write_text(f"at, station\n1, {station}\n")
    os.utime(Path("in", name), (1e9, 1e9))  # sources compare these times, and the archive keeps whole seconds


def graph_of(name, pick):
    return sw.Graph(name, sw.connectors.CSV("rows", "in") >> sw.Map("pick", pick) >> sw.Collect("all"))


if __name__ == "__main__":
    with packing(sys.argv[1], "spaces"):
        add_file("a.csv", "Mill")
        for name, column in {"dropped": "station", "kept": " station"}.items():
            graph_of(name, sw.col(column)).run_to_end(store="state.db", at_end="suspend", record=False)
