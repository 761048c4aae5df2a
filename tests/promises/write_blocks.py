"""Writes `stored/VERSION/blocks.tar.xz`: the store of a run whose rows all wait between its shards.

Run it with the code of that version, as `write_stored` says.
"""

from __future__ import annotations

import asyncio
import os
import sys
from contextlib import closing
from datetime import UTC, datetime
from unittest.mock import patch

import pyarrow as pa

import streamweave_lab as sw
from streamweave_lab.cluster import dask
from streamweave_lab.cluster.exchange.block_reader import ShardBlocks
from tests.promises.write_jobs import as_earlier_host, packing
from tests.slips.operating import WorkerInThisProcess

ROWS = [
    {"at": datetime.fromtimestamp(5 if n == 150 else n, UTC), "key": "abc"[n % 3], "value": n % 7 or None, "id": n}
    for n in range(200)
]
"""The row 150 is late."""


def graph(*before_sums, summed="value"):
    rows = last = sw.Replay("rows", pa.Table.from_pylist(ROWS), time="at")
    sums = sw.Window("sums", sw.sum(summed), sw.Tumbling(seconds=100), key="key")
    whole = sw.Deduplicate("whole", "id", float("inf"))
    names = sw.Map("names", lambda row: f"row {row['id']}")
    once = sw.Deduplicate("once", str, float("inf"))
    edges = [last >> (last := step) for step in before_sums]
    return sw.Graph(
        "blocks",
        *edges,
        (last >> sums).capacity(1000),
        sums >> sw.Collect("out"),
        sums.late >> sw.Collect("late"),
        (rows >> whole).capacity(1000),
        whole >> sw.Collect("all"),
        (rows >> names).capacity(1000),
        (names >> once).capacity(1000),
        once >> sw.Collect("texts"),
    )


def in_this_process():
    return patch.object(dask, "DaskWorkers", lambda *_: WorkerInThisProcess(1))


async def leave(store):
    with in_this_process(), patch.object(ShardBlocks, "new", lambda *_: ()):
        run = graph().start(cluster="tcp://localhost:1", shards=2, store=store, record=False)
        while run.status().node("rows").items_out["out"] < len(ROWS):  # noqa: ASYNC110 - a Status has no event
            await asyncio.sleep(0.02)
        await run.checkpoint()
        await run.stop()


if __name__ == "__main__":
    with as_earlier_host() as environment, packing(sys.argv[1], "blocks"), closing(sw.SqliteStore("state.db")) as file:
        os.environ.update(environment)
        asyncio.run(leave(file))
