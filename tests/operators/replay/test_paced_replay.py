"""Replay with speed= or every=, of plain and async iterables, in virtual time."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.testing.loop import run_virtual


class Awaited:
    def __init__(self, items: Iterable[Any], delay: float = 0.0) -> None:
        self.items, self.delay = items, delay

    async def __aiter__(self) -> AsyncIterator[Any]:
        for item in self.items:
            await asyncio.sleep(self.delay)
            yield item


Kind = Callable[[Any], Any]
each_kind = pytest.mark.parametrize("kind", [list, tuple, Awaited])


def stamped(items: Any, **pace: Any) -> sw.Graph:
    """Return a graph that collects each item with the time at which it arrived."""
    source = sw.Replay("items", items, **pace)
    stamp = sw.Map("stamp", lambda item: (item, round(asyncio.get_running_loop().time(), 2)))
    return sw.Graph("paced", source >> stamp >> sw.Collect("end"), source.error >> sw.Collect("refused"))


def ended(graph: sw.Graph, **options: Any) -> sw.LocalRun:
    async def main() -> sw.LocalRun:
        run = graph.start(**options)
        await run.done()
        return run

    return run_virtual(main())


@each_kind
def test_every_sends_the_first_item_at_once_and_the_others_evenly(kind: Kind) -> None:
    assert ended(stamped(kind(["a", None, "c"]), every=0.5))["end"].items == [("a", 0), (None, 0.5), ("c", 1)]


@each_kind
def test_speed_follows_event_time_and_keeps_the_order(kind: Kind) -> None:
    run = ended(stamped(kind([600, 660, 630, 900]), time=float, speed=60))
    assert run["end"].items == [(600, 0), (660, 1), (630, 1), (900, 5)]


def test_slow_motion_separates_items_that_are_close() -> None:
    assert ended(stamped([0, 0.0005], time=float, speed=0.001))["end"].items == [(0, 0), (0.0005, 0.5)]


@each_kind
def test_items_without_a_time_are_refused_and_delay_nothing(kind: Kind) -> None:
    run = ended(stamped(kind(["x", 1, "inf", "nan", 2]), time=float, speed=1))
    assert run["end"].items == [(1, 0), (2, 1)]
    assert [failure.item for failure in run["refused"].items] == ["x", "inf", "nan"]


@each_kind
def test_a_pause_holds_the_pace_and_each_step_lets_in_the_next_item(kind: Kind) -> None:
    async def main() -> None:
        run = stamped(kind([0, 100, 200, "x", 300, 400]), time=float, speed=1).start()
        await asyncio.sleep(40)
        await run.pause()
        await asyncio.sleep(1000)
        await run.resume()
        await asyncio.sleep(70)
        await run.pause()
        assert (await run.step(1)).flowed == {"items.out -> stamp.in": 1, "stamp.out -> end.in": 1}
        assert (await run.step(1)).items == 1
        await run.resume()
        await run.done()
        assert [round(at) for _, at in run["end"].items] == [0, 1100, 1110, 1110, 1210]

    run_virtual(main())


def test_a_step_waits_for_a_slow_iterable_until_its_timeout() -> None:
    async def main() -> None:
        run = stamped(Awaited("ab", delay=5), every=100).start()
        await asyncio.sleep(1)
        await run.pause()
        assert (await run.step(timeout=1)).items == 0
        assert [(await run.step()).items for _ in range(2)] == [1, 1]
        await run.stop()

    run_virtual(main())


@each_kind
def test_a_resumed_run_begins_with_the_item_that_waited_and_may_have_another_pace(kind: Kind, tmp_path: Path) -> None:
    async def main() -> None:
        run = stamped(kind("abcd"), every=10).start(store=sw.SqliteStore(tmp_path / "state.db"))
        await asyncio.sleep(5)
        await run.checkpoint()
        await asyncio.sleep(10)
        await run.suspend()

    run_virtual(main())
    run = ended(stamped(kind("abcd"), every=2), store=sw.SqliteStore(tmp_path / "state.db"), resume=True)
    assert run["end"].items == [("a", 0), ("b", 10), ("c", 0), ("d", 2)]


@pytest.mark.parametrize("kind", [iter, Awaited])
def test_the_items_before_an_error_are_sent(kind: Kind) -> None:
    def broken() -> Iterator[int]:
        yield from (1, 2)
        raise OSError("torn")

    async def main() -> None:
        run = stamped(kind(broken()), every=1).start()
        await asyncio.sleep(5)
        assert run.status().state == "failed"
        assert run["end"].items == [(1, 0), (2, 1)]

    run_virtual(main())


@each_kind
def test_a_paced_replay_keeps_the_rules_of_sources_and_runs_to_its_end_without_waiting(kind: Kind) -> None:
    sw.testing.check_source(lambda: sw.Replay("n", kind(range(20)), every=0.5))
    graph = sw.Graph("slow", sw.Replay("n", kind(range(5)), every=600) >> sw.Collect("end"))
    assert graph.run_to_end()["end"].items == [0, 1, 2, 3, 4]


@pytest.mark.parametrize(
    ("pace", "said"),
    [
        ({"speed": 1}, "add time="),
        ({"speed": 1, "every": 1, "time": float}, "not both"),
        ({"speed": 0, "time": float}, "speed= needs a finite number"),
        *(({"every": bad}, "every= needs a finite") for bad in (0, -1, "0s", True, float("nan"), float("inf"))),
    ],
)
def test_a_bad_pace_is_refused(pace: dict[str, Any], said: str) -> None:
    with pytest.raises(GraphError, match=said):
        sw.Replay("n", [1], **pace)
