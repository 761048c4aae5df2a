"""With default edges, little is on its way between shards, wherever the slow node is."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.coordinator.flow_limits import credits_by_edge
from streamweave_lab.cluster.exchange import Outgoing, Send, ShardRoute
from streamweave_lab.cluster.exchange.flow import Allowance, Credit, FlowPassage
from streamweave_lab.cluster.exchange.flow_control import FlowControl
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.shard.commit import Unread, readings_from
from streamweave_lab.cluster.virtual import ShardedRun, VirtualShards
from streamweave_lab.graph.batch import Batch
from streamweave_lab.testing.loop import run_virtual
from tests.bulk_sinks import Blocking
from tests.planted import spend


async def slowly(n: Any) -> Any:
    await asyncio.sleep(0.2)
    return n


def keyed(name: str, key: Callable[[int], int] | None) -> Any:
    return sw.Reduce(name, lambda _, n: n, initial=0, key=key)


WAYS: dict[str, Callable[[Any], Any]] = {
    "spread evenly": lambda source: source >> keyed("a", lambda n: n % 997),
    "with a hot key": lambda source: source >> keyed("a", lambda n: n % 997 if n % 2 else 0),
    "on one shard after two exchanges": lambda source: source >> keyed("a", lambda n: n % 997) >> keyed("b", None),
}


def drained_after(seconds: float, graph: sw.Graph) -> tuple[int, float]:
    """Return how many items had arrived after `seconds`, and how long a drain of all shards then took."""

    async def main() -> tuple[int, float]:
        shards = VirtualShards(plan_spread(graph, 8), adapts=True)
        running = asyncio.create_task(shards.run())
        await asyncio.sleep(seconds)
        arrived = sum(run["end"].count for run in shards.runs.values() if "end" in run.graph.nodes)
        reports = await asyncio.gather(*(run.drain() for run in shards.runs.values()))
        ended = await running
        assert ended["end"].count == ended["n"].position
        return arrived, max(report.seconds for report in reports)

    return run_virtual(main())


@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("seconds", [1, 4, 30])
@pytest.mark.parametrize("way", WAYS)
def test_a_drain_behind_a_step_of_five_items_a_second_takes_at_most_two_seconds(way: str, seconds: int) -> None:
    path = WAYS[way](sw.Replay("n", range(10**12))) >> sw.MapAsync("slow", slowly, concurrency=1) >> sw.Count("end")
    arrived, drain = drained_after(seconds, sw.Graph("slow", path))
    assert drain <= 2
    assert seconds < 30 or arrived >= 0.8 * 5 * seconds


def slow_behind_windows(seconds: int, items: int = 10**12) -> sw.Graph:
    windows = sw.Window("a", sw.count(), sw.Tumbling(seconds=seconds), key=lambda n: n % 4)
    slow = sw.MapAsync("slow", slowly, concurrency=1)
    return sw.Graph("windows", sw.Replay("n", range(items), time=float) >> windows >> slow >> sw.Count("end"))


def taken_after(seconds: float, graph: sw.Graph, slowdown: float = 1.0) -> tuple[int, float]:
    """Return how many items the node "a" had taken after `seconds`, and how long a drain then took."""

    async def main() -> tuple[int, float]:
        shards = VirtualShards(plan_spread(graph, 8), adapts=True)
        running = asyncio.create_task(shards.run())
        await asyncio.sleep(0)
        for run in shards.runs.values():
            run.core.admission.slowdown = slowdown
        await asyncio.sleep(seconds)
        taken = ShardedRun(shards.plan, shards.runs).status().node("a").items_in["in"]
        reports = await asyncio.gather(*(run.drain() for run in shards.runs.values()))
        await running
        return taken, max(report.seconds for report in reports)

    return run_virtual(main())


# Each window and each moment at least once; the latest moment with both windows that close often.
@pytest.mark.parametrize(("window", "seconds"), [(20, 1), (300, 1.5), (10_000, 2), (20, 4), (300, 4)])
def test_the_first_results_of_windows_do_not_flood_a_slow_step(window: int, seconds: float) -> None:
    assert taken_after(seconds, slow_behind_windows(window))[1] <= 2


def test_a_window_that_stays_open_before_a_slow_step_holds_nothing_back() -> None:
    assert taken_after(2, slow_behind_windows(10**9, items=150_000))[0] == 150_000


def without_functions() -> sw.Graph:
    rows = sw.Replay("n", [{"key": n % 97} for n in range(30_000)])
    return sw.Graph("cheap", rows >> sw.Reduce("a", sw.count(), key="key") >> sw.Count("end"))


def with_functions() -> sw.Graph:
    return sw.Graph("own", WAYS["spread evenly"](sw.Replay("n", range(30_000))) >> sw.Count("end"))


def cost_more(monkeypatch: pytest.MonkeyPatch, kind: type, method: str, seconds: float) -> None:
    """Let each call take `seconds` longer on average, as erratically as on a busy machine."""
    plain, dice = getattr(kind, method), Random(1)
    monkeypatch.setattr(kind, method, lambda *arguments: spend(dice.choice([0, 0, 3 * seconds])) or plain(*arguments))


def test_nodes_without_functions_of_the_users_get_many_items_before_they_are_measured() -> None:
    assert taken_after(0.6, without_functions())[0] == 30_000
    assert taken_after(0.6, with_functions())[0] < 30_000


def test_the_time_of_slow_commits_is_not_taken_for_that_of_the_items(monkeypatch: pytest.MonkeyPatch) -> None:
    cost_more(monkeypatch, MemoryLog, "commit", 0.4)  # so a round of all shards takes over 3 s
    assert taken_after(3, without_functions())[0] == 30_000
    assert taken_after(10, with_functions())[0] == 30_000


@pytest.mark.parametrize(("graph", "seconds"), [(without_functions, 3), (with_functions, 10)])
def test_the_fixed_time_of_turns_is_not_taken_for_that_of_the_items(
    monkeypatch: pytest.MonkeyPatch, graph: Callable[[], sw.Graph], seconds: float
) -> None:
    cost_more(monkeypatch, sw.Reduce, "on_batch", 0.02)
    cost_more(monkeypatch, Send, "on_batch", 0.02)
    assert taken_after(seconds, graph(), slowdown=20)[0] == 30_000


@pytest.mark.parametrize(("letters", "is_full"), [(10, False), (10_000, True)])
def test_a_credit_counts_for_fewer_items_if_they_are_large(letters: int, is_full: bool) -> None:
    outgoing = Outgoing()
    outgoing.credits = lambda: {"edge": Credit(1_000_000)}
    outgoing.seal("edge", 1, {0: [Batch([str(n) * letters for n in range(10)])]})
    outgoing.up_to("edge", 1)
    outgoing.drop("edge", 1)
    flow = FlowControl("edge", outgoing, ShardRoute(0, senders=1, capacity=None), receivers=1, now=lambda: 0.0)
    flow.add(5000 if is_full else 200_000)
    flow.update()
    assert flow.is_full == is_full


class Counting(sw.SplitReader):
    def add(self, split: str, position: Any) -> None:
        self.at = position or 0

    def read(self, splits: Any, limit: int, timeout: float) -> list[sw.Chunk]:
        self.at += limit
        return [sw.Chunk("only", list(range(self.at - limit, self.at)), self.at)]


class OneSplit(sw.SplitSource[int]):
    def splits(self) -> list[str]:
        return ["only"]

    def reader(self) -> Counting:
        return Counting()


@pytest.mark.long
def test_a_source_with_one_split_does_not_share_its_allowance_with_shards_that_have_none() -> None:
    async def credit(source: sw.Source[int]) -> int:
        steps = WAYS["spread evenly"](source >> sw.Map("same", int)) >> sw.MapAsync("slow", slowly, concurrency=1)
        shards = VirtualShards(plan := plan_spread(sw.Graph("slow", steps >> sw.Count("end")), 8), adapts=True)
        running = asyncio.create_task(shards.run())
        await asyncio.sleep(4)
        [(items, *_)] = credits_by_edge(plan, ShardedRun(plan, shards.runs).status()).values()
        await asyncio.gather(*(run.drain() for run in shards.runs.values()))
        await running
        return items

    assert run_virtual(credit(OneSplit("n"))) >= 0.7 * run_virtual(credit(sw.Replay("n", range(10**12))))


def test_a_shard_that_was_taken_over_measures_its_nodes_anew() -> None:
    async def main() -> None:
        step = sw.Map("slow", lambda n: spend(0.01))
        plan = plan_spread(sw.Graph("taken", sw.Replay("n", range(10**12)) >> step >> sw.Count("end")), 1)
        shards = VirtualShards(plan, adapts=True)
        running = asyncio.create_task(shards.run())
        await asyncio.sleep(30)
        shards.runs[0].execution.stop()
        shards.start(0)
        await asyncio.sleep(3)
        assert shards.runs[0].status().edge("n.out", "slow.in").peak <= 10
        running.cancel()

    run_virtual(main())


def test_quick_receivers_get_tens_of_thousands_of_items_within_two_seconds() -> None:
    path = WAYS["spread evenly"](sw.Replay("n", range(200_000))) >> sw.Count("end")
    assert drained_after(2, sw.Graph("quick", path))[0] > 20_000


def test_old_items_that_are_reported_together_with_a_new_one_do_not_look_like_speed() -> None:
    allowance = Allowance(12, by_passage=True)
    allowance.departed(0.0, sent=11, read=0)
    allowance.departed(2.4, sent=12, read=0)
    allowance.learn(3.0, read=12, seconds=3.0)
    assert allowance.items == 12


def test_a_sender_that_may_have_one_item_on_its_way_gets_a_second_although_commits_are_slow() -> None:
    allowance = Allowance(1, by_passage=True)
    allowance.departed(0.0, sent=1, read=0)
    allowance.learn(1.5, read=1, seconds=2.25, is_slow=False)
    assert allowance.items == 2


def test_rare_commits_stretch_a_credit_unless_a_slow_node_sets_the_pace() -> None:
    assert [Credit(30).stretched(factor).items for factor in (0.1, 4, 1000)] == [30, 120, 240]
    assert Credit(30, is_slow=True).stretched(4).items == 30


def test_a_block_that_has_waited_for_a_missing_shard_only_halves_the_allowance() -> None:
    allowance = Allowance(1, by_passage=True)
    allowance.raise_to_credit(1000)
    allowance.departed(0.0, sent=200, read=0)
    allowance.learn(20.0, read=200, seconds=2.25, is_slow=False)
    assert allowance.items == 500


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("step", [lambda: sw.MapAsync("step", slowly, concurrency=1), lambda: sw.Map("step", abs)])
def test_an_idle_sink_on_another_shard_holds_no_items_back(step: Callable[[], Any]) -> None:
    def arrived(*, has_idle_sink: bool) -> int:
        last = step()
        path = WAYS["spread evenly"](sw.Replay("n", range(50_000), time=float)) >> last >> sw.Count("end")
        idle = [last.error >> Blocking("idle")] if has_idle_sink else []
        return drained_after(1.6 if last.kind == "Map" else 4, sw.Graph("idle", path, *idle))[0]

    assert arrived(has_idle_sink=True) >= 0.9 * arrived(has_idle_sink=False)


def test_blocks_without_items_are_not_waited_for() -> None:
    readings = readings_from([Unread("idle", 3, 0, 5, 9), Unread("busy", 3, 2, 7, 8)], [], shard=3)
    assert {edge: reading.blocks for edge, reading in readings.items()} == {"busy": {3: (7, 8)}}


def test_items_have_passed_only_when_what_came_of_them_on_later_edges_is_read_too() -> None:
    passage = FlowPassage(later_hops=1)
    passage.departed(1, sent=10)
    passage.departed(2, sent=25)
    passage.learn(2, {("later", 3): (7, 9)})
    passage.learn(3, {("later", 3): (9, 12)})
    assert passage.passed == 0
    passage.learn(3, {("later", 3): (10, 12)})
    assert passage.passed == 10
    passage.learn(3, {})
    assert passage.passed == 25
