"""Every wait survives a loop whose timers come early, or whose clock is coarse and has another zero than ours."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from math import inf
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import Lines
from streamweave_lab.engine.event_loop import is_set_within
from streamweave_lab.engine.timers import LoopTimer, delays_until, sleep_until
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from tests.waiting import until

WAIT = 0.02
AT_LEAST = WAIT - 1e-4
"""Nodes read the clock a moment before the tests do."""
PATIENCE = 30.0
Running = Callable[[Coroutine[Any, Any, Any]], Any]


class EarlyLoop(asyncio.SelectorEventLoop):
    def call_at(self, when: float, callback: Any, *arguments: Any, context: Any = None) -> asyncio.TimerHandle:
        return super().call_at(when - 0.012, callback, *arguments, context=context)


class CoarseLoop(asyncio.SelectorEventLoop):
    """Ticks as on Windows, and is an hour behind, as after a laptop's sleep that only one of two clocks counts."""

    _TICK = 0.015625

    def __init__(self) -> None:
        super().__init__()
        self._clock_resolution = self._TICK

    def time(self) -> float:
        return time.monotonic() // self._TICK * self._TICK - 3600


def new_uvloop() -> Any:
    return pytest.importorskip("uvloop").new_event_loop()


@pytest.fixture(params=[EarlyLoop, CoarseLoop, new_uvloop], ids=["early", "coarse", "uvloop"])
def on_loop(request: pytest.FixtureRequest) -> Iterator[Running]:
    with asyncio.Runner(loop_factory=request.param) as runner:
        yield lambda main: runner.run(asyncio.wait_for(main, PATIENCE))


really_until = partial(
    until, every=0.005, pause=lambda seconds: sleep_until(SYSTEM_CLOCK.now() + seconds, SYSTEM_CLOCK)
)
"""Its pauses last their time also on a loop that wakes early."""


# --- The mechanism ---


@pytest.mark.parametrize("early", [0.0005, 0.002, 0.0156, 0.1])
@pytest.mark.parametrize("seconds", [0.0, 0.0001, 0.003, 0.02, 3600.0])
def test_a_wait_that_ends_early_is_continued_a_few_times_and_ends_soon_after_its_time(early: float, seconds: float):
    clock, waits = VirtualClock(), 0
    for delay in delays_until(seconds, clock):
        clock.move_to(clock.now() + delay - early)
        waits += 1
    assert seconds <= clock.now() <= seconds + 2 * early
    assert 1 <= waits <= 12


def test_a_wait_that_ends_an_hour_early_does_not_end_an_hour_late() -> None:
    clock = VirtualClock()
    delays = delays_until(3600.0, clock)
    assert next(delays) == 3600.0
    assert next(delays) == pytest.approx(3600.0, abs=0.01)


def test_no_kind_of_wait_ends_before_its_time(on_loop: Running) -> None:
    async def by_timer(when: float) -> None:
        rung = asyncio.Event()
        LoopTimer(asyncio.get_running_loop(), SYSTEM_CLOCK, when, rung.set)
        await rung.wait()

    async def main() -> None:
        for seconds in (-1.0, 0.0, 0.0003, 0.0014, 0.013):
            for wait in (
                by_timer,
                lambda when: sleep_until(when, SYSTEM_CLOCK),
                lambda when: is_set_within(when - SYSTEM_CLOCK.now(), asyncio.Event()),
            ):
                when = SYSTEM_CLOCK.now() + seconds
                await wait(when)
                assert SYSTEM_CLOCK.now() >= when

    on_loop(main())


