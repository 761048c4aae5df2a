"""`Delta` reads and follows a table on a real S3 server, through kills and outages."""

import asyncio
import json
import os
import random
import signal
import subprocess
import sys
from operator import itemgetter

import polars as pl
import pyarrow as pa
import pytest
from deltalake import DeltaTable, write_deltalake

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.errors import RunFailedError
from tests.waiting import until, wait_until

pytestmark = pytest.mark.systems

JOB = """
import asyncio, sys
import streamweave_lab as sw
from streamweave_lab import connectors as c

class Paced(c.Delta):
    due = 0.0

    def poll(self, limit):
        if self.clock.now() < self.due:
            return sw.Wait(0.01)
        answer = super().poll(min(limit, 100))
        if answer is not sw.END and not isinstance(answer, sw.Wait) and len(answer):
            self.due = self.clock.now() + 0.01
        return answer

async def main():
    graph = sw.Graph("copy", Paced("rows", sys.argv[1], follow=True) >> c.JSONLinesFile("out", "out.jsonl"))
    await graph.start(store="state.db", resume=True, checkpoint_every=0.1).done()

asyncio.run(main())
"""


def append(s3, url, numbers):
    rows = pa.table({"id": list(numbers), "shop": [("a b", "c/%é")[n % 2] for n in numbers]})
    write_deltalake(url, rows, mode="append", partition_by="shop", storage_options=s3.delta_options)


def opened(s3, url):
    return DeltaTable(url, storage_options=s3.delta_options)


def read(source):
    return list(sw.Graph("read", source >> sw.Collect("out")).run_to_end()["out"].items)


def ids_in(folder):
    texts = (file.read_text() for file in folder.glob("out*.jsonl"))
    return [json.loads(line)["id"] for text in texts for line in text.split("\n")[:-1]]


@pytest.mark.parametrize("spelling", ["options", "delta_options"])
def test_it_reads_what_polars_reads_and_a_pattern_is_refused(s3, spelling):
    append(s3, url := s3.new_url(), range(10))
    opened(s3, url).delete("id = 3")
    rows = read(c.Delta("rows", url, storage_options=getattr(s3, spelling)))
    expected = pl.read_delta(url, storage_options=s3.delta_options).sort("id").to_dicts()
    assert sorted(rows, key=itemgetter("id")) == expected
    with pytest.raises(RunFailedError, match=rf"use c\.Delta\(.*{url}"):
        read(c.Parquet("rows", f"{url}/shop=a*/*.parquet", storage_options=s3.options))


def test_wrong_credentials_and_a_vacuumed_file_fail_the_run_without_a_secret(s3):
    append(s3, url := s3.new_url(), range(4))
    with pytest.raises(RunFailedError, match="check the credentials") as caught:
        read(c.Delta("rows", url, storage_options=s3.options | {"secret": "wrong-secret-4711"}))
    assert "4711" not in str(caught.value)
    opened(s3, url).delete("id = 0")
    opened(s3, url).vacuum(0, dry_run=False, enforce_retention_duration=False)
    with pytest.raises(RunFailedError, match="of version 0, probably to a vacuum"):
        read(c.Delta("rows", url, version=0, storage_options=s3.options))


def test_each_row_arrives_once_through_kills_and_compactions(s3, tmp_path):
    append(s3, url := s3.new_url(), range(total := 20_000))
    for wanted in (3000, 22_000, None):
        with subprocess.Popen([sys.executable, "-c", JOB, url], cwd=tmp_path, env=os.environ | s3.environment) as job:
            try:
                wait_until(lambda least=wanted or total: len(ids_in(tmp_path)) >= least, during=job, every=0.05)
            finally:
                job.kill()
        if wanted:
            append(s3, url, range(total, total := total + 3000))
            opened(s3, url).optimize.compact()
    assert sorted(ids_in(tmp_path)) == list(range(total))


def test_on_workers_each_row_arrives_once_although_they_are_killed(s3, tmp_path):
    append(s3, url := s3.new_url(), range(1000))
    source = c.Delta("rows", url, follow=True, storage_options=s3.options)

    async def main():
        graph = sw.Graph("copy", source >> c.JSONLinesFile("out", tmp_path / "out.jsonl"))
        run = graph.start(workers=2, shards=2, store=tmp_path / "state.db")
        try:
            await until(lambda: len(ids_in(tmp_path)) >= 1000, during=run)
            append(s3, url, range(1000, 2000))
            for worker in {shard.worker for shard in run.status().shards}:
                os.kill(int(worker.rpartition(":")[2]), signal.SIGKILL)
            append(s3, url, range(2000, 3000))
            await until(lambda: len(ids_in(tmp_path)) >= 3000, during=run)
        finally:
            await run.drain()

    asyncio.run(main())
    assert sorted(ids_in(tmp_path)) == list(range(3000))


def test_a_store_that_is_away_is_waited_for_at_the_start_in_a_file_and_between_commits(s3, s3_relay):
    dice, count = random.Random(1), 60_000
    noise = [dice.randbytes(100) for _ in range(count)]  # so that the file takes several requests
    write_deltalake(
        url := s3.new_url(), pa.table({"id": range(count), "noise": noise}), storage_options=s3.delta_options
    )
    got = []

    def take(row):
        got.append((row["id"], row["noise"]))
        if len(got) == 10:
            s3_relay.refuse()

    async def wait_and_mend(run):
        await until(lambda: "cannot be" in str(run.status().reasons), during=run)
        assert s3.secret not in repr(run.status())
        rows_so_far = len(got)
        s3_relay.mend()
        return rows_so_far

    async def main():
        s3_relay.refuse()
        source = c.Delta("rows", url, follow=True, storage_options=s3_relay.options)
        run = sw.Graph("wait", source >> sw.ForEach("take", take)).start()
        try:
            assert await wait_and_mend(run) == 0
            await until(lambda: len(got) >= 10, during=run)
            assert await wait_and_mend(run) < count
            await until(lambda: len(got) == count and run.status().ready, during=run)
            s3_relay.refuse()
            more = pa.table({"id": [count], "noise": [b"last"]})
            write_deltalake(url, more, mode="append", storage_options=s3.delta_options)
            assert await wait_and_mend(run) == count
            await until(lambda: len(got) > count and run.status().ready, during=run)
        finally:
            await run.stop()

    asyncio.run(main())
    assert got == list(enumerate([*noise, b"last"]))
