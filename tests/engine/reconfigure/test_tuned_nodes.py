"""What `run.tune` does to nodes that await, to paced sources and to a Throttle."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Iterator
from functools import cached_property
from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors.samples.recorded import Recorded, Timed
from streamweave_lab.testing.loop import run_virtual
from tests.planted import Settings


def now() -> float:
    return asyncio.get_running_loop().time()


async def seconds_for(change: Awaitable[Any]) -> float:
    began = now()
    report = await change
    assert getattr(report, "refused", ()) == ()
    return now() - began


class Service:
    """Notes its calls."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.under_way = 0
        self.at_starts: list[int] = []
        """For each call: how many were under way once it had begun."""
        self.cancelled: list[int] = []

    async def call(self, item: int) -> int:
        self.under_way += 1
        self.at_starts.append(self.under_way)
        try:
            await asyncio.sleep(self.seconds)
        except asyncio.CancelledError:
            self.cancelled.append(item)
            raise
        finally:
            self.under_way -= 1
        return item


def numbers(**options: Any) -> Any:
    return sw.Replay("rows", range(10**9), **options)


def taxed(service: Service, **options: Any) -> sw.Graph:
    tax = sw.MapAsync("tax", service.call, **{"concurrency": 4, **options})
    return sw.Graph("g", numbers() >> tax >> sw.Collect("all"), tax.error >> sw.Collect("failed"))


def tuning_file(folder: Path, text: str) -> Path:
    (folder / "plant.toml").write_text(text)
    return folder / "plant.toml"


class Own(sw.Step[int, int]):
    awaits = True
    concurrency = 4

    def __init__(self, name: str, service: Service) -> None:
        super().__init__(name)
        self.service = service

    async def work(self, item: int) -> int:
        return await self.service.call(item)


NODES = {
    "MapAsync": lambda service: numbers() >> sw.MapAsync("tax", service.call, concurrency=4) >> sw.Count("all"),
    "ForEach": lambda service: numbers() >> sw.ForEach("tax", service.call, concurrency=4),
    "Retry": lambda service: numbers() >> sw.Retry("tax", service.call, concurrency=4) >> sw.Count("all"),
    "a user's node": lambda service: numbers() >> Own("tax", service) >> sw.Count("all"),
}


@pytest.mark.parametrize("kind", NODES)
def test_a_higher_concurrency_is_used_at_once_and_a_rollback_brings_back_that_of_the_code(kind: str) -> None:
    service = Service(0.4)
    graph = sw.Graph("g", NODES[kind](service))

    async def main() -> None:
        run = graph.start()
        await asyncio.sleep(2.1)
        assert await seconds_for(run.tune("tax", concurrency=16)) == 0
        await asyncio.sleep(0.01)
        status = run.status()
        assert (service.under_way, status.node("tax").slots, status.tunable["tax"]["concurrency"]) == (16, 16, 16)
        await run.rollback()
        service.at_starts.clear()
        await asyncio.sleep(2)
        assert (max(service.at_starts), run.status().node("tax").slots) == (4, 4)
        assert (await run.drain()).complete

    run_virtual(main())
    assert (service.cancelled, graph["tax"].concurrency) == ([], 4)


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("ordered", [True, False])
@pytest.mark.parametrize("seconds", [0.3, 1.0, 1.5, 0.05])
def test_the_undo_of_a_large_raise_and_the_drain_after_it_take_two_seconds_at_most(
    seconds: float, ordered: bool
) -> None:
    service = Service(seconds)

    async def main() -> list[int]:
        run = taxed(service, concurrency=1, ordered=ordered).start()
        await asyncio.sleep(3.1)
        await run.tune("tax", concurrency=64)
        await asyncio.sleep(3)
        assert await seconds_for(run.rollback()) <= 2
        assert await seconds_for(run.drain()) <= 1 + 2 * seconds
        return run["all"].items

    items = run_virtual(main())
    assert (items if ordered else sorted(items), service.cancelled) == (list(range(len(service.at_starts))), [])


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("slots", [1, 4, 100])
def test_a_setting_passes_calls_of_a_second_and_a_half_within_two_seconds(slots: int) -> None:
    async def main() -> float:
        run = taxed(Service(1.5), concurrency=slots).start(Settings())
        await asyncio.sleep(9.1)
        seconds = await seconds_for(run.configure(number=1))
        await run.stop()
        return seconds

    assert run_virtual(main()) <= 2


def test_a_source_that_long_calls_keep_up_with_still_never_waits() -> None:
    async def main() -> sw.Status:
        tax = sw.MapAsync("tax", Service(1.5).call, concurrency=1)
        run = sw.Graph("g", numbers(every=1.7) >> tax >> sw.Count("all")).start()
        await asyncio.sleep(60)
        status = run.status()
        await run.stop()
        return status

    assert run_virtual(main()).node("rows").blocked_seconds < 0.2


