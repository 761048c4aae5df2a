"""The verbs of a run on two real workers: every shard follows them, and the reports are one account."""

from __future__ import annotations

import asyncio
import io
import json
import os
import signal
import sys
from dataclasses import dataclass, replace
from types import ModuleType

import httpx
import pytest
from distributed import Client

import streamweave_lab as sw
from streamweave_lab.cluster import messages
from streamweave_lab.cluster.coordinator.placement import next_move
from streamweave_lab.cluster.local_workers import LocalWorkers
from streamweave_lab.errors import (
    GraphError,
    NotHereError,
    RunFailedError,
    StateError,
    UnreachableError,
)
from tests.cluster.forked import forked_workers
from tests.waiting import until

pytestmark = pytest.mark.systems


class Settings(sw.Config):
    mode: str = sw.live("well")


@pytest.fixture(scope="module")
def scheduler():
    with forked_workers():
        workers = LocalWorkers(2)
    yield workers.address()
    workers.close()


@pytest.fixture
def begin(scheduler, tmp_path):
    """Start a graph on the shared workers, and stop it after the test."""
    runs, store = [], sw.SqliteStore(tmp_path / "state.db")

    def started(graph, **options):
        usual = {"config": Settings(), "cluster": scheduler, "shards": 4, "store": store}
        runs.append(graph.start(**usual | options))
        return runs[-1]

    yield started
    for run in runs:
        run.ask("stop").result(120)


def endless(name, *middle):
    @dataclass
    class Seen:  # no worker can import it, as if it were defined in a notebook
        number: int

    class Numbers(sw.Source[int]):
        waits = False

        def poll(self, limit):
            self.waits = not self.waits
            if self.waits:
                return sw.Wait(0.02)
            self.position += (count := min(limit, 20))
            return list(range(self.position - count, self.position))

        def seek(self, position):
            self.position = position

    path = Numbers("numbers") >> sw.Reduce("spread", lambda _, n: Seen(n), initial=None, key=lambda n: n % 50)
    path = path >> sw.Map("number", lambda seen: seen.number)
    for node in middle:
        path = path >> node
    return sw.Graph(name, path >> sw.Collect("all"))


def picky():
    class Picky(sw.Step[int, int]):
        def configure(self, config):
            if config.mode == "bad":
                raise ValueError("not this mode")

        def on_item(self, item):
            self.emit(self.out, item)

    return Picky("picky")


def arrived(status):
    return status.node("all").items_in["in"]


def assert_each_once(run):
    assert sorted(run["all"].items) == list(range(run.status().node("numbers").position))


def test_a_stop_counts_the_items_between_shards_and_a_resumed_run_has_them(begin):
    async def main():
        run = begin(endless("stopped"), checkpoint_every=600)
        await until(run.status, lambda status: status.node("numbers").sent)
        while True:  # until some items have arrived, and others are on their way
            await run.checkpoint()
            await until(run.status, arrived)
            await run.pause()
            if run.status().node("numbers").sent > arrived(run.status()):
                break
            await run.resume()
        report, status = await run.stop(), run.status()
        assert sum(report.dropped.values()) == status.node("numbers").sent - arrived(status) > 0
        with pytest.raises(StateError, match="highest"):
            begin(endless("stopped", sw.Reduce("highest", max, initial=0)), resume=True)
        again = begin(endless("stopped"), resume=True)
        assert (await again.drain(120)).complete
        assert_each_once(again)
        with pytest.raises(NotHereError):
            again["numbers"]

    asyncio.run(main())


def test_a_drain_that_runs_out_of_time_names_the_node_and_accounts_for_every_item(begin):
    async def never(_):
        await asyncio.Event().wait()

    async def main():
        run = begin(endless("late", sw.MapAsync("never", never, concurrency=2)))
        await until(run.status, lambda status: status.node("never").items_in["in"])
        report = await run.drain(0.5)
        assert not report.complete
        assert "never" in report.held_by
        assert sum(report.dropped.values()) == run.status().node("numbers").sent

    asyncio.run(main())


def test_a_failing_node_ends_all_shards_and_the_log_and_the_probes_say_so(begin):
    async def main():
        lines = io.StringIO()
        with sw.log_to(lines):
            run = begin(endless("failing", sw.Map("divide", lambda n: 1 / (n - 77))))
            with pytest.raises(RunFailedError, match=r"'divide' on item 77.*ZeroDivisionError"):
                await run.done()
        logged = [json.loads(line)["event"] for line in lines.getvalue().splitlines()]
        assert logged[-2:] == ["node.failed", "run.failed"]
        assert sorted(shard.state for shard in run.status().shards) == ["failed", "stopped", "stopped", "stopped"]
        return run

    with asyncio.run(main()).serve() as server:
        assert httpx.get(f"{server.url}/ready", trust_env=False, timeout=60).status_code == 503


