"""An item for which a source's `time` fails is refused like any other; the rest of the stream goes on."""

import math
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from tests.messages import mentions

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)


def run_with(times: list[Any], **more: Any) -> Any:
    rows = sw.Replay("rows", times, time=lambda time: 1 / time if time == 0 else time)
    hourly = sw.Window("sums", sw.count(), sw.Tumbling(seconds=10))
    graph = sw.Graph("g", rows >> hourly >> sw.Collect("sums-out"), rows.error >> sw.Collect("refused"))
    return graph.run_to_end(**more)


@pytest.mark.parametrize("bad", [0, None, math.nan, math.inf, "12:00", NOON.replace(tzinfo=None), Decimal("3.5"), 1j])
@pytest.mark.parametrize("place", [0, 2, 4])
def test_one_bad_event_time_costs_one_row_wherever_it_is(bad: Any, place: int) -> None:
    times: list[Any] = [1.0, 2.0, 3.0, 14.0]
    times.insert(place, bad)
    run = run_with(times)
    assert [result.value for result in run["sums-out"].items] == [3, 1]
    (failure,) = run["refused"].items
    assert (failure.item is bad, failure.node, failure.time) == (True, "rows", None)
    rows = run.status().node("rows")
    assert (rows.items_out["out"], rows.items_out["error"], rows.errors) == (4, 1, 1)


def test_the_error_says_what_to_return_instead() -> None:
    refused = run_with([1.0, NOON.replace(tzinfo=None), Decimal("3.5"), None])["refused"].items
    assert [str(failure.error).partition("; ")[2] for failure in refused] == [
        'beside time=, give the zone in which it was recorded, such as zone="UTC"',
        "return float(…) of it",
        "",
    ]


def test_rows_without_event_time_are_all_refused_and_hold_nothing_up() -> None:
    run = run_with([None] * 5_000 + [5.0])
    assert len(run["refused"].items) == 5_000
    assert [result.value for result in run["sums-out"].items] == [1]


def test_without_the_error_port_the_run_fails_and_names_the_row_and_the_remedy() -> None:
    rows = sw.Replay("rows", [{"at": 1.0}, {}, {"at": 3.0}], time=lambda row: row["at"])
    with pytest.raises(RunFailedError, match=r"node 'rows' on item \{\}: KeyError\('at'\); connect rows.error"):
        sw.Graph("g", rows >> sw.Count("n")).run_to_end()


@pytest.mark.parametrize(
    ("times", "unit"),
    [(1e3, "milliseconds, divide them by 1,000"), (1e6, "microseconds"), (1e9, "nanoseconds")],
)
def test_event_times_that_cannot_be_seconds_cause_one_warning(times: float, unit: str) -> None:
    now = NOON.timestamp()
    run = sw.Graph(
        "g", sw.Replay("rows", [now * times + n for n in range(5_000)], time=float) >> sw.Count("n")
    ).run_to_end()
    (warning,) = [event for event in run.status().events if event.event == "source.time_unit"]
    assert warning.level == "warning"
    assert mentions(warning.message, "which unit was meant", unit=unit)


@pytest.mark.parametrize("made", ["text", b"bytes", {"a": 1}])
def test_a_flat_map_refuses_what_is_one_item_and_says_how_to_send_it(made: Any) -> None:
    parts = sw.FlatMap("parts", lambda item: made if item == 1 else [item])
    graph = sw.Graph("g", sw.Replay("n", [0, 1, 2]) >> parts >> sw.Collect("out"), parts.error >> sw.Collect("refused"))
    run = graph.run_to_end()
    assert run["out"].items == [0, 2]
    assert mentions(str(run["refused"].items[0].error), "return [it] to send it whole")


def test_state_with_late_and_refused_items_can_be_kept_and_holds_plain_times() -> None:
    times = [float(n) for n in range(100)] + [1.0, 50.0] + [float(n) for n in range(100, 200)]
    rows = sw.Replay("rows", times, time=float)
    checked = sw.Filter("checked", lambda time: 1 / (time - 50))
    sums = sw.Window("sums", sw.count(), sw.Tumbling(seconds=10))
    paths = rows >> checked >> sums >> sw.Count("n"), sums.late >> sw.Debounce("last", 5) >> sw.Collect("late")
    graph = sw.Graph("g", *paths, checked.error >> sw.Collect("refused"))
    store = sw.SqliteStore(":memory:")
    run = graph.run_to_end(store=store)
    assert run["late"].items == [1.0]
    assert [type(failure.time) for failure in run["refused"].items] == [float, float]
    assert store.latest("g") is not None
