"""`time=` as a name, ISO text, and `zone=`."""

import json
from datetime import UTC, date, datetime, time, timedelta, timezone
from zoneinfo import ZoneInfo

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, Arrow, JSONArray, JSONLines, Logfmt, Parquet
from streamweave_lab.errors import GraphError

NOON = datetime(2024, 3, 1, 12, tzinfo=UTC).timestamp()


class Times(sw.Step):
    def on_batch(self, port, batch):
        self.send("out", list(batch.times), batch.times)


def times_and_errors(source):
    path = source >> Times("times") >> sw.Collect("out")
    run = sw.Graph("timed", path, source.error >> sw.Collect("refused")).run_to_end()
    return run["out"].items, [str(failure.error) for failure in run["refused"].items]


def read(value, **options):
    times, errors = times_and_errors(sw.Replay("rows", [{"at": value}], time="at", **options))
    return (times + errors)[0]


@pytest.mark.parametrize(
    "value",
    [
        "2024-03-01T13:00:00", "2024-03-01 13:00", "2024-03-01T12:00:00Z", "2024-03-01T07:00:00-05:00", NOON, int(NOON),
        datetime(2024, 3, 1, 13), datetime(2024, 3, 1, 12, tzinfo=UTC), pd.Timestamp("2024-03-01 13:00"),
        np.datetime64("2024-03-01T13:00:00.000000000"),
    ],
    ids=repr,
)  # fmt: skip
def test_a_time_is_in_the_zone_of_the_source_unless_it_has_its_own(value):
    for zone in ("Europe/Berlin", ZoneInfo("Europe/Berlin"), timezone(timedelta(hours=1))):
        assert read(value, zone=zone) == NOON


def test_a_date_is_its_local_midnight():
    assert read(date(2024, 3, 1), zone="Asia/Tokyo") == read("2024-03-01", zone="Asia/Tokyo") == NOON - 21 * 3600


@pytest.mark.parametrize(
    ("local", "utc"),
    [
        ("2024-03-31 01:59", "2024-03-31 00:59"),
        ("2024-03-31 02:30", "2024-03-31 01:30"),  # the clocks skip it
        ("2024-03-31 03:00", "2024-03-31 01:00"),
        ("2024-10-27 02:30", "2024-10-27 00:30"),  # the clocks repeat it
        (datetime(2024, 10, 27, 2, 30, fold=1), "2024-10-27 01:30"),
        ("2024-10-27 03:00", "2024-10-27 02:00"),
    ],
)
def test_times_at_a_change_of_the_clocks(local, utc):
    assert read(local, zone="Europe/Berlin") == datetime.fromisoformat(f"{utc}Z").timestamp()


@pytest.mark.parametrize(
    ("value", "remedy"),
    [
        ("2024-03-01 12:00", 'zone="UTC"'),
        (datetime(2024, 3, 1), 'zone="UTC"'),
        ("1 March", "strptime"),
        ("1709294400", "float"),
        (None, "is missing"),
        (pd.NaT, "is missing"),
    ],
)
def test_an_item_without_a_usable_time_is_refused_with_the_remedy(value, remedy):
    assert remedy in read(value)


@pytest.mark.parametrize(
    ("row", "pick"),
    [
        ({"day": "2024-03-01", "hour": "12:00"}, ["day", "hour"]),
        ({"day": date(2024, 3, 1), "hour": time(12)}, ["day", "hour"]),
        ({"y": 2024, "m": 3, "d": 1, "h": 12}, ["y", "m", "d", "h"]),
        ({"ms": NOON * 1000}, sw.col("ms") / 1000),
        ({"text": "01.03.2024 12"}, lambda row: datetime.strptime(row["text"], "%d.%m.%Y %H")),
    ],
)
def test_a_time_may_come_from_several_fields_an_expression_or_a_function(row, pick):
    assert times_and_errors(sw.Replay("rows", [row], time=pick, zone="UTC")) == ([NOON], [])


