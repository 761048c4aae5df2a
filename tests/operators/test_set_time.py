"""SetTime gives items new event times, and makes the watermark as a source does."""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from datetime import UTC, datetime
from math import inf

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.jupyter.trace.scene import Scene
from streamweave_lab.testing.loop import run_virtual

START = 1_709_251_200


def rows_of(count=600):
    chance = random.Random(1)
    return [{"at": START + n - chance.randrange(25), "sent": START + 9000 + n, "key": n % 3} for n in range(count)]


ROWS = rows_of()


def by_hand(rows, lag):
    """Return the counts by key and start of window, and the times of the late rows."""
    counts, late, newest = Counter(), [], -inf
    for row in rows:
        start = row["at"] // 10 * 10
        if start + 10 <= newest - lag:
            late.append(row["at"])
        else:
            counts[row["key"], start] += 1
        newest = max(newest, row["at"])
    return sorted(counts.items()), sorted(late)


def counted(path, *others):
    tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"), key="key")
    return sw.Graph("job", path >> tens >> sw.Collect("out"), tens.late >> sw.Collect("late"), *others)


def answer(run):
    counts = sorted(((each.key, each.start), each.value) for each in run["out"].items)
    return counts, sorted(row["at"] for row in run["late"].items)


def timed(lag=5, **options):
    return sw.SetTime("timed", time="at", lag=lag, **options)


BEFORE = {
    "no time": lambda: sw.Replay("rows", ROWS),
    "a watermark that is ahead": lambda: sw.Replay("rows", ROWS, time="sent"),
    "single items": lambda: sw.Replay("rows", ROWS, every=0.01),  # shards commit twice in each of its seconds
    "batches": lambda: sw.Replay("rows", ROWS, time="at") >> sw.Batches("some", 64, 5) >> sw.FlatMap("each", list),
    "keys": lambda: sw.Replay("rows", ROWS) >> sw.Deduplicate("once", key="sent", within=inf),
    "columns": lambda: sw.Replay("rows", pa.Table.from_pylist(ROWS), time="sent"),
    "another SetTime": lambda: sw.Replay("rows", ROWS) >> sw.SetTime("first", "sent"),
}


@pytest.mark.parametrize("shards", [None, 3])
@pytest.mark.parametrize("before", BEFORE)
def test_windows_late_rows_and_the_advised_lag_go_by_the_new_times(before, shards):
    run = counted(BEFORE[before]() >> timed()).run_to_end(shards=shards)
    assert answer(run) == by_hand(ROWS, 5)
    advice = run.lateness("timed")
    assert advice.lags == {"timed": counted(sw.Replay("rows", ROWS, time="at", lag=5)).run_to_end().lateness().lag}
    assert "on timed" in str(advice)
    assert by_hand(ROWS, advice.lag)[1] == []
    assert run.status().node("timed").on_columns == (before == "columns")


@pytest.mark.parametrize("shards", [None, 3])
@pytest.mark.parametrize("time", [None, "sent"])
def test_a_folder_of_csv_files_converts_the_column_and_keeps_its_order(tmp_path, shards, time):
    for part in range(3):
        lines = [f"{row['at']},{row['sent']},{row['key']}\n" for row in ROWS[200 * part : 200 * part + 200]]
        (tmp_path / f"{part}.csv").write_text("at,sent,key\n" + "".join(lines))
    path = sw.connectors.CSV("rows", tmp_path / "*.csv", time=time) >> sw.Filter("all", sw.col("key") >= 0) >> timed()
    assert answer(counted(path).run_to_end(shards=shards)) == by_hand(ROWS, 5)


class Times(sw.KeyedStep):
    def on_item(self, item):
        self.emit(self.out, self.time)