def test_a_timer_can_be_cancelled_after_it_came_early(on_loop: Running) -> None:
    async def main() -> list[float]:
        clock, rung = VirtualClock(), list[float]()  # it stands still, so each timer of the loop is early
        timers = [
            LoopTimer(asyncio.get_running_loop(), clock, when, lambda: rung.append(clock.now()))
            for when in (0.001, inf)
        ]
        await sleep_until(SYSTEM_CLOCK.now() + WAIT, SYSTEM_CLOCK)
        for timer in timers:
            timer.cancel()
        clock.move_to(1.0)
        await sleep_until(SYSTEM_CLOCK.now() + 2 * WAIT, SYSTEM_CLOCK)
        return rung

    assert on_loop(main()) == []


# --- Sources ---


def test_a_paced_source_brings_all_its_items(on_loop: Running) -> None:
    async def main() -> list[int]:
        run = sw.Graph("paced", sw.Replay("rows", range(50), every=0.0023) >> sw.Collect("out")).start()
        await run.done()
        return run["out"].items

    assert on_loop(main()) == list(range(50))


def test_a_followed_file_gets_all_of_300_lines(on_loop: Running, tmp_path: Path) -> None:
    path, lines = tmp_path / "log.txt", [f"line {number}" for number in range(300)]
    path.touch()

    async def main() -> list[str]:
        run = sw.Graph("log", Lines("lines", path, follow=True) >> sw.Collect("out")).start()
        for end in range(50, 301, 50):
            with path.open("a", encoding="utf-8") as file:
                file.writelines(f"{line}\n" for line in lines[end - 50 : end])
            await really_until(lambda: len(run["out"].items) == end)  # noqa: B023 - it is awaited at once
        await run.drain()
        return run["out"].items

    assert on_loop(main()) == lines


# --- Nodes ---


class Reminder(sw.KeyedStep):
    def on_item(self, _item: int) -> None:
        self.after(WAIT)

    def on_timeout(self, _now: float) -> None:
        self.emit(self.out, self.key)


def fails_once() -> Callable[[int], int]:
    calls = []

    def call(item: int) -> int:
        calls.append(item)
        if len(calls) == 1:
            raise ConnectionError("not yet")
        return item

    return call


HOLDING: dict[str, tuple[Callable[[], Any], int]] = {
    "Delay": (lambda: sw.Delay("node", WAIT), 2),
    "Debounce": (lambda: sw.Debounce("node", WAIT), 1),
    "Batches": (lambda: sw.Batches("node", seconds=WAIT), 1),
    "KeyedStep": (lambda: Reminder("node", key=int), 2),
    "rate": (lambda: sw.Call("node", abs, rate=1 / WAIT), 2),
    "retry": (lambda: sw.Call("node", fails_once(), attempts=2, delay=2 * WAIT), 2),
    "backoff": (lambda: sw.Map("node", fails_once()), 1),
}
"""Nodes that hold one of two items back for WAIT or longer, each with the number of its results."""


@pytest.mark.filterwarnings("ignore::RuntimeWarning")  # the restart drops an item
@pytest.mark.parametrize("name", HOLDING)
def test_a_node_sends_what_it_holds_when_its_time_has_come_and_not_before(on_loop: Running, name: str) -> None:
    make, results = HOLDING[name]
    sent_at: list[float] = []

    async def two_items_and_silence() -> Any:
        sent_at.append(SYSTEM_CLOCK.now())
        yield 1
        yield 2
        await asyncio.Event().wait()

    async def main() -> None:
        note = sw.ForEach("out", lambda _: sent_at.append(SYSTEM_CLOCK.now()))
        path = sw.Replay("rows", two_items_and_silence()) >> make() >> note
        run = sw.Graph("holding", path, supervise={"node": sw.Supervision(policy="restart", backoff=2 * WAIT)}).start()
        await really_until(lambda: len(sent_at) > results)
        await run.stop()

    on_loop(main())
    assert sent_at[-1] - sent_at[0] >= AT_LEAST


