"""Event time moves on with the clock while a source is silent, if that was asked for."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import Lines
from streamweave_lab.engine.core.event_time.silence import Silence
from streamweave_lab.engine.queue import Queue
from streamweave_lab.errors import GraphError
from streamweave_lab.testing.loop import run_virtual
from tests.waiting import until


class Polled(sw.Source[float]):
    time = float

    def poll(self, limit: int) -> Any:
        if self.position:
            return sw.Wait(0.5)
        self.position = 1
        return [101.0]

    def seek(self, position: int) -> None:
        self.position = position


class Awaited(sw.AsyncSource[float]):
    time = float

    async def stream(self) -> AsyncIterator[list[float]]:
        yield [101.0]
        await asyncio.Event().wait()


def wires(*sources: Any) -> list[Any]:
    window: Any = sw.Window("tens", lambda pane: pane.items, sw.Tumbling(seconds=10), key=bool)
    return [*(s >> window for s in sources), window >> sw.Collect("all"), window.late >> sw.Collect("late")]


def tens(*sources: Any) -> sw.Graph:
    return sw.Graph("g", *wires(*sources))


async def closes_in(seconds: float, run: Any) -> None:
    await asyncio.sleep(seconds - 0.9)
    assert run["all"].items == []
    await asyncio.sleep(2)
    assert run["all"].items == [[101.0]]
    await run.stop()


@pytest.mark.parametrize("kind", [Polled, Awaited])
@pytest.mark.parametrize(("after", "lag", "idle", "seconds"), [(2, 0, None, 9), (2, 5, 1, 14), (30, 0, None, 30)])
def test_a_window_closes_when_the_clock_reaches_its_end(
    kind: Any, after: int, lag: int, idle: Any, seconds: int
) -> None:
    source = kind("s").advance_when_silent(after=after)
    source.lag, source.idle_after = lag, idle

    async def main() -> None:
        await closes_in(seconds, tens(source).start())

    run_virtual(main())


@pytest.mark.parametrize("options", [{}, {"shards": 3}])
def test_an_item_after_the_silence_is_late_only_if_that_was_asked_for(options: Any) -> None:
    source = sw.Replay("s", [101.0, 102.0, 150.0], time=float, every=20)
    assert tens(source).run_to_end(**options)["all"].items == [[101.0, 102.0], [150.0]]
    run = tens(source.advance_when_silent(after=2)).run_to_end(**options)
    assert (run["all"].items, run["late"].items) == ([[101.0], [150.0]], [102.0])


def test_short_gaps_do_not_add_up_and_a_source_that_sends_holds_the_window_open() -> None:
    steady = sw.Replay("steady", [101.0] * 30, time=float, every=1.5).advance_when_silent(after=2)
    silent = sw.Replay("silent", [101.0, 200.0], time=float, every=60).advance_when_silent(after=2)
    assert tens(steady, silent).run_to_end()["all"].items == [[101.0] * 31, [200.0]]


@pytest.mark.parametrize("kind", [Polled, Awaited])
def test_a_pause_is_not_silence(kind: Any) -> None:
    async def main() -> None:
        run = tens(kind("s").advance_when_silent(after=2)).start()
        await asyncio.sleep(4.1)
        await run.pause()
        await asyncio.sleep(100)
        await run.resume()
        await closes_in(5, run)

    run_virtual(main())


def test_downtime_is_not_silence_and_the_silence_before_it_is_kept(tmp_path: Path) -> None:
    graph, store = tens(Polled("s").advance_when_silent(after=2)), sw.SqliteStore(tmp_path / "state.db")

    async def main() -> None:
        run = graph.start(store=store)
        await asyncio.sleep(4.1)
        await run.suspend()
        await asyncio.sleep(100)
        await closes_in(5, graph.start(store=store, resume=True))

    run_virtual(main())


def test_backpressure_is_not_silence() -> None:
    async def stall(n: int) -> int:
        if n == 0:
            await asyncio.sleep(100)
        return n

    source = sw.Replay("s", range(3_000), time=lambda _: 101).advance_when_silent(after=2)

    async def main() -> None:
        run = tens(source >> sw.MapAsync("stall", stall, concurrency=1)).start()
        await asyncio.sleep(50)
        assert run["s"].position < 3_000
        await run.done()
        assert sum(map(len, run["all"].items)) == 3_000

    run_virtual(main())


def test_a_process_that_stood_still_has_not_heard_silence() -> None:
    assert Silence(2, now=0).count(now=1000, quiet_since=0) == 0


def test_the_last_window_of_a_queue_closes() -> None:
    queue: Queue[float] = Queue("s", time=float, ahead=60)

    async def main() -> None:
        queue.advance_when_silent(after=0.05)
        run = sw.Graph("g", *wires(queue), queue.error >> sw.Count("bad")).start()
        await queue.put(1.7e12)
        await queue.put(109.9)
        await until(lambda: run["all"].items, seconds=30)
        await queue.put(109.0)
        await run.drain()
        assert (run["all"].items, run["late"].items, run["bad"].count) == ([[109.9]], [109.0], 1)

    asyncio.run(main())


def test_the_last_window_of_a_followed_file_closes(tmp_path: Path) -> None:
    (tmp_path / "log").write_text("109.9\n")
    lines = Lines("s", tmp_path / "log", follow=True, time=float).advance_when_silent(after=0.05)

    async def main() -> None:
        run = tens(lines).start()
        await until(lambda: run["all"].items, seconds=30)
        await run.stop()
        assert run["all"].items == [["109.9"]]

    asyncio.run(main())


@pytest.mark.parametrize("after", [0, -1, "5", None, True, float("nan")])
def test_a_wrong_length_of_silence_is_refused(after: Any) -> None:
    with pytest.raises(GraphError, match="after="):
        Polled("s").advance_when_silent(after=after)


def test_a_source_without_event_times_cannot_advance() -> None:
    with pytest.raises(GraphError, match="time="):
        sw.Replay("s", [1]).advance_when_silent(after=1)