@pytest.mark.parametrize(
    ("row", "options"),
    [
        ({"at": "2024-03-01 01:00"}, {"zone": "Europe/Berlin"}),
        ({"at": "01/Mar/2024:02:00:00 +0200"}, {"date_format": "%d/%b/%Y:%H:%M:%S %z"}),
        ({"at": 20240301}, {"date_format": "%Y%m%d", "zone": "UTC"}),
        ({"at": datetime(2024, 3, 1, tzinfo=UTC)}, {"date_format": "%Y%m%d"}),
        ({"d": "1.3.24", "h": "0h"}, {"time": ["d", "h"], "date_format": "%d.%m.%y %Hh", "zone": "UTC"}),
        ({"ms": START * 1000}, {"time": sw.col("ms") / 1000}),
        (str(START), {"time": float}),
    ],
)
def test_times_are_read_in_each_form(row, options):
    path = sw.Replay("rows", [row]) >> sw.SetTime("timed", **{"time": "at"} | options) >> Times("times", key=bool)
    assert sw.Graph("job", path >> sw.Collect("out")).run_to_end()["out"].items == [START]


@pytest.mark.parametrize(
    "options",
    [
        {"time": None},
        {"time": 5.5},
        {"lag": -1},
        {"idle_after": "x"},
        {"ahead": -1},
        {"zone": "X"},
        {"date_format": "d"},
    ],
)
def test_a_wrong_option_is_refused(options):
    with pytest.raises(GraphError, match="timed"):
        sw.SetTime("timed", **{"time": "at"} | options)


@pytest.mark.parametrize("table", [list, pa.Table.from_pylist])
def test_missing_and_future_times_leave_by_error_and_close_no_window(table):
    wrong = [{"at": None, "sent": 0, "key": 0}, {"at": 10 * START, "sent": 0, "key": 0}]
    node = timed(ahead="1h")
    source = sw.Replay("rows", table(ROWS[:99] + wrong + ROWS[99:]))
    run = counted(source >> node, node.error >> sw.Collect("wrong")).run_to_end()
    assert answer(run) == by_hand(ROWS, 5)
    assert [failure.item for failure in run["wrong"].items] == wrong


def test_milliseconds_cause_the_warning_of_a_source():
    with pytest.warns(RuntimeWarning, match="timed: event times must be seconds"):
        sw.Graph("job", sw.Replay("rows", [{"at": START * 1000}]) >> timed() >> sw.Count("all")).run_to_end()


def test_a_window_without_event_times_names_set_time():
    with pytest.raises(RunFailedError, match=r"sw\.SetTime"):
        counted(sw.Replay("rows", ROWS)).run_to_end()


class Watchdog(sw.KeyedStep):
    def on_item(self, item):
        self.cancel()
        self.at(self.time + 7.5)

    def on_timer(self, time):
        self.emit(self.out, (self.key, self.time))


@pytest.mark.parametrize("shards", [None, 3])
def test_timers_fire_as_if_each_item_came_alone_from_a_source(shards):
    def alarms(path, shards=None):
        graph = sw.Graph("job", path >> Watchdog("dog", key="key") >> sw.Collect("out"))
        return sorted(graph.run_to_end(shards=shards)["out"].items)

    chance = random.Random(2)
    rows = [{"at": n, "sent": 9000 + n, "key": chance.randrange(5)} for n in range(300)]
    expected = alarms(sw.Replay("rows", rows, time="at", every=1))
    assert len(expected) > 20
    assert alarms(sw.Replay("rows", rows, time="sent") >> timed(0), shards) == expected


def test_a_resume_continues_with_the_watermark(tmp_path):
    async def main():
        for count in (199, 398, 597):
            run = counted(sw.Replay("rows", ROWS) >> timed()).start(store=tmp_path, resume=True)
            await run.pause()
            await run.step(199)
            await run.suspend()
            assert run.status().node("timed").newest == max(row["at"] for row in ROWS[:count])
        run = counted(sw.Replay("rows", ROWS) >> timed()).start(store=tmp_path, resume=True)
        await run.done()
        assert answer(run) == by_hand(ROWS, 5)

    asyncio.run(main())


def test_a_failed_run_continues_at_the_item_without_a_time():
    async def main():
        broken = [ROWS[333]]

        def graph():
            return counted(
                sw.Replay("rows", ROWS) >> sw.SetTime("timed", lambda row: None if row in broken else row["at"])
            )

        with pytest.raises(RunFailedError, match="timed"):
            await graph().start().done()
        broken.clear()
        run = graph().start(resume=True)
        await run.done()
        assert answer(run) == by_hand(ROWS, 0)
        assert run.status().node("timed").items_in == {"in": 600 - 333}

    run_virtual(main())


