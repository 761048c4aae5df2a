"""The shards of one worker, in this process: they commit only when that is of use, and say when the store fails."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.coordinator.heartbeats import Member
from streamweave_lab.cluster.coordinator.roster import KnownShard, Roster
from streamweave_lab.cluster.exchange import block_reader
from streamweave_lab.cluster.messages import Job, ShardOrders, pack_job
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.shard.pacing import changes, contention, idle, pacer
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.cluster.worker import HostedJob
from streamweave_lab.connectors import ParquetFile
from streamweave_lab.state.outages import ON_ANSWER
from streamweave_lab.state.stores.database import TransactionalStore
from tests.waiting import until

INBOX: deque[int] = deque()
CURSOR = [0]
TOLD: list[object] = []


class Inbox(sw.Source[int]):
    def poll(self, limit: int) -> Any:
        return [INBOX.popleft() for _ in range(min(limit, len(INBOX)))] or sw.Wait(0.005)

    def snapshot(self) -> int:
        return CURSOR[0]

    def restore(self, state: int) -> None:
        pass


class Told(sw.Sink[int], sw.Committing):
    def on_item(self, item: int) -> None:
        pass

    def committed(self, state: object) -> None:
        TOLD.append(state)


def counting(*after: sw.Node) -> sw.Graph:
    path = Inbox("inbox") >> sw.Reduce("count", lambda n, _: n + 1, initial=0, key=int)
    for node in after or (sw.Count("end"),):
        path = path >> node
    return sw.Graph("rest", path)


@pytest.fixture(autouse=True)
def quickly(monkeypatch: pytest.MonkeyPatch) -> None:
    INBOX.clear()
    TOLD.clear()
    CURSOR[0] = 0
    monkeypatch.setattr(idle, "CONFIRM_SECONDS", 0.02)
    monkeypatch.setattr(idle, "SAY_AFTER", 60.0)
    monkeypatch.setattr(block_reader, "SAY_AFTER", 0.0)
    monkeypatch.setattr(block_reader, "_POLL_SECONDS", 0.01)
    monkeypatch.setattr(block_reader, "_RETRY_SECONDS", 0.01)
    monkeypatch.setattr(pacer, "_COMMIT_SHARE", 1000)


@pytest.fixture(params=["sqlite", "pgbouncer"])
def store(request: pytest.FixtureRequest, sqlite: sw.SqliteStore) -> TransactionalStore:
    return sqlite if request.param == "sqlite" else sw.PostgresStore(request.getfixturevalue("pgbouncer"))


@pytest.fixture
def sqlite(tmp_path: Path) -> sw.SqliteStore:
    return sw.SqliteStore(tmp_path / "state.db")


class Worker:
    def __init__(self, job: Job) -> None:
        self.host, self.log = HostedJob(pack_job(job)), ShardLog(job.store, job.plan.graph.name)

    def commits(self) -> list[int | None]:
        return [each.checkpoint for each in self.log.shards()]

    def arrived(self, node: str = "end") -> int:
        runs = [each.run for each in self.host.shards.values() if each.run is not None]
        return sum(run.core.by_name[node].items_in["in"] for run in runs if node in run.core.by_name)

    def reasons(self) -> str:
        """Return why a coordinator would call the run not ready."""
        roster = Roster(Mock())
        for number, shard in self.host.shards.items():
            roster.shards[number] = KnownShard(number)
            roster.take(number, Member("here"), shard.answer())
        return "; ".join(each.text for each in roster.why_not_ready(roster.health(["here"])))

    async def confirmed(self, times: int = 3) -> None:
        """Wait until the store has heard of every shard so many times."""
        for _ in range(times):
            before = self.log.shards()
            await until(lambda: all(a != b for a, b in zip(before, self.log.shards(), strict=True)))  # noqa: B023 - awaited here

    async def rested(self) -> list[int | None]:
        """Wait until nothing is on its way and all shards rest. Return their checkpoints."""

        async def look() -> list[int | None] | None:
            await until(lambda: all(each.answer().is_idle for each in self.host.shards.values()))
            before = self.commits()
            await self.confirmed()
            runs = [each.run for each in self.host.shards.values()]
            sends = [state.node for run in runs for state in run.core.runners if state.node.hears_marks]
            rests = before == self.commits() and not INBOX and not any(send._flow._unread() for send in sends)
            return before if rests else None

        return await until(look, lambda commits: commits is not None, what="all shards rest", every=0)


@asynccontextmanager
async def working(
    graph: sw.Graph, store: TransactionalStore, shards: int = 2, every: float | None = 0.02
) -> AsyncIterator[Worker]:
    plan = plan_spread(graph, shards)
    worker = Worker(Job(plan, None, store, every))
    worker.log.next_run()
    run = worker.log.begin(plan, False, 0)
    worker.host.follow(ShardOrders(1, is_begun=True))
    lives = [asyncio.create_task(worker.host.run(run, number)) for number in range(shards)]
    try:
        await until(lambda: all(worker.commits()))
        yield worker
    finally:
        await worker.host.close()
        await asyncio.gather(*lives)
        store.close()


def test_resting_shards_commit_nothing_but_stay_up_to_date_and_wake_for_items(store: TransactionalStore) -> None:
    async def main() -> None:
        async with working(counting(), store) as worker:
            INBOX.extend(range(100))  # more than may be on their way at first, so the sender must learn of room
            await until(lambda: worker.arrived() == 100)
            commits, shard = await worker.rested(), worker.host.shards[0]
            saved_at = shard.answer().status.checkpoint.last_at
            await worker.confirmed()
            assert worker.commits() == commits
            assert shard.answer().status.checkpoint.last_at > saved_at
            assert not worker.log.waiting()
            INBOX.append(1)
            await until(lambda: worker.arrived() == 101)

    asyncio.run(main())


def test_a_resting_shard_survives_its_start_and_ends_when_it_is_taken_over(store: TransactionalStore) -> None:
    async def main() -> None:
        async with working(counting(), store) as worker:
            commits = await worker.rested()
            with store.transaction(alone=False) as db:
                db.execute("UPDATE streamweave_shards SET taken_at = 0, starts = 2")
            await until(lambda: not any(each.starts for each in worker.log.shards()))
            worker.log.take_over(worker.log.shard(1), "another")
            await until(lambda: 1 not in worker.host.shards)
            assert "shard.fenced" in [event.event for _, event in worker.host.events]
            assert worker.commits() == commits

    asyncio.run(main())


def test_a_source_that_moves_without_an_item_is_saved(sqlite: sw.SqliteStore) -> None:
    async def main() -> None:
        async with working(counting(), sqlite) as worker:
            before = await worker.rested()
            CURSOR[0] += 1
            await until(lambda: worker.commits()[0] != before[0])
            assert (await worker.rested())[1] == before[1]

    asyncio.run(main())


def test_what_a_timer_changes_is_saved(sqlite: sw.SqliteStore) -> None:
    async def main() -> None:
        async with working(counting(), sqlite) as worker:
            before, node = await worker.rested(), worker.host.shards[1].run.core.by_name["end"].node
            node.wake_at(node.clock.now())
            await until(lambda: worker.commits()[1] != before[1])

    asyncio.run(main())


def test_a_file_is_finished_when_it_is_old_although_its_shard_rests(sqlite: sw.SqliteStore, tmp_path: Path) -> None:
    async def main() -> None:
        sink = ParquetFile("end", tmp_path / "rows.parquet", max_seconds=0.3)
        async with working(counting(sw.Map("row", lambda n: {"n": n}), sink), sqlite) as worker:
            INBOX.append(1)
            await until(lambda: list(tmp_path.glob("rows*.parquet")))
            await worker.rested()

    asyncio.run(main())


def test_a_users_sink_that_acts_at_commits_keeps_getting_some(
    sqlite: sw.SqliteStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(changes, "CHECKPOINT_SECONDS", 0.05)

    async def main() -> None:
        async with working(counting(Told("end")), sqlite):
            await until(lambda: len(TOLD) > 6)

    asyncio.run(main())


def test_a_silent_source_ends_when_nobody_needs_more(sqlite: sw.SqliteStore) -> None:
    async def main() -> None:
        async with working(counting(sw.Take("one", 1), sw.Count("end")), sqlite) as worker:
            INBOX.append(1)
            await until(lambda: all(each.last_status for each in worker.host.shards.values()))

    asyncio.run(main())


@pytest.mark.parametrize("every", [None, 600])
def test_items_leave_early_unless_the_time_between_commits_was_given(
    sqlite: sw.SqliteStore, monkeypatch: pytest.MonkeyPatch, every: float | None
) -> None:
    monkeypatch.setattr(pacer, "COMMIT_SECONDS", 600)

    async def main() -> None:
        async with working(counting(), sqlite, every=every) as worker:
            before = worker.commits()
            INBOX.append(1)
            if every is None:
                await until(worker.arrived)
            else:
                await until(lambda: not INBOX)
                await asyncio.sleep(3 * pacer._EARLY_SECONDS)
                assert worker.commits() == before

    asyncio.run(main())


def test_a_receiver_reports_many_items_early_so_that_their_sender_goes_on(
    sqlite: sw.SqliteStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pacer, "COMMIT_SECONDS", 600)
    monkeypatch.setattr(pacer, "_MANY_ITEMS", 1)
    monkeypatch.setattr(pacer, "_MANY_SECONDS", 0.01)
    monkeypatch.setattr(pacer, "_CHEAP_SECONDS", 600)

    async def main() -> None:
        async with working(counting(), sqlite, every=None) as worker:
            INBOX.extend(range(40))  # more than may be on their way at first
            await until(lambda: worker.arrived() == 40)

    asyncio.run(main())


def test_a_worker_that_waits_for_processors_gives_its_nodes_longer_turns(
    sqlite: sw.SqliteStore, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(contention, "_STATISTICS", statistics := tmp_path / "schedstat")

    async def main() -> None:
        async with working(counting(), sqlite) as worker:
            admission = worker.host.shards[1].run.core.admission
            assert admission.slowdown == 1  # the file is missing, as without Linux
            statistics.write_text(f"{10**9} {9 * 10**9} 5\n")
            await until(lambda: admission.slowdown == 9)
            statistics.write_text(f"{2 * 10**9} {9 * 10**9} 6\n")
            await until(lambda: admission.slowdown == 1)

    asyncio.run(main())


def test_blocks_get_the_quick_compression_at_a_start_when_nobody_uses_their_table(postgres: str) -> None:
    log = ShardLog(sw.PostgresStore(postgres), "rest")
    log.next_run()
    query = (
        "SELECT attcompression FROM pg_attribute WHERE attrelid = 'streamweave_blocks'::regclass AND attname = 'data'"
    )
    with psycopg.connect(postgres, autocommit=True) as db:
        db.execute("ALTER TABLE streamweave_blocks ALTER data SET COMPRESSION default")
        with db.transaction():
            db.execute("SELECT FROM streamweave_blocks")
            log.next_run()
        assert db.execute(query).fetchone() == ("",)
        log.next_run()
        assert db.execute(query).fetchone() == ("l",)
    log.store.close()


def test_the_run_is_not_ready_while_blocks_cannot_be_read_and_recovers(
    sqlite: sw.SqliteStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with working(counting(), sqlite) as worker:
            await worker.rested()
            assert not worker.reasons()
            with monkeypatch.context() as patch:
                patch.setattr(worker.host.reader, "_list", "SELECT ?, ?, ?, ?, ?, ? FROM gone")
                INBOX.append(1)
                await until(worker.reasons)
                assert "items from other shards cannot be read" in worker.reasons()
                assert "gone" in worker.reasons()
            await until(lambda: worker.arrived() and not worker.reasons())

    asyncio.run(main())


def test_resting_shards_notice_a_store_that_takes_no_writes(postgres: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("streamweave_lab.state.stores.postgres.session.IMPATIENT_MS", 20)
    monkeypatch.setattr("streamweave_lab.state.outages.SAY_AFTER", 0.0)

    async def main() -> None:
        async with working(counting(), sw.PostgresStore(postgres)) as worker:
            await worker.rested()
            with psycopg.connect(postgres) as db:
                db.execute("LOCK streamweave_shards IN EXCLUSIVE MODE")
                await until(lambda: "lock timeout" in worker.reasons())
            await until(lambda: not worker.reasons())
            await worker.rested()

    asyncio.run(main())


def test_shards_that_wait_for_locks_do_not_hold_up_the_others(postgres: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("streamweave_lab.state.stores.postgres.session.IMPATIENT_MS", 20)
    url = f"{postgres}&application_name=resting"

    async def main() -> None:
        async with working(counting(), sw.PostgresStore(url), shards=6) as worker:
            with psycopg.connect(postgres) as db:
                db.execute("SELECT 1 FROM streamweave_shards WHERE shard > 0 FOR UPDATE")
                await until(
                    lambda: sum(bool(each.run.checkpoints.problem) for each in worker.host.shards.values()) == 5
                )
                before = worker.commits()
                CURSOR[0] += 1
                await until(lambda: worker.commits()[0] != before[0])
                (used,) = db.execute(
                    "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'resting'"
                ).fetchone()
                assert used <= 4 + 1  # one is that of this test's log
            INBOX.extend(range(10))
            await until(lambda: worker.arrived() == 10 and not worker.reasons())

    asyncio.run(main())


def test_a_worker_makes_do_with_the_one_connection_that_it_gets(postgres: str) -> None:
    with psycopg.connect(postgres, autocommit=True) as db:
        role = db.execute("SELECT current_schema()").fetchone()[0]
        db.execute(
            f"CREATE ROLE {role} LOGIN PASSWORD 'secret' CONNECTION LIMIT 2; GRANT ALL ON SCHEMA {role} TO {role}"
        )
    url = f"postgresql://{role}:secret@{postgres.rpartition('@')[2]}"

    async def main() -> None:
        async with working(counting(), sw.PostgresStore(url), shards=4) as worker:
            INBOX.extend(range(30))
            await until(lambda: worker.arrived() == 30)
            assert not worker.reasons()

    asyncio.run(main())


def test_waiting_for_a_connection_is_no_outage_while_others_write(postgres: str) -> None:
    store, answers = sw.PostgresStore(postgres)._pooled(2), []

    def write() -> None:
        ON_ANSWER.set(lambda: answers.append("heard"))
        with store.transaction(alone=False):
            pass

    async def main() -> None:
        with store.transaction(alone=False):
            queued = [asyncio.create_task(asyncio.to_thread(write)) for _ in range(3)]
            await until(lambda: len(store._session._queued) == 3)
            assert not answers
        await asyncio.gather(*queued)

    asyncio.run(main())
    store.close()
    assert len(answers) >= 3
