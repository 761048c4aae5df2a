"""A text is the same time wherever it is read, or is refused everywhere."""

import json
import re
from datetime import UTC, date, datetime, timedelta, timezone
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.errors import GraphError, RunFailedError

at = sw.col("at")
NOON = datetime(2025, 1, 21, 12, tzinfo=UTC)
IN_TOKYO = NOON - timedelta(hours=9)


def readers(text, date_format, folder):
    """Yield functions that return the instant of a text, for which the zone Asia/Tokyo is given."""
    rows, options = [{"at": text}], {"time": "at", "zone": "Asia/Tokyo", "date_format": date_format}
    (folder / "a.csv").write_text(f'at,n\n"{text}",1\n')
    (folder / "a.jsonl").write_text(json.dumps(rows[0]))

    def event_time(path):
        first = sw.Window("first", {"n": sw.count()}, sw.Tumbling(seconds=0.125))
        return sw.Graph("g", path >> first >> sw.Collect("out")).run_to_end()["out"].items[0]["start"]

    yield lambda: event_time(connectors.CSV("rows", folder / "a.csv", **options))
    yield lambda: event_time(connectors.JSONLines("rows", folder / "a.jsonl", **options))
    yield lambda: event_time(sw.Replay("rows", rows) >> sw.SetTime("timed", **options))
    yield lambda: event_time(sw.Replay("rows", rows, time=at.str.to_datetime(date_format, time_zone="Asia/Tokyo")))
    if date_format is None:
        yield lambda: event_time(sw.Replay("rows", rows, time="at", zone="Asia/Tokyo"))
        yield lambda: event_time(sw.Replay("rows", rows, time=at.cast(datetime), zone="Asia/Tokyo"))
        yield lambda: event_time(sw.Replay("rows", rows, time=at.dt.offset_by("0d"), zone="Asia/Tokyo"))


@pytest.mark.filterwarnings("ignore:.*window")
@pytest.mark.parametrize(
    ("text", "date_format", "instant"),
    [
        ("Tue, 21 Jan 2025 12:00:00 GMT", "%a, %d %b %Y %H:%M:%S %Z", NOON),
        ("Tue Jan 21 12:00:00 utc 2025", "%a %b %e %T %Z %Y", NOON),
        ("2025-01-21 07:00:00 -0500 EST", "%F %T %z %Z", NOON),
        ("2025-01-21 12:00:00.125000789", "%F %T%.f", IN_TOKYO + timedelta(seconds=0.125)),
        ("21/01/25 12:00:00,2500001 +00:00", "%d/%m/%y %T,%f %:z", NOON + timedelta(seconds=0.25)),
        ("20250121 120000250000999", "%Y%m%d %H%M%S%9f", IN_TOKYO + timedelta(seconds=0.25)),
        ("2025-01-21 13:00 Europe/Berlin", "%F %R %Z", NOON),
        ("2025-01-21 15:00 +03", "%F %R %Z", NOON),
        ("2025-01-21 07:00:00.000000001-05", "%F %T%.f%#z", NOON),
        ("21.1.2025 12:00:00", "%-d.%-m.%Y %T%.f", IN_TOKYO),
        ("Tue, 21 Jan 2025 12:00:00 GMT", None, NOON),
        ("2025-01-21 12:00:00 UTC", None, NOON),
        ("2025/1/21 12:00 PM", None, IN_TOKYO),
        ("January 21st, 2025 at 9:00 PM", None, NOON),
        ("21-Jan-25 12:00", None, IN_TOKYO),
        ("20250121T1200Z", None, NOON),
        ("2025-01-21T07:00-05:00", None, NOON),
        ("2025-01-21T12:00:00.250000001Z", None, NOON + timedelta(seconds=0.25)),
    ],
)
def test_a_text_is_the_same_instant_everywhere(text, date_format, instant, tmp_path):
    assert {read() for read in readers(text, date_format, tmp_path)} == {instant}


