"""Writes `stored/VERSION/recent.tar.xz`: a suspended run with a SetTime, a Rolling, a TopK with unique= and a Call.

The Call waits for a Retry-After, so its items are in the checkpoint.
Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_recent VERSION`.
"""

import asyncio
import sys
from contextlib import closing

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.promises.write_jobs import as_earlier_host, packing

ROWS = [{"at": n, "k": n % 3, "player": n % 70, "x": n * 37 % 101 / 2} for n in range(100)]
REFUSED = 60


class BusyError(Exception):
    retry_after = 3600


def graph_of(*, is_busy):
    async def ask(row):
        if is_busy and row["at"] == REFUSED:
            raise BusyError
        return row

    columns = {"mean": sw.mean("x"), "max": sw.max("x"), "kinds": sw.count_distinct("x"), "before": sw.previous("x")}
    timed = sw.SetTime("timed", time="at", lag=5)
    return sw.Graph(
        "recent",
        sw.Replay("rows", ROWS) >> sw.Call("ask", ask, attempts=2) >> timed,
        timed >> sw.Rolling("recent", columns, over=7, key="k") >> sw.Collect("all"),
        timed >> sw.TopK("best", 5, "x", unique="player") >> sw.Count("changes"),
    )


async def leave(store):
    run = graph_of(is_busy=True).start(store=store, record=False)
    await asyncio.sleep(5)
    assert (await run.suspend()).committed


if __name__ == "__main__":
    with as_earlier_host(), packing(sys.argv[1], "recent"), closing(sw.SqliteStore("state.db")) as store:
        run_virtual(leave(store))
