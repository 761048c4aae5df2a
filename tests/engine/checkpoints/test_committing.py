"""A node hears of each durable checkpoint in the same way in every kind of run, and a run takes them by default."""

import asyncio
import math
from contextlib import closing

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.testing.loop import run_virtual
from tests.waiting import until


class Broker(sw.Source[int], sw.Committing):
    """Sends at most three items that are not acknowledged."""

    def __init__(self, name, heard, total=10):
        super().__init__(name)
        self.hear, self.total = heard.append, total

    def opened(self):
        self.acknowledged = 0

    def poll(self, limit):
        if self.position == self.total:
            return sw.END
        if self.position - self.acknowledged >= 3:
            self.ask_for_checkpoint()
            return sw.Wait(0.01)
        self.position += 1
        return [self.position]

    def snapshot(self):
        return self.position

    def restore(self, state):
        self.position = state

    def committed(self, state):
        self.acknowledged = state
        self.hear(state)

    def closed(self):
        self.hear("closed")


@pytest.fixture
def store(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "state.db")) as store:
        yield store


@pytest.mark.parametrize(
    "options",
    [{}, {"deterministic": False}, {"store": 1}, {"store": 1, "deterministic": False}, {"shards": 2}],
    ids=str,
)
def test_commits_come_when_asked_for_in_order_and_the_last_after_the_node_is_closed(store, options):
    heard = []
    run = sw.Graph("g", Broker("broker", heard) >> sw.Count("n"))
    run = run.run_to_end(**options | ({"store": store} if "store" in options else {}))
    numbers = [each for each in heard if each != "closed"]
    assert (run["n"].count, numbers, heard[-1], heard.count("closed")) == (10, sorted(numbers), 10, 1)
    assert {3, 6, 9} <= {*numbers}


def test_a_resume_repeats_the_last_commit_before_the_first_item(store):
    sw.Graph("g", Broker("broker", [], 4) >> sw.Count("n")).run_to_end(store=store)
    heard = []
    sw.Graph("g", Broker("broker", heard, 5) >> sw.Count("n")).run_to_end(store=store, resume=True)
    assert heard == [4, "closed", 5]


def test_a_checkpoint_that_is_not_saved_is_not_announced_and_fails_a_run_that_needs_commits(store):
    class Unkept(sw.Sink):
        def on_item(self, item):
            self.state = object()

        def snapshot(self):
            return getattr(self, "state", None)

    heard = []
    with pytest.raises(sw.errors.RunFailedError, match="sink"):
        sw.Graph("g", Broker("broker", heard) >> Unkept("sink")).run_to_end(store=store)
    assert heard == [0, "closed"]


def test_a_run_without_a_store_still_refuses_checkpoint_and_shows_none():
    async def main():
        run = sw.Graph("g", Broker("broker", []) >> sw.Count("n")).start()
        with pytest.raises(StateError, match="without a store"):
            await run.checkpoint()
        assert (await run.done()).checkpoint is None

    run_virtual(main())


@pytest.mark.parametrize(("asked", "every"), [(None, 30.0), (2.0, 2.0), (math.inf, None)])
def test_a_run_in_real_time_takes_a_checkpoint_every_thirty_seconds_unless_told_otherwise(store, asked, every):
    async def main():
        run = sw.Graph("g", sw.Queue("q") >> sw.Count("n")).start(store=store, checkpoint_every=asked)
        assert run.status().checkpoint.every == every
        await run.stop()

    asyncio.run(main())


def test_the_default_is_really_followed_and_virtual_time_has_none(store, monkeypatch):
    async def main():
        run = sw.Graph("g", sw.Queue("q") >> sw.Count("n")).start(store=store)
        await until(lambda: run.status().checkpoint.committed >= 3, every=0.01)
        await run.stop()

    monkeypatch.setattr("streamweave_lab.engine.resuming.resume.CHECKPOINT_SECONDS", 0.01)
    asyncio.run(main())
    slow = sw.Graph("slow", sw.Replay("n", range(5), every=100) >> sw.Count("count")).run_to_end(store=store)
    assert slow.status().checkpoint.committed == 2
