"""`set_aside` ends the calls that hang, and their items leave by the port `error`."""

from __future__ import annotations

import asyncio
import json
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import asdict
from functools import wraps
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.runners import pending_calls
from streamweave_lab.engine.repair.set_aside import SetAside
from streamweave_lab.errors import CallTimeoutError, IllegalMoveError, SetAsideError
from streamweave_lab.status.incidents.hangs import hanging_nodes
from streamweave_lab.testing.loop import run_virtual
from tests.engine.core.runners.test_hanging_calls import AWAITING, OTHERS, around, deaf_until, failures, never_five
from tests.waiting import until

KINDS: dict[str, Callable[..., Any]] = {
    **AWAITING,
    "Call": lambda **more: sw.Call("call", never_five, concurrency=3, attempts=5, **more),
}


def aside(run: Any, node: str = "call") -> Any:
    return run.set_aside(node)


async def hanging(graph: sw.Graph, **options: Any) -> Any:
    """Return a run in virtual time, after its call has begun to hang."""
    run = graph.start(**options)
    await asyncio.sleep(40)
    assert run.status().causes == ("hanging_item",)
    return run


# --- Coroutines ---


@pytest.mark.parametrize("kind", KINDS)
def test_the_item_leaves_by_error_with_its_event_time_and_the_others_arrive(kind: str) -> None:
    async def main() -> None:
        node = KINDS[kind]()
        path = sw.Replay("numbers", range(20), time=lambda n: 100 + n) >> node
        path = path >> sw.Collect("good") if "out" in node.outputs else path
        run = await hanging(sw.Graph("g", path, node.error >> sw.Collect("bad")))
        assert hanging_nodes(run.status()) == {"call": (True, False)}
        with sw.acting("ada"):
            report = await aside(run)
        assert (report.items, report.calls, report.threads) == (1, 1, 0)
        assert repr(report) == "set aside 1 hanging call of call; 1 item leaves by call.error"
        assert "hanging_item" not in run.status().causes
        await asyncio.wait_for(run.done(), 5)
        assert [(each.item, each.time, type(each.error)) for each in run["bad"].items] == [(5, 105, SetAsideError)]
        if "out" in node.outputs:
            assert (run["good"].items if node.ordered else sorted(run["good"].items)) == OTHERS
        events = [(each.node, each.by) for each in run.status().events if each.event == "call.set_aside"]
        assert events == [("call", "ada")]

    run_virtual(main())


def test_all_items_of_a_batch_leave_and_the_batch_is_not_halved() -> None:
    async def call(batch: list[int]) -> list[int]:
        return [await never_five(n) for n in batch]

    async def main() -> None:
        run = await hanging(around(sw.Call("call", call, batch=4, split=True, attempts=3)))
        report = await aside(run)
        await asyncio.wait_for(run.done(), 5)
        bad = [item for item, _ in failures(run)]
        assert 5 in bad
        assert (report.calls, report.items) == (1, len(bad))
        assert run["good"].items == [n for n in range(20) if n not in bad]

    run_virtual(main())


def test_younger_calls_go_on_and_each_later_hang_is_found_as_soon_as_the_first() -> None:
    async def main() -> None:
        node = sw.Call("call", never_five, concurrency=4)
        run = around(node, [5] * 4, every=100).start()
        await asyncio.sleep(110)
        assert (await aside(run)).calls == 1
        for _ in range(3):
            await asyncio.sleep(19)
            assert run.status().ready or run.status().state == "draining"
            await asyncio.sleep(2)
            assert (await aside(run)).calls == 1
            await asyncio.sleep(79)
        assert failures(run) == [(5, SetAsideError)] * 4

    run_virtual(main())


def test_a_coroutine_that_ignores_its_cancellation_gives_up_its_slot_and_a_second_request_ends_nothing() -> None:
    async def main() -> None:
        released = asyncio.Event()
        run = await hanging(around(sw.Call("call", deaf_until(released)), [5, 1, 2]))
        first, second = await asyncio.gather(aside(run), aside(run))
        assert (first.items, second.items) == (1, 0)
        assert "nothing was set aside" in second.message
        released.set()
        await run.done()
        assert (run["good"].items, failures(run)) == ([1, 2], [(5, SetAsideError)])
        assert [each.event for each in run.status().events].count("call.set_aside") == 1

    run_virtual(main())


