"""Writes `stored/VERSION/edits.tar.xz`: the checkpoint before an edit, and a sink that has got wrong rows since.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_edits VERSION`.
"""

import asyncio
import sys
from contextlib import closing

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.promises.write_jobs import packing

ALL = 30


def graph_of():
    rows = sw.Replay("numbers", [{"n": n} for n in range(ALL)], time="n", speed=1)
    wanted = sw.Filter("wanted", sw.col("n") % sw.setting("every", 2) == 0)
    return sw.Graph("edited", rows >> wanted >> sw.Collect("all"))


async def leave(store):
    run = graph_of().start(store=store, checkpoint_every=2)
    await asyncio.sleep(10.5)
    await run.configure(every=1)
    await asyncio.sleep(10)
    await run.suspend()


if __name__ == "__main__":
    with packing(sys.argv[1], "edits"), closing(sw.SqliteStore("state.db", keep=1)) as opened:
        run_virtual(leave(opened))
