"""Windows of the calendar, judged by DuckDB's date_trunc."""

import asyncio
import pickle
import random
from dataclasses import asdict
from datetime import UTC, datetime

import duckdb
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.operators.exact_time import grid_of
from streamweave_lab.operators.windows.calendar import Calendar, tumbling_from

UNITS = ("day", "week", "month", "quarter", "year")
BEGIN, END = (datetime(year, 1, 1, tzinfo=UTC).timestamp() for year in (2016, 2019))
# Midnight is skipped in Sao Paulo, and in Asuncion even on 1 October 2017. Lord Howe changes by half an hour.
ZONES = (None, "Europe/Berlin", "America/Sao_Paulo", "America/Asuncion", "Asia/Kathmandu", "Australia/Lord_Howe")


@pytest.fixture(scope="module")
def duck():
    with duckdb.connect(config={"threads": 1}) as connection:
        yield connection


def truncated(duck, unit, zone, times):
    duck.execute(f"SET TimeZone = '{zone or 'UTC'}'")
    duck.register("times", pa.table({"t": times}))
    return [
        row[0] for row in duck.execute("SELECT epoch(date_trunc(?, to_timestamp(t))) FROM times", [unit]).fetchall()
    ]


@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("zone", ZONES)
@pytest.mark.parametrize("unit", UNITS)
def test_each_window_of_three_years_begins_and_ends_where_duckdb_says(duck, unit, zone):
    size, windows = Calendar(unit, zone=zone), []
    while (at := windows[-1][1] if windows else BEGIN) < END:
        windows.append(size.bounds(at))
    starts, ends = zip(*windows, strict=True)

    assert truncated(duck, unit, zone, starts + ends) == [*starts, *ends]
    assert truncated(duck, unit, zone, [end - 1 for end in ends]) == list(starts)
    assert [size.bounds(end - 0.001) for end in ends] == windows


def test_a_day_whose_midnight_is_repeated_begins_with_the_first():
    first_midnight = datetime(2023, 11, 5, 4, tzinfo=UTC).timestamp()
    size = Calendar("day", zone="America/Havana")

    assert {size.bounds(first_midnight + 1800 * n) for n in range(50)} == {(first_midnight, first_midnight + 90_000)}


@pytest.mark.parametrize("year", [1, 1900, 1969, 2000, 2370, 9998])
def test_february_is_right_in_any_century(year):
    start, end = (datetime(year, month, 1, tzinfo=UTC).timestamp() for month in (2, 3))

    assert Calendar("month").bounds(start + 1e6) == (start, end)


@pytest.mark.parametrize("options", [{}, {"allowed_lateness": "3d"}])
@pytest.mark.parametrize("on_columns", [False, True])
def test_monthly_counts_of_rows_in_disorder_are_those_of_duckdb(duck, on_columns, options):
    draw = random.Random(1)
    times = [BEGIN + 40_000 * n + draw.randrange(200_000) for n in range(600)]
    table = pa.table({"at": times})
    months = sw.Window("months", {"n": sw.count()}, Calendar("month", zone="Europe/Berlin"), **options)
    source = sw.Replay("rows", table if on_columns else table.to_pylist(), time="at", lag=0 if options else "3d")

    run = sw.Graph("g", source >> months >> sw.Collect("out")).run_to_end()

    starts = truncated(duck, "month", "Europe/Berlin", times)
    assert {row["start"].timestamp(): row["n"] for row in run["out"].items} == {s: starts.count(s) for s in starts}


def test_the_advised_lag_keeps_an_item_that_was_late_for_its_month():
    def run_with(lag):
        source = sw.Replay("rows", [0, 33 * 86_400, 30 * 86_400], time=float, lag=lag)
        return sw.Graph("g", source >> sw.Window("months", sw.count(), Calendar("month")) >> sw.Count("n")).run_to_end()

    advice = run_with(0).lateness()

    assert (advice.late, run_with(advice.lag).lateness().late) == (1, 0)
    assert advice.lag < 4 * 86_400


