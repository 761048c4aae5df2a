"""Polars judges times in drawn zones, at clock changes and month ends: in sources, expressions, windows and folders."""

from collections import Counter
from datetime import UTC, datetime, timedelta
from functools import cache
from random import Random
from unittest.mock import patch
from zoneinfo import ZoneInfo

import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.engine.core.columns import plan
from tests.examples import examples
from tests.graph.operations.samples import exactly, stayed_on_columns

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

ZONES = (
    "Europe/Berlin", "America/New_York", "Europe/London", "America/Sao_Paulo", "America/Havana", "America/Santiago",
    "Australia/Lord_Howe", "Australia/Sydney", "Pacific/Chatham", "America/St_Johns", "Asia/Kathmandu", "Asia/Tehran",
    "Asia/Beirut", "UTC",
)  # fmt: skip
STEPS = ("1d", "-1d", "1w", "1mo", "-1mo", "1q", "-1y", "2mo3d", "-1mo1w36h", "24h", "90m", "1y1ms", "12d1s")
SEEDS = range(examples(12))


@cache
def changes_in(zone: str, year: int) -> list[datetime]:
    hours = [datetime(year, 1, 1, tzinfo=UTC) + timedelta(hours=each) for each in range(0, 366 * 24, 4)]
    offsets = [each.astimezone(ZoneInfo(zone)).utcoffset() for each in hours]
    return [hour for hour, before, after in zip(hours, offsets, offsets[1:], strict=False) if before != after]


def drawn_times(dice: Random, zone: str, by: str = "0d") -> pl.Series:
    """Return sorted times that lie at clock changes and month ends, or get there by a step."""
    year = dice.randrange(2008, 2025)
    month_ends = [datetime(year, dice.randint(1, 12), 1, tzinfo=ZoneInfo(zone)).astimezone(UTC) for _ in range(3)]
    places = pl.Series([*changes_in(zone, year), *month_ends, datetime(2024, 2, 29, 12, tzinfo=UTC)])
    places = [*places, *places.dt.offset_by(by[1:] if by[0] == "-" else f"-{by}")]
    minutes = (*range(-60, 330, 15), -1440, -2880, dice.uniform(-99, 99))
    times = [place + timedelta(minutes=each) for place in places for each in minutes]
    return pl.Series("at", sorted(times)).dt.convert_time_zone(zone)


def answers(source, step, name):
    """Yield the values of a column on columns, on shards and on rows."""
    graph = sw.Graph("times", source >> step >> sw.Collect("out"))
    run = graph.run_to_end()
    with patch.object(plan, "_missing_library", lambda: "the judge wants them"):
        on_rows = graph.run_to_end()
    for each in run, graph.run_to_end(shards=2), on_rows:
        yield [row[name] for row in sorted(each["out"].items, key=lambda row: row["index"])], run


@pytest.mark.parametrize("seed", SEEDS)
def test_offset_by_equals_polars(seed):
    dice = Random(seed)
    zone, by = ZONES[seed % len(ZONES)], dice.choice(STEPS)
    times = drawn_times(dice, zone, by)
    for column in times, dice.choice((times.dt.replace_time_zone(None), times.dt.date())):
        table = column.append(pl.Series([None], dtype=column.dtype)).to_frame().with_row_index()
        expected = exactly(table["at"].dt.offset_by(by).to_list())
        for values, run in answers(sw.Replay("rows", table), sw.Assign("step", to=sw.col("at").dt.offset_by(by)), "to"):
            assert exactly(values) == expected, (zone, by)
            assert stayed_on_columns(run, "step")
        times = times.drop_nulls()


@pytest.mark.parametrize("unit", ["s", "ms", "us", "ns", "d"])
def test_from_epoch_equals_polars(unit):
    dice = Random(unit)
    largest = {"s": 4e9, "ms": 4e12, "us": 4e15, "ns": 4e18, "d": 4e4}[unit]
    for draw in (lambda: dice.randint(-int(largest), int(largest))), (lambda: dice.uniform(-largest, largest)):
        table = pl.DataFrame({"ts": [None, *(draw() for _ in range(examples(200)))]}).with_row_index()
        expected = exactly(table.select(pl.from_epoch("ts", time_unit=unit))["ts"].to_list())
        for values, run in answers(sw.Replay("rows", table), sw.Assign("step", at=sw.from_epoch("ts", unit)), "at"):
            assert exactly(values) == expected
            assert stayed_on_columns(run, "step")


@pytest.mark.filterwarnings("ignore:.*clocks")
@pytest.mark.parametrize("seed", SEEDS)
def test_a_local_time_means_the_same_in_a_source_an_expression_a_window_and_a_folder(seed, tmp_path):
    dice = Random(seed)
    # Until 2011, St John's went back from 00:01 to 23:01. So a date came twice, but a window has no gap.
    zone, other = ZONES[seed % len(ZONES)], dice.choice([each for each in ZONES if each != "America/St_Johns"])
    unit, every = dice.choice((("day", "1d"), ("week", "1w"), ("month", "1mo"), ("quarter", "1q")))
    local = drawn_times(dice, zone).dt.replace_time_zone(None).sort()
    instants = local.dt.replace_time_zone(zone, ambiguous="earliest").dt.convert_time_zone(other)
    days = instants.dt.date().dt.truncate(every)
    date_format = dice.choice((None, "%d/%m/%Y %T%.f", "%b %-d %Y %I:%M:%S%.9f %p"))
    texts = local.dt.strftime(date_format or "%FT%T%.f").to_frame()
    options = {"time": "at", "zone": zone, "date_format": date_format}
    texts.write_csv(tmp_path / "in.csv")
    texts.write_ndjson(tmp_path / "in.jsonl")
    at = sw.col("at")
    source, at = dice.choice((
        (connectors.CSV("rows", tmp_path / "in.csv", **options), at),
        (connectors.JSONLines("rows", tmp_path / "in.jsonl", **options), at),
        (sw.Replay("rows", local.to_frame(), time="at", zone=zone), at),
        (sw.Replay("rows", texts) >> sw.SetTime("timed", **options), at.str.to_datetime(date_format)),
    ))  # fmt: skip
    placed = sw.Assign("placed", seen=at.dt.convert_time_zone(other), day=sw.col("seen").dt.date().dt.truncate(every))
    windows = sw.Window("windows", {"rows": sw.count()}, sw.Calendar(unit, zone=other))
    files = connectors.JSONLinesFile("files", tmp_path / "out", partition_by="day")
    paths = source >> placed >> sw.Collect("out"), placed >> windows >> sw.Collect("counts"), placed >> files
    run = sw.Graph("times", *paths).run_to_end(**dice.choice(({}, {"shards": 2})))
    assert sorted(row["seen"].timestamp() for row in run["out"].items) == sorted(map(datetime.timestamp, instants))
    expected = Counter(map(str, days))
    starts = {str(row["start"].astimezone(ZoneInfo(other)).date()): row["rows"] for row in run["counts"].items}
    folders = Counter()
    for file in (tmp_path / "out").glob("day=*/*.jsonl"):
        folders[file.parent.name.removeprefix("day=")] += len(file.read_text().splitlines())
    assert starts == folders == expected
