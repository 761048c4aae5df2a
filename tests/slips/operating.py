"""One run of a graph in a process of its own, which an operator starts and ends in some way."""

from __future__ import annotations

import asyncio
import csv
import inspect
import json
import os
import signal
import sys
import threading
import traceback
from dataclasses import dataclass
from functools import wraps
from itertools import count
from pathlib import Path

import psycopg
import pyarrow.parquet as pq

import streamweave_lab as sw
from streamweave_lab.cluster import dask, worker
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.connector_base.driver.at_once import WriteAtOnce
from streamweave_lab.connector_base.driver.common import Driver
from streamweave_lab.connectors import CSVFile, JSONLinesFile, ParquetFile, PostgresTable, SQLiteTable
from streamweave_lab.errors import StreamweaveError
from tests.ledger import Ledger, To, numbers_in
from tests.processes import fork
from tests.waiting import until

STEP = 4
"""How many new items each run gets before its checkpoint, and again after it."""


@dataclass(frozen=True)
class Site:
    """The settings that stay the same while an operator starts one graph again and again."""

    sink: str
    mode: str
    source: str
    """"file" can go back; "live" and "queue" cannot."""
    shards: int
    folder: Path
    url: str

    def store(self):
        return sw.SqliteStore(self.folder / "state" / "state.db", keep=1000)

    def drawn_sink(self, rows_a_file=3):
        out, mode = self.folder / "out", {"mode": self.mode}
        return {
            "lines": lambda: JSONLinesFile("rows", out / "rows.jsonl", **mode),
            "csv": lambda: CSVFile("rows", out / "rows.csv", **mode),
            "parquet": lambda: ParquetFile("rows", out / "rows.parquet", max_rows=rows_a_file, **mode),
            "sqlite": lambda: SQLiteTable("rows", out / "rows.db", "t", **mode),
            "postgres": lambda: PostgresTable("rows", self.url, self.folder.name, **mode),
            "own": lambda: To("rows", Ledger, out / "rows.db"),
        }[self.sink]()

    def rows(self) -> list[int]:
        """Return what a reader finds."""
        out, files = self.folder / "out", sorted((self.folder / "out").glob("rows*"))
        if self.sink == "lines":
            return sorted(json.loads(line)["n"] for file in files for line in file.read_text().splitlines())
        if self.sink == "csv":
            return sorted(int(row["n"]) for file in files for row in csv.DictReader(file.read_text().splitlines()))
        if self.sink == "parquet":
            tables = [pq.ParquetFile(file).read(use_threads=False) for file in files]
            return sorted(row["n"] for table in tables for row in table.to_pylist())
        if self.sink != "postgres":
            return numbers_in(out / "rows.db")
        with psycopg.connect(self.url) as db:
            if db.execute("SELECT to_regclass(%s)", [self.folder.name]).fetchone() == (None,):
                return []
            return [n for (n,) in db.execute(f"SELECT n FROM {self.folder.name} ORDER BY n")]

    def sent(self) -> int:
        """Return how many items have ever existed."""
        return (self.folder / "sent").stat().st_size

    def send(self) -> int:
        """Make one more item, and return its number."""
        with (self.folder / "sent").open("ab") as file:
            file.write(b".")
        return self.sent() - 1


@dataclass(frozen=True)
class Act:
    """One start, and how its run ends."""

    resume: bool
    end: str
    """"drain", "suspend", "stop", "fail" or "kill"."""
    broken: str = ""
    """A node that cannot be opened ("node"), or another sink that refuses to start ("sink")."""
    kill_at: int = -1
    """At which step on the disk or in a database the process is killed, if it comes so far."""


class Numbers(sw.Source):
    """Sends the items that exist, from the first or from those that are new."""

    def __init__(self, name, site):
        super().__init__(name)
        self.site = site

    def opened(self):
        self.next = 0 if self.site.source == "file" else self.site.sent()

    def poll(self, limit):
        if self.next == self.site.sent():
            return sw.Wait(0.005)
        self.next += 1
        return [{"n": self.next - 1}]


class Replayable(Numbers):
    def snapshot(self):
        return self.next

    def restore(self, state):
        self.next = state


class Fragile(sw.Step):
    """Cannot be opened while the file `broken` exists, and fails when the file `fail` does."""

    def __init__(self, name, folder):
        super().__init__(name)
        self.folder = folder

    def key_for(self, port):
        return key_of

    def opened(self):
        if (self.folder / "broken").exists() and getattr(self, "is_last", True):
            raise RuntimeError("broken")

    def on_shard(self, shard):
        self.is_last = shard > 0  # so the first shard can be opened
        return self

    def on_item(self, item):
        if (self.folder / "fail").exists():
            raise RuntimeError("failed")
        self.emit(self.out, item)


def key_of(item):
    return item["n"]


