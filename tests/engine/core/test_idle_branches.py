"""A branch that gets no or few items holds nothing back, and little is let in if it suddenly gets them all."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLines, JSONLinesFile, SQLiteTable
from streamweave_lab.testing.loop import run_virtual
from tests.planted import Settings, spend

ITEMS = 20_000


class Rows(sw.Source[int]):
    """Numbers, of which a thousand take a millisecond. It refuses those from `bad_from` on."""

    def __init__(self, items: int = 10**9, bad_from: int = 10**9, time: Any = None) -> None:
        super().__init__("rows")
        self.items, self.bad_from, self.time = items, bad_from, time

    def poll(self, limit: int) -> Any:
        numbers = range(self.position, min(self.position + min(limit, 1000), self.items))
        self.position += len(numbers)
        spend(1e-6 * len(numbers))
        for n in numbers[max(0, self.bad_from - numbers.start) :]:
            self.reject(n, ValueError("bad"))
        return [n for n in numbers if n < self.bad_from] if numbers else sw.END


def turns_of(*paths: Any) -> Counter[str]:
    """Run a graph, and return how many turns each node took."""
    turns = Counter[str]()

    def count_turns(state: Any) -> None:
        step = state.step
        state.step = lambda: turns.update([state.node.name]) or step()

    async def main() -> None:
        run = sw.Graph("g", *paths).start()
        for state in run.core.runners:
            count_turns(state)
        await run.done()

    run_virtual(main())
    return turns


def window(seconds: int = 5000) -> Any:
    return sw.Window("step", sw.count(), sw.Tumbling(seconds=seconds))


IDLE_PORTS: dict[str, tuple[Callable[[], Any], Callable[[Any, Any], Any]]] = {
    "error of the source": (lambda: sw.Map("step", abs), lambda source, _: source.error),
    "error of a Map": (lambda: sw.Map("step", abs), lambda _, step: step.error),
    "late of a Window": (window, lambda _, step: step.late),
    "a Filter that passes nothing": (window, lambda source, _: source >> sw.Filter("none", lambda n: n < 0)),
}
SINKS: dict[str, Callable[[Path], Any]] = {
    "a file": lambda folder: JSONLinesFile("idle", folder / "idle.jsonl"),
    "a table": lambda folder: SQLiteTable("idle", folder / "idle.db", "idle"),
    "calls": lambda _: sw.ForEach("idle", asyncio.sleep),
}


@pytest.mark.parametrize("sink", SINKS)
@pytest.mark.parametrize("port", IDLE_PORTS)
def test_an_idle_sink_leaves_the_batches_of_the_source_as_large_as_they_were(
    port: str, sink: str, tmp_path: Path
) -> None:
    make_step, port_of = IDLE_PORTS[port]
    source, step = Rows(ITEMS, time=float), make_step()
    main = source >> step >> sw.Count("end")
    assert turns_of(main, port_of(source, step) >> SINKS[sink](tmp_path))["rows"] <= turns_of(main)["rows"] + 3


def test_a_file_of_bad_rows_is_read_in_large_batches_although_its_good_branch_is_idle(tmp_path: Path) -> None:
    (tmp_path / "bad.jsonl").write_text("{\n" * 2000)
    source = JSONLines("rows", tmp_path / "bad.jsonl")
    assert turns_of(source >> sw.ForEach("end", id), source.error >> sw.Count("refused"))["rows"] < 40


def test_an_idle_sink_takes_no_turn_for_each_watermark() -> None:
    step = window(seconds=300)
    turns = turns_of(Rows(ITEMS, time=float) >> step >> sw.Count("end"), step.late >> sw.Collect("idle"))
    assert (turns["step"] > 4 * turns["rows"], turns["idle"] <= turns["rows"] + 5) == (True, True), turns


def test_the_frontier_of_a_run_does_not_wait_for_its_idle_sink() -> None:
    async def main() -> None:
        source, step = sw.Replay("n", [0, 100, 200], time=float, every=1), window(seconds=10)
        run = sw.Graph("g", source >> step >> sw.Count("end"), step.late >> sw.Collect("idle")).start()
        await asyncio.sleep(1.5)
        assert run.status().node("idle").frontier == run.status().node("end").frontier == 100
        await run.stop()

    run_virtual(main())


def test_a_map_on_a_rare_port_leaves_the_others_in_their_chain_and_gets_its_items() -> None:
    calls: list[str] = []
    route = sw.Route("route", rare=lambda n: n > 15_000 and n % 500 == 0)

    async def main() -> Any:
        first = Rows(ITEMS) >> sw.Map("first", lambda n: calls.append("first") or n) >> route
        often = route.rest >> sw.Map("often", lambda n: calls.append("often") or n) >> sw.Collect("most")
        run = sw.Graph("g", first, often, route["rare"] >> sw.Map("seldom", str) >> sw.Collect("few")).start()
        await run.done()
        return run

    run, rare = run_virtual(main()), range(15_500, ITEMS, 500)
    assert sum(pair == ("first", "often") for pair in pairwise(calls)) > 0.8 * ITEMS
    assert run["few"].items == [str(n) for n in rare]
    assert run["most"].items == [n for n in range(ITEMS) if n not in rare]
    assert run.status().node("seldom").items_in == {"in": len(rare)}


def slow_sink(kind: str, seconds: float) -> Any:
    async def wait(_: Any) -> None:
        await asyncio.sleep(seconds)

    if kind == "awaited":
        return sw.ForEach("slow", wait, concurrency=1)
    return sw.ForEach("slow", lambda _: spend(seconds))


def bad_rows(sink: Any) -> list[Any]:
    source = Rows(bad_from=ITEMS)
    return [source >> sw.Count("end"), source.error >> sink]


def rare_port(sink: Any) -> list[Any]:
    route = sw.Route("route", rare=lambda n: n >= ITEMS)
    return [Rows() >> sw.Map("first", abs) >> route, route.rest >> sw.Count("end"), route["rare"] >> sink]


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", ["awaited", "blocking"])
@pytest.mark.parametrize("paths", [bad_rows, rare_port])
def test_a_slow_branch_that_suddenly_gets_all_items_gets_one_batch_and_then_little(paths: Any, kind: str) -> None:
    async def main() -> None:
        run = sw.Graph("g", *paths(slow_sink(kind, 0.002))).start(Settings())
        for seconds, most in ((0.1, 1000), (2.0, 300), (0.3, 300)):
            await asyncio.sleep(seconds)
            assert sum(edge.queued for edge in run.status().edges) <= most
        assert run.status().node("slow").items_in["in"] >= 0.9 * 2.3 / 0.002
        assert (await run.drain()).seconds <= 1

    run_virtual(main())


@pytest.mark.parametrize("kind", ["awaited", "blocking"])
def test_an_idle_sink_does_not_let_more_in_before_a_slow_step(kind: str, tmp_path: Path) -> None:
    async def main() -> None:
        source, loop = Rows(), asyncio.get_running_loop()
        idle = source.error >> JSONLinesFile("idle", tmp_path / "idle.jsonl")
        run = sw.Graph("g", source >> slow_sink(kind, 0.1), idle).start(Settings())
        await asyncio.sleep(5)
        began = loop.time()
        await run.configure(number=1)
        assert (loop.time() - began <= 1, (await run.drain()).seconds <= 1) == (True, True)

    run_virtual(main())