def test_tuning_waits_neither_for_a_checkpoint_nor_for_a_call_that_hangs(tmp_path: Path) -> None:
    service = Service(10**6)

    async def main() -> None:
        run = taxed(service).start(store=tmp_path / "state.db")
        await asyncio.sleep(1)
        checkpoint = asyncio.ensure_future(run.checkpoint())
        await asyncio.sleep(100)
        assert await seconds_for(run.tune("tax", concurrency=8, timeout=1)) == 0
        await asyncio.sleep(2)
        assert service.cancelled[:8] == [*range(8)]  # also the first four, which began without a timeout
        await run.stop()
        await checkpoint

    run_virtual(main())


def test_a_drain_that_begins_while_a_lower_concurrency_waits_refuses_it_and_loses_nothing() -> None:
    async def main() -> None:
        run = taxed(Service(0.5), concurrency=64).start()
        await asyncio.sleep(3.1)
        lowering = asyncio.ensure_future(run.tune("tax", concurrency=1))
        await asyncio.sleep(0.05)
        assert (await run.drain()).dropped == {}
        assert not (await lowering).applied
        assert run.status().tunable["tax"]["concurrency"] == 64

    run_virtual(main())


@pytest.mark.parametrize(("old", "new"), [(None, 1), (1, None), (2, 1), (1, 2)])
def test_a_tuned_timeout_also_applies_to_a_call_under_way(old: float | None, new: float | None) -> None:
    async def main() -> list[Any]:
        tax = sw.MapAsync("tax", Service(3).call, concurrency=2, timeout=old)
        rows = sw.Replay("rows", [0, 1], every=0.5)
        run = sw.Graph("g", rows >> tax >> sw.Count("all"), tax.error >> sw.Collect("failed")).start()
        await asyncio.sleep(0.25)
        await run.tune("tax", timeout=new)
        await run.done()
        return run["failed"].items

    errors = {failure.item: str(failure.error).rpartition("=")[2] for failure in run_virtual(main())}
    assert errors == ({0: f"{new} s", 1: f"{new} s"} if new else {})


def test_a_tuned_timeout_counts_from_the_beginning_of_each_call() -> None:
    service = Service(1000)

    async def main() -> None:
        tax = sw.MapAsync("tax", service.call, concurrency=2, timeout=100)
        run = sw.Graph(
            "g", sw.Replay("rows", [0, 1], every=1) >> tax >> sw.Count("all"), supervise={"tax": "skip"}
        ).start()
        await asyncio.sleep(0.5)
        await run.tune("tax", timeout=2)
        await asyncio.sleep(1.4)
        assert service.cancelled == []
        await asyncio.sleep(0.2)
        assert service.cancelled == [0]
        await asyncio.sleep(1)
        assert service.cancelled == [0, 1]
        await run.stop()

    run_virtual(main())


def test_retries_that_are_due_wait_while_a_lower_concurrency_leaves_no_room() -> None:
    tried = set()

    async def flaky(item: int) -> int:
        await asyncio.sleep(2 + item % 3)
        if item not in tried:
            tried.add(item)
            raise OSError(item)
        return item

    async def main() -> list[int]:
        retry = sw.Retry("tax", flaky, concurrency=12, delay=0.5)
        run = sw.Graph("g", sw.Replay("rows", range(30)) >> retry >> sw.Collect("all")).start()
        await asyncio.sleep(2.1)
        await run.tune("tax", concurrency=1)
        await run.done()
        return run["all"].items

    assert sorted(run_virtual(main())) == list(range(30))


class Pooled(Own):
    """Reads its concurrency when it opens, and then falls back to a number of its own."""

    def opened(self) -> None:
        self.pool_size = self.concurrency
        self.concurrency = 2


def test_tuning_from_a_file_holds_from_the_first_item_also_in_a_run_that_replaces_another(tmp_path: Path) -> None:
    async def main() -> None:
        for concurrency, resume in ((7, False), (9, False), (11, True)):
            service = Service(1)
            graph = sw.Graph("g", numbers() >> Pooled("tax", service) >> sw.Count("all"))
            run = graph.start(tuning_file(tmp_path, f"[tune.tax]\nconcurrency = {concurrency}"), resume=resume)
            await asyncio.sleep(5)
            assert (run["tax"].pool_size, max(service.at_starts[:concurrency])) == (concurrency, concurrency)
        await run.stop()

    run_virtual(main())


def test_a_concurrency_that_a_node_gives_itself_when_it_opens_still_counts() -> None:
    service = Service(1)
    sw.Graph("g", sw.Replay("rows", range(9)) >> Pooled("tax", service) >> sw.Count("all")).run_to_end()
    assert max(service.at_starts) == 2


# --- Paced sources


async def awaited_numbers() -> AsyncIterator[int]:
    for number in range(10**9):
        yield number


class Seconds(Recorded[int]):
    rows_there = 10**6

    def _find(self) -> Path:
        return Path()

    def _in_order(self) -> Iterator[Timed[int]]:
        for start in range(0, self.rows_there, 50):
            yield [float(row) for row in range(start, start + 50)], list(range(start, start + 50))


PACED = {
    "speed": lambda rate: numbers(time=float, speed=rate),
    "every": lambda rate: numbers(every=1 / rate),
    "async speed": lambda rate: sw.Replay("rows", awaited_numbers(), time=float, speed=rate),
    "async every": lambda rate: sw.Replay("rows", awaited_numbers(), every=1 / rate),
    "recorded speed": lambda rate: Seconds("rows", speed=rate),
}


