"""A downtime, a pause and going back make no key idle whose items have only had to wait."""

from __future__ import annotations

import asyncio
import math

import pytest

import streamweave_lab as sw
from streamweave_lab.graph.source import Wait
from streamweave_lab.operators.keyed.standstill import StandstillSpan
from streamweave_lab.testing.loop import run_virtual


class Beats(sw.Source):
    """A broker that gets each (second, item) at that second, and gives its backlog at ten times that speed."""

    def __init__(self, name, beats, **options):
        super().__init__(name)
        self.beats = beats
        vars(self).update(options)

    def opened(self):
        self.position, self._next_at = 0, self.clock.wall() + 0.5

    def seek(self, position):
        self.position = position

    def poll(self, limit):
        if self.position == len(self.beats):
            return Wait(1e6)
        at, item = self.beats[self.position]
        if (wait := max(at, self._next_at) - self.clock.wall()) > 1e-6:
            return Wait(wait)
        self.position += 1
        self._next_at = self.clock.wall() + 0.1
        return [item]


class Watchdog(sw.KeyedStep):
    def on_item(self, key):
        self.cancel()
        self.after(10)

    def on_timeout(self, now):
        self.emit(self.out, self.key)


def one_more(n, _):
    return n + 1


NODES = {
    "Reduce": (lambda: sw.Reduce("n", one_more, initial=0, key=str, expire_after=10), list(range(1, 101))),
    "Deduplicate": (lambda: sw.Deduplicate("n", str, math.inf, expire_after=10), ["busy"]),
    "timeouts": (lambda: Watchdog("n", key=str), []),
    "Debounce": (lambda: sw.Debounce("n", 10, key=str), []),
}


async def suspend(run, start):
    await run.suspend()
    await asyncio.sleep(50)
    return start(True)


async def crash_twice(run, start):
    await run.checkpoint()
    await run.stop()
    await asyncio.sleep(50)
    again = start(True)
    await again.checkpoint()
    await again.stop()
    return start(True)


async def go_back(run, start):
    await run.savepoint("before")
    await asyncio.sleep(50)
    await run.suspend()
    return start("before")


async def pause(run, start):
    await run.pause()
    await asyncio.sleep(50)
    await run.resume()
    return run


async def suspend_in_a_pause(run, start):
    await run.pause()
    await asyncio.sleep(50)
    await run.suspend()
    return start(True)


def results(tmp_path, graph, interrupt, at):
    """Interrupt a run after 20 s, and return its results at each of these seconds."""
    store = sw.SqliteStore(tmp_path / "state.db")

    def start(resume):
        return graph.start(store=store, resume=resume)

    async def main():
        run = start(False)
        await asyncio.sleep(20.2)
        run, found = await interrupt(run, start), []
        for second in at:
            await asyncio.sleep(second - asyncio.get_running_loop().time())
            found.append(list(run["out"].items))
        await run.stop()
        return found

    return run_virtual(main())


@pytest.mark.filterwarnings("ignore:.*savepoint")
@pytest.mark.parametrize(
    ("kind", "interrupt"),
    [
        *((kind, suspend) for kind in NODES),
        *(("timeouts", each) for each in (crash_twice, go_back, pause, suspend_in_a_pause)),
        *(("Reduce", each) for each in (go_back, pause)),
    ],
)
def test_a_key_that_has_an_item_every_second_is_never_idle(tmp_path, kind, interrupt):
    make, expected = NODES[kind]
    beats = Beats("beats", [(n, "busy") for n in range(100)], time=len)
    assert results(tmp_path, sw.Graph("g", beats >> make() >> sw.Collect("out")), interrupt, [101]) == [expected]


def test_a_key_that_really_fell_silent_is_reported_once_its_items_would_have_come(tmp_path):
    graph = sw.Graph("g", Beats("beats", [(18, "gone")]) >> Watchdog("n", key=str) >> sw.Collect("out"))
    assert results(tmp_path, graph, suspend, [79, 81]) == [[], ["gone"]]


def test_a_distant_deadline_keeps_its_time_of_day():
    assert [*map(StandstillSpan(since=100, until=160).put_off, (90, 110, 170, 222, 1000))] == [162, 172, 222, 222, 1000]


def test_the_backlog_of_a_source_that_was_idle_at_the_checkpoint_is_not_late(tmp_path):
    class Eager(Beats):
        def opened(self):
            self.position, self._next_at = 0, 0

    steady = Eager("steady", [(n, n) for n in range(100)], time=float)
    rare = Beats("rare", [(0, 0), (21, 21)], time=float, idle_after=5)
    counts = sw.Window("counts", sw.count(), sw.Tumbling(seconds=2))
    graph = sw.Graph("g", steady >> counts, rare >> counts, counts >> sw.Collect("out"))
    (windows,) = results(tmp_path, graph, suspend, [101])
    assert {window.start: window.value for window in windows}[20] == 3


def test_a_source_that_was_idle_at_the_checkpoint_and_stays_silent_holds_the_frontier_only_briefly(tmp_path):
    steady = Beats("steady", [(n, n) for n in range(100)], time=float)
    rare = Beats("rare", [(0, 0)], time=float, idle_after=30)
    counts = sw.Window("counts", sw.count(), sw.Tumbling(seconds=2))
    graph = sw.Graph("g", steady >> counts, rare >> counts, counts >> sw.Collect("out"))

    async def main():
        first = graph.start(store=tmp_path / "state.db")
        await asyncio.sleep(40.5)
        await first.suspend()
        resumed = graph.start(store=tmp_path / "state.db", resume=True)
        await asyncio.sleep(4)
        assert resumed["out"].items[-1].end == 44
        await resumed.stop()

    run_virtual(main())