class WorkerInThisProcess:
    """The coordinator and the shards of a real run, without Dask between them."""

    address = "here"

    def __init__(self, *_):
        pass

    async def connect(self):
        pass

    async def addresses(self):
        return (self.address,)

    async def submit(self, job, run, shard, _worker):
        threading.Thread(target=worker.run_shard, args=(job, run, shard), daemon=True).start()

    async def call(self, _worker, function, *arguments, seconds=0.0):
        answer = function(*arguments)
        return await answer if inspect.isawaitable(answer) else answer

    def kill(self, _name):
        return False

    async def close(self):
        pass


def operate(site: Site, act: Act) -> list[dict]:
    """Do it in a forked process, and return all that the run has said."""
    said = site.folder / "said"
    said.write_text("")
    for name in ("broken", "fail"):
        (site.folder / name).unlink(missing_ok=True)
    if (child := fork()) == 0:
        try:
            signal.alarm(90)
            _kill_at(site, act.kill_at)
            dask.OwnWorkers = WorkerInThisProcess
            asyncio.run(_live(site, act))
            os._exit(0)
        except BaseException:
            traceback.print_exc()
            os._exit(1)
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert code in (0, -signal.SIGKILL), f"{act} has ended with {code}"
    return [json.loads(line) for line in said.read_text().splitlines()] + [{"event": "killed"}] * bool(code)


def _kill_at(site: Site, step: int) -> None:
    steps = count()

    def perhaps():
        if next(steps) == step:
            os.kill(os.getpid(), signal.SIGKILL)

    def watched(function):
        @wraps(function)
        def call(*arguments, **options):
            perhaps()
            result = function(*arguments, **options)
            perhaps()
            return result

        return call

    for owner, name in [
        (os, "fsync"), (sw.SqliteStore, "write_in"), (ShardLog, "begin"), (WriteAtOnce, "begin"),
        (WriteAtOnce, "go_back"), (Driver, "_write"),
    ]:  # fmt: skip
        setattr(owner, name, watched(getattr(owner, name)))
    sys.addaudithook(lambda event, _: event in ("os.rename", "os.remove", "os.truncate") and perhaps())


def _drawn(site: Site, act: Act) -> tuple[sw.Graph, sw.Source]:
    kind = Replayable if site.source == "file" else Numbers
    source = sw.Queue("source") if site.source == "queue" else kind("source", site)
    fragile = Fragile("fragile", site.folder)
    other = site.folder / "in the way.jsonl"
    other.write_text("precious\n")
    if act.broken == "node":
        (site.folder / "broken").touch()
    refusing = [fragile >> JSONLinesFile("other", other)] if act.broken == "sink" else []
    for shard in range(site.shards):
        other.with_name(f"in the way.shard-{shard}.jsonl").write_text("precious\n" * (shard > 0))
    return sw.Graph("g", source >> fragile >> site.drawn_sink(), *refusing), source


async def _live(site: Site, act: Act) -> None:
    def say(**what):
        with (site.folder / "said").open("a") as file:
            file.write(json.dumps(what) + "\n")

    def tell(event):
        say(event=event.event, message=event.message, level=event.level)

    def has_arrived():
        status = run.status()
        has_all = run["source"].waiting == 0 if site.source == "queue" else _next_of(run) == site.sent()
        # The sink also gets the items that a failed run has kept, which this run's source has not sent.
        has_passed = status.node("rows").items_in.get("in", 0) >= status.node("source").items_out.get("out", 0)
        return has_all and has_passed and not any(edge.queued for edge in status.edges)

    async def feed():
        for _ in range(STEP):
            if not run.settled:
                number = site.send()
                if site.source == "queue":
                    source.put_nowait({"n": number})
        await until(lambda: run.settled or has_arrived())

    graph, source = _drawn(site, act)
    where = {"workers": 1, "shards": site.shards, "checkpoint_every": 0.03} if site.shards else {}
    changed = {"allow_changed": True} if act.broken == "sink" and not site.shards else {}
    try:
        run = graph.start(store=site.store(), resume=act.resume, **where, **changed)
    except StreamweaveError as error:
        say(event="refused", message=str(error))
        return
    run.observe(tell)
    for event in reversed(run.status().events):
        tell(event)
    await until(lambda: run.settled or run.status().ready)
    if run.settled:
        say(event="refused", message=str(run.status().reasons))
        return
    say(event="ready")
    await feed()
    await run.checkpoint()
    await feed()
    if act.end == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
    elif act.end == "fail":
        (site.folder / "fail").touch()
        await feed()
        await until(lambda: run.settled)
    else:
        await getattr(run, act.end)()
    status = run.status()
    say(event="ended", state=status.state, dropped=sum(loss.items for loss in status.losses), why=status.reasons)


def _next_of(run) -> int:
    if isinstance(run, sw.LocalRun):
        return run["source"].next
    runs = [shard.run for job in worker._JOBS.values() for shard in job.shards.values()]
    return next((each["source"].next for each in runs if each and "source" in each.graph.nodes), -1)