@pytest.mark.parametrize(
    ("text", "date_format", "words"),
    [
        ("2025-01-21 12:00 IST", "%F %R %Z", "several meanings"),
        ("2025-01-21 12:00 Europe/Atlantis", "%F %R %Z", "unknown"),
        ("2025-01-21 10.30", None, "10.30"),
        ("2025-01-21+01:00", None, "2025-01-21"),
        ("2025-01-21T12:00:00+01:99", None, "01:99"),
        ("01/02/2025", None, "01/02/2025"),
        ("21 Jan 2025 13:00 AM", None, "13:00 AM"),
        ("30 Feb 2025", None, "30 Feb"),
        ("21 Jan", "%d %b", "has no year"),
        ("1737460800", "%s", "from_epoch"),
        ("2025-01-21 12:00", "%F %H:%m", "%M the minute"),
    ],
)
def test_what_python_would_misread_is_refused_everywhere(text, date_format, words, tmp_path):
    for read in readers(text, date_format, tmp_path):
        with pytest.raises((GraphError, RunFailedError), match=re.escape(words)):
            read()


@pytest.mark.parametrize(
    ("text", "moment"),
    [
        ("2025-W04", datetime(2025, 1, 20)),
        ("2025-01-21-12:00:00", datetime(2025, 1, 21, 12)),
        ("2025-01-21 07:00-05:00", NOON),
        ("21-Jan-69", datetime(1969, 1, 21)),
        ("21-Jan-68", datetime(2068, 1, 21)),
    ],
)
def test_a_field_that_is_declared_as_a_time_may_have_rarer_forms(text, moment):
    assert at.cast(datetime)({"at": text}) == moment


def test_a_day_without_a_year_is_in_1900():
    assert at.str.to_date("%d %b")({"at": "21 Jan"}) == date(1900, 1, 21)


def test_text_is_a_date_unless_it_has_a_time_of_day():
    texts = "2025-01-21", "21 Jan 2025", "2025-01-21T12", "20250121T12"
    assert [type(at.dt.offset_by("1d")({"at": each})) for each in texts] == [date, date, datetime, datetime]


def test_the_name_of_a_zone_is_refused_even_if_other_texts_go_missing():
    lenient = at.str.to_datetime("%F %R %Z", strict=False)
    assert lenient({"at": "soon"}) is None
    with pytest.raises(ValueError, match="in the place of %Z"):
        lenient({"at": "2025-01-21 12:00 CST"})


def test_letters_for_utc_in_a_format_give_a_warning_beside_another_zone(recwarn):
    for zone in "UTC", "Etc/UTC", timezone(timedelta()), None:
        sw.SetTime("timed", "at", date_format="%FT%TZ", zone=zone)
    sw.SetTime("timed", "at", date_format="%F %T GMT%z", zone="Asia/Tokyo")
    assert not recwarn
    with pytest.warns(RuntimeWarning, match="skips letters that mean UTC, and the zone is Asia/Tokyo; write %Z"):
        sw.SetTime("timed", "at", date_format="%FT%TZ", zone="Asia/Tokyo")


def test_a_time_without_a_year_is_refused_only_as_an_event_time():
    rows, clock = sw.Replay("rows", [{"at": "05:30"}]), at.str.to_datetime("%H:%M")
    parse = sw.Assign("parse", at=clock, seen=at.dt.replace_time_zone("UTC"), moved=at.dt.offset_by("125y"))
    with pytest.raises(GraphError, match="'%H:%M', which has no year"):
        sw.Graph("g", rows >> parse >> sw.SetTime("timed", "seen") >> sw.Count("out"))
    run = sw.Graph("g", rows >> parse >> sw.SetTime("timed", "moved", zone="UTC") >> sw.Collect("out")).run_to_end()
    assert run["out"].items[0]["moved"] == datetime(2025, 1, 1, 5, 30)


def test_a_day_and_a_time_of_day_are_read_alike():
    time = sw.Replay("rows", [], time=["day", "clock"], zone="UTC").time
    assert time({"day": "21 Jan 2025", "clock": "12:00 PM"}) == NOON.timestamp()
    with pytest.raises(ValueError, match=r"'10\.30' in time= is not a time of day"):
        time({"day": "2025-01-21", "clock": "10.30"})


def test_only_the_parser_calls_strptime():
    files = Path(sw.__file__).parent.rglob("*.py")
    calling = {file.name for file in files if re.search(r"(?<!: )datetime\.strptime", file.read_text("utf-8"))}
    assert calling == {"time_parser.py"}
