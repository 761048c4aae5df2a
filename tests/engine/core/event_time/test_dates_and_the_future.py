"""Event times that are dates, and those that are too far in the future."""

import asyncio
import time
from datetime import UTC, date, datetime
from typing import Any
from zoneinfo import ZoneInfo

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.testing.loop import run_virtual

THEN = 1_700_000_000


def run_of(times: list[Any], ahead: Any = None, **options: Any) -> Any:
    source = sw.Replay("s", range(len(times)), time=lambda n: times[n])
    source.ahead = ahead
    starts: Any = sw.Window("w", lambda pane: pane.start, sw.Tumbling(seconds=1), key=int)
    errors = source.error >> sw.Map("text", lambda failure: str(failure.error)) >> sw.Collect("errors")
    return sw.Graph("g", source >> starts >> sw.Collect("all"), errors).run_to_end(**options)


def test_dates_with_a_zone_are_event_times_also_in_a_repeated_hour() -> None:
    first = datetime(2024, 10, 27, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))
    run = run_of([pd.Timestamp(THEN, unit="s", tz="Asia/Kolkata"), THEN + 1, first, first.replace(fold=1)])
    assert run["all"].items == [THEN, THEN + 1, 1_729_989_000, 1_729_992_600]


@pytest.mark.parametrize("options", [{}, {"shards": 2}])
@pytest.mark.parametrize(
    ("wrong", "hint"),
    [
        (datetime.fromisoformat("2024-01-01"), "zone="),
        (pd.Timestamp("2024-01-01"), "zone="),
        (pd.Timestamp("2024-01-01").to_datetime64(), "zone="),
        (pd.NaT, "missing"),
        (date(2024, 1, 1), "zone="),
        (THEN * 10**3, "milliseconds"),
        (THEN * 10**6, "microseconds"),
        (THEN * 10**9, "nanoseconds"),
        (datetime(2999, 1, 1, tzinfo=UTC), "clock"),
    ],
)
def test_a_wrong_time_leaves_by_error_and_does_not_move_the_frontier(wrong: Any, hint: str, options: Any) -> None:
    run = run_of([datetime.fromtimestamp(THEN, UTC), wrong, THEN + 1], ahead=60, **options)
    assert sorted(run["all"].items) == [THEN, THEN + 1]
    (error,) = run["errors"].items
    assert hint in error


def test_a_replay_is_paced_by_dates_and_does_not_wait_for_one_that_is_refused() -> None:
    dates = [datetime.fromtimestamp(THEN + seconds, UTC) for seconds in (0, 1e10, 10, 20)]
    source = sw.Replay("s", dates, time=lambda at: at, speed=1, ahead=60)

    async def main() -> None:
        run = sw.Graph("g", source >> sw.Count("n"), source.error >> sw.Count("bad")).start()
        await asyncio.sleep(15)
        assert (run["n"].count, run["bad"].count) == (2, 1)
        await run.stop()

    run_virtual(main())


def test_a_time_within_the_limit_is_taken() -> None:
    now = int(time.time())
    assert run_of([now + 7200, now + 1800], ahead=3600)["all"].items == [now + 1800]


@pytest.mark.parametrize("ahead", [-1, "60", float("nan")])
def test_a_wrong_limit_is_refused(ahead: Any) -> None:
    with pytest.raises(GraphError, match="ahead="):
        run_of([THEN], ahead)


@pytest.mark.parametrize(("value", "checks", "count"), [([1], False, 1), (5, False, 1), (5, True, 0)])
def test_a_users_source_has_a_limit_only_if_it_says_so(value: Any, checks: bool, count: int) -> None:
    class Own(sw.Source[float]):
        time, ahead, checks_ahead = float, value, checks

        def poll(self, limit: int) -> Any:
            self.position += 1
            return [1e11] if self.position == 1 else sw.END

    source = Own("s")
    assert sw.Graph("g", source >> sw.Count("n"), source.error >> sw.Count("bad")).run_to_end()["n"].count == count