def test_a_call_is_set_aside_although_too_many_were_abandoned(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("streamweave_lab.engine.core.runners.async_node.MOST_ABANDONED", 1)

    async def main() -> None:
        released = asyncio.Event()
        run = await hanging(around(sw.Call("call", deaf_until(released), timeout=1), [5, 6, 1]))
        assert "when it is cancelled" in run.status().reasons[0]
        await aside(run)
        released.set()
        await run.done()
        assert (run["good"].items, failures(run)) == ([1], [(5, CallTimeoutError), (6, SetAsideError)])

    run_virtual(main())


def test_in_a_paused_run_the_item_leaves_when_it_resumes() -> None:
    async def main() -> None:
        run = around(KINDS["Call"](), every=5).start()
        await asyncio.sleep(60)
        await run.pause()
        assert "when the run resumes" in (await aside(run)).message
        assert failures(run) == []
        await run.resume()
        await run.done()
        assert (run["good"].items, failures(run)) == (OTHERS, [(5, SetAsideError)])

    run_virtual(main())


def test_a_drain_that_waits_for_the_call_is_complete() -> None:
    async def main() -> None:
        run = around(KINDS["Call"](), range(1000), every=1).start()
        await asyncio.sleep(10)
        drain = asyncio.ensure_future(run.drain(timeout=100))
        await asyncio.sleep(40)
        await aside(run)
        assert (await drain).complete
        assert failures(run) == [(5, SetAsideError)]

    run_virtual(main())


# --- Refusals ---


@pytest.mark.parametrize(
    ("timeout", "words"),
    [(None, "counts as hanging after 30 s; ask again then"), (50, "times out after 50 s; wait for that")],
)
def test_one_who_asks_too_early_learns_when_to_ask_and_that_a_timeout_ends_the_call_now(timeout, words) -> None:
    async def main() -> None:
        run = around(sw.Call("call", never_five, timeout=timeout), [1, 5, 2], every=100).start()
        await asyncio.sleep(50)
        assert repr(await aside(run)) == "call has no call that hangs, so nothing was set aside"
        await asyncio.sleep(62)
        report = await aside(run)
        assert (SetAside("call") + report).message == (
            f"call has no call that hangs, so nothing was set aside; a call has run for 12 s, and {words}, or tune a "
            f"shorter timeout, which also applies to calls under way"
        )
        assert (report.has_acted, failures(run)) == (False, [])
        await run.tune("call", timeout=10)
        await asyncio.sleep(0.1)
        assert failures(run) == [(5, CallTimeoutError)]
        await run.stop()

    run_virtual(main())


def test_it_is_refused_without_an_error_edge_and_the_hang_says_how_to_get_one() -> None:
    async def main() -> None:
        path = sw.Replay("numbers", range(20)) >> KINDS["Call"]() >> sw.Collect("good")
        run = await hanging(sw.Graph("g", path, supervise={"call": "skip"}))
        assert hanging_nodes(run.status()) == {"call": (False, False)}
        assert "connect its port error" in run.status().reasons[0]
        with pytest.raises(ValueError, match=r"connect call\.error"):
            await aside(run)
        with pytest.raises(ValueError, match="no node 'cal'"):
            await aside(run, "cal")
        with pytest.raises(ValueError, match="good makes no calls"):
            await aside(run, "good")
        assert run.status().causes == ("hanging_item",)
        await run.stop()
        with pytest.raises(IllegalMoveError, match="stopped"):
            await aside(run)

    run_virtual(main())


def test_the_reports_of_shards_add_up() -> None:
    parts = [SetAside("call", 4, 1, 1), SetAside("call"), SetAside("call", 3, 2, 1, is_paused=True)]
    total = parts[0] + parts[1] + parts[2]
    assert (total.node, total.items, total.calls, total.threads, total.is_paused) == ("call", 7, 3, 2, True)
    assert "2 threads were abandoned" in total.message
    assert SetAside(**json.loads(json.dumps(asdict(total)))) == total


# --- A timeout that is tuned ---


def test_a_tuned_timeout_ends_a_call_that_hangs() -> None:
    async def main() -> None:
        run = await hanging(around(sw.Call("call", never_five, concurrency=4), range(10_000), every=0.1))
        await run.tune("call", timeout=1)
        await asyncio.sleep(0.1)
        assert (run.status().reasons, failures(run)) == ((), [(5, CallTimeoutError)])
        await run.stop()

    run_virtual(main())


def test_a_call_that_is_overdue_when_its_timeout_is_lowered_is_not_said_to_hang() -> None:
    async def main() -> None:
        run = around(sw.Call("call", never_five, timeout=500)).start()
        await asyncio.sleep(100)
        await run.tune("call", timeout=1)
        await run.done()
        assert "node.hanging" not in [each.event for each in run.status().events]

    run_virtual(main())


# --- Threads and processes, in real time ---


@pytest.fixture
def released(monkeypatch: pytest.MonkeyPatch) -> Iterator[threading.Event]:
    """Let calls hang soon. The event ends them."""
    monkeypatch.setattr(pending_calls, "HANGS_SECONDS", 0.2)
    event = threading.Event()
    yield event
    event.set()


def in_real_time(test: Callable[..., Any]) -> Callable[..., None]:
    return wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


async def until_hanging(run: Any, item: Any) -> None:
    (watch,) = run.execution.call_watches
    await until(lambda: watch.hang and any(item in call.suspects() for call in watch.hanging_calls()))


@in_real_time
async def test_a_thread_frees_its_slot_and_its_late_result_and_changes_are_ignored(released: threading.Event) -> None:
    late = threading.Event()

    def call(row: dict[str, int]) -> int:
        if row["n"] == 5:
            released.wait()
            row["n"] = -1
            late.set()
        return row["n"]

    queue = sw.Queue("rows")
    node = sw.Call("call", call)
    run = sw.Graph("g", queue >> node >> sw.Collect("good"), node.error >> sw.Collect("bad")).start()
    for n in range(20):
        await run["rows"].put({"n": n})
    await until_hanging(run, {"n": 5})
    assert hanging_nodes(run.status()) == {"call": (True, True)}
    report = await aside(run)
    assert (report.threads, "may still take effect" in report.message) == (1, True)
    await until(lambda: run["good"].items == OTHERS)
    released.set()
    await until(late.is_set)
    await run.drain()
    assert (run["good"].items, failures(run)) == (OTHERS, [({"n": 5}, SetAsideError)])


@in_real_time
async def test_a_checkpoint_that_waits_behind_the_hang_is_written(released: threading.Event, tmp_path: Path) -> None:
    run = around(sw.Call("call", lambda n: n == 5 and released.wait()), range(1000), every=0.01).start(
        store=tmp_path / "state"
    )
    await until_hanging(run, 5)
    checkpoint = asyncio.ensure_future(run.checkpoint())
    await until(lambda: run.status().awaited)
    await aside(run)
    assert (await checkpoint).committed
    assert failures(run) == [(5, SetAsideError)]
    await run.stop()


@in_real_time
async def test_a_worker_thread_gives_up_only_the_item_that_hangs(released: threading.Event) -> None:
    called = []

    def call(n: int) -> float:
        called.append(n)
        if n == 4000:
            released.wait()
        return n / (n % 100 != 7)

    run = around(sw.Map("call", call, workers=1, on="threads"), range(8000)).start()
    await until_hanging(run, 4000)
    report = await aside(run)
    released.set()
    await run.done()
    assert (report.items, report.threads) == (1, 1)
    bad = [n for n in range(8000) if n % 100 == 7 or n == 4000]
    assert failures(run) == [(n, SetAsideError if n == 4000 else ZeroDivisionError) for n in bad]
    assert run["good"].items == [n for n in range(8000) if n not in bad]
    assert called == list(range(8000))


@pytest.mark.long
@in_real_time
async def test_a_worker_process_is_killed_and_its_batch_leaves(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pending_calls, "HANGS_SECONDS", 2.0)
    # The sleep is the hang, and set_aside ends it.
    run = around(sw.Map("call", lambda n: time.sleep(1000) if n == 4000 else n, workers=2), range(9000)).start()
    await until_hanging(run, 4000)
    report = await aside(run)
    await run.done()
    bad = [item for item, _ in failures(run)]
    assert (4000 in bad, report.items, report.threads) == (True, len(bad), 0)
    assert run["good"].items == sorted({*range(9000)} - {*bad})


@in_real_time
async def test_the_rows_of_a_table_leave_and_the_abandoned_thread_makes_no_more_calls(
    released: threading.Event,
) -> None:
    stuck: list[threading.Thread] = []

    def call(table: Any) -> Any:
        if 50 in table["n"].to_pylist():
            stuck.append(threading.current_thread())
            released.wait()
            raise OSError("too late")
        return table

    run = around(sw.MapBatches("call", call, format="arrow", batch=16), [{"n": n} for n in range(200)]).start()
    await until(lambda: stuck)
    await until_hanging(run, {"n": 50})
    report = await aside(run)
    released.set()
    await run.done()
    await until(lambda: not stuck[0].is_alive())
    bad = [row["n"] for row, _ in failures(run)]
    assert (50 in bad, report.items, len(stuck)) == (True, len(bad), 1)
    assert [row["n"] for row in run["good"].items] == [n for n in range(200) if n not in bad]
