"""Windows with a time zone or an offset."""

import asyncio
from collections import Counter
from datetime import UTC, datetime
from functools import cache
from itertools import pairwise
from math import nan, nextafter
from pathlib import Path
from random import Random
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.testing.loop import run_virtual

HOUR, DAY = 3600, 86_400
BERLIN = "Europe/Berlin"
ZONES = [
    BERLIN, "America/Havana", "America/Sao_Paulo", "America/St_Johns", "Australia/Lord_Howe", "Pacific/Chatham",
    "Pacific/Apia", "Antarctica/Troll", "Asia/Tehran",
]  # fmt: skip


def at(text: str, zone: str = BERLIN) -> float:
    return datetime.fromisoformat(text).replace(tzinfo=ZoneInfo(zone)).timestamp()


def shown(instant: float, zone: str) -> float:
    return datetime.fromtimestamp(instant, ZoneInfo(zone)).replace(tzinfo=UTC).timestamp()


@cache
def changes(zone: str) -> list[int]:
    hours = range(int(at("2010-06-01")), int(at("2012-06-01")), HOUR)
    return [hour for hour in hours if shown(hour + HOUR, zone) - shown(hour, zone) != HOUR]


@pytest.mark.parametrize(
    ("zone", "time", "seconds", "hours"),
    [
        (BERLIN, "2024-03-31 12:00", DAY, 23),
        (BERLIN, "2024-10-27 12:00", DAY, 25),
        (BERLIN, "2024-10-27 02:30", HOUR, 1),
        ("America/Havana", "2024-11-03 12:00", DAY, 25),
        ("America/Havana", "2024-03-10 12:00", DAY, 23),
        ("Australia/Lord_Howe", "2024-04-07 12:00", DAY, 24.5),
        ("Australia/Lord_Howe", "2024-04-07 01:10", HOUR, 1.5),
        ("Australia/Lord_Howe", "2024-10-06 02:40", HOUR, 0.5),
    ],
)
def test_a_window_is_as_long_as_the_local_clocks_make_it(zone: str, time: str, seconds: int, hours: float) -> None:
    start, end = sw.Tumbling(seconds=seconds, zone=zone).bounds(at(time, zone))
    assert end - start == hours * HOUR


@settings(deadline=None)
@given(
    st.sampled_from(ZONES),
    st.integers(0, 9),
    st.sampled_from([900, 2400, HOUR, 2 * HOUR, 8 * HOUR, DAY]),
    st.sampled_from([0, 600, 9000, -HOUR]),
)
def test_windows_begin_where_a_reader_of_the_clock_begins_them(zone: str, n: int, seconds: int, offset: int) -> None:
    change = changes(zone)[n % len(changes(zone))]
    starts, last = [], 0.0
    for minute in range(change - 2 * DAY, change + 2 * DAY, 60):
        number, into = divmod(shown(minute, zone) - offset, seconds)
        if number > last or (seconds <= HOUR and (number < last or into == 0)):
            starts.append(minute)
            last = number
    size = sw.Tumbling(seconds=seconds, zone=zone, offset=offset)
    for start, end in pairwise(starts[1:]):
        assert {size.bounds(t) for t in (start, (start + end) / 2, nextafter(end, 0))} == {(start, end)}


@given(st.integers(-999, 999), st.integers(1, 9), st.integers(0, 20), st.integers(-50, 50))
def test_an_offset_moves_windows_by_an_exact_decimal(time: int, every: int, more: int, offset: int) -> None:
    length = every + more
    starts = [start for start in range(time - length + 1, time + 1) if (start - offset) % every == 0]
    sliding = sw.Sliding(seconds=length / 10, every=every / 10, offset=offset / 10)
    assert sliding.windows(time / 10) == [(start / 10, (start + length) / 10) for start in starts]
    tumbling = sw.Tumbling(seconds=every / 10, offset=offset / 10)
    assert tumbling.bounds(time / 10) == (starts[-1] / 10, (starts[-1] + every) / 10)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("options", [{}, {"shards": 3}])
