"""Shards that crash, go stale, move, suspend or drain at any commit give the result of one uninterrupted run."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.virtual import ShardedRun, VirtualShards
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.testing.random_nodes import NumberedConfig
from streamweave_lab.testing.strategies import Sketch, sketches
from tests.examples import examples

FAULTS = ["crash before", "crash after", "crash of another", "stale", "move"]


class Faults(MemoryLog):
    """Does something to the shards at the commits with these numbers."""

    def __init__(self, acts: dict[int, str]) -> None:
        super().__init__()
        self.acts, self.commits, self.is_draining = acts, 0, False
        self.tasks: list[asyncio.Task[Any]] = []

    def to_end(self, graph: sw.Graph, shards: int, every: float = 0.004) -> ShardedRun:
        self.shards, self.is_draining = VirtualShards(plan_spread(graph, shards), NumberedConfig(), self, every), False
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            run = runner.run(self.watch())
        for shard in run.shards.values():
            shard.raise_failure()
        return run

    async def watch(self) -> ShardedRun:
        self.is_over = False
        try:
            async with asyncio.timeout(100):
                return await self.shards.run()
        finally:
            self.is_over = True

    def commit(self, shard: int, epoch: int, commit: Any) -> Any:
        self.commits += 1
        act, soon = self.acts.get(self.commits), asyncio.get_running_loop().call_soon
        other = sorted(self.shards.runs)[self.commits % len(self.shards.runs)]
        if act == "crash before":
            self.take_over(shard)
        if act in ("crash before", "crash after"):
            soon(self.crash, shard)
        elif act == "crash of another":
            soon(self.crash, other)
        elif act == "stale":
            soon(self.restart, other)
        elif act == "move":
            self.do(self.move(other))
        elif act == "drain":
            soon(self.drain)
        elif act == "suspend":
            soon(lambda: [self.do(self.suspend(run)) for run in self.shards.runs.values()])
        return super().commit(shard, epoch, commit)

    def do(self, work: Coroutine[Any, Any, Any]) -> None:
        self.tasks.append(asyncio.ensure_future(work))

    def crash(self, shard: int) -> None:
        self.shards.runs[shard].execution.stop()
        self.restart(shard)

    def restart(self, shard: int) -> None:
        if self.is_over:
            return
        self.shards.start(shard)
        if self.is_draining:
            self.do(self.shards.runs[shard].drain(1000))

    def drain(self) -> None:
        self.is_draining = True
        for run in self.shards.runs.values():
            self.do(run.drain(1000))

    async def suspend(self, run: Any) -> None:
        if run.lifecycle.state is State.RUNNING:
            await run.suspend(1000)

    async def move(self, shard: int) -> None:
        run = self.shards.runs[shard]
        if run.lifecycle.state is State.RUNNING:
            run.on_end(lambda: self.shards.runs[shard] is run and self.restart(shard))
            await run.suspend(1000)


commits = st.integers(1, 25)
faults = st.dictionaries(commits, st.sampled_from(FAULTS), min_size=1, max_size=8)
numbers_of_shards = st.sampled_from([2, 3, 7])


@settings(max_examples=examples(13))
@given(sketches(), numbers_of_shards, faults)
def test_crashes_stale_workers_and_moves_change_nothing(sketch: Sketch, shards: int, acts: dict[int, str]) -> None:
    assert sketch.found(Faults(acts).to_end(sketch.graph(), shards)) == sketch.expected()


@settings(max_examples=examples(13))
@given(sketches(), numbers_of_shards, faults, commits)
def test_a_drain_among_faults_finishes_all_that_the_sources_brought_in(
    sketch: Sketch, shards: int, acts: dict[int, str], at: int
) -> None:
    run = Faults(acts | {at: "drain"}).to_end(sketch.graph(), shards)
    assert sketch.found(run) == sketch.expected(sketch.positions(run))


@settings(max_examples=examples(8))
@given(sketches(), numbers_of_shards, commits)
def test_a_later_run_continues_a_suspended_one(sketch: Sketch, shards: int, at: int) -> None:
    log = Faults({at: "suspend"})
    log.to_end(sketch.graph(), shards)
    log.run, log.acts = 2, {}
    assert sketch.found(log.to_end(sketch.graph(), shards)) == sketch.expected()


@pytest.mark.parametrize("every", [0.004, 0.1, 0.5])
def test_a_sender_that_is_full_after_each_item_comes_to_its_end(every: float) -> None:
    board = sw.Latest("board", key=int)
    graph = sw.Graph("narrow", *((sw.Replay(name, range(40)) >> board).capacity(1) for name in "abc"))
    assert len(Faults({}).to_end(graph, 3, every)["board"].items) == 40


class Total(sw.Step[int, int]):
    """Sends its sum at the end, and keeps it."""

    total = 0

    def on_item(self, item: int) -> None:
        self.total += item

    def finished(self) -> None:
        self.emit(self.out, self.total)

    def snapshot(self) -> int:
        return self.total

    def restore(self, state: int) -> None:
        self.total = state


def totals(numbers: int) -> sw.Graph:
    source = sw.Replay("numbers", range(numbers))
    same = sw.Reduce("same", lambda _, n: n, initial=0, key=int)
    found = sw.Collect("found")
    return sw.Graph("totals", source >> Total("early") >> found, source >> same >> Total("late") >> found)


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("fault", FAULTS)
def test_a_node_finishes_once_whenever_its_shard_is_taken_over(fault: str) -> None:
    for at in range(1, 12):
        assert Faults({at: fault, at + 1: fault}).to_end(totals(10), 2)["found"].items == [45, 45]


def test_nodes_that_had_ended_work_again_in_a_later_run() -> None:
    log = Faults({})
    log.to_end(totals(10), 2)
    log.run = 2
    assert sorted(log.to_end(totals(11), 2)["found"].items) == [45, 45, 55, 55]


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("fault", FAULTS)
def test_a_shard_continues_in_the_middle_of_a_block_and_keeps_the_order_of_each_key(fault: str) -> None:
    async def slowly(n: int) -> int:
        await asyncio.sleep(0.002)
        return n

    same = sw.Reduce("same", lambda _, n: n, initial=0, key=lambda n: n % 5)
    slow = sw.MapAsync("slow", slowly, concurrency=1)
    narrow = (sw.Replay("numbers", range(100)) >> same).capacity(8), (same >> slow).capacity(1)
    graph = sw.Graph("order", *narrow, slow >> sw.Collect("found"))
    found = Faults(dict.fromkeys(range(4, 60, 3), fault)).to_end(graph, 2)["found"].items
    assert sorted(found, key=lambda n: n % 5) == sorted(range(100), key=lambda n: n % 5)
