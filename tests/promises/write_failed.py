"""Writes `stored/VERSION/failed.tar.xz`: the checkpoint of a run whose window has failed on a pane.

It has waiting items, some behind their watermark; results that are not sent; a lost row; and a changed setting.
Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_failed VERSION`.
"""

import asyncio
import sys
from contextlib import closing

import streamweave_lab as sw
from tests.promises.write_jobs import packing

ROWS = [{"t": n - 9 if n % 10 == 7 else n, "n": n} for n in range(200)]
"""Every tenth row is late."""
DRAWN, CHANGED = 1, 3


def graph_of(fails_at=None, every=None):
    def numbers(pane):
        if pane.start == fails_at:
            raise ValueError(pane.start)
        return [row["n"] for row in pane.items]

    valid = sw.Filter("valid", sw.col("n") >= sw.setting("least", DRAWN, ge=0, le=6))
    pairs = sw.Window("pairs", numbers, sw.Tumbling(seconds=2))
    return sw.Graph("failed", sw.Replay("rows", ROWS, time="t", every=every) >> valid >> pairs >> sw.Collect("all"))


async def leave(store):
    run = graph_of(every=3600).start(store=store)  # only the first row comes at once
    assert (await run.configure(least=CHANGED)).applied
    await run.suspend()
    await graph_of(fails_at=20).start(store=store, resume=True).execution.over()


if __name__ == "__main__":
    with packing(sys.argv[1], "failed"), closing(sw.SqliteStore("state.db")) as store:
        asyncio.run(leave(store))
