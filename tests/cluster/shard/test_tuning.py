"""Tuning reaches all shards or none, also in a run without a configuration. The worker is a thread of this process."""

from __future__ import annotations

import asyncio
from collections import defaultdict, deque
from collections.abc import Iterator
from pathlib import Path
from threading import Event
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster import dask, worker
from streamweave_lab.cluster.cluster_run import ClusterRun
from streamweave_lab.cluster.coordinator import config_target, repairs
from streamweave_lab.cluster.messages import Job, ShardOrders
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.resuming.beginning import Beginning
from streamweave_lab.cluster.shard.hosted_shard import HostedShard
from streamweave_lab.engine.reconfigure.changes import Changes
from streamweave_lab.errors import StateError
from streamweave_lab.ops.config.journal import Journal
from tests.cluster.shard.test_at_rest import Worker
from tests.slips.operating import WorkerInThisProcess
from tests.waiting import until

SHARDS = 2
INBOX: deque[int] = deque()
OPENED: dict[int, list[int]] = defaultdict(list)
"""By shard: the concurrency with which each of its copies of `tax` was opened."""


class Inbox(sw.Source[int]):
    def poll(self, limit: int) -> Any:
        return [INBOX.popleft() for _ in range(min(limit, len(INBOX)))] or sw.Wait(0.005)

    def seek(self, position: int) -> None:
        pass


async def ask_server(n: int) -> int:
    await asyncio.sleep(0.002)
    return n


class Tax(sw.MapAsync[int, int]):
    """Makes a new node for each shard. That of shard 1 cannot have 13 calls."""

    spread = "anywhere"
    shard = -1

    def on_shard(self, shard: int) -> Tax:
        own = Tax(self.name, ask_server, concurrency=4)
        own.shard = shard
        return own

    def opened(self) -> None:
        super().opened()
        OPENED[self.shard].append(self.concurrency)

    def _tune(self, changes: Any) -> None:
        if (self.shard, changes.get("concurrency")) == (1, 13):
            raise ValueError("not 13")
        super()._tune(changes)


def graph() -> sw.Graph:
    spread = sw.Reduce("spread", lambda _, n: n, initial=0, key=int)
    return sw.Graph("tuned", Inbox("inbox") >> spread >> Tax("tax", ask_server, concurrency=4) >> sw.Count("end"))


@pytest.fixture(autouse=True)
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[sw.SqliteStore]:
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    INBOX.clear()
    OPENED.clear()
    yield (made := sw.SqliteStore(tmp_path / "state.db"))
    if (run := sw.runs().get("tuned")) is not None and not run.settled:
        run.ask("stop").result(60)
    made.close()


async def started(store: sw.SqliteStore, config: Any = None, shards: int = SHARDS, **options: Any) -> ClusterRun:
    run = graph().start(config, workers=1, shards=shards, store=store, **options)
    await run.started()
    return run


def hosted(run: ClusterRun) -> dict[int, HostedShard]:
    return worker._JOBS[run._cluster.job.id].shards


def in_force(run: ClusterRun) -> tuple[int, int, set[int | None]]:
    """Return the concurrency that the Status names, the slots of all shards together, and their versions."""
    status = run.status()
    versions = {shard.config_version for shard in status.shards}
    return status.tunable["tax"]["concurrency"], status.node("tax").slots, versions


def test_a_run_without_a_configuration_is_tuned_and_rolled_back_on_all_shards_and_on_one_that_has_moved(store):
    async def move(run: ClusterRun) -> None:
        cluster, copies = run._cluster, len(OPENED[1])
        assert await worker.release(cluster.job.id, 1)
        await repairs.start_shard(cluster, cluster.roster.shards[1])
        await until(lambda: len(OPENED[1]) > copies and run.status().shards[1].epoch > copies)

    async def main() -> None:
        run = await started(store)
        assert (run.status().config, in_force(run)) == (None, (4, 8, {None}))
        assert "pass config=" in (await run.configure(limit=3)).refused[0]
        assert not (await run.tune("tax", concurrency=0)).applied
        report = await run.tune("tax", concurrency=16)
        assert (report.applied, report.version, report.notes) == (True, 2, ())
        assert in_force(run) == (16, 32, {2})
        assert all(shard.answer().status.tunable == {} for shard in hosted(run).values())
        await move(run)
        assert OPENED == {0: [4], 1: [4, 16]}
        assert (await run.rollback()).applied
        await until(lambda: in_force(run) == (4, 8, {3}))
        assert (await run.tune("tax", timeout="1min")).applied
        assert not run.status().cluster.config_skew
        await run.stop()
        assert run.status().tunable == {"tax": {"concurrency": 4, "timeout": 60}}

    asyncio.run(main())


def test_all_shards_roll_back_when_one_refuses_the_first_tuning(store):
    async def main() -> None:
        run = await started(store)
        report = await run.tune("tax", concurrency=13)
        assert (report.applied, report.rolled_back) == (False, True)
        assert report.refused[0] == "shard 1: tax: ValueError('not 13')"
        await until(lambda: in_force(run) == (4, 8, {3}))
        assert run._cluster.log.record().config == {}

    asyncio.run(main())


def test_a_watched_tuning_that_fails_shards_is_rolled_back_and_the_run_continues(store):
    async def main() -> None:
        run = await started(store)
        watched = asyncio.ensure_future(run.tune("tax", timeout=1e-6, verify=30))
        await until(lambda: run.status().config)
        INBOX.extend(range(20))
        assert (await watched).rolled_back
        await until(lambda: {(each.state, each.config_version) for each in run.status().shards} == {("running", 3)})
        assert run.status().tunable["tax"]["timeout"] is None

    asyncio.run(main())


