"""Tuning `lag` and `idle_after`: which items are late afterwards, and what the run then advises."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import replace
from math import inf
from pathlib import Path
from random import Random
from typing import Any

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.config.model import NoSettings
from streamweave_lab.engine.queue import Queue
from streamweave_lab.status.lateness.figures import LateFigures, merged_figures
from streamweave_lab.testing.loop import run_virtual
from tests.status.in_splits import Topic, append, folder
from tests.waiting import until


class Fed(sw.Source[float]):
    """Sends the times in `feed`, which a test fills."""

    time = float
    lag: Any = "5s"

    def __init__(self, name: str = "rows", **options: Any) -> None:
        super().__init__(name)
        vars(self).update(options)
        self.feed: list[float] = []

    def poll(self, limit: int) -> Any:
        items = self.feed[self.position : self.position + limit]
        self.position += len(items)
        return items or sw.Wait(0.1)

    def seek(self, position: int) -> None:
        self.position = position

    async def give(self, *times: float) -> None:
        self.feed += times
        await asyncio.sleep(0.3)


class Awaited(sw.AsyncSource[float]):
    time = float
    lag: Any = "5s"

    def __init__(self, feed: list[float]) -> None:
        super().__init__("logs")
        self.feed = feed

    async def stream(self) -> AsyncIterator[list[float]]:
        while True:
            items, self.feed[:] = self.feed[:], []
            yield items
            await asyncio.sleep(0.1)


def tens(*sources: Any) -> sw.Graph:
    window: Any = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
    paths = [source >> window for source in sources]
    return sw.Graph("g", *paths, window >> sw.Collect("all"), window.late >> sw.Collect("late"))


def frontier(run: Any) -> float | None:
    return run.status().node("tens").frontier


def source_and_feeder(kind: str, path: Path) -> tuple[Any, Any]:
    feed: list[float] = []
    if kind == "polled":
        return Fed("logs", feed=feed), None
    if kind == "awaited":
        return Awaited(feed), feed.extend
    if kind == "splits":
        return Topic({"a": feed}, lag=5), feed.extend
    return folder(path, {"a.log": []}, lag=5, follow=True), lambda times: append(path / "a.log", times)


@pytest.mark.parametrize("kind", ["polled", "awaited", "splits", "files"])
def test_a_watermark_stands_after_a_raise_and_moves_at_once_after_an_undo(kind: str, tmp_path: Path) -> None:
    async def main() -> None:
        source, feeder = source_and_feeder(kind, tmp_path)
        run = tens(source).start()

        async def give(*times: float) -> None:
            (feeder or source.feed.extend)(times)
            await asyncio.sleep(1.5)

        await give(1, 25)
        assert (await run.tune("logs", lag="70s")).applied
        await give(19, 21, 80, 22)
        status = run.status()
        assert (frontier(run), list(map(float, run["late"].items)), status.node("logs").stands_for) == (20, [19], 10)
        assert (status.ready, status.standstill) == (True, None)
        assert "moves again after 10" in run.explain().of("frontier")[0].sentence
        if splits := status.node("logs").splits:
            assert [each.watermark for each in splits.listed] == [20]
        await give(95)
        assert (frontier(run), run.status().node("logs").stands_for) == (25, None)
        await run.rollback()
        await asyncio.sleep(0.01)
        assert (frontier(run), run.status().tunable["logs"]) == (90, {"lag": 5, "idle_after": None})
        await run.stop()

    run_virtual(main())


def test_a_smaller_lag_closes_windows_behind_a_queue_that_waits_for_a_put() -> None:
    async def main() -> None:
        queue: Queue[float] = Queue("rows", time=float, lag=60)
        queue.put_nowait(1)
        queue.put_nowait(25)
        run = tens(queue).start()
        await until(lambda: frontier(run) == -35)
        await run.tune("rows", lag=0)
        await until(lambda: [pane.start for pane in run["all"].items] == [0])
        await run.stop()

    asyncio.run(main())


# --- Against plain Python ---


def by_hand(times: list[float], lags: dict[int, float], size: int, every: int) -> tuple[Counter[float], list[float]]:
    """Return the count by the start of each window, and the late times. `lags` is by the position of each change."""
    counts, late, newest, watermark, lag = Counter[float](), [], -inf, -inf, lags[0]
    for index, time in enumerate(times):
        lag = lags.get(index, lag)
        watermark = max(watermark, newest - lag)
        starts = [time // every * every - back for back in range(0, size, every)]
        counts.update(start for start in starts if start + size > watermark)
        if starts[0] + size <= watermark:
            late.append(time)
        newest = max(newest, time)
        watermark = max(watermark, newest - lag)
    return counts, late


@pytest.mark.one_case_in(27)
@pytest.mark.parametrize("seed", range(80))
def test_the_same_items_are_late_as_in_a_plain_loop_whatever_the_batches(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    chance = Random(seed)
    on_columns, step = seed % 2 == 0, chance.choice([0.004, 0.05, 0.6])
    times = [round(4 * (n * step - chance.expovariate(0.3))) / 4 for n in range(1500)]
    lags = {at: chance.choice([0, 0.5, 3, 10, 40]) for at in [0, *sorted(chance.sample(range(1, len(times)), 5))]}
    lags[0] = in_code = chance.choice([lags[0], lags[0], inf])
    rows: Any = pa.table({"at": times}) if on_columns else [{"at": time} for time in times]
    # Tumbling and sliced windows judge rows by themselves. The last one needs batches that are cut.
    shapes = chance.choice([[(2, 2)], [(12, 1)], [(3, 3), (4, 2)]])
    gate, most = [0], chance.choice([5, 97, 600, 5000])
    poll = sw.Replay.poll

    def poll_up_to_the_gate(source: Any, limit: int) -> Any:
        room = min(limit, most, gate[0] - source.position)
        return poll(source, room) if room > 0 else sw.Wait(0.1)

    monkeypatch.setattr(sw.Replay, "poll", poll_up_to_the_gate)  # a subclass would give rows

    def graph(lag: float) -> sw.Graph:
        source = sw.Replay("rows", rows, time="at", lag=lag)
        paths: list[Any] = []
        for size, every in shapes:
            shape = sw.Tumbling(seconds=size) if size == every else sw.Sliding(seconds=size, every=every)
            window: Any = sw.Window(f"w{size}", sw.count(), shape)
            paths += [source >> window >> sw.Collect(f"out{size}"), window.late >> sw.Collect(f"late{size}")]
        return sw.Graph("g", *paths)

    async def main() -> Any:
        store = sw.SqliteStore(tmp_path / "state.db")
        run = graph(drawn := in_code).start(store=store)
        for position, lag in list(lags.items())[1:]:
            gate[0] = position
            await until(lambda run=run: run.status().node("rows").position == gate[0], every=0.1)
            way = chance.choice(["tune", "tune", "resume", "tune and resume"])
            if "tune" in way or lag == drawn:  # a tuned lag lasts until the code has another one
                await run.tune("rows", lag=lag)
            if "resume" in way:
                await run.suspend()
                run = graph(drawn := lag).start(NoSettings(), store=store, resume=True)
        gate[0] = len(times) + 1
        await run.done()
        return run

    run = run_virtual(main())
    assert run.status().node(f"w{shapes[0][0]}").on_columns == on_columns
    for size, every in shapes:
        counts, late = by_hand(times, lags, size, every)
        assert [row["at"] for row in run[f"late{size}"].items] == late
        assert sorted((pane.start, pane.value) for pane in run[f"out{size}"].items) == sorted(counts.items())


# --- The advice ---


def stream(first: int, last: int, behind: int) -> list[float]:
    """Return a time for each second. Every tenth is so many seconds old, which is after the end of its window."""
    return [time - behind - 5 if time % 10 == 9 else time for time in range(first, last)]


@pytest.mark.parametrize("other", [None, "ahead", "awaits", "ahead, and awaits"])
def test_the_advice_goes_only_by_what_the_present_lag_would_lose(other: str | None) -> None:
    async def main() -> None:
        rows, more = Fed(lag=0), Fed("more", lag=0)
        graph = tens(rows, more) if other == "ahead" else tens(rows)
        if other == "awaits":
            graph = tens(rows >> sw.MapAsync("wait", wait, concurrency=4))
        elif other == "ahead, and awaits":  # the gauge cannot tell from which source an item is
            both: Any = sw.MapAsync("wait", wait, concurrency=4)
            window: Any = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
            graph = sw.Graph("g", rows >> both >> window >> sw.Count("all"), more >> both)
        run = graph.start()
        await more.give(1e6)
        for second in range(100, 300, 20):
            await rows.give(*stream(second, second + 20, 50))
        before = run.lateness()
        lag = 60 if other == "ahead, and awaits" else 50  # there it errs by up to a window, on the safe side
        assert before.lags["rows"] == lag

        raised = {name: {"lag": each} for name, each in before.lags.items() if each}
        await run.tune(raised)
        assert run.status().node("tens").lateness.watermark_stands
        await rows.give(*stream(300, 500, 50))
        after, figures = run.lateness(), run.status().node("tens").lateness
        assert after.late > before.late  # those that came while the watermark stood
        assert (figures.watermark_stands, figures.still_missed) == (False, 0)
        assert (after.delay, after.now.share, after.lags["rows"], after.rows) == (0, 1, lag, ())
        assert f"the present lag={lag} on rows" in after.sentence
        assert after.sentence.endswith("100 %")
        assert [each.sentence for each in run.explain().of("late")] == [after.sentence]

        await run.rollback()
        assert (run.lateness().lags["rows"], run.lateness().now.share) == (lag, before.now.share)
        await run.tune(raised)
        await rows.give(*stream(500, 700, 70))
        assert 70 <= run.lateness().lags["rows"] <= lag + 20
        await run.stop()

    run_virtual(main())


async def wait(time: float) -> float:
    await asyncio.sleep(0.001)
    return time


def test_a_lag_that_is_still_too_small_is_told_while_the_watermark_stands() -> None:
    async def main() -> None:
        rows = Fed(lag=0)
        run = tens(rows).start()
        await rows.give(1000, 985)
        await run.tune("rows", lag=100)
        await rows.give(1001, 950, 885)
        assert run.lateness().sentence == (
            "3 of 5 items came too late for tens, which kept 40 %; the present lag=100 on rows keeps 80 %; "
            "lag=112 on rows would keep 100 %, and results would come 12 seconds later"
        )
        await run.stop()

    run_virtual(main())


@pytest.mark.parametrize("lag", [0, 11])
def test_nothing_is_claimed_for_a_lag_about_which_the_items_so_far_say_nothing(lag: int) -> None:
    async def main() -> None:
        rows = Fed(lag=0.5)
        run = tens(rows).start()
        await rows.give(100.75, 85)  # it needs 10.75 seconds, and the histogram knows only "10.5 to 12.5"
        await run.tune("rows", lag=lag)
        assert run.lateness().sentence.endswith(f"; no item has come yet under the present lag={lag} on rows")
        assert run.lateness().delay == 0
        await run.stop()

    run_virtual(main())


def test_shards_that_have_different_lags_for_a_moment_are_merged_under_the_latest() -> None:
    old = LateFigures(items=10, late=2, measured=10, counts=((60.0, 1), (300.0, 1)), lags={"rows": 0.0})
    new = replace(old, counts=((0.0, 1), (240.0, 1)), lags={"rows": 60.0}, lag_changed_at=5.0)
    for parts in ([old, new], [new, old]):
        merged = merged_figures(parts)
        assert merged is not None
        assert (merged.lags, merged.counts) == ({"rows": 60}, ((0, 2), (240, 2)))


# --- What can be tuned ---


def test_an_endless_lag_can_be_tuned_from_the_start_and_comes_back(tmp_path: Path) -> None:
    async def main() -> None:
        (file := tmp_path / "g.toml").write_text('[tune.rows]\nlag = "10s"\n')
        rows = Fed(lag=inf)
        run = tens(rows).start(file)
        await rows.give(1, 25, 2)
        assert (frontier(run), run.lateness().lag) == (15, 16)
        file.write_text("")
        assert (await run.reload()).applied
        await rows.give(1000)
        status = sw.Status.model_validate_json(run.status().model_dump_json())
        assert (frontier(run), status.tunable["rows"]["lag"], status.node("tens").lateness) == (15, None, None)
        await run.stop()

    run_virtual(main())


def test_only_what_can_be_set_is_tunable() -> None:
    class Computed(Fed):
        lag = property(lambda _: 3.0)

    class Broken(Fed):
        time = property(lambda _: 1 / 0)  # type: ignore[assignment]  # wrong on purpose

    assert Computed()._tunable_arguments() == {"idle_after": None}
    assert Fed(idle_after="2min")._tunable_arguments() == {"lag": 5, "idle_after": 120}
    assert Fed(time=None)._tunable_arguments() == Broken()._tunable_arguments() == {}
    assert Fed(lag="soon")._tunable_arguments() == {}


# --- idle_after ---


@pytest.mark.parametrize("kind", ["source", "split", "file"])
def test_idle_after_acts_on_an_input_that_is_silent_or_idle_already(kind: str, tmp_path: Path) -> None:
    async def main() -> None:
        busy: list[float] = [1, 100]
        feed: Any = busy.extend
        if kind == "source":
            quiet, other = Fed("logs", lag=0), Fed("other", lag=0)
            quiet.feed, other.feed = [1], busy
            graph = tens(quiet, other)
        elif kind == "split":
            graph = tens(Topic({"quiet": [1], "busy": busy}))
        else:
            graph = tens(folder(tmp_path, {"quiet.log": [1], "busy.log": [0, 100]}, follow=True, idle_after=inf))
            feed = lambda times: append(tmp_path / "busy.log", times)  # noqa: E731 - each branch sets it
        run = graph.start()

        async def frontier_after(time: float, **arguments: Any) -> float | None:
            assert (await run.tune("logs", **arguments)).applied
            feed([time])
            await asyncio.sleep(1)
            return frontier(run)

        await asyncio.sleep(20)
        assert await frontier_after(101, idle_after=30) == 1
        assert await frontier_after(102, idle_after=10) == 102  # the silence so far counts
        assert await frontier_after(103, idle_after=15) == 103
        assert await frontier_after(104, idle_after=28) == 103  # it is waited for again
        await asyncio.sleep(6)
        assert frontier(run) == 104
        assert await frontier_after(105, idle_after=None) == 104
        await asyncio.sleep(70 if kind == "file" else 5)  # None is infinity here, as in the code, and not 60 s
        assert frontier(run) == 104
        await run.stop()

    run_virtual(main())


def test_an_idle_after_of_zero_does_not_keep_the_loop_busy() -> None:
    async def main() -> None:
        quiet, other = Fed(), Fed("other")
        run = tens(quiet, other).start()
        await other.give(100)
        await run.tune("rows", idle_after=0)
        await asyncio.sleep(0.5)  # virtual time moves only while the loop has nothing to do
        assert frontier(run) == 95
        await run.stop()

    run_virtual(main())


def test_silence_moves_a_standing_watermark_only_once_the_new_lag_has_passed() -> None:
    async def main() -> None:
        rows = Fed(lag=0)
        run = tens(rows.advance_when_silent(after=1)).start()
        await rows.give(100)
        await run.tune("rows", lag=10)
        await asyncio.sleep(9)
        assert frontier(run) == 100
        await asyncio.sleep(6)
        assert frontier(run) == pytest.approx(105, abs=0.5)
        await run.stop()

    run_virtual(main())
