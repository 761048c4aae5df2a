"""What is on its way between shards is bounded, and watermarks mean there what they mean on one loop."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import AsyncIterator, Awaitable, Callable
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.exchange import Marks, Receive
from streamweave_lab.cluster.exchange.blocks import (
    Entry,
    ExchangeBlock,
    ReadAt,
    SenderEnd,
    decode_entries,
    encode_entries,
)
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.shard.writer import Commit
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.engine.checkpoints.writer import Cut
from streamweave_lab.engine.readings.readiness import stuck_edges
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch, BehindTime, Watermark
from tests.waiting import until


def spread(name: str = "spread") -> sw.Reduce[Any, Any]:
    return sw.Reduce(name, lambda _, n: n, initial=0, key=lambda n: n % 61)


def watch(graph: sw.Graph, look: Callable[[VirtualShards], Awaitable[None]], log: MemoryLog | None = None) -> None:
    async def main() -> None:
        shards = VirtualShards(plan_spread(graph, 2), log=log)
        running = asyncio.create_task(shards.run())
        await look(shards)
        running.cancel()

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(main())


def counted(shards: VirtualShards) -> int:
    return sum(run["count"].count for run in shards.runs.values())


class Endless(sw.AsyncSource[int]):
    async def stream(self) -> AsyncIterator[list[int]]:
        while True:
            self.position += 100
            yield list(range(100))


class Unreachable(MemoryLog):
    is_down = True

    def commit(self, shard: int, epoch: int, commit: Commit) -> Any:
        if self.is_down and commit.cut.reason != "start":
            raise StateError("no answer") from OSError(errno.ENOSPC, "full")
        return super().commit(shard, epoch, commit)


@pytest.mark.parametrize("source", [sw.Replay("n", range(10**12)), Endless("n")], ids=["polled", "awaited"])
def test_sources_wait_while_the_store_is_down_and_go_on_afterwards(source: sw.Source[int]) -> None:
    async def look(shards: VirtualShards) -> None:
        await asyncio.sleep(20)
        first = shards.runs[0]
        assert "outage" in first.status().causes
        assert 1000 <= first["n"].position <= 1300
        assert stuck_edges(first.core) == []
        assert first.status().node("n").state == "blocked"
        log.is_down = False
        # A virtual second at full speed takes several real ones.
        await until(lambda: counted(shards) > 2000, seconds=3, every=0.01)

    log, keyed = Unreachable(), spread()
    watch(sw.Graph("down", (source >> keyed).capacity(1000), keyed >> sw.Count("count")), look, log)


@pytest.mark.long
def test_a_drain_behind_a_slow_node_has_only_a_few_seconds_of_work_left() -> None:
    async def slowly(n: int) -> int:
        await asyncio.sleep(0.004)
        return n

    async def look(shards: VirtualShards) -> None:
        await asyncio.sleep(15)
        assert counted(shards) > 4500  # of 7,500 if both shards never waited
        reports = await asyncio.gather(*(run.drain(4) for run in shards.runs.values()))
        assert all(report.complete for report in reports)
        assert counted(shards) == shards.runs[0]["n"].position

    keyed, slow = spread(), sw.MapAsync("slow", slowly, concurrency=1)
    paths = (sw.Replay("n", range(10**12)) >> keyed).capacity(50), (keyed >> slow).capacity(10)
    watch(sw.Graph("slow", *paths, slow >> sw.Count("count")), look)


def test_fast_receivers_soon_get_far_more_than_the_capacity_of_the_edge() -> None:
    async def look(shards: VirtualShards) -> None:
        await asyncio.sleep(5)
        assert counted(shards) > 300_000

    watch(sw.Graph("fast", sw.Replay("n", range(400_000)) >> spread() >> sw.Count("count")), look)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("shards", [2, 7])
@pytest.mark.parametrize("capacity", [5, 8192])
def test_the_same_items_are_late_behind_several_senders(shards: int, capacity: int) -> None:
    dice = Random(1)
    source = sw.Replay("n", [n - dice.randrange(30) for n in range(600)], time=float, lag=3)
    first, second = spread("first"), sw.Reduce("second", lambda _, n: n, initial=0, key=lambda n: n % 13)
    window = sw.Window("window", sw.count(), sw.Tumbling(seconds=10), key=lambda n: n % 3)
    edges = (path.capacity(capacity) for path in (source >> first, first >> second, second >> window))
    graph = sw.Graph("late", *edges, window >> sw.Collect("counts"), window.late >> sw.Collect("late"))
    alone, divided = graph.run_to_end(), graph.run_to_end(shards=shards)
    assert len(alone["late"].items) > 100
    for sink in ("late", "counts"):
        assert sorted(divided[sink].items) == sorted(alone[sink].items)


class Sent:
    """Two senders, and the receiver of their blocks."""

    def __init__(self, marks: Marks) -> None:
        self.log, self.number, self.marks = MemoryLog(), 0, marks
        self.begin(1)

    def begin(self, run: int) -> None:
        self.receive = Receive("edge", self.log, [0, 1], 0, run, self.marks)
        self.receive.opened()

    def promises(self, sender: int, *entries: Entry) -> list[float | None]:
        self.number += 1
        commit = Commit(Cut("graph", 1, "interval", {}), [("edge", 0, ExchangeBlock(self.number, entries))])
        self.log.commit(sender, self.log.take_over(sender), commit)
        answer = self.receive.poll(10)
        return [mark.time for mark in answer] if isinstance(answer, list) else []


@pytest.mark.parametrize(("before", "promised"), [(Watermark(7), 7), (Watermark(None), 9)])
def test_a_later_run_remembers_what_each_sender_had_promised(before: Watermark, promised: float) -> None:
    sent = Sent("own")
    sent.promises(0, Watermark(5))
    sent.promises(1, before, SenderEnd(1))
    state = sent.receive.snapshot()
    sent.begin(2)
    sent.receive.restore(state)
    assert sent.promises(0, Watermark(9)) == [promised]


def test_the_first_sender_to_wake_up_does_not_make_the_items_of_the_others_late() -> None:
    sent = Sent("shared")
    assert sent.promises(0, Watermark(5), Watermark(None)) == []
    assert sent.promises(1, Watermark(5), Watermark(None)) == [5, None]
    assert sent.promises(0, Watermark(20)) == [5]
    assert sent.promises(1, Watermark(20)) == [20]


def test_small_batches_and_their_watermarks_are_joined() -> None:
    class Noting(MemoryLog):
        def commit(self, shard: int, epoch: int, commit: Any) -> Any:
            entries.extend(entry for _, _, block in commit.blocks for entry in block.entries)
            return super().commit(shard, epoch, commit)

    entries: list[Entry] = []
    source, same = sw.Replay("n", range(500), time=float), sw.Map("same", int)
    graph = sw.Graph("small", (source >> same).capacity(1), same >> spread() >> sw.Count("count"))
    watch(graph, lambda _: asyncio.sleep(5), Noting())
    assert sum(len(entry) for entry in entries if isinstance(entry, Batch)) == 500
    assert sum(not isinstance(entry, ReadAt) for entry in entries) <= 10


def test_failures_and_the_times_of_rows_survive_encoding() -> None:
    failure = sw.Failure("parse", {"a": 1}, KeyError("b"), 2.0)
    batch, mark, end = decode_entries(
        encode_entries([Batch([failure], [BehindTime(2)]), Watermark(None), SenderEnd(3)])
    )
    assert (repr(batch.items), batch.times, mark.time, end) == (repr([failure]), [2.0], None, SenderEnd(3))
