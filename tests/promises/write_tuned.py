"""Writes `stored/VERSION/tuned.tar.xz`: runs with a changed setting, a tuned lag, and open sliding windows.

There is one on a loop and one on workers, each with its configuration history.
Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_tuned VERSION`.
"""

import asyncio
import os
import sys
from contextlib import closing

import streamweave_lab as sw
from tests.promises.write_jobs import as_earlier_host, packing
from tests.promises.write_pieces import PLACES
from tests.promises.write_sliding import TAKEN, Seconds, row_of

DRAWN, CHANGED = 1, 3
"""The setting `least` in the code, and after the change. The first `TAKEN` items pass before the change."""
TUNED_LAG = 7


def graph_of(name, until, *, ends):
    seconds = Seconds("seconds")
    seconds.until, seconds.ends = until, ends
    valid = sw.Filter("valid", sw.col("x") >= sw.setting("least", DRAWN, ge=0, le=6))
    recent = sw.Window("recent", {"n": sw.count(), "total": sw.sum("x")}, sw.Sliding(seconds=20, every=4), key="k")
    return sw.Graph(name, seconds >> sw.Map("rows", row_of) >> valid >> recent >> sw.Collect("all"))


async def leave(store):
    for name, place in PLACES.items():
        run = graph_of(name, TAKEN, ends=False).start(store=store, **place)
        run.keep_history(f"{name}.jsonl")
        await run.started()
        while run.status().node("valid").items_in["in"] < TAKEN:  # noqa: ASYNC110 - a count has no event
            await asyncio.sleep(0.1)
        assert (await run.configure(least=CHANGED)).applied
        assert (await run.tune("seconds", lag=TUNED_LAG)).applied
        await run.suspend()


if __name__ == "__main__":
    with as_earlier_host() as environment, packing(sys.argv[1], "tuned"):
        os.environ.update(environment)
        with closing(sw.SqliteStore("state.db", keep=2)) as store:
            asyncio.run(leave(store))