def test_a_throttle_lets_items_pass_again_in_each_period(on_loop: Running) -> None:
    async def main() -> None:
        throttle = sw.Throttle("node", 1, WAIT)
        path = sw.Replay("rows", range(10**6), every=0.003) >> throttle >> sw.Count("out")
        run = sw.Graph("calm", path, throttle.excess >> sw.Count("excess")).start()
        await really_until(lambda: run["out"].count >= 3)
        await run.stop()

    began = SYSTEM_CLOCK.now()
    on_loop(main())
    assert SYSTEM_CLOCK.now() - began >= 2 * AT_LEAST


def test_a_call_keeps_its_rate(on_loop: Running) -> None:
    called_at: list[float] = []

    async def call(_item: int) -> None:
        called_at.append(SYSTEM_CLOCK.now())

    async def main() -> None:
        graph = sw.Graph("rate", sw.Replay("rows", range(20)) >> sw.Call("api", call, rate=200) >> sw.Count("out"))
        called_at.append(SYSTEM_CLOCK.now())
        await graph.start().done()

    on_loop(main())
    assert len(called_at) == 21
    assert called_at[-1] - called_at[0] >= 19 / 200


def test_a_call_that_hangs_times_out(on_loop: Running) -> None:
    async def main() -> list[Any]:
        call = sw.MapAsync("call", lambda _: asyncio.Event().wait(), concurrency=1, timeout=WAIT)
        run = sw.Graph(
            "hang", sw.Replay("rows", [1]) >> call >> sw.Count("out"), call.error >> sw.Collect("bad")
        ).start()
        await run.done()
        return run["bad"].items

    (failure,) = on_loop(main())
    assert isinstance(failure.error, TimeoutError)


# --- Verbs ---


class Settings(sw.Config):
    speed: float = sw.live(1.0)


def endless(sink: Any = None) -> sw.Graph:
    return sw.Graph("endless", sw.Replay("rows", range(10**6), every=0.005) >> (sink or sw.Count("out")))


def test_checkpoints_keep_coming(on_loop: Running, tmp_path: Path) -> None:
    async def main() -> None:
        run = endless().start(store=tmp_path / "state.db", checkpoint_every=WAIT, record=False)
        committed: list[Any] = []
        run.observe(lambda event: event.event == "checkpoint.committed" and committed.append(event))
        await really_until(lambda: len(committed) >= 3)
        assert (await run.suspend()).committed

    on_loop(main())


@pytest.mark.parametrize("hurries", [False, True])
@pytest.mark.parametrize("timeout", [0.0, WAIT])
def test_a_drain_gets_all_its_time_and_no_more(on_loop: Running, timeout: float, hurries: bool) -> None:
    async def main() -> Any:
        begun = asyncio.Event()

        async def hang(_item: int) -> None:
            begun.set()
            await asyncio.Event().wait()

        run = endless(sw.ForEach("out", hang)).start()
        await begun.wait()
        drain = asyncio.ensure_future(run.drain(timeout=3600 if hurries else timeout))
        await really_until(lambda: run.execution.draining)
        if hurries:
            run.execution.draining.hurry(timeout)
        run.execution.draining.hurry(7200)
        return await drain

    report = on_loop(main())
    assert not report.complete
    assert report.seconds >= timeout


def test_a_change_is_verified_for_all_its_time(on_loop: Running) -> None:
    async def main() -> float:
        run = endless().start(Settings())
        began = SYSTEM_CLOCK.now()
        assert (await run.configure(None, WAIT, speed=2.0)).applied
        seconds = SYSTEM_CLOCK.now() - began
        await run.stop()
        return seconds

    assert on_loop(main()) >= WAIT


def test_a_step_waits_for_work_until_its_time_is_up(on_loop: Running) -> None:
    async def hang(_item: int) -> None:
        await asyncio.Event().wait()

    async def main() -> Any:
        run = endless(sw.ForEach("out", hang)).start()
        await run.pause()
        stepped = await run.step(timeout=WAIT)
        await run.stop()
        return stepped

    assert "the time is up" in on_loop(main()).ended_by