@pytest.mark.parametrize("unit", ["months", "hour", 3, None, ["day"]])
def test_an_unknown_unit_is_refused_with_the_known_ones(unit):
    with pytest.raises(ValueError, match='must be "day", "week", "month", "quarter" or "year", not'):
        Calendar(unit)


def test_an_unknown_zone_is_refused():
    with pytest.raises(ValueError, match='did you mean "Europe/Berlin"'):
        Calendar("day", zone="Berlin")


@pytest.mark.parametrize("length", ["1 month", "1M", "2y", "P1M"])
def test_the_refusal_of_months_as_a_length_names_calendar(length):
    with pytest.raises(ValueError, match=r'sw\.Calendar\("month"\)'):
        sw.Tumbling(length)


@pytest.mark.parametrize(
    "size", [Calendar("week", zone="Europe/Berlin"), Calendar("year"), sw.Tumbling("1d", offset=5)]
)
def test_a_size_is_the_same_after_it_was_saved(size):
    assert tumbling_from(asdict(size)) == size


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("zone", ZONES)
def test_batches_are_cut_where_days_close_and_only_a_few_times_a_day(zone):
    size = Calendar("day", zone=zone)
    needed = sw.Window("days", sw.count(), size, allowed_lateness="5min").window_granularity
    grid = grid_of(pickle.loads(pickle.dumps(needed)))

    ends = [size.bounds(BEGIN + 86_400 * day)[1] + late for day in range(0, 1000, 3) for late in (0, 300)]

    assert [grid.at(grid.passed(end)) for end in ends] == ends
    assert [grid.passed(end - 0.001) + 1 for end in ends] == [grid.passed(end) for end in ends]
    assert grid.passed(BEGIN + 86_400) - grid.passed(BEGIN) <= 10


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("where", [{}, {"shards": 2}], ids=str)
def test_windows_of_several_zones_each_find_the_items_late_that_came_after_their_day(where):
    draw, sizes = random.Random(2), [Calendar("day", zone=zone) for zone in ("Asia/Kolkata", "Europe/Berlin", None)]
    times = [BEGIN + 700 * n - draw.randrange(4000) for n in range(500)]
    source, paths = sw.Replay("rows", times, time=float), []
    for n, size in enumerate(sizes):
        days = sw.Window(f"days{n}", sw.count(), size, key=lambda at: at % 3, allowed_lateness=60, final=True)
        paths += [source >> days >> sw.Count(f"sent{n}"), days.late >> sw.Collect(f"late{n}")]

    run = sw.Graph("g", *paths).run_to_end(**where)

    for n, size in enumerate(sizes):
        late = [at for place, at in enumerate(times) if size.bounds(at)[1] + 60 <= max(times[: place + 1])]
        assert sorted(run[f"late{n}"].items) == sorted(late) != []


def test_a_join_by_months_resumes_from_a_checkpoint(tmp_path):
    def graph(times):
        join, source = sw.WindowJoin("join", bool, bool, Calendar("month")), sw.Replay("rows", times, time=float)
        return sw.Graph("g", source >> join.left, source >> join.right, join >> sw.Count("pairs"))

    times = [1, 30 * 86_400, 31 * 86_400]
    graph(times[:1]).run_to_end(store=tmp_path, at_end="suspend")

    assert graph(times).run_to_end(store=tmp_path, resume=True)["pairs"].count == 2 * 2 + 1


def test_the_state_of_a_window_shows_its_open_month(tmp_path):
    months = sw.Window("months", {"n": sw.count()}, Calendar("month"))
    graph = sw.Graph("g", sw.Replay("rows", [40 * 86_400], time=float) >> months >> sw.Count("n"))

    state = asyncio.run(graph.run_to_end(store=tmp_path, at_end="suspend").state_of("months"))

    assert f"{31 * 86_400:,} s to {59 * 86_400:,} s" in str(state)
