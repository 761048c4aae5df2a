"""Writes `stored/VERSION/rules.tar.xz`: a suspended strict Expect, 60 of whose items have broken its rule.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_rules VERSION`.
"""

import sys

import streamweave_lab as sw
from tests.promises.write_jobs import as_earlier_host, packing


def graph_of(length):
    checks = sw.Expect("checks", even=sw.col("n") % 2 == 0, at_least=0.9, strict=True)
    return sw.Graph("rules", sw.Replay("rows", [{"n": n} for n in range(length)]) >> checks >> sw.Count("out"))


if __name__ == "__main__":
    with as_earlier_host(), packing(sys.argv[1], "rules"):
        graph_of(120).run_to_end(store="state.db", at_end="suspend")
