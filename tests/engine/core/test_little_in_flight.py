"""Law 13: sources let in only what keeps the slowest node busy, so that barriers pass quickly."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from functools import reduce
from operator import rshift
from pathlib import Path
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.examples import examples
from tests.planted import SLOW, Planted, Settings, plant, spend


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("verb", ["configure", "checkpoint", "suspend", "drain"])
@pytest.mark.parametrize("cause", SLOW)
def test_a_barrier_passes_a_slow_node_within_two_seconds_from_the_first_second_on(
    cause: str, verb: str, tmp_path: Path
) -> None:
    async def main(planted: Planted, seed: int) -> float:
        run, loop = (
            planted.graph.start(Settings(), store=sw.SqliteStore(tmp_path / f"{seed}.db")),
            asyncio.get_running_loop(),
        )
        await asyncio.sleep((1.0, 1.3, 2.1, 5.4)[seed % 4])
        began = loop.time()
        await (run.configure(number=1) if verb == "configure" else getattr(run, verb)())
        seconds = loop.time() - began
        assert (await run.drain()).dropped == {} or verb == "suspend"
        assert run.status().losses == ()
        return seconds - planted.call_seconds

    seconds = {seed: run_virtual(main(plant(cause, seed), seed)) for seed in range(examples(4))}
    assert {seed: each for seed, each in seconds.items() if each > 2} == {}


def calls(seconds: Callable[[], float] | float, name: str = "slow", slots: int = 1, **options: Any) -> Any:
    async def call(item: Any) -> Any:
        await asyncio.sleep(seconds() if callable(seconds) else seconds)
        return item

    return sw.MapAsync(name, call, concurrency=slots, **options)


def blocking(seconds: Callable[[], float] | float, name: str = "slow") -> Any:
    return sw.Map(name, lambda item: spend(seconds() if callable(seconds) else seconds) or item)


def numbers(name: str = "n", **options: Any) -> Any:
    return sw.Replay(name, range(10**12), **options)


def watched(*paths: Any, seconds: float = 20.0) -> tuple[sw.Status, float]:
    """Return the Status after `seconds`, and how long a drain then takes."""

    async def main() -> tuple[sw.Status, float]:
        run = sw.Graph("g", *paths).start()
        await asyncio.sleep(seconds)
        status, report = run.status(), await run.drain(600)
        assert report.complete
        return status, report.seconds

    return run_virtual(main())


def taken(status: sw.Status, node: str = "slow") -> float:
    return sum(status.node(node).items_in.values()) / status.uptime


BEFORE: dict[str, Callable[[], Any]] = {
    "a filter of one in a thousand": lambda: numbers() >> sw.Filter("f", lambda n: n % 1000 == 0),
    "five items for one": lambda: numbers() >> sw.FlatMap("f", lambda n: [n] * 5),
    "windows": lambda: numbers(time=float) >> sw.Window("w", sw.count(), sw.Tumbling(seconds=500), key=lambda n: n % 3),
    "lists": lambda: numbers() >> sw.Batches("b", items=100, seconds=0.05),
    "a short delay": lambda: numbers() >> sw.Delay("d", 0.2),
    "many quick calls": lambda: numbers() >> calls(0.05, "quick", 1000),
    "many calls of a third of a second": lambda: numbers() >> calls(0.3, "quick", 1000),
    "an async source": lambda: Pages("n", size=3, seconds=0.0),
    "a source whose pages take a while": lambda: Pages("n", size=8, seconds=0.4),
    "a small edge": lambda: (numbers() >> sw.Map("a", abs) >> sw.Map("b", abs)).capacity(4),
    "forty steps": lambda: reduce(rshift, (sw.Map(f"m{n}", abs) for n in range(40)), numbers()),
}


class Pages(sw.AsyncSource[int]):
    def __init__(self, name: str, size: int, seconds: float) -> None:
        super().__init__(name)
        self.size, self.seconds = size, seconds

    async def stream(self) -> AsyncIterator[list[int]]:
        while True:
            await asyncio.sleep(self.seconds)
            yield [0] * self.size


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("seconds", [1.0, 20.0])
@pytest.mark.parametrize("slow", [calls, blocking])
@pytest.mark.parametrize("before", BEFORE)
def test_a_slow_node_has_little_before_it_and_never_starves(before: str, slow: Any, seconds: float) -> None:
    status, drain = watched(BEFORE[before]() >> slow(0.1) >> sw.Count("end"), seconds=seconds)
    assert drain <= 2.2
    assert seconds < 20 or taken(status) >= 9.3


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("ordered", [True, False])
@pytest.mark.parametrize("time", [None, float])
def test_calls_of_very_different_lengths_are_as_many_as_behind_a_full_edge(ordered: bool, time: Any) -> None:
    def rate(capacity: int | None) -> float:
        dice = Random(1)
        path = numbers(time=time) >> calls(lambda: dice.expovariate(10), slots=20, ordered=ordered)
        return taken(watched((path.capacity(capacity) if capacity else path) >> sw.Count("end"))[0])

    assert rate(None) >= 0.95 * rate(8192)


@pytest.mark.parametrize("seed", range(examples(8)))
def test_a_blocking_step_of_uneven_speed_is_not_taken_for_one_with_a_fixed_cost(seed: int) -> None:
    dice = Random(seed)
    _, drain = watched(
        numbers() >> blocking(lambda: dice.uniform(0.02, 0.18)) >> sw.Count("end"), seconds=1 + seed * 2.3
    )
    assert drain <= 2


def test_no_items_wait_for_calls_that_take_long() -> None:
    status, drain = watched(numbers() >> calls(20.0, slots=100) >> sw.Count("end"), seconds=61)
    assert (status.node("slow").items_in["in"], drain) == (400, pytest.approx(19))


def test_all_slots_are_used_at_once_if_nothing_after_them_can_be_slow() -> None:
    status, _ = watched(numbers() >> calls(5.0, slots=100) >> sw.Collect("end"), seconds=0.001)
    assert status.node("slow").slots_used == 100


def test_long_calls_wait_only_half_a_second_for_news_of_the_nodes_after_them() -> None:
    status, _ = watched(numbers() >> calls(5.0, slots=100) >> sw.ForEach("end", id), seconds=0.6)
    assert status.node("slow").slots_used == 100


def test_long_calls_wait_only_two_seconds_for_news_of_later_calls() -> None:
    status, _ = watched(numbers() >> calls(5.0, slots=100) >> calls(0.001, "next") >> sw.Count("end"), seconds=2.1)
    assert status.node("slow").slots_used == 100


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("seconds", [0.7, 1.5])
@pytest.mark.parametrize("narrow", [lambda: calls(0.5, slots=4), lambda: calls(0.1)])
def test_the_first_calls_of_a_wide_step_do_not_flood_a_narrow_one(narrow: Any, seconds: float) -> None:
    path = numbers() >> calls(seconds, "wide", 100) >> narrow() >> sw.Count("end")
    assert watched(path, seconds=2 * seconds + 0.3)[1] <= 1.5 + 2 * seconds


@pytest.mark.parametrize(
    ("slots", "changes"), [((4, 4), [("first", 16), ("first", 64)]), ((16, 64), [("second", 1)])], ids=["up", "down"]
)
def test_tuning_that_moves_the_cause_to_the_second_step_does_not_flood_it(
    slots: tuple[int, int], changes: list[tuple[str, int]]
) -> None:
    async def main() -> float:
        path = numbers() >> calls(1.0, "first", slots[0]) >> calls(0.45, "second", slots[1]) >> sw.Count("end")
        run = sw.Graph("g", path).start()
        for node, concurrency in changes:
            await asyncio.sleep(4.1)
            await run.tune(node, concurrency=concurrency)
        await asyncio.sleep(3)
        return (await run.drain(600)).seconds

    assert run_virtual(main()) <= 3


def test_the_calls_that_end_after_a_lower_concurrency_do_not_make_the_node_seem_quick() -> None:
    async def main() -> float:
        run = sw.Graph("g", numbers() >> calls(0.4, "first", 64) >> calls(1.0, slots=64) >> sw.Count("end")).start()
        await asyncio.sleep(5.1)
        await run.tune("slow", concurrency=1)
        await asyncio.sleep(1.7)
        return (await run.drain(600)).seconds

    assert run_virtual(main()) <= 3


def test_calls_that_hang_do_not_keep_the_others_from_a_slow_node() -> None:
    async def main() -> None:
        lengths = iter([0.01] * 20 + [1e6] * 10)
        path = numbers() >> calls(lambda: next(lengths, 0.01), "some", 100, ordered=False) >> calls(0.1)
        run = sw.Graph("g", path >> sw.Count("end")).start()
        await asyncio.sleep(30)
        assert run["end"].count > 270
        await run.stop()

    run_virtual(main())


def test_twenty_sources_share_a_slow_sink_fairly() -> None:
    slow = calls(0.1)
    status, drain = watched(*(numbers(f"n{n}") >> slow for n in range(20)), slow >> sw.Count("end"), seconds=60)
    sent = [node.sent for node in status.nodes if node.role == "source"]
    assert (max(sent) <= 1.5 * min(sent), drain <= 2) == (True, True), sent


def test_twenty_sources_do_not_each_bring_an_item_at_the_start() -> None:
    slow = calls(0.2)
    assert watched(*(numbers(f"n{n}") >> slow for n in range(20)), slow >> sw.Count("end"), seconds=1)[1] <= 1


def test_lists_stay_whole_although_their_source_waits() -> None:
    async def main() -> None:
        path = numbers() >> sw.Batches("b", items=100, seconds=0.05) >> blocking(0.2) >> sw.Collect("lists")
        run = sw.Graph("g", path).start()
        await asyncio.sleep(20)
        assert {len(each) for each in run["lists"].items[8:]} == {100}
        await run.stop()

    run_virtual(main())


def test_a_filter_that_opens_lets_no_more_in_than_before() -> None:
    class Share(sw.Config):
        every: int = sw.live(100)

    async def main() -> None:
        keep = sw.Filter("keep", lambda n, config: n % config.every == 0, config=Share)
        run = sw.Graph("g", numbers() >> keep >> calls(0.1) >> sw.Count("end")).start(Share())
        await asyncio.sleep(100)
        await run.configure(every=1)
        await asyncio.sleep(60)
        assert (await run.drain()).seconds <= 2

    run_virtual(main())


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("slow", [calls, blocking])
@pytest.mark.parametrize("place", ["left", "right", "after"])
def test_a_zip_whose_one_side_comes_thousands_of_items_later_does_not_stall(place: str, slow: Any) -> None:
    def at(where: str, path: Any) -> Any:
        return path >> slow(0.001) if where == place else path

    async def main() -> None:
        source, both = sw.Replay("n", range(12_000)), sw.Zip("both", hold=10)
        late = source >> sw.Filter("late", lambda n: n >= 8000)
        paths = at("left", source) >> both.left, at("right", late) >> both.right, at("after", both) >> sw.Count("pairs")
        run = sw.Graph("g", *paths, both.left_only >> sw.Count("rest")).start()
        await asyncio.wait_for(run.done(), 100)
        assert (run["pairs"].count, run["rest"].count) == (4000, 8000)

    run_virtual(main())


def test_a_sorting_merge_before_a_slow_node_does_not_stall() -> None:
    merge = sw.Merge("sorted", every=5)
    paths = numbers("a", time=float) >> merge, numbers("b", time=float) >> merge
    status, drain = watched(*paths, merge >> calls(0.1) >> sw.Count("end"))
    assert (taken(status) > 9.3, drain <= 3) == (True, True)


def test_a_silent_source_becomes_idle_although_another_keeps_their_node_busy() -> None:
    async def main() -> None:
        slow, window = calls(0.1), sw.Window("w", sw.count(), sw.Tumbling(seconds=10))
        quiet = sw.Replay("quiet", [0, 1], time=float, every=1000, idle_after=3)
        run = sw.Graph("g", numbers(time=float) >> slow, quiet >> slow, slow >> window >> sw.Count("end")).start()
        await asyncio.sleep(10)
        assert run["end"].count >= 8
        await run.stop()

    run_virtual(main())


def test_an_edge_with_a_capacity_of_its_own_fills_up() -> None:
    status, _ = watched((numbers() >> sw.Map("a", abs) >> calls(0.1)).capacity(500) >> sw.Count("end"), seconds=5.05)
    assert status.edge("a.out", "slow.in").queued == 500
    assert status.edge("n.out", "a.in").queued <= 5


@pytest.mark.parametrize("capacity", [None, 100])
def test_a_quicker_node_after_the_slow_one_is_not_blamed_and_does_not_keep_its_edge_from_filling(capacity: Any) -> None:
    path = numbers() >> calls(0.02, "before") >> calls(0.2)
    path = (path.capacity(capacity) if capacity else path) >> calls(0.1, "after") >> sw.Count("end")
    status, _ = watched(path, seconds=30.05)
    assert status.edge("slow.out", "after.in").blocked_seconds < 1
    assert status.edge("before.out", "slow.in").blocked_seconds > 25
    assert capacity is None or status.edge("before.out", "slow.in").queued == capacity


def test_the_wait_of_a_source_is_counted_on_the_edge_before_the_slow_node() -> None:
    status, _ = watched(numbers() >> sw.Map("a", abs) >> calls(0.1) >> sw.Count("end"), seconds=10.05)
    assert [round(edge.blocked_seconds) for edge in status.edges] == [0, 10, 0]
    assert (status.node("n").state, status.ready) == ("blocked", True)


def test_a_source_that_a_node_keeps_up_with_never_waits() -> None:
    for slow in (calls(0.06), blocking(0.06), calls(0.06 * 3, slots=3)):
        status, _ = watched(numbers(every=0.1) >> slow >> sw.Count("end"))
        assert (status.node("n").blocked_seconds < 0.2, status.bottleneck) == (True, None)


def test_a_run_to_its_end_in_virtual_time_fills_its_edges() -> None:
    run = sw.Graph("g", sw.Replay("n", range(1000)) >> calls(0.1) >> sw.Count("end")).run_to_end()
    assert run.status().edge("n.out", "slow.in").peak > 990


# --- Barriers that must wait ---


def suddenly_slow() -> sw.Graph:
    lengths = iter([0.0003] * 1_700)
    return sw.Graph("g", numbers() >> calls(lambda: next(lengths, 0.1)) >> sw.Count("end"))


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("verb", ["configure", "checkpoint", "suspend"])
def test_a_barrier_behind_a_node_that_became_slow_says_where_it_is_and_how_long_it_takes(
    verb: str, tmp_path: Path
) -> None:
    async def main() -> None:
        run = suddenly_slow().start(Settings(), store=sw.SqliteStore(tmp_path / "s.db"), checkpoint_every=1e6)
        await asyncio.sleep(5)
        asked = {"configure": {"number": 1}, "suspend": {"timeout": 1e4}}.get(verb, {})
        passed = asyncio.ensure_future(getattr(run, verb)(**asked))
        await asyncio.sleep(1)
        ahead, began = run.status().awaited.ahead, asyncio.get_running_loop().time()
        assert "waits at slow, which needs about" in run.explain().of("checkpoint")[0].sentence
        await passed
        assert (ahead.node, ahead.seconds > 100) == ("slow", True)
        assert asyncio.get_running_loop().time() - began == pytest.approx(ahead.seconds, rel=0.05)
        await run.stop()

    run_virtual(main())


@pytest.mark.parametrize("is_closed", [True, False])
def test_a_drain_warns_at_once_if_the_results_of_a_window_will_take_too_long(is_closed: bool) -> None:
    async def main() -> None:
        source = Open("n", enumerate([*[0] * 50_000, *[10**6] * is_closed]), time=lambda item: item[1])
        window = sw.Window("w", sw.count(), sw.Tumbling(seconds=10**5), key=lambda item: item[0])
        first = sw.Replay("first", range(30))
        run = sw.Graph("g", source >> window >> (slow := calls(0.1)), first >> slow, slow >> sw.Count("end")).start()
        await asyncio.sleep(10)
        ahead = run.status().to_drain
        assert (ahead.node, ahead.seconds) == ("slow", pytest.approx(5000, rel=0.05))
        drained = asyncio.ensure_future(run.drain())
        await asyncio.sleep(1.1)
        warning = next(event for event in run.events if event.event == "run.drain_late")
        assert (warning.level, warning.node, run.status().losses) == ("warning", "slow", ())
        assert not (await drained).complete
        assert [event.event for event in run.events].count("run.drain_late") == 1

    run_virtual(main())


class Open(sw.Replay[Any]):
    """Has nothing more after its items, but does not end."""

    def poll(self, limit: int) -> Any:
        return sw.Wait(1) if (items := super().poll(limit)) is sw.END else items


@pytest.mark.long
def test_a_drain_that_ends_in_time_does_not_warn() -> None:
    async def main() -> None:
        run = suddenly_slow().start()
        await asyncio.sleep(5)
        assert (await run.drain(1000)).complete
        assert "run.drain_late" not in [event.event for event in run.events]

    run_virtual(main())


# --- Checkpoints and calls ---


@pytest.mark.parametrize("ordered", [True, False])
def test_frequent_checkpoints_do_not_empty_the_slots(ordered: bool) -> None:
    async def rate(every: float) -> float:
        dice = Random(1)
        path = numbers() >> calls(lambda: dice.uniform(0.2, 0.6), slots=10, ordered=ordered) >> sw.Count("end")
        run = sw.Graph("g", path).start(store=sw.SqliteStore(":memory:"), checkpoint_every=every)
        await asyncio.sleep(60)
        status = run.status()
        await run.stop()
        return taken(status)

    assert run_virtual(rate(0.5)) >= 0.97 * run_virtual(rate(1000))


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("ordered", [True, False])
@pytest.mark.parametrize("seed", range(examples(5)))
def test_calls_behind_the_barrier_of_a_checkpoint_are_not_in_it(seed: int, ordered: bool, tmp_path: Path) -> None:
    dice, store = Random(seed), sw.SqliteStore(tmp_path / "s.db")

    async def main() -> list[int]:
        slow = calls(lambda: dice.expovariate(5), slots=6, ordered=ordered)
        graph = sw.Graph("g", sw.Replay("n", range(400), time=float) >> slow >> sw.Collect("all"))
        graph.continues_counts = True  # as in a shard
        while True:  # not a wait: it restarts the run at random moments
            run = graph.start(store=store, resume=store.latest("g") is not None, checkpoint_every=0.3)
            await asyncio.sleep(dice.uniform(1, 3))
            if run.settled:
                assert run.status().node("slow").items_in["in"] == 400
                return run["all"].items
            await run.stop()

    assert sorted(run_virtual(main())) == list(range(400))