def live(*times):
    """Return a source that sends rows of these times, and then stays silent."""

    async def rows():
        for time in times:
            yield {"at": time, "sent": time + 9000, "key": 0}
        await asyncio.Event().wait()

    return sw.Replay("rows", rows(), time="sent")


def test_the_status_and_tuning_go_by_it():
    async def main():
        run = counted(live(101, 125) >> timed(30)).start()
        await asyncio.sleep(5)
        status = run.status()
        assert (status.node("tens").frontier, status.standstill.source) == (95, "timed")
        assert status.lag == 125 - status.frontier
        assert "give timed .advance_when_silent" in str(run.explain())
        assert "newest event time, 125 s" in str(await run.state_of("timed"))
        await run.tune("timed", lag="2s")
        await asyncio.sleep(1)
        assert answer(run) == ([((0, 100), 1)], [])
        await run.tune("timed", lag=12)
        assert run.status().node("timed").stands_for == 10
        await run.stop()

    run_virtual(main())


def test_a_window_that_waits_for_a_silent_source_names_the_remedy():
    async def main():
        run = counted(live(101)).start()
        await asyncio.sleep(5)
        assert "tens waits for a later item, unless you give rows .advance_when_silent" in str(run.explain())
        await run.stop()

    run_virtual(main())


async def slowly(row):
    await asyncio.sleep(30)
    return row


@pytest.mark.parametrize("slow", [sw.MapAsync("slow", slowly, concurrency=1), sw.Delay("slow", 30)])
def test_silence_closes_windows_but_a_slow_step_is_no_silence(slow):
    async def main():
        run = counted(live(101, 102, 103) >> slow >> timed(0).advance_when_silent(after=2)).start()
        await asyncio.sleep(110)
        assert answer(run) == ([((0, 100), 3)], [])
        await run.stop()

    run_virtual(main())


@pytest.mark.parametrize(("idle_after", "frontier"), [(None, 101), (3, 150)])
def test_with_idle_after_others_do_not_wait_for_it(idle_after, frontier):
    async def main():
        both = sw.Count("both")
        other = sw.Replay("other", [150, 151], time=float, every=100)
        run = sw.Graph("job", live(101) >> timed(0, idle_after=idle_after) >> both, other >> both).start()
        await asyncio.sleep(10)
        assert run.status().frontier == frontier
        await run.stop()

    run_virtual(main())


def test_a_step_until_an_event_time_works_behind_a_source_without_times():
    async def main():
        graph = sw.Graph("job", sw.Replay("rows", range(100)) >> sw.SetTime("timed", float) >> sw.Count("all"))
        run = graph.start()
        await run.pause()
        await run.step(until=20)
        assert run.status().frontier == 20
        await run.stop()

    run_virtual(main())


def test_a_trace_names_the_item_that_has_moved_its_watermark():
    messages = [[{"at": at, "key": 0} for at in times] for times in ([1, 2], [3, 17], [4])]
    trace = counted(sw.Replay("rows", messages) >> sw.FlatMap("each", list) >> timed()).trace()
    assert "item 2 (time 17 s, lag 5 s) moved the watermark of timed to 12 s" in str(trace.follow(n=3))
    scene = Scene(trace._recording, "")
    assert [mark.y for mark in scene.marks[:3]] == [2, 17, 4]
    assert (scene.lags, list(scene.stairs), scene.has_several_sources) == ({"timed": "5 s"}, ["timed"], False)


@pytest.mark.parametrize(("date_format", "words"), [("%b %d %H:%M", "has no year"), ("%Y-%m-%d %Q", "%Q is unknown")])
def test_a_format_that_would_give_wrong_times_is_refused(date_format, words):
    with pytest.raises(sw.errors.GraphError, match=words):
        sw.SetTime("timed", time="at", date_format=date_format)
