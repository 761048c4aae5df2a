"""Writes `stored/VERSION/rule_counts.tar.xz`: a suspended run whose Expect has counted on two shards.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_rule_counts VERSION`.
"""

import asyncio
import sys
from contextlib import closing

import streamweave_lab as sw
from tests.promises.write_blocks import in_this_process
from tests.promises.write_jobs import packing
from tests.promises.write_pieces import Numbers
from tests.promises.write_savepoint_of_workers import until_seen

TAKEN = 30


async def run_until(count, shards):
    """Start or resume in the working directory, and suspend after `count` numbers. Every tenth breaks the rule."""
    numbers = Numbers("numbers")
    numbers.until = count
    checks = sw.Expect("checks", not_round=lambda n: n % 10 != 0, at_least=0.5)
    graph = sw.Graph("rules", numbers >> sw.Deduplicate("spread", str, float("inf")) >> checks >> sw.Count("seen"))
    with in_this_process(), closing(sw.SqliteStore("state.db", keep=1)) as store:
        run = graph.start(cluster="tcp://localhost:1", shards=shards, store=store, resume=True, record=False)
        await run.started()
        await until_seen(run, count)
        await run.suspend()
    return run


if __name__ == "__main__":
    with packing(sys.argv[1], "rule_counts"):
        asyncio.run(run_until(TAKEN, shards=2))
