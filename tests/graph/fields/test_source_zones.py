"""Expressions take the field of `time=` to be in the zone of its source, or warn that they cannot know."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pandas as pd
import polars as pl
import pytest
from dateutil.relativedelta import relativedelta

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.times import time_function
from streamweave_lab.testing.loop import run_virtual

pytestmark = pytest.mark.filterwarnings("ignore:.*without a zone for UTC")

NEW_YORK, BERLIN = "America/New_York", ZoneInfo("Europe/Berlin")
at = sw.col("at")
TWO = datetime(2024, 3, 1, 2)
SEVEN = datetime(2024, 3, 1, 7, tzinfo=UTC)


def utc_hour(time):
    return (sw.col(time) if isinstance(time, str) else time).dt.convert_time_zone("UTC").dt.hour()


def rides(kind=list, zone=NEW_YORK, name="rides", start=TWO):
    rows = [{"at": start, "end": TWO, "ts": SEVEN.timestamp(), "utc": SEVEN}] * 40
    return sw.Replay(name, kind(rows), time="at", zone=zone)


def result_of(*paths, **options):
    """Return the last row, and the warnings about zones."""
    run = sw.Graph("g", *paths[:-1], paths[-1] >> sw.Collect("out")).run_to_end(**options)
    return run["out"].items[-1], [each.message for each in run.events if each.event == "data.unknown_zone"]


@pytest.mark.parametrize("kind", [list, pd.DataFrame])
@pytest.mark.parametrize(
    ("steps", "hour"),
    [
        (lambda: sw.Assign("a", hour=utc_hour(at)), 7),
        (lambda: sw.Assign("a", at=at.dt.convert_time_zone("Asia/Tokyo"), hour=at.dt.hour()), 16),
        (lambda: sw.Select("s", start="at") >> sw.Assign("a", hour=utc_hour("start")), 7),
        (lambda: sw.Assign("d", day=at.dt.truncate("1d")) >> sw.Assign("a", hour=utc_hour("day")), 5),
        (lambda: sw.Assign("a", hour=utc_hour(timedelta(hours=1) + at.dt.offset_by("1mo"))), 7),
        (lambda: sw.Filter("f", utc_hour(at) >= sw.setting("least", 7)) >> sw.Assign("a", hour=7), 7),
        (lambda: sw.Window("w", {"hour": sw.max(utc_hour(at))}, sw.Tumbling("1h")), 7),
        (lambda: sw.Assign("a", at=sw.from_epoch("ts"), hour=utc_hour(at)), 7),
        (lambda: sw.SetTime("t", "end", zone="Asia/Tokyo") >> sw.Assign("a", hour=utc_hour(at) + utc_hour("end")), 24),
        (lambda: sw.Assign("a", hour=utc_hour("utc")), 7),
        (lambda: sw.Assign("a", hour=sw.col("end").dt.strftime("%H")), "02"),
        (lambda: sw.Assign("a", hour=at.dt.strftime("%H %Z")), "02 EST"),
    ],
)
def test_the_zone_follows_its_field_through_the_graph(steps, hour, kind):
    row, warnings = result_of(rides(kind) >> steps())
    assert (row["hour"], warnings) == (hour, [])


@pytest.mark.parametrize("kind", [list, pd.DataFrame])
@pytest.mark.parametrize(
    "steps",
    [
        lambda: sw.Assign("a", hour=utc_hour("end")),
        lambda: sw.Assign("a", end=sw.col("end").dt.convert_time_zone("UTC")),
        lambda: sw.Assign("a", at=lambda row: row["end"], hour=utc_hour(at)),
        lambda: sw.Map("m", dict) >> sw.Assign("a", hour=utc_hour(at)),
        lambda: sw.Assign("a", hour=utc_hour(sw.coalesce("at", "end"))),
        lambda: sw.SetTime("t", "end", zone="UTC") >> sw.Assign("a", hour=utc_hour(sw.coalesce("at", "end"))),
        lambda: sw.Deduplicate("a", key=utc_hour(at), within="1h"),
    ],
)
def test_a_time_of_unknown_zone_counts_as_utc_with_one_warning(steps, kind):
    _, (warning,) = result_of(rides(kind) >> steps())
    assert f'rides has the zone {NEW_YORK}; put .dt.replace_time_zone("{NEW_YORK}") before' in warning
    assert result_of(rides(kind, "UTC") >> steps())[1] == []


def test_a_merge_keeps_only_a_zone_on_which_its_sources_agree():
    for zone, warnings in (NEW_YORK, 0), ("Asia/Tokyo", 1):
        step = sw.Assign("a", hour=utc_hour(at))
        assert len(result_of(rides() >> step, rides(zone=zone, name="more") >> step)[1]) == warnings


def test_late_rows_keep_their_zone():
    rows = sw.Replay("rows", [{"at": TWO + timedelta(2)}, {"at": TWO}], time="at", zone=NEW_YORK)
    window = sw.Window("w", {"n": sw.count()}, sw.Tumbling("1h"))
    assert result_of(rows >> window >> sw.Count("n"), window.late >> sw.Assign("a", hour=utc_hour(at)))[0]["hour"] == 7


@pytest.mark.parametrize(("kind", "start"), [(list, TWO), (pd.DataFrame, TWO), (list, TWO.isoformat())])
def test_the_field_can_be_compared_with_a_time_that_has_a_zone(kind, start):
    tests = {"same": at == "2024-03-01T07:00Z", "later": at > "2024-03-01T06:00Z", "plain": at == "2024-03-01 02:00"}
    tests["apart"] = sw.col("utc") - at.cast(datetime) == timedelta()
    row, _ = result_of(rides(kind, start=start) >> sw.Assign("a", **tests))
    assert [row[name] for name in tests] == [True] * 4


@pytest.mark.parametrize("kind", [list, pd.DataFrame])
def test_a_reading_that_the_clocks_skip_is_the_instant_that_the_source_takes(kind):
    step = sw.Assign("a", seen=at.dt.convert_time_zone(NEW_YORK), text=at.dt.strftime("%R"))
    row, _ = result_of(rides(kind, start=datetime(2024, 3, 10, 2, 30)) >> step)
    assert (row["seen"].isoformat(), row["text"]) == ("2024-03-10T03:30:00-04:00", "02:30")


@pytest.mark.parametrize("kind", [list, pd.DataFrame])
@pytest.mark.parametrize(
    ("start", "step", "by"),
    [
        (datetime(2024, 3, 9, 12), at + timedelta(days=1), "24h"),
        (datetime(2024, 3, 9, 12), timedelta(days=1) + at, "24h"),
        (datetime(2024, 3, 10, 12), at - timedelta(days=1), "-24h"),
        (datetime(2024, 11, 3, 0, 30), at + timedelta(hours=2), "2h"),
        *((datetime(2024, 3, 9, 12), at.dt.offset_by(by), by) for by in ("24h", "1d", "1mo")),
        (datetime(2024, 11, 3, 0, 30), at.dt.offset_by("2h"), "2h"),
        ("2024-02-29T23:30-05:00", at.dt.offset_by("1mo"), "1mo"),
    ],
)
def test_a_step_goes_by_the_clock_of_the_source(start, step, by, kind):
    times = pl.Series([start]).str.to_datetime(time_zone=NEW_YORK) if isinstance(start, str) else pl.Series([start])
    times = times.dt.replace_time_zone(NEW_YORK).dt.convert_time_zone("UTC")
    end = times.dt.convert_time_zone(NEW_YORK).dt.offset_by(by).dt.convert_time_zone("UTC")[0]
    for more in {}, {"span": sw.col("to") - at.cast(datetime)}:
        columns = {"to": step, "seen": sw.col("to").dt.convert_time_zone("UTC")} | more
        row, _ = result_of(rides(kind, start=start) >> sw.Assign("a", **columns))
        assert (row["seen"], row["to"].tzinfo is None) == (end, isinstance(start, datetime))
    assert row["span"] == end - times[0]


def test_a_function_and_a_key_beside_a_known_zone_need_no_binding():
    window = sw.Window("w", lambda pane: len(pane.items), sw.Tumbling("1h"), key="at")
    assert result_of(rides() >> window)[0] == 40


def test_a_time_that_counts_from_the_epoch_is_in_utc_whatever_zone_is_given():
    for zone in None, NEW_YORK:
        assert sw.Replay("rows", [], time=sw.from_epoch("ts", "ms"), zone=zone).time({"ts": 5000}) == 5
    with pytest.raises(GraphError, match='from_epoch, which gives times in UTC; give zone="UTC"'):
        result_of(rides() >> sw.Assign("a", at=sw.from_epoch("ts")) >> sw.SetTime("t", "at", zone=NEW_YORK))


def test_a_field_that_time_converts_itself_gets_no_zone():
    rows = sw.Replay("rows", [{"at": TWO}], time=at.dt.convert_time_zone("UTC"), zone=NEW_YORK)
    assert result_of(rows >> sw.Assign("a", hour=utc_hour(at)))[0]["hour"] == 2


def test_a_breakpoint_knows_the_zone_too():
    async def hit():
        rows = sw.Replay("rows", [{"at": TWO + timedelta(hours=n)} for n in range(9)], time="at", zone=NEW_YORK)
        run = sw.Graph("g", rows >> sw.Collect("out")).start()
        await run.pause(when=utc_hour(at) == 10, at="rows.out")
        found = await run.breakpoint_hit()
        await run.stop()
        return found.item

    assert run_virtual(hit())["at"].hour == 5


def test_an_expression_keeps_the_zone_in_another_process():
    assert result_of(rides() >> sw.Map("m", utc_hour(at), workers=1)) == (7, [])


@pytest.mark.parametrize(
    ("start", "step", "end"),
    [
        (datetime(2025, 3, 1), pd.DateOffset(months=1), "2025-04-01T00:00:00+02:00"),
        (datetime(2025, 3, 1), pd.offsets.MonthEnd(), "2025-03-31T00:00:00+02:00"),
        (datetime(2025, 3, 1), relativedelta(months=1), "2025-04-01T00:00:00+02:00"),
        (datetime(2025, 3, 29, 12), relativedelta(days=1), "2025-03-30T12:00:00+02:00"),
        (datetime(2025, 3, 29, 12), relativedelta(hour=1), "2025-03-29T01:00:00+01:00"),
        (datetime(2025, 3, 29, 2, 30), relativedelta(days=1), "2025-03-30T03:30:00+02:00"),
        (datetime(2025, 3, 29, 12), timedelta(days=1), "2025-03-30T13:00:00+02:00"),
        (datetime(2025, 10, 26, 2, 30), relativedelta(hours=1), "2025-10-26T02:30:00+01:00"),
    ],
)
def test_a_step_of_the_calendar_is_made_in_the_zone_of_the_value(start, step, end):
    for expression in at + step, sw.lit(step) + at:
        assert expression({"at": start.replace(tzinfo=BERLIN)}).isoformat() == end


@pytest.mark.parametrize(
    ("write", "words"),
    [
        (lambda: at.dt.offset_by("1 month"), 'such as "1mo" or "-1d12h"'),
        (lambda: at.dt.offset_by("1d-1h"), "whole numbers with units"),
        (lambda: at.dt.offset_by(timedelta(1)), "by must be text"),
        (lambda: at.dt.offset_by("99999y"), "out of range|year must be in"),
        (lambda: sw.from_epoch("ts", "seconds"), r'sw.from_epoch\(\): time_unit must be "s"'),
    ],
)
def test_an_argument_that_cannot_work_is_refused_at_once(write, words):
    with pytest.raises(GraphError, match=words):
        write()


@pytest.mark.parametrize("kind", [list, pd.DataFrame])
@pytest.mark.parametrize("number", [1.7e12, 1.7e18, float("inf")])
def test_a_number_in_a_finer_unit_is_refused_with_the_remedy(number, kind):
    step = sw.Assign("a", at=sw.from_epoch("ts"))
    failure, _ = result_of(sw.Replay("rows", kind([{"ts": number}] * 40)) >> step >> sw.Count("n"), step.error)
    assert "from_epoch(col('ts')): the time is outside the years 1 to 9999; give a finer time_unit" in str(
        failure.error
    )


@pytest.mark.parametrize("zone", [UTC, ZoneInfo("UTC"), ZoneInfo("Etc/GMT-5"), ZoneInfo("Europe/Berlin")])
@pytest.mark.parametrize("spelt", [lambda time: time, datetime.isoformat, lambda time: f" {time} "])
def test_the_event_times_of_a_batch_are_those_of_its_items(zone, spelt):
    seconds = [1_711_839_600.25 + 1800 * step for step in range(8)]  # Berlin's clocks change among them
    times = [datetime.fromtimestamp(each, zone) for each in seconds]
    times[-1] = times[-1].astimezone(ZoneInfo("Asia/Tokyo"))
    at_once = time_function("source", "at", None).event_times_at_once
    assert at_once([{"at": spelt(time)} for time in times]) == seconds
