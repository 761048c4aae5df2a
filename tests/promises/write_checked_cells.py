"""Writes `stored/VERSION/checked_cells.tar.xz`: a suspended count by postal code, behind an Expect on a CSV file.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_checked_cells VERSION`.
"""

import sys
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab.connectors import CSV
from tests.promises.write_jobs import as_earlier_host, packing


def add_day(name):
    Path("in").mkdir(exist_ok=True)
    Path("in", name).write_text("zip;price\n01067;10,50\n80331;1.250\n")


def counted(**options):
    """Return the counts by postal code, and how many items have broken a rule."""
    checks = sw.Expect("checks", zip=sw.col("zip") > 999, price=sw.col("price") > 2)
    counts = sw.Reduce("counts", {"orders": sw.count()}, key="zip")
    graph = sw.Graph("shop", CSV("orders", "in") >> checks >> counts >> sw.Collect("out"))
    run = graph.run_to_end(store="state.db", at_end="suspend", **options)
    broken = sum(rule.broken for rule in run.status().node("checks").rules)
    return {row["zip"]: row["orders"] for row in run["out"].items}, broken


if __name__ == "__main__":
    with as_earlier_host(), packing(sys.argv[1], "checked_cells"):
        add_day("1.csv")
        counted()