def pace(kind: str, rate: float) -> dict[str, float]:
    return {"every": 1 / rate} if "every" in kind else {"speed": rate}


@pytest.mark.parametrize("kind", PACED)
def test_a_paced_source_goes_on_at_its_new_pace_without_a_jump(kind: str) -> None:
    times: list[float] = []

    async def main() -> None:
        began = now()
        run = sw.Graph("g", PACED[kind](0.1) >> sw.ForEach("all", lambda _: times.append(now() - began))).start()
        await asyncio.sleep(15)  # half of the way to the third item
        await run.tune("rows", **pace(kind, 1))
        await asyncio.sleep(3)
        await run.rollback()
        await asyncio.sleep(16)
        await run.stop()

    run_virtual(main())
    assert times == pytest.approx([0, 10, 15.5, 16.5, 17.5, 23, 33], abs=0.02)


@pytest.mark.parametrize("kind", PACED)
def test_a_source_that_is_behind_its_pace_does_not_first_catch_up_when_it_is_slowed_down(kind: str) -> None:
    times: list[float] = []

    async def main() -> None:
        tax = sw.MapAsync("tax", Service(0.2).call, concurrency=1)
        run = sw.Graph("g", PACED[kind](1000) >> tax >> sw.ForEach("all", lambda _: times.append(now()))).start()
        await asyncio.sleep(2)
        await run.tune("rows", **pace(kind, 1))
        await asyncio.sleep(2)
        times.clear()
        await asyncio.sleep(4)
        await run.stop()

    run_virtual(main())
    assert [later - time for time, later in pairwise(times)] == pytest.approx([1, 1, 1], abs=0.01)


def test_a_pace_from_a_file_holds_from_the_first_item(tmp_path: Path) -> None:
    async def main() -> list[int]:
        graph = sw.Graph("g", numbers(every=100) >> sw.Count("a"), Seconds("year") >> sw.Count("b"))
        run = graph.start(tuning_file(tmp_path, '[tune]\nrows.every = "1s"\nyear.speed = 2'))
        await asyncio.sleep(3.2)
        await run.stop()
        return [run["rows"].position, run["year"].position]

    assert run_virtual(main()) == [4, 7]


def test_a_speed_that_follows_a_setting_is_refused_with_a_pointer_to_configure() -> None:
    async def main() -> tuple[str, ...]:
        run = sw.Graph("g", Seconds("rows", speed=lambda _: 1) >> sw.Count("all")).start(Settings())
        report = await run.tune("rows", speed=5)
        await run.stop()
        return report.refused

    assert "run.configure" in run_virtual(main())[0]


def test_a_throttle_follows_its_new_rate_and_counts_what_it_has_sent_in_the_present_period() -> None:
    async def main() -> list[int]:
        calm = sw.Throttle("calm", 2, seconds=100)
        run = sw.Graph("g", numbers(every=1) >> calm >> sw.Collect("all"), calm.excess >> sw.Count("rest")).start()
        await asyncio.sleep(4.5)
        await run.tune("calm", items=3, seconds="10s")
        await asyncio.sleep(12)
        await run.stop()
        return run["all"].items

    assert run_virtual(main()) == [0, 1, 5, 10, 11, 12]


# --- Users' classes


def with_concurrency(member: Any) -> Any:
    return type("Odd", (Own,), {"concurrency": member})("tax", Service(1))


@pytest.mark.parametrize("member", [property(lambda _: 1 / 0), cached_property(lambda _: 3), "4", 10**400, np.nan])
def test_an_argument_that_is_computed_or_no_number_is_not_tunable(member: Any) -> None:
    assert with_concurrency(member)._tunable_arguments() == {"timeout": None}


def test_a_number_of_numpy_is_listed_as_a_plain_one() -> None:
    assert type(with_concurrency(np.int64(3))._tunable_arguments()["concurrency"]) is int


def test_a_node_with_a_computed_concurrency_refuses_to_change_it_and_goes_on() -> None:
    async def main() -> None:
        run = sw.Graph("g", numbers() >> with_concurrency(property(lambda _: 3)) >> sw.Count("all")).start()
        assert not (await run.tune("tax", concurrency=8)).applied
        assert (await run.tune("tax", timeout=8)).applied
        assert (await run.drain()).complete

    run_virtual(main())


class FailsOnce(Own):
    has_failed = False

    async def work(self, item: int) -> int:
        if item == 40 and not self.has_failed:
            self.has_failed = True
            raise OSError(item)
        return await super().work(item)


def test_tuning_holds_after_a_restart() -> None:
    service = Service(0.5)

    async def main() -> None:
        path = numbers() >> FailsOnce("tax", service) >> sw.Count("all")
        run = sw.Graph("g", path, supervise={"tax": "restart"}).start()
        await run.tune("tax", concurrency=9)
        await asyncio.sleep(8)
        assert (run.status().node("tax").restarts, max(service.at_starts[-20:])) == (1, 9)
        await run.stop()

    run_virtual(main())
