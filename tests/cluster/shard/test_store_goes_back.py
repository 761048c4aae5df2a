"""Shards whose store loses its newest writes start again from what it has, and report only ends that it has."""

from __future__ import annotations

import asyncio
import shutil
import signal
import sqlite3
import subprocess
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from random import Random
from threading import Event, Lock
from typing import Any

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.messages import Job, ShardOrders
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.shard import hosted_shard
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.connectors import JSONLines, PostgresTable
from streamweave_lab.state.file_errors import InUseError
from tests.cluster.shard.test_at_rest import INBOX, Worker, counting, quickly, working  # noqa: F401 - a fixture
from tests.cluster.shard.test_without_coordinator import append
from tests.postgres import Pooler, Server
from tests.waiting import until


class Replicated:
    """A SQLite store, and copies of its earlier states."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.store = sw.SqliteStore(path)

    def copy(self) -> sqlite3.Connection:
        replica = sqlite3.connect(":memory:", check_same_thread=False)
        with closing(sqlite3.connect(self._path)) as primary:
            primary.backup(replica)
        return replica

    def fail_over(self, replica: sqlite3.Connection) -> None:
        with closing(replica), closing(sqlite3.connect(self._path)) as primary:
            replica.backup(primary)


@pytest.fixture
def database(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Replicated:
    monkeypatch.setattr(hosted_shard, "_RETRY_SECONDS", 0.02)
    return Replicated(tmp_path / "state.db")


def events(worker: Worker) -> set[str]:
    return {event.event for _, event in worker.host.events}


def epochs(worker: Worker) -> list[int]:
    return [each.epoch for each in worker.log.shards()]


@contextmanager
def random_faults(database: Replicated, random: Random) -> Iterator[None]:
    """After some writes of shards, lose the answer, or the last few writes."""
    replicas = [database.copy()]
    faults = deque(random.sample(["writes"] * 4 + ["answer"] + [""] * 55, 60))
    lock = Lock()

    def faulty(write: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any) -> Any:
            with lock:
                answer = write(*arguments)
                fault = faults.popleft() if faults else ""
                if fault == "writes":
                    for _ in range(min(random.randrange(6), len(replicas) - 1)):
                        replicas.pop().close()
                    database.fail_over(replicas.pop())
                replicas.append(database.copy())
            if fault == "answer":
                raise InUseError("the answer was lost")
            return answer

        return call

    with pytest.MonkeyPatch.context() as patch:
        for name in ("take_over", "commit", "save_end"):
            patch.setattr(ShardLog, name, faulty(getattr(ShardLog, name)))
        yield
    for replica in replicas:
        replica.close()


@pytest.mark.one_case_in(14)
@pytest.mark.parametrize("seed", range(40))
def test_results_are_exact_wherever_the_store_goes_back(database: Replicated, tmp_path: Path, seed: int) -> None:
    random = Random(seed)
    rows = [{"t": t, "k": random.randrange(9)} for t in range(600)]
    append(tmp_path / "in/north.jsonl", rows[::2])
    append(tmp_path / "in/south.jsonl", rows[1::2])
    graph = sw.Graph(
        "counts",
        JSONLines("rows", tmp_path / "in", time="t")
        >> sw.Window("count", {"n": sw.count(), "t": sw.min("t")}, sw.Tumbling("20s"), key="k")
        >> sw.Reduce("newest", lambda _, row: row, initial=None, key="t")
        >> sw.Collect("end"),
    )
    job = Job(plan_spread(graph, 3), None, database.store, 0.02)

    async def main() -> list[Any]:
        workers = [Worker(job), Worker(job)]
        log = workers[0].log
        log.next_run()
        run = log.begin(job.plan, False, 0)
        hosts = [random.choice(workers).host for _ in range(3)]
        lives: dict[int, asyncio.Task[None]] = {}

        def have_ended() -> bool:
            """Start the shards whose end is not in the store, as a coordinator does."""
            for number, host in enumerate(hosts):
                if number not in lives or (lives[number].done() and log.shard(number).last_status is None):
                    host.shards.pop(number, None)
                    lives[number] = asyncio.create_task(host.run(run, number))
            return all(life.done() for life in lives.values())

        try:
            with random_faults(database, random):
                await until(have_ended)
            shards = [host.shards[number] for number, host in enumerate(hosts)]
            assert [each.last_status.state for each in shards] == ["stopped"] * 3
            assert sum(each.last_status.node("count").items_in["in"] for each in shards) == len(rows)
            return [row for number in job.plan.places["end"] for row in shards[number].run["end"].items]
        finally:
            for worker in workers:
                await worker.host.close()
            database.store.close()

    results = sorted(((row["k"], row["t"] // 20), row["n"]) for row in asyncio.run(main()))
    assert results == sorted(Counter((row["k"], row["t"] // 20) for row in rows).items())


@pytest.mark.parametrize("finder", ["listing", "commit"])
def test_a_receiver_forgets_the_items_of_a_commit_that_only_its_sender_has_lost(
    database: Replicated, finder: str
) -> None:
    async def main() -> None:
        async with working(counting(), database.store, every=600) as worker:
            sender, receiver = worker.host.shards[0].run, worker.host.shards[1].run
            replica = database.copy()
            INBOX.extend(range(8))
            await until(lambda: not INBOX)
            await sender.checkpoint()
            await until(lambda: receiver.status().node("count").items_in["in"])
            if finder == "commit":
                worker.host.reader._shards = ()
            database.fail_over(replica)
            if finder == "commit":
                assert not (await receiver.checkpoint()).committed
            await until(lambda: worker.host.shards[1].run is not receiver)
            assert worker.host.shards[1].run.status().node("count").items_in["in"] == 0

    asyncio.run(main())


@pytest.mark.parametrize(("wanted", "state"), [("run", "running"), ("pause", "paused")])
def test_resting_shards_start_again_at_once_and_never_reuse_a_lost_epoch(
    database: Replicated, wanted: Any, state: str
) -> None:
    async def main() -> None:
        async with working(counting(), database.store) as worker:
            await worker.rested()
            replicas = [database.copy() for _ in range(4)]
            INBOX.extend(range(8))
            await worker.rested()
            worker.host.follow(ShardOrders(2, wanted, is_begun=True))

            def are_in(epoch: int) -> bool:
                answers = [shard.answer() for shard in worker.host.shards.values()]
                return all(each.epoch == epoch and each.status and each.status.state == state for each in answers)

            for epoch, replica in enumerate(replicas, 2):
                database.fail_over(replica)
                await until(lambda epoch=epoch: are_in(epoch))
            assert "store.went_back" in events(worker)
            assert not events(worker) & {"shard.waiting", "shard.fenced"}

    asyncio.run(main())


@pytest.mark.parametrize("wanted", ["run", "drain"])
def test_a_large_state_goes_back_with_its_pieces_also_in_a_drain(database: Replicated, wanted: Any) -> None:
    async def main() -> None:
        async with working(counting(sw.Collect("end")), database.store, shards=1) as worker:
            INBOX.extend(range(20_000))
            await worker.rested()
            replica = database.copy()
            assert replica.execute("SELECT 1 FROM streamweave_pieces").fetchall()
            INBOX.extend(range(5000))  # this source cannot read them again
            await worker.rested()
            database.fail_over(replica)
            if wanted == "run":
                await until(lambda: epochs(worker) == [2])
                INBOX.extend(range(5000))
                await worker.rested()
            worker.host.follow(ShardOrders(2, "drain"))
            shard = worker.host.shards[0]
            await until(lambda: shard.last_status)
            assert shard.last_status.state == "stopped"
            assert Counter(shard.run["end"].items) == Counter([1] * 20_000 + [2] * (5000 if wanted == "run" else 0))
            assert worker.log.last_commit(worker.log.shard(0)) is not None

    asyncio.run(main())


def test_a_copy_that_was_taken_over_reports_no_end(database: Replicated) -> None:
    async def main() -> None:
        async with working(counting(), database.store, every=600) as worker:
            shard = worker.host.shards[1]
            worker.log.take_over(worker.log.shard(1), "another")
            shard.run.execution.stop()
            await until(lambda: 1 not in worker.host.shards)
            assert shard.answer().status is None
            assert "store.went_back" not in events(worker)

    asyncio.run(main())


@pytest.mark.parametrize("write", ["commit", "save_end"])
@pytest.mark.parametrize("how", ["abandon", "move"])
def test_a_shard_leaves_without_an_end_while_its_store_is_silent(
    database: Replicated, monkeypatch: pytest.MonkeyPatch, write: str, how: str
) -> None:
    monkeypatch.setattr("streamweave_lab.engine.checkpoints.commit_calls.SAY_AFTER", 0.02)
    asked, over = Event(), Event()

    def hang(*_: object) -> None:
        asked.set()
        over.wait(90)
        raise InUseError("no answer")

    async def main() -> None:
        async with working(counting(), database.store, shards=1) as worker:
            shard = worker.host.shards[0]
            monkeypatch.setattr(ShardLog, write, hang)
            worker.host.follow(ShardOrders(2, "suspend", seconds=600))
            await until(asked.is_set)
            if how == "abandon":
                shard.abandon()
            else:
                shard.is_moving = True
                shard.changed.set()
            await until(lambda: not worker.host.shards)
            over.set()
            assert shard.answer().status is None

    asyncio.run(main())


@pytest.mark.systems
def test_behind_pgbouncer_a_failover_restarts_the_shards_and_a_restart_does_not(tmp_path: Path) -> None:
    async def main(server: Server, url: str) -> None:
        def ids() -> list[int]:
            with psycopg.connect(url) as db:
                return [n for (n,) in db.execute("SELECT id FROM orders ORDER BY id")]

        async def add(numbers: range) -> None:
            append(tmp_path / "in/rows.jsonl", [{"id": n} for n in numbers])
            await until(lambda: worker.arrived() == numbers.stop)
            await worker.rested()
            assert ids() == list(range(numbers.stop))

        append(tmp_path / "in/rows.jsonl", [])
        rows = JSONLines("rows", tmp_path / "in", follow=True)
        table = PostgresTable("end", url, "orders", {"id": "BIGINT"})
        async with working(
            sw.Graph("g", rows >> sw.Reduce("newest", lambda _, row: row, initial=None, key="id") >> table),
            sw.PostgresStore(url),
        ) as worker:
            await add(range(20))
            server.stop(signal.SIGQUIT)
            server.start()
            await add(range(20, 40))
            assert epochs(worker) == [1, 1]
            backup = [server._programs / "pg_basebackup", "-d", server.url, "-D", "replica", "-N", "-c", "fast"]
            await asyncio.to_thread(subprocess.run, backup, check=True, cwd=server.folder, **server._user)
            await add(range(40, 60))
            server.stop(signal.SIGQUIT)
            shutil.rmtree(server.folder / "data")
            (server.folder / "replica").rename(server.folder / "data")
            server.start()
            await until(lambda: "store.went_back" in events(worker))
            await add(range(60, 80))
            assert epochs(worker) == [2, 2]

    with Server() as server, Pooler(server.new_schema()) as pooler:
        asyncio.run(main(server, pooler.url))
