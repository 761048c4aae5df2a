"""Two workers with PostgreSQL and default settings: what they cost without input, and how quickly they answer."""

from __future__ import annotations

import asyncio
import random
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from time import monotonic
from typing import Any

import psutil
import psycopg

import streamweave_lab as sw
from streamweave_lab.connectors import Lines
from tests.benchmarks.cluster.cluster import _arrived, _rate, graph, light
from tests.benchmarks.report import Result, alone, answer, median, percentile, sized, told
from tests.postgres import Server
from tests.waiting import until

KEYS = 100_000
SECONDS = sized(20.0, quick=5.0)
ITEMS_A_SECOND = 20
_SETTLE_SECONDS = sized(12.0, quick=4.0)
"""After ten quiet seconds the workers look for blocks as seldom as they ever will."""
_WARM_UP = 2 * ITEMS_A_SECOND


def _used(processes: list[psutil.Process]) -> float:
    return sum(sum(process.cpu_times()[:2]) for process in processes)


async def _idle(server: Server, folder: Path) -> dict[str, float]:
    """Follow a file that has a line for each key, and measure when all were counted."""
    (folder / "keys.txt").write_text("".join(f"user-{number}\n" for number in range(KEYS)))
    count = sw.Reduce("count", lambda n, _: n + 1, initial=0, key=str)
    users = sw.Graph("users", Lines("lines", folder / "keys.txt", follow=True) >> count >> sw.Count("end"))
    run = users.start(workers=2, store=sw.PostgresStore(server.url))
    await until(run.status, lambda status: _arrived(status) == KEYS)
    await asyncio.sleep(_SETTLE_SECONDS)
    here, database = psutil.Process(), psutil.Process(server.pid)
    theirs = {database, *database.children()}
    ours = [here, *(process for process in here.children(recursive=True) if process not in theirs)]
    with psycopg.connect(server.url, autocommit=True) as db:
        db.execute("VACUUM ANALYZE")  # else the server does that by itself, at some time within a minute
        position = db.execute("SELECT pg_current_wal_insert_lsn()").fetchone()
        began, used = monotonic(), _used(ours)
        await asyncio.sleep(SECONDS)
        seconds, used = monotonic() - began, _used(ours) - used
        (written,) = db.execute("SELECT pg_current_wal_insert_lsn() - %s::pg_lsn", position).fetchone()
    assert run.status().ready
    await run.stop()
    return {"wal": float(written) / seconds, "cpu": used / seconds}


async def _loaded(server: Server, _: Path, shards: int) -> dict[str, float]:
    """Exchange numbers at full speed, and count the connections of each process meanwhile."""
    run = graph(light).start(workers=2, shards=shards, store=sw.PostgresStore(server.url))
    await until(run.status, _arrived)
    workers = [psutil.Process(int(name.rpartition(":")[2])) for name in run.status().cluster.workers]
    rate, most = asyncio.create_task(_rate(run, 3.0)), 0
    while not (await asyncio.wait([rate], timeout=0.25))[0]:
        for process in (psutil.Process(), *workers):
            most = max(
                most, sum(bool(each.raddr) and each.raddr.port == server.port for each in process.net_connections())
            )
    await run.stop()
    return {"connections": most, "rate": rate.result()}


class Arrivals(sw.Source[tuple[int, float]]):
    """Brings items at random moments. Each has a key and its moment, so a wait before the source counts too."""

    def opened(self) -> None:
        self._dice, self._due = random.Random(1), monotonic()

    def poll(self, limit: int) -> list[tuple[int, float]] | sw.Wait:
        if (now := monotonic()) < self._due:
            return sw.Wait(self._due - now)
        sent, self._due = self._due, self._due + self._dice.expovariate(ITEMS_A_SECOND)
        self.position += 1
        return [(self._dice.randrange(1000), sent)]


async def _latency(server: Server, _: Path) -> dict[str, float]:
    """Measure the time from the source to the node after a Reduce. All processes have the same monotonic clock."""
    newest = sw.Reduce("newest", lambda _, item: item[1], initial=0.0, key=lambda item: item[0])
    age = sw.Map("age", lambda sent: (sent, monotonic() - sent))
    run = sw.Graph("answers", Arrivals("arrivals") >> newest >> age >> sw.Collect("end")).start(
        workers=2, store=sw.PostgresStore(server.url)
    )
    await until(run.status, lambda status: _arrived(status) >= _WARM_UP)
    await asyncio.sleep(SECONDS)
    await run.checkpoint()
    ages = [age for _, age in sorted(run["end"].items)[_WARM_UP:]]
    await run.stop()
    return {"p50": median(ages), "p99": percentile(ages, 0.99)}


KINDS: dict[str, Any] = {
    "idle": _idle,
    "latency": _latency,
    "16 shards": lambda *place: _loaded(*place, 16),
    "64 shards": lambda *place: _loaded(*place, 64),
}


def measure(rounds: int) -> list[Result]:
    """Measure each kind in a process and with a server of its own."""
    found: dict[str, list[dict[str, float]]] = {kind: [] for kind in KINDS}
    for _ in range(min(rounds, 3)):
        for kind, runs in found.items():
            told(f"two workers with PostgreSQL: {kind}")
            runs.append(alone("cluster_at_rest", kind))

    def of(kind: str, name: str) -> float:
        return median([each[name] for each in found[kind]])

    group = "Two workers with 16 shards and PostgreSQL"
    return [
        Result(group, f"WAL without input, with {KEYS:,} keys", of("idle", "wal") / 1000, "kB/s", 20),
        Result(group, "processor time of all our processes meanwhile", of("idle", "cpu") * 100, "%", 10),
        Result(group, "latency through one keyed step at low load, median", of("latency", "p50"), "s", 0.15),
        Result(group, "latency through one keyed step at low load, p99", of("latency", "p99"), "s", 0.5),
        Result(group, "numbers exchanged", of("16 shards", "rate") / 1000, "k items/s", at_least=True),
        Result(group, "most connections of one process, with 64 shards", of("64 shards", "connections"), "", 5),
    ]


if __name__ == "__main__":
    with Server() as postgres, TemporaryDirectory() as temporary:
        answer(asyncio.run(KINDS[sys.argv[1]](postgres, Path(temporary))))
