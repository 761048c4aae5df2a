"""Writes `stored/VERSION/results.tar.xz`: a failed run whose Call has kept the results behind the failed row.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_results VERSION`.
"""

import sys
from contextlib import closing, suppress
from datetime import date

import streamweave_lab as sw
from tests.promises.write_jobs import as_earlier_host, packing

ROWS = [{"n": n, "day": date(2024, 1, n + 1), "tags": {"a", "b", "c"}} for n in range(20)]
FAILED = 5


def graph_of(f):
    return sw.Graph("results", sw.Replay("rows", ROWS) >> sw.Call("ask", f, attempts=2) >> sw.Collect("out"))


if __name__ == "__main__":
    with (
        as_earlier_host(),
        packing(sys.argv[1], "results"),
        closing(sw.SqliteStore("state.db")) as store,
        suppress(sw.errors.RunFailedError),
    ):
        graph_of(lambda row: 1 / (row["n"] - FAILED)).run_to_end(store=store, record=False)  # its traceback has paths
