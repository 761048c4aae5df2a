"""Processes are killed and PostgreSQL restarts while rows flow, and each row is there once."""

import asyncio
import os
import random
import signal
import subprocess
import sys
from contextlib import closing, suppress
from pathlib import Path

import pytest

import streamweave_lab as sw
from tests.slips.operating import Site
from tests.slips.under_load import start
from tests.waiting import until

pytestmark = pytest.mark.long

KILLS, RESTARTS = 20, 10
SINKS = ["lines", "csv", "parquet", "sqlite", "postgres", "own"]


def site_for(request, sink, shards):
    folder = request.getfixturevalue("tmp_path") / "site"
    (folder / "out").mkdir(parents=True)
    return Site(sink, "new", "file", shards, folder, request.getfixturevalue("postgres") if sink == "postgres" else "")


def assert_each_row_once(site):
    total = int((site.folder / "total").read_text())
    assert total > 10_000
    assert site.rows() == list(range(total))


async def flows(run):
    def sent():
        assert not run.settled, run.status().reasons
        return run.status().node("rows").items_in.get("in", 0)

    before = sent()
    await until(lambda: sent() != before and run.status().ready, every=0.05)


@pytest.mark.parametrize("sink", SINKS)
def test_a_process_is_killed_twenty_times(request, sink):
    site, dice = site_for(request, sink, 0), random.Random(sink)
    command = [sys.executable, "-m", "tests.slips.under_load", sink, site.folder, site.url]
    for number in range(KILLS):
        with subprocess.Popen(command, cwd=Path(__file__).parents[2], stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout.readline() == "begun\n"
            if number % 2:  # on a slow machine, the other kills come before the first checkpoint
                assert process.stdout.readline() == "saved 1000 rows\n"
            with pytest.raises(subprocess.TimeoutExpired):
                process.wait(dice.uniform(0.01, 0.8))
            process.kill()
    (site.folder / "total").touch()
    subprocess.run(command, cwd=Path(__file__).parents[2], check=True, timeout=120)
    assert_each_row_once(site)


@pytest.mark.parametrize("sink", ["lines", "csv", "sqlite", "postgres"])
def test_a_worker_is_killed_twenty_times(request, sink):
    async def main():
        run = start(site, site.store())
        for _ in range(KILLS):
            await flows(run)
            await asyncio.sleep(dice.uniform(1.5, 2.5))  # a shard that dies sooner again and again is held back
            victim = run.status().shards[0]
            with suppress(ProcessLookupError):
                os.kill(int(victim.worker.rpartition(":")[2]), signal.SIGKILL)
            await until(lambda victim=victim: run.status().shards[0].epoch != victim.epoch)
        (site.folder / "total").touch()
        await run.done()

    site, dice = site_for(request, sink, 2), random.Random(sink)
    asyncio.run(main())
    assert_each_row_once(site)


@pytest.mark.parametrize(("shards", "options"), [(0, {}), (0, {"checkpoint_every": 0.2}), (2, {})], ids=str)
def test_postgres_restarts_ten_times_under_its_table_and_its_store(request, postgres_server, shards, options):
    async def main():
        run = start(site, store, **options)
        for number in range(RESTARTS):
            await flows(run)
            await asyncio.sleep(dice.uniform(0.1, 1.0))
            await asyncio.to_thread(postgres_server.stop, signal.SIGQUIT if number % 2 else signal.SIGINT)
            await asyncio.sleep(dice.uniform(0, 3))
            await asyncio.to_thread(postgres_server.start)
        await flows(run)
        (site.folder / "total").touch()
        await run.done()

    site, dice = site_for(request, "postgres", shards), random.Random(shards)
    with closing(sw.PostgresStore(site.url)) as store:
        asyncio.run(main())
    assert_each_row_once(site)
