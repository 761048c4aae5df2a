"""A call that never returns: `timeout=` ends it; without one the run is not ready, and requests get an answer."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.runners import pending_calls as calls
from streamweave_lab.errors import CallTimeoutError, GraphError, RunFailedError, StateError
from streamweave_lab.ops.logs.records import message
from streamweave_lab.status import health
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.explain import explain
from streamweave_lab.testing.loop import run_virtual
from tests.ledger import Ledger, To, numbered
from tests.waiting import until

OTHERS = [n for n in range(20) if n != 5]


async def never_five(n: int) -> int:
    await asyncio.sleep(1e6 if n == 5 else 0.1)
    return n


class OwnStep(sw.Step[int, int]):
    awaits = True

    async def work(self, item: int) -> int:
        return await never_five(item)


class OwnSink(sw.Sink[int]):
    awaits = True

    async def work(self, item: int) -> None:
        await never_five(item)


AWAITING: dict[str, Callable[..., Any]] = {
    "MapAsync": lambda **more: sw.MapAsync("call", never_five, concurrency=3, **more),
    "unordered": lambda **more: sw.MapAsync("call", never_five, concurrency=3, ordered=False, **more),
    "ForEach": lambda **more: sw.ForEach("call", never_five, **more),
    "Retry": lambda **more: sw.Retry("call", never_five, attempts=2, **more),
    "Step": lambda **more: OwnStep("call", **more),
    "Sink": lambda **more: OwnSink("call", **more),
}


def around(node: Any, items: Any = range(20), every: float | None = None, **options: Any) -> sw.Graph:
    path = sw.Replay("numbers", items, every=every) >> node
    path = path >> sw.Collect("good") if "out" in node.outputs else path
    return sw.Graph("g", path, node.error >> sw.Collect("bad"), **options)


def failures(run: Any) -> list[tuple[Any, type]]:
    return [(failure.item, type(failure.error)) for failure in run["bad"].items]


def told(run: Any) -> list[str]:
    return [each.event for each in reversed(run.status().events) if each.event in ("node.hanging", "node.continued")]


# --- With a timeout ---


@pytest.mark.parametrize("shards", [{}, {"shards": 2}])
@pytest.mark.parametrize("kind", AWAITING)
def test_an_item_that_times_out_leaves_by_error_and_the_others_arrive(kind: str, shards: dict[str, int]) -> None:
    node = AWAITING[kind](timeout="2min")
    run = around(node).run_to_end(**shards)
    assert (failures(run), told(run)) == ([(5, CallTimeoutError)], [])
    assert "out" not in node.outputs or sorted(run["good"].items) == OTHERS


def test_without_an_error_port_a_timeout_goes_to_supervision() -> None:
    path = sw.Replay("numbers", range(20)) >> AWAITING["MapAsync"](timeout=1) >> sw.Collect("good")
    with pytest.raises(RunFailedError, match="timeout=1 s") as failed:
        sw.Graph("g", path).run_to_end()
    assert failed.value.item == 5
    assert sw.Graph("g", path, supervise={"call": "skip"}).run_to_end()["good"].items == OTHERS


def test_the_timeout_counts_from_the_beginning_of_each_call() -> None:
    async def sleep(seconds: float) -> float:
        await asyncio.sleep(seconds)
        return seconds

    run = around(sw.MapAsync("call", sleep, concurrency=2, timeout=1), [0.9] * 9 + [1.1, 0.9, 1.1]).run_to_end()
    assert (run["good"].items, failures(run)) == ([0.9] * 10, [(1.1, CallTimeoutError)] * 2)


def test_a_call_that_timed_out_cleans_up_before_the_next_begins() -> None:
    steps = []

    async def call(n: int) -> None:
        steps.append(f"open {n}")
        try:
            await asyncio.sleep(100)
        finally:
            await asyncio.sleep(0.5)
            steps.append(f"close {n}")

    around(sw.ForEach("call", call, timeout=1), range(2)).run_to_end()
    assert steps == ["open 0", "close 0", "open 1", "close 1"]


def deaf_until(released: asyncio.Event) -> Callable[[int], Any]:
    async def call(n: int) -> int:
        while n >= 5 and not released.is_set():
            with suppress(asyncio.CancelledError):
                await released.wait()
        return n

    return call


def test_calls_that_ignore_their_cancellation_are_left_behind_up_to_a_limit() -> None:
    async def main() -> None:
        released = asyncio.Event()
        run = around(sw.MapAsync("call", deaf_until(released), concurrency=1, timeout=1), range(200)).start()
        await asyncio.sleep(1000)
        assert (len(run["bad"].items), run.status().causes) == (calls.MOST_ABANDONED, ("hanging_item",))
        released.set()
        await run.done()
        late = range(5, 6 + calls.MOST_ABANDONED)
        assert failures(run) == [(n, CallTimeoutError) for n in late]
        assert run["good"].items == [n for n in range(200) if n not in late]

    run_virtual(main())


@pytest.mark.parametrize("on", ["threads", pytest.param("processes", marks=pytest.mark.systems)])
def test_a_worker_that_times_out_is_replaced_and_no_item_is_called_twice(on: Any, tmp_path: Path) -> None:
    def call(n: int) -> int:
        (tmp_path / str(n)).open("x").close()
        while n == 5 and not (tmp_path / "released").exists():  # not a wait: it is the node's own code
            threading.Event().wait(0.05)
        return n

    async def main() -> Any:
        run = around(sw.Map("call", call, workers=1, on=on, timeout=0.5)).start()
        await run.done()
        return run

    run = asyncio.run(main())
    (tmp_path / "released").touch()
    assert (run["good"].items, failures(run)) == (OTHERS, [(5, CallTimeoutError)])


def test_the_timeout_of_a_map_holds_in_virtual_time() -> None:
    released = threading.Event()
    node = sw.Map("call", lambda n: released.wait() if n == 5 else 20 // n, workers=1, on="threads", timeout=0.3)
    path = sw.Replay("numbers", [4, 5, 0]) >> node >> sw.Map("fusable", abs) >> sw.Collect("good")
    run = sw.Graph("g", path, node.error >> sw.Collect("bad")).run_to_end()
    released.set()
    assert (run["good"].items, failures(run)) == ([5], [(5, CallTimeoutError), (0, ZeroDivisionError)])


def test_run_to_end_does_not_wait_for_a_thread_whose_call_has_timed_out() -> None:
    released = threading.Event()

    async def call(n: int) -> bool:
        return await asyncio.to_thread(released.wait)

    try:
        run = around(sw.MapAsync("call", call, concurrency=1, timeout=0.1), [5]).run_to_end()
    finally:
        released.set()
    assert failures(run) == [(5, CallTimeoutError)]


@pytest.mark.parametrize("has_store", [False, True])
def test_a_write_that_times_out_fails_the_run(has_store: bool, tmp_path: Path) -> None:
    released = threading.Event()

    class Frozen(Ledger):
        def write(self, pending: sw.Pending) -> None:
            if pending.rows:
                released.wait()

    class Sink(sw.DestinationSink):
        def destination(self) -> Any:
            return To("sink", Frozen, tmp_path).destination()

    async def main() -> None:
        graph = sw.Graph("g", sw.Replay("n", numbered(3)) >> Sink("sink", timeout=0.2))
        await graph.start(store=sw.SqliteStore(tmp_path / "a.db") if has_store else None).done()

    with pytest.raises(RunFailedError, match=r"sink.*timeout=0.2 s"):
        asyncio.run(main())
    released.set()


@pytest.mark.parametrize("make", [sw.Map, sw.ForEach, sw.Retry])
def test_a_timeout_that_could_not_work_is_refused(make: Any) -> None:
    with pytest.raises(GraphError, match="timeout= cannot end a call that runs on the event loop"):
        around(make("call", str, timeout=1)).run_to_end()


@pytest.mark.parametrize("timeout", [0, -1, float("inf"), "soon"])
def test_a_timeout_must_be_a_duration_above_zero(timeout: Any) -> None:
    with pytest.raises(GraphError, match="timeout"):
        AWAITING["MapAsync"](timeout=timeout)


# --- Without one ---


@pytest.mark.parametrize("kind", AWAITING)
def test_a_run_is_not_ready_for_as_long_as_a_call_hangs(kind: str) -> None:
    async def main() -> None:
        run = around(AWAITING[kind](), range(100)).start()
        await run.started()
        await asyncio.sleep(29)
        assert run.status().ready
        await asyncio.sleep(2)
        status = run.status()
        said = "call hangs: a call has not returned for more than 30 s; "
        said += "end the call with run.set_aside('call'), and give it timeout="
        assert (status.causes, status.reasons) == (("hanging_item",), (f"{said}; its item is 5",))
        assert health.public_reasons(status) == (said,)
        assert [(each.node, each.item) for each in status.events if each.event == "node.hanging"] == [("call", "5")]
        assert [each.facts["cause"] for each in explain(status).of("ready")] == ["hanging item"]
        await run.done()
        assert told(run) == ["node.hanging", "node.continued"]

    run_virtual(main())


def test_the_item_of_a_call_that_hangs_is_redacted() -> None:
    async def main() -> str:
        graph = around(sw.ForEach("call", wait_long), ["ada@example.org"], redact=lambda port, item: "hidden")
        run = graph.start()
        await asyncio.sleep(31)
        status = run.status()
        await run.stop()
        return status.model_dump_json()

    async def wait_long(item: str) -> None:
        await asyncio.sleep(100)

    shown = run_virtual(main())
    assert "its item is hidden" in shown
    assert "ada@" not in shown


@pytest.mark.parametrize(
    ("seconds", "concurrency", "hangs"),
    [
        ([20] * 10 + [50], 1, 0),
        ([60] * 30, 1, 1),  # nothing is known before the first has returned
        ([60] * 30, 10, 1),
        ([60] * 30 + [200], 1, 2),
        (([0.1] * 20 + [15]) * 2 + ([0.1] * 20 + [40]) * 5, 1, 0),
        ([0.1] * 50 + [3000] * 4 + [0.1] * 50 + [40], 4, 2),  # one frozen server does not make it usual
    ],
)
def test_slow_calls_that_are_usual_for_a_node_do_not_hang(seconds: list[float], concurrency: int, hangs: int) -> None:
    async def sleep(seconds: float) -> None:
        await asyncio.sleep(seconds)

    run = around(sw.ForEach("call", sleep, concurrency=concurrency), seconds).run_to_end()
    assert told(run) == ["node.hanging", "node.continued"] * hangs


def test_items_that_wait_during_a_pause_do_not_hang() -> None:
    async def main() -> None:
        run = around(AWAITING["MapAsync"](), range(10, 100)).start()
        await asyncio.sleep(0.25)
        await run.pause()
        await asyncio.sleep(100)
        await run.resume()
        assert (run.status().ready, explain(run.status()).of("trouble"), told(run)) == (True, (), [])
        await run.stop()

    run_virtual(main())


def test_a_thread_that_hangs_names_its_item(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(calls, "HANGS_SECONDS", 0.3)
    monkeypatch.setattr("streamweave_lab.engine.core.runners.pool_map.SLOW_SECONDS", 0.1)
    released = threading.Event()

    async def main() -> None:
        node = sw.Map("call", lambda n: n == 500 and released.wait(), workers=1, on="threads")
        run, hangs = around(node, range(1000)).start(), asyncio.Event()
        run.execution.events.observe(lambda event: hangs.set() if event.event == "node.hanging" else None)
        await hangs.wait()
        reasons = run.status().reasons
        released.set()
        await run.done()
        assert reasons[-1].endswith("its item is 500")
        assert told(run) == ["node.hanging", "node.continued"]

    asyncio.run(main())


@pytest.mark.long
def test_a_run_on_workers_is_not_ready_while_a_call_hangs(tmp_path: Path) -> None:
    async def call(n: int, settings: Settings) -> int:
        # not a wait: it is the node's own code
        while n == 5 and not os.path.exists(tmp_path / "released"):  # noqa: ASYNC110, ASYNC240, PTH110 - another process
            await asyncio.sleep(0.1)
        return n

    async def main() -> None:
        graph = around(sw.MapAsync("call", call, concurrency=2, config=Settings), range(10_000), every=0.1)
        run = graph.start(Settings(), workers=1, shards=2, store=sw.SqliteStore(tmp_path / "a.db"))
        try:
            await until(lambda: "hanging_item" in run.status().causes)
            assert (run.status().ready, run.status().reasons[0].endswith("its item is 5")) == (False, True)
            assert "call hangs" in (await run.configure(factor=2)).refused[0]
            assert "call hangs" in (await run.checkpoint()).problem
            (tmp_path / "released").touch()
            await until(lambda: run.status().ready and told(run) == ["node.hanging", "node.continued"])
        finally:
            await run.stop()

    asyncio.run(main())


# --- Requests that wait behind it ---


class Settings(sw.Config):
    factor: int = sw.live(1)


def priced(released: asyncio.Event) -> sw.Graph:
    async def price(n: int, settings: Settings) -> int:
        if n == 5:
            await released.wait()
        return settings.factor

    return around(sw.MapAsync("call", price, concurrency=2, config=Settings), range(10_000), every=0.1)


def test_checkpoints_and_savepoints_name_the_call_and_work_again_after_it(tmp_path: Path) -> None:
    async def main() -> None:
        released = asyncio.Event()
        run = priced(released).start(Settings(), store=sw.SqliteStore(tmp_path / "a.db"))
        await asyncio.sleep(1)
        for _ in ("before it is known", "after"):
            report = await run.checkpoint()
            assert (report.committed, report.problem) == (False, run.status().reasons[0])
        with pytest.raises(StateError, match=r"savepoint 'now' of g was not saved: call hangs.*its item is 5"):
            await run.savepoint("now")
        released.set()
        await asyncio.sleep(1)
        assert (await run.savepoint("now")).name == "now"
        await run.stop()

    run_virtual(main())


def test_a_change_that_is_under_way_names_the_call_and_arrives_after_it() -> None:
    async def main() -> None:
        released = asyncio.Event()
        run = priced(released).start(Settings())
        await asyncio.sleep(1)
        first, second = await run.configure(factor=2), await run.configure(factor=3)
        assert (first.refused, "call hangs" in first.notes[-1]) == ((), True)
        assert "call hangs" in second.refused[0]
        released.set()
        await asyncio.sleep(5)
        assert (run["good"].items[-1], run.status().ready, run.status().awaited) == (2, True, None)
        assert not (await run.configure(factor=4)).refused
        await run.stop()

    run_virtual(main())


def test_a_change_that_waits_for_a_checkpoint_behind_the_call_is_refused(tmp_path: Path) -> None:
    async def main() -> None:
        released = asyncio.Event()
        run = priced(released).start(Settings(), store=sw.SqliteStore(tmp_path / "a.db"), checkpoint_every=1)
        await asyncio.sleep(3)
        assert "call hangs" in (await run.configure(factor=2)).refused[0]
        released.set()
        await asyncio.sleep(1)
        assert (await run.checkpoint()).committed
        await run.stop()
        assert set(run["good"].items) == {1}

    run_virtual(main())


def test_the_log_the_bottleneck_and_a_waiting_checkpoint_all_speak_of_the_hang(tmp_path: Path) -> None:
    async def main() -> None:
        run = priced(asyncio.Event()).start(Settings(), store=sw.SqliteStore(tmp_path / "a.db"), checkpoint_every=5)
        await asyncio.sleep(40)
        status = run.status()
        await run.stop()
        (event,) = [each for each in status.events if each.event == "node.hanging"]
        assert message(event, items=False).startswith("call hangs: a call has not returned")
        assert status.bottleneck == "call is the bottleneck: a call hangs"
        assert waiting_in(status).sentence == "a checkpoint waits behind a call that hangs"

    run_virtual(main())