def test_starting_a_graph_again_replaces_its_run(begin):
    async def main():
        first = begin(endless("again"))
        await first.started()  # items can arrive while a shard still starts, and such a run is stopped instead
        await until(first.status, arrived)
        second = begin(endless("again"), resume=True)
        assert (await second.drain(120)).complete
        assert first.status().events[0].cause == "suspended"
        assert_each_once(second)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("other", "remedy"),
    [({"python": "3.99"}, "same versions"), ({"package": "99"}, "same versions"), ({"host": "far"}, "PostgresStore")],
)
def test_workers_that_do_not_fit_are_refused_with_the_remedy(begin, monkeypatch, other, remedy):
    here = replace(messages.machine(), **other)
    monkeypatch.setattr(messages, "machine", lambda: here)
    with pytest.raises(GraphError, match=remedy):
        asyncio.run(begin(endless("unfit")).started())


def test_a_module_that_the_workers_lack_is_named(begin, monkeypatch):
    module = ModuleType("only_here")
    exec("def same(n): return n", vars(module))
    monkeypatch.setitem(sys.modules, "only_here", module)
    with pytest.raises(GraphError, match="only_here"):
        asyncio.run(begin(endless("lacking", sw.Map("same", module.same))).started())


def test_a_new_worker_gets_shards_and_the_configuration_and_a_drain_survives_its_death(begin, postgres):
    def kill(shard):
        os.kill(int(shard.worker.rpartition(":")[2]), signal.SIGKILL)

    async def same(n):
        return n

    async def main():
        # The graph builds the class of its configuration, which no worker can import.
        pack, unpack = sw.Map("pack", lambda n: {"n": n}), sw.Map("unpack", lambda row: row["n"])
        valid = sw.Filter("valid", sw.col("n") > sw.setting("least", -1))
        graph = endless("balanced", pack, valid, unpack, sw.MapAsync("tax", same, concurrency=4))
        run = begin(graph, config=None, store=sw.PostgresStore(postgres))
        assert (await run.configure(least=-2)).applied
        assert (await run.tune("tax", concurrency=7)).applied
        kill(victim := run.status().shards[1])

        def is_balanced(status):
            workers = [shard.worker for shard in status.shards if shard.config_version == 3]
            return victim.worker not in workers and [workers.count(each) for each in workers] == [2] * 4

        await until(run.status, is_balanced)
        assert (run.status().cluster.workers_lost, run.status().node("tax").slots) == (1, 4 * 7)
        drain = run.ask("drain", 120)
        kill(run.status().shards[0])
        assert (await asyncio.wrap_future(drain)).complete
        assert_each_once(run)

    asyncio.run(main())


def test_shards_move_one_by_one_until_the_workers_have_equal_numbers():
    placed = dict.fromkeys(range(7), "a")
    while move := next_move(["a", "b", "c"], placed, fixed={6}):
        placed[move[0]] = move[1]
    assert sorted(placed.values()) == [*"aaabbcc"]
    assert placed[0] == placed[6] == "a"


def test_a_worker_that_has_paused_for_memory_is_named_and_gets_shards_only_when_it_has_recovered(begin, scheduler):
    def set_status(name, dask_worker):
        dask_worker.status = type(dask_worker.status)[name]  # as its memory monitor does

    def said(status, event):
        return [each.message for each in status.events if each.event == event]

    def places(status):
        return {shard.worker for shard in status.shards if shard.state == "running"}

    async def main(client):
        client.wait_for_workers(2, timeout=120)  # an earlier test may have killed one
        first, second = client.nthreads()
        client.run(set_status, "paused")
        with pytest.raises(UnreachableError, match="no workers but those that have paused for lack of memory"):
            await begin(endless("paused")).started()
        client.run(set_status, "running", workers=[first])
        run = begin(endless("paused"), shards=2)
        await run.started()
        (working,) = places(run.status())
        (paused,) = set(run.status().cluster.workers) - {working}
        assert [paused in each for each in said(run.status(), "worker.paused")] == [True]
        client.run(set_status, "running", workers=[second])
        await until(run.status, lambda status: said(status, "worker.resumed") and places(status) == {working, paused})
        client.run(set_status, "paused", workers=[first])
        await until(run.status, lambda status: working in said(status, "worker.paused")[0])
        assert (await run.drain(120)).complete  # its shard has continued
        assert not said(run.status(), "shard.missing")
        assert_each_once(run)

    with Client(scheduler, set_as_default=False) as client:
        try:
            asyncio.run(main(client))
        finally:
            client.run(set_status, "running")
