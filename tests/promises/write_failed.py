"""Writes `stored/VERSION/failed.tar.xz`: the checkpoints of two runs that have failed, on a row and on a pane.

They have waiting items, some behind their watermark; results that are not sent; lost rows; and a changed setting.
They keep no record, because its tracebacks would name folders of this machine.
Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_failed VERSION`.
"""

import asyncio
import sys
from contextlib import closing, suppress

import streamweave_lab as sw
from tests.promises.write_jobs import packing

ROWS = [{"t": n - 9 if n % 10 == 7 else n, "n": n} for n in range(200)]
"""Every tenth row is late."""
PLACES = ("row", "pane")
DRAWN, CHANGED = 1, 3


def graph_of(fails_at=None, every=None):
    def checked(row):
        if (fails_at, row["n"]) == ("row", 100):
            raise ValueError(row)
        return row

    def numbers(pane):
        if (fails_at, pane.start) == ("pane", 20):
            raise ValueError(pane)
        return [row["n"] for row in pane.items]

    valid = sw.Filter("valid", sw.col("n") >= sw.setting("least", DRAWN, ge=0, le=6))
    pairs = sw.Window("pairs", numbers, sw.Tumbling(seconds=2))
    rows = sw.Replay("rows", ROWS, time="t", every=every)
    return sw.Graph("failed", rows >> valid >> sw.Map("checked", checked) >> pairs >> sw.Collect("all"))


async def change_the_setting(store):
    run = graph_of(every=3600).start(store=store, record=False)  # only the first row comes at once
    assert (await run.configure(least=CHANGED)).applied
    await run.suspend()


if __name__ == "__main__":
    with packing(sys.argv[1], "failed"):
        for place in PLACES:
            with closing(sw.SqliteStore(f"{place}.db")) as store, suppress(sw.errors.RunFailedError):
                asyncio.run(change_the_setting(store))
                graph_of(fails_at=place).run_to_end(store=store, resume=True, record=False)