def test_a_timeout_reaches_shards_in_which_a_call_hangs(store, monkeypatch):
    monkeypatch.setattr(config_target, "hanging_calls", lambda _: ("tax hangs",))

    async def main() -> None:
        run = await started(store)
        assert (await run.tune("tax", timeout=5)).notes == ()
        assert in_force(run) == (4, 8, {2})

    asyncio.run(main())


@pytest.mark.parametrize("is_late_for_the_start", [False, True])
def test_a_shard_that_starts_without_any_orders_has_the_tuning_from_the_store(store, is_late_for_the_start):
    async def main() -> None:
        plan = plan_spread(graph(), SHARDS)
        here = Worker(Job(plan, None, store, 0.02))
        run = here.log.next_run()
        if is_late_for_the_start:  # it has opened its nodes, and waits for the others
            life = asyncio.create_task(here.host.run(run, 1))
            await until(lambda: OPENED[1])
        here.log.begin(plan, False, 1)
        with here.log.store.transaction() as db:
            here.log.order_in(db, run, "run", 2, {"tune": {"tax": {"concurrency": 16}}})
        if is_late_for_the_start:
            here.host.follow(ShardOrders(1, is_begun=True))
        else:
            life = asyncio.create_task(here.host.run(run, 1))
        await until(lambda: here.host.shards and here.host.shards[1].answer().status)
        answer = here.host.shards[1].answer()
        await here.host.close()
        await life
        assert (OPENED[1][-1], answer.config_version, answer.status.node("tax").slots) == (16, 2, 16)

    asyncio.run(main())


def test_tuning_lasts_over_resumes_on_the_same_shards_on_others_and_on_one_loop(store, tmp_path):
    async def resumed(shards: int, **options: Any) -> Any:
        OPENED.clear()
        run = graph().start(
            store=store, **{"resume": True} | options, **{"workers": 1, "shards": shards} if shards else {}
        )
        run.keep_history(tmp_path / "journal")
        await run.started()
        assert {each[-1] for each in OPENED.values()} == {16}
        assert (
            run.status().tunable["tax"]["concurrency"]
            == run.history.versions[0].values["tune"]["tax"]["concurrency"]
            == 16
        )
        said = [event.message for event in run.events if event.event.startswith("config.")]
        assert said == ["settings kept: tax.concurrency=16"]
        return run

    async def main() -> None:
        run = await started(store, checkpoint_every=3600)
        await run.tune("tax", concurrency=16)
        run = await resumed(SHARDS)  # no commit has the value yet
        assert in_force(run)[:2] == (16, 32)
        await run.savepoint("tuned")
        await (await resumed(0)).suspend()
        run = await resumed(3)
        await run.tune("tax", concurrency=2)
        await run.suspend()
        await (await resumed(3, resume="tuned")).suspend()
        run = graph().start(store=store, resume=True, workers=1)
        assert run.config.public() == {"tune": {"tax": {"concurrency": 16}}}

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.parametrize("shards", [0, 3])
def test_tuning_from_a_file_holds_from_the_start_and_a_resume_without_it_says_what_it_drops(store, tmp_path, shards):
    (file := tmp_path / "tuned.toml").write_text("[tune.tax]\nconcurrency = 6\n")

    async def main() -> None:
        run = await started(store, file)
        assert (OPENED, in_force(run)) == ({0: [6], 1: [6]}, (6, 12, {1}))
        file.write_text("[tune.tax]\nconcurrency = 7\n")
        assert (await run.reload()).applied
        assert (await run.suspend()).committed
        again = await started(store, shards=shards, resume=True) if shards else graph().start(store=store, resume=True)
        await until(lambda: again.status().ready)
        assert again.status().tunable["tax"]["concurrency"] == 4
        (differs,) = (event.message for event in again.events if event.event == "config.differs")
        await again.stop()
        assert "tax.concurrency" in differs

    asyncio.run(main())


def test_the_history_has_the_kept_tuning_if_that_is_found_while_the_journal_is_written(store, tmp_path, monkeypatch):
    is_writing, has_come, has_begun = Event(), Event(), Event()
    write, begin_with, carried = Journal.write, Changes.begin_with, Beginning.carried

    def find_the_store_busy_at_first(*_):  # then only the coordinator's thread finds the tuning
        monkeypatch.setattr(Beginning, "carried", carried)
        raise StateError("the store is busy")

    def write_slowly(journal, version):
        if not is_writing.is_set():
            is_writing.set()
            assert has_come.wait(60)
            has_begun.wait(0.2)  # this times out if `begin_with` waits for the journal, as it must
        write(journal, version)

    def begin_meanwhile(changes, config):
        assert is_writing.wait(60)
        has_come.set()
        begin_with(changes, config)
        has_begun.set()

    async def main() -> None:
        run = await started(store)
        await run.tune("tax", concurrency=16)
        await run.suspend()
        monkeypatch.setattr(Beginning, "carried", find_the_store_busy_at_first)
        monkeypatch.setattr(Journal, "write", write_slowly)
        monkeypatch.setattr(Changes, "begin_with", begin_meanwhile)
        run = graph().start(store=store, resume=True, workers=1, shards=SHARDS)
        run.keep_history(tmp_path / "journal")
        await run.started()
        await run.stop()
        assert run.history.versions[0].values == {"tune": {"tax": {"concurrency": 16}}}

    asyncio.run(main())