@pytest.mark.parametrize("lateness", [0, HOUR])
@pytest.mark.parametrize(
    "size",
    [
        sw.Tumbling(seconds=DAY, zone=BERLIN),
        sw.Tumbling(seconds=HOUR, zone="Asia/Kathmandu"),
        sw.Tumbling(seconds=HOUR, offset=420),
        sw.Sliding(seconds=HOUR, every=HOUR, offset=-420),
    ],
    ids=repr,
)
def test_an_item_is_late_exactly_if_its_window_had_closed(size: Any, lateness: int, options: Any) -> None:
    dice = Random(1)
    times = [at("2024-10-25") + n * 900 + dice.randrange(4 * HOUR) for n in range(400)]
    late = [n for n, time in enumerate(times) if size.bounds(time)[1] + lateness <= max(times[: n + 1])]
    window: Any = sw.Window("w", sw.count(), size, key=lambda n: n % 3, allowed_lateness=lateness)
    source = sw.Replay("n", range(400), time=lambda n: times[n])
    run = sw.Graph("g", source >> window >> sw.Collect("all"), window.late >> sw.Collect("late")).run_to_end(**options)
    assert sorted(run["late"].items) == late != []
    counts = Counter((n % 3, size.bounds(time)[0]) for n, time in enumerate(times) if n not in late)
    assert {(result.key, result.start): result.value for result in run["all"].items} == counts


def test_a_long_day_continues_after_a_resume(tmp_path: Path) -> None:
    hours = sw.Replay("hours", [at("2024-10-27") + n * HOUR for n in range(30)], time=float, every=1)
    days = sw.Window("days", sw.count(), sw.Tumbling(seconds=DAY, zone=ZoneInfo(BERLIN)))
    graph, store = sw.Graph("g", hours >> days >> sw.Collect("all")), sw.SqliteStore(tmp_path / "state.db")

    async def main() -> None:
        run = graph.start(store=store)
        await asyncio.sleep(10.5)
        await run.suspend()
        again = graph.start(store=store, resume=True)
        await again.done()
        assert again["all"].items[0] == (None, at("2024-10-27"), at("2024-10-28"), 25)

    run_virtual(main())


@pytest.mark.parametrize("saved", ["", ", zone='Europe/London'", ", offset=60, zone='Europe/Berlin'"])
def test_a_changed_zone_or_offset_is_noticed(saved: str) -> None:
    window = sw.Window("days", sw.count(), sw.Tumbling(seconds=DAY, zone=BERLIN))
    window.opened()
    with pytest.raises(StateError, match=BERLIN):
        window.restore({**window.snapshot(), "size": f"Tumbling(seconds=86400{saved})"})


def test_sizes_without_zone_and_offset_are_written_as_in_old_checkpoints() -> None:
    assert repr(sw.Tumbling(seconds=60)) == "Tumbling(seconds=60)"
    assert repr(sw.Sliding(seconds=60, every=0.5)) == "Sliding(seconds=60, every=0.5)"


@pytest.mark.parametrize("instant", [-1e13, -0.5, 1.7e12])
def test_instants_before_1970_or_beyond_the_calendar_have_a_window(instant: float) -> None:
    start, end = sw.Tumbling(seconds=DAY, zone=BERLIN).bounds(instant)
    assert start <= instant < end


@pytest.mark.parametrize(
    ("options", "hint"),
    [
        ({"zone": "new york"}, "America/New_York"),
        ({"zone": ""}, "unknown"),
        ({"zone": "Europe"}, "unknown"),
        ({"zone": 2}, "name"),
        ({"zone": BERLIN, "offset": 0.5}, "whole"),
        ({"offset": nan}, "finite"),
    ],
)
def test_a_wrong_zone_or_offset_is_refused(options: Any, hint: str) -> None:
    with pytest.raises(ValueError, match=hint):
        sw.Tumbling(seconds=DAY, **options)
