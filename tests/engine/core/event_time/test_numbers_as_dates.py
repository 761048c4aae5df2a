"""Dates that are written as numbers count as seconds. The source says so once, and its remedies work."""

import re
from datetime import UTC, date, datetime, timedelta, timezone

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, Parquet, Syslog
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.graph.checks.zones import zone_name

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")


def days_of(source, **options):
    days = sw.Window("days", {"n": sw.count()}, sw.Tumbling("1d"))
    run = sw.Graph("daily", source >> days >> sw.Collect("out")).run_to_end(**options)
    said = [each.message for each in run.events if each.level == "warning"]
    return [row["start"].date() for row in run["out"].items] if not said else [], said


def warnings_of(source):
    run = sw.Graph("times", source >> sw.Count("n")).run_to_end()
    return [each.message for each in run.events if each.level == "warning"]


def replay(field, numbers, **options):
    return sw.Replay("rows", [{field: number} for number in numbers], **{"time": field} | options)


@pytest.mark.parametrize(
    ("field", "numbers", "options"),
    [
        ("t", [20240301, 20240302], {}),
        ("at", [20240301.0, 20240302.0], {}),
        ("at", [202403011200, 202403021200], {}),
        ("at", [20240301120000, 20240302120000], {}),
        ("at", [45352.5, 45353.25], {}),
        ("t", [45352, 45353], {"zone": "UTC"}),
    ],
)
def test_the_remedy_in_the_warning_gives_the_right_days(field, numbers, options):
    [said] = warnings_of(replay(field, numbers, **options))
    assert f"the numbers in {field!r} look like" in said
    remedy = re.search(r"give time=(.*?)(?: and a zone=)?; if they are seconds", said)[1]
    time = eval(remedy, {"sw": sw, "date": date, "datetime": datetime})  # as a user would paste it
    assert days_of(replay(field, numbers, time=time, zone="UTC")) == ([date(2024, 3, 1), date(2024, 3, 2)], [])


@pytest.mark.parametrize(("field", "first"), [("OrderDate", 33000), ("month", 202403), ("year", 2024)])
def test_the_name_of_the_field_shows_that_small_numbers_are_dates(field, first):
    assert len(warnings_of(replay(field, [first, first + 1]))) == 1
    assert warnings_of(replay("at", [first, first + 1])) == []


@pytest.mark.parametrize(
    ("field", "numbers", "options"),
    [
        ("day", range(0, 60_000, 100), {"zone": "UTC"}),
        ("seconds", [45352, 45353], {}),
        ("time_of_day", [45352, 45353], {}),
        ("day", [1709251200, 1709337600], {"zone": "UTC"}),
        ("day", [20241301, 20241302], {}),
        ("day", [datetime.fromtimestamp(20240301, UTC)], {}),
        ("day", [20240301], {"time": sw.col("day").cast(float)}),
    ],
)
def test_seconds_get_no_warning(field, numbers, options):
    assert warnings_of(replay(field, numbers, **options)) == []


def test_files_warn_on_rows_and_on_columns_and_name_their_own_option(tmp_path):
    frame = pd.DataFrame({"day": [20240301] * 600 + [20240302] * 600})
    frame.to_csv(tmp_path / "a.csv", index=False)
    frame.to_parquet(tmp_path / "a.parquet")
    [said] = days_of(CSV("rows", tmp_path / "a.csv", time="day"))[1]
    assert 'so 20240301 is in the year 1970. To read them as dates, give date_format="%Y%m%d" and a zone=' in said
    [said] = days_of(Parquet("rows", tmp_path / "a.parquet", time="day"))[1]
    assert 'give time=sw.col("day").cast(date)' in said


def test_first_items_without_the_field_leave_by_error_and_the_others_are_judged():
    rows = sw.Replay("rows", [{"dya": 1}, {"day": None}, {"day": 20240301}], time="day")
    run = sw.Graph("times", rows >> sw.Count("n"), rows.error >> sw.Collect("refused")).run_to_end()
    assert (run["n"].count, len(run["refused"].items)) == (1, 2)
    assert "did you mean 'dya'?" in str(run["refused"].items[0].error)
    assert "source.time_unit" in [each.event for each in run.events]


def test_milliseconds_are_still_called_so():
    [said] = warnings_of(replay("day", [1709251200000]))
    assert "if these are milliseconds" in said


def test_digits_that_are_too_far_ahead_are_not_called_milliseconds():
    with pytest.raises(RunFailedError, match='looks like a date in the format "%Y%m%d%H%M"'):
        warnings_of(replay("day", [202403011200], ahead=60))


@pytest.mark.parametrize(
    ("zone", "name", "hours"),
    [("utc", "UTC", 0), ("Z", "UTC", 0), ("europe/BERLIN", "Europe/Berlin", 1), ("-0330", "-03:30", -3.5)],
)
def test_a_zone_is_known_in_any_case_and_by_its_offset(tmp_path, zone, name, hours):
    midnight = datetime(2024, 3, 1, tzinfo=timezone(timedelta(hours=hours))).timestamp()
    assert zone_name(zone) == name
    assert replay("at", [], zone=zone).time({"at": "2024-03-01 00:00"}) == midnight
    assert sw.Tumbling("1d", zone=zone).bounds(midnight + 1) == (midnight, midnight + 86_400)
    (tmp_path / "log").write_text("Mar  1 00:00:00 host app: hello\n")
    run = sw.Graph("log", Syslog("log", tmp_path / "log", year=2024, zone=zone) >> sw.Collect("all")).run_to_end()
    assert run["all"].items[0]["time"].timestamp() == midnight


@pytest.mark.parametrize("zone", ["+25:00", "UTC+1", "berlin", ""])
def test_what_is_no_zone_is_refused(zone):
    with pytest.raises(GraphError, match="is unknown"):
        replay("at", [], zone=zone)