def test_a_wrong_zone_is_refused_when_it_is_drawn():
    with pytest.raises(GraphError, match='did you mean "Europe/Berlin"'):
        sw.Replay("rows", [], time="at", zone="Berlin")
    with pytest.raises(GraphError, match="add time="):
        sw.Queue("rows", zone="UTC")


WRITERS = {
    CSV: lambda frame, path: frame.to_csv(path, index=False),
    JSONLines: lambda frame, path: frame.to_json(path, orient="records", lines=True, date_format="iso"),
    JSONArray: lambda frame, path: path.write_text(json.dumps([{"at": "2024-03-01 13:00"}])),
    Logfmt: lambda frame, path: path.write_text("at=2024-03-01T13:00 temp=1\n"),
    Parquet: lambda frame, path: frame.to_parquet(path),
    Arrow: lambda frame, path: frame.to_feather(path),
    XLSX: lambda frame, path: frame.to_excel(path, index=False, engine="openpyxl"),
}


@pytest.mark.parametrize("kind", WRITERS, ids=lambda kind: kind.__name__)
def test_sources_of_files_take_a_name_a_zone_and_durations(kind, tmp_path):
    path = tmp_path / ("rows.xlsx" if kind is XLSX else "rows")
    WRITERS[kind](pd.DataFrame({"at": [datetime(2024, 3, 1, 13)], "temp": [1.5]}), path)
    source = kind("rows", path, time="at", zone="Europe/Berlin", lag="2min", idle_after="1h", ahead=timedelta(days=1))
    assert (source.lag, source.idle_after, source.ahead) == (120, 3600, 86_400)
    assert times_and_errors(source) == ([NOON], [])


@pytest.mark.parametrize(
    ("options", "temp"),
    [({"time": "at"}, 1.5), ({"time": "at", "types": "text"}, "1.5"), ({"time": lambda row: NOON}, "1.5"), ({}, "1.5")],
)
def test_a_csv_file_gives_numbers_if_its_time_is_named(options, temp, tmp_path):
    (path := tmp_path / "rows.csv").write_text("at,temp\n2024-03-01T12:00:00Z,1.5\n")
    run = sw.Graph("typed", CSV("rows", path, **options) >> sw.Collect("out")).run_to_end()
    assert run["out"].items[0]["temp"] == temp


ROWS = [{"at": f"2024-03-01 12:0{minute}Z"} for minute in (0, 2, 1)]


class Own(sw.Source):
    time, lag, idle_after = "at", "2min", timedelta(hours=1)
    checks_ahead, ahead = True, "1d"

    def poll(self, limit):
        self.position += 1
        return {1: sw.Wait("1s"), 2: list(ROWS)}.get(self.position, sw.END)


class OwnReader(sw.SplitReader):
    def add(self, split, position):
        pass

    def read(self, splits, limit, timeout):
        return [sw.Chunk(split, list(ROWS), 3, ended=True) for split in splits]


class OwnSplits(sw.SplitSource):
    time, lag, list_every, max_lead = "at", "2min", "1min", "1h"

    def splits(self):
        return ["one"]

    def reader(self):
        return OwnReader()


@pytest.mark.parametrize("kind", [Own, OwnSplits])
def test_a_source_of_your_own_may_set_names_and_durations(kind):
    path = kind("rows") >> sw.Window("minutes", sw.count(), sw.Tumbling("1min")) >> sw.Collect("out")
    run = sw.Graph("own", path).run_to_end()
    assert [result.start - NOON for result in run["out"].items] == [0, 60, 120]


def test_a_source_in_splits_takes_a_zone_for_the_name_in_its_class():
    assert OwnSplits("rows", zone="Europe/Berlin").time({"at": "2024-03-01 13:00"}) == NOON


def test_a_wrong_duration_of_your_own_source_is_refused_when_the_graph_is_drawn():
    source = Own("rows")
    source.lag = "2 moments"
    with pytest.raises(GraphError, match=r"Own\('rows'\): lag must be a duration, not '2 moments'"):
        sw.Graph("own", source >> sw.Count("end"))
