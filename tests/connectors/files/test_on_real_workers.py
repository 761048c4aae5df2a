"""Files go through worker processes that are killed or stopped, and each line arrives once in every kind of sink."""

import asyncio
import json
import os
import signal
import sqlite3
from contextlib import closing, suppress
from pathlib import Path

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLines, JSONLinesFile, PostgresTable, SQLiteTable
from streamweave_lab.errors import RunFailedError
from tests.cluster.forked import forked_workers
from tests.messages import wording
from tests.waiting import until

pytestmark = pytest.mark.systems

TOTAL = 12_000


class Slow(JSONLines):
    """Reads a few lines a second until the file `hurry` exists."""

    due = 0.0
    hurry: Path

    def poll(self, limit):
        if self.hurry.exists():
            return super().poll(limit)
        if self.clock.now() < self.due:
            return sw.Wait(0.1)
        self.due = self.clock.now() + 0.1
        return super().poll(1)


def lines(folder, name):
    return [line for file in folder.glob(f"{name}*.jsonl") for line in file.read_text().splitlines()]


async def cause(run, fault, server):
    if fault == "postgres":
        server.stop(signal.SIGQUIT)
        server.start()
        return
    await until(lambda: run.status().shards and run.status().shards[0].state == "running", during=run)
    victim = run.status().shards[0]
    process = int(victim.worker.rpartition(":")[2])
    os.kill(process, signal.SIGKILL if fault == "kill" else signal.SIGSTOP)
    try:
        await until(lambda: run.status().shards[0].epoch > victim.epoch, during=run)
    finally:
        with suppress(ProcessLookupError):
            os.kill(process, signal.SIGCONT)


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize(
    ("kept", "faults"),
    [
        ("sqlite", ["kill"]),
        ("postgres", ["stop", "postgres", "kill", "postgres", "kill"]),
    ],
)
@forked_workers()
def test_each_line_arrives_once_in_tables_and_files(tmp_path, postgres, postgres_server, kept, faults):
    for file in range(12):
        (tmp_path / f"{file}.in").write_text("".join(f'{{"n": {n}}}\n' for n in range(file, TOTAL, 12)))
    source = Slow("numbers", tmp_path / "*.in")
    source.hurry = tmp_path / "hurry"
    table = PostgresTable("postgres", postgres, "t", {"n": "INTEGER CHECK (n % 101 <> 0)"}, mode="replace")
    graph = sw.Graph(
        "sinks",
        source >> table,
        table.error >> JSONLinesFile("refused", tmp_path / "refused.jsonl"),
        source >> SQLiteTable("sqlite", tmp_path / "state.db", "t"),
        source >> JSONLinesFile("rows", tmp_path / "rows.jsonl"),
    )

    async def main():
        store = sw.SqliteStore(tmp_path / "state.db") if kept == "sqlite" else sw.PostgresStore(postgres)
        run = graph.start(workers=2, shards=4, store=store)
        try:
            for fault in faults:
                more = len(lines(tmp_path, "rows")) + 60
                await until(lambda more=more: len(lines(tmp_path, "rows")) > more, during=run)
                await cause(run, fault, postgres_server)
        finally:
            source.hurry.touch()
        await asyncio.wait_for(run.done(), 120)

    asyncio.run(main())
    with closing(sqlite3.connect(tmp_path / "state.db")) as db:
        assert sorted(n for (n,) in db.execute("SELECT n FROM t")) == list(range(TOTAL))
    with psycopg.connect(postgres) as db:
        assert sorted(n for (n,) in db.execute("SELECT n FROM t")) == [n for n in range(TOTAL) if n % 101]
    assert sorted(json.loads(line)["n"] for line in lines(tmp_path, "rows")) == list(range(TOTAL))
    assert sorted(json.loads(line)["item"]["n"] for line in lines(tmp_path, "refused")) == list(range(0, TOTAL, 101))


@pytest.mark.long
def test_more_rows_than_a_sink_keeps_are_written_and_a_second_run_is_refused(tmp_path):
    rows = sw.Replay("numbers", range(400_000)) >> sw.Map("row", lambda n: {"n": n})
    graph = sw.Graph("many", rows >> SQLiteTable("table", tmp_path / "rows.db", "t"))

    async def main():
        run = graph.start(workers=1, shards=2)
        await asyncio.wait_for(run.done(), 120)
        assert not run.dropped

    asyncio.run(main())
    with pytest.raises(RunFailedError, match=wording("has rows already; mode=")):
        asyncio.run(main())
    with closing(sqlite3.connect(tmp_path / "rows.db")) as db:
        assert db.execute("SELECT count(*), count(DISTINCT n) FROM t").fetchone() == (400_000, 400_000)
