"""However often its process is killed, `reprocess` lets each item take effect once, or leaves it a dead letter."""

from __future__ import annotations

import asyncio
import json
import os
import random
import signal
import sqlite3
import subprocess
import sys
import threading
import time
from contextlib import closing
from pathlib import Path

import duckdb
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLinesFile, SQLiteTable
from tests.engine.repair.shop import Endless, lenient, orders, strict
from tests.waiting import until

ROWS = [row | {"price": "free"} if row["at"] % 100 == 1 else row for row in orders(6000)]
READ_AT_FIRST = 4500


def slowly(row):
    time.sleep(0.0001)  # not a wait: it lets the kills land while letters are under way
    return lenient(row)


def start(folder, rows, parser, **options):
    parse = sw.Map("parse", parser)
    totals = sw.Reduce("totals", {"sum": sw.sum("price"), "n": sw.count()}, key="shop")
    graph = sw.Graph(
        "shop",
        Endless("orders", rows, time="at") >> parse >> SQLiteTable("ledger", folder / "shop.db", "ledger"),
        parse >> JSONLinesFile("file", folder / "orders.jsonl"),
        parse >> totals >> sw.Latest("board", key="shop"),
        parse.error >> sw.DeadLetters("dead"),
    )
    return graph.start(store=sw.SqliteStore(folder / "store.db"), resume=True, checkpoint_every=0.03, **options)


async def has_read(run, count):
    await until(run.status, lambda status: status.node("orders").position == count, during=run)


async def until_killed(folder, seconds, **options):
    run = start(folder, ROWS, slowly, **options)
    await run.started()
    threading.Timer(seconds, os.killpg, (0, signal.SIGKILL)).start()
    await run.reprocess("dead")
    await run.done()


@pytest.mark.systems
@pytest.mark.parametrize(
    ("seed", "workers"),
    [(0, None), *(pytest.param(seed, 2 if seed > 7 else None, marks=pytest.mark.long) for seed in range(1, 11))],
)
def test_ledger_file_and_totals_equal_duckdb_after_random_kills(seed, workers, tmp_path):
    options = {"workers": workers, "shards": 3} if workers else {}

    async def with_broken_parser():
        run = start(tmp_path, ROWS[:READ_AT_FIRST], strict, **options)
        await has_read(run, READ_AT_FIRST)
        await run.suspend()

    async def to_the_end():
        run = start(tmp_path, ROWS, lenient, **options)
        await has_read(run, len(ROWS))
        await run.reprocess("dead")
        await run.drain()
        return run

    asyncio.run(with_broken_parser())
    chance = random.Random(seed)
    for _ in range(5):
        arguments = json.dumps([str(tmp_path), chance.uniform(0.0, 0.5 if workers else 0.25), options])
        # In a session of its own, so that the kill reaches its workers, and nothing else.
        child = subprocess.run([sys.executable, "-m", __name__, arguments], start_new_session=True, check=False)
        assert child.returncode == -signal.SIGKILL
    run = asyncio.run(to_the_end())

    judge = duckdb.connect().register("orders", pd.DataFrame(ROWS))
    judge.sql("create view priced as select *, try_cast(replace(price, ',', '.') as double) as p from orders")
    good = judge.sql('select "at", p from priced where p is not null order by 1').fetchall()
    with closing(sqlite3.connect(tmp_path / "shop.db")) as db:
        assert db.execute("select at, price from ledger order by 1").fetchall() == good
    assert judge.sql(f"""select "at", price from '{tmp_path}/orders*.jsonl' order by 1""").fetchall() == good
    totals = judge.sql("select shop, sum(p), count(p) from priced group by 1 order by 1").fetchall()
    assert sorted((row["shop"], row["sum"], row["n"]) for row in run["board"].items.values()) == totals
    bad = judge.sql('select "at" from priced where p is null order by 1').fetchall()
    assert sorted((each.item["at"],) for each in run["dead"].items) == bad


if __name__ == "__main__":
    folder, seconds, options = json.loads(sys.argv[1])
    asyncio.run(until_killed(Path(folder), seconds, **options))
