"""Aggregates by name give what pandas gives, in every size of window."""

import random
from datetime import UTC, datetime, timedelta
from math import inf, nan

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.testing import Drive

MISSING = [None, nan, np.float64("nan"), np.float32("nan"), pd.NA, pd.NaT]
MERGING = {
    "n": sw.count(),
    "count": sw.count("temp"),
    "sum": sw.sum("temp"),
    "mean": sw.mean("temp"),
    "std": sw.std("temp"),
    "min": sw.min("temp"),
    "max": sw.max("temp"),
    "nunique": sw.count_distinct("temp"),
    "tags": sw.count_distinct("tag"),
    "twice": sw.sum(sw.col("temp") * 2),
}
ALL = MERGING | {
    "first": sw.first("temp"),
    "last": sw.last("temp"),
    "idxmax": sw.max_by("temp", pick="id"),
    "idxmin": sw.min_by("temp", pick="id"),
}
MEDIAN = {"median": sw.quantiles("temp", 0.5)}


def readings(seed, values=(1, 2.5, -3.25, 7, 1e3, 0.1), n=90):
    """Rows out of order. Sensor c mostly has no value, so some of its panes have none."""
    rng = random.Random(seed)
    rows = []
    for number in range(n):
        sensor = rng.choice("aabc")
        temp = rng.choice(MISSING if rng.random() < (0.8 if sensor == "c" else 0.2) else values)
        tag = rng.choice(["x", "y", "", None, pd.NA])
        rows.append({"id": number, "at": float(rng.randrange(100)), "sensor": sensor, "temp": temp, "tag": tag})
    return rows


def frame_of(rows):
    return pd.DataFrame([row | {"temp": nan if pd.isna(row["temp"]) else float(row["temp"])} for row in rows])


def by_pandas(group, names):
    temp = group["temp"]
    special = {
        "n": lambda: len(group),
        "tags": lambda: group["tag"].nunique(),
        "twice": lambda: (temp * 2).sum(),
        "median": lambda: temp.dropna().median(),  # older pandas warns if all values are missing
        "first": lambda: temp.groupby(lambda _: 0).first().iloc[0],
        "last": lambda: temp.groupby(lambda _: 0).last().iloc[0],
        "idxmax": lambda: temp.dropna().idxmax() if temp.count() else nan,
        "idxmin": lambda: temp.dropna().idxmin() if temp.count() else nan,
    }
    with np.errstate(invalid="ignore"):
        return {name: float((special.get(name) or getattr(temp, name))()) for name in names}


def panes(frame, size):
    """Yield the sensor, start, end and rows of each pane."""
    for sensor, rows in frame.groupby("sensor"):
        at = rows["at"]
        if isinstance(size, sw.Session):
            for _, pane in rows.groupby((at.sort_values().diff() >= size.gap).cumsum()):
                yield sensor, pane["at"].min(), pane["at"].max() + size.gap, pane
        elif isinstance(size, sw.Counting):
            for _, pane in rows.groupby(np.arange(len(rows)) // size.items):
                yield sensor, pane["at"].min(), pane["at"].max(), pane
        else:
            for start in range(-100, 100, getattr(size, "every", size.seconds)):
                if len(pane := rows[(start <= at) & (at < start + size.seconds)]):
                    yield sensor, start, start + size.seconds, pane


def resumed(draw, rows, seed):
    """Return what a node sends if it gets the rows in batches of any size, and is resumed from a checkpoint."""
    rng, out, drive, at = random.Random(seed), [], Drive(draw()), 0
    while at < len(rows):
        batch = rows[at : (at := at + rng.choice([1, 3, 40]))]
        drive.batch(batch, [row["at"] for row in batch])
        if rng.random() < 0.5:
            assert not drive.failures
            out += drive.out["out"]
            state = decode(encode(drive.node.snapshot()))
            drive = Drive(draw())
            drive.node.restore(state)
    assert not drive.finish().failures
    return out + drive.out["out"]


def assert_same(row, wanted):
    found = {name: nan if row[name] is None else row[name] for name in wanted}
    assert found == pytest.approx(wanted, nan_ok=True, rel=1e-9, abs=1e-9)


def storable(rows):
    """Sessions and max_by keep items, and a checkpoint holds none of pandas' own values."""
    return [{name: None if value is pd.NA or value is pd.NaT else value for name, value in row.items()} for row in rows]


SIZES = [sw.Tumbling(seconds=25), sw.Sliding(seconds=50, every=25), sw.Session(gap=6), sw.Counting(7)]


@pytest.mark.parametrize("size", SIZES, ids=repr)
@pytest.mark.parametrize(
    ("aggregates", "rows"),
    [
        (MERGING | MEDIAN, readings(1)),
        (ALL | MEDIAN, storable(readings(2))),
        (ALL, storable(readings(3, values=(1, 2.0, 3, 4, 5, 6, inf, -inf)))),
    ],
    ids=["those that merge", "all", "infinities"],
)
def test_windows_give_what_pandas_gives_also_when_resumed(size, aggregates, rows):
    out = resumed(lambda: sw.Window("stats", aggregates, size, key="sensor"), rows, seed=4)
    wanted = sorted(panes(frame_of(rows), size), key=lambda pane: pane[:3])
    out.sort(key=lambda row: (row["sensor"], row["start"], row["end"]))
    for row, (sensor, start, end, pane) in zip(out, wanted, strict=True):
        assert list(row) == ["sensor", "start", "end", *aggregates]
        assert list(row.values())[:3] == [sensor, datetime.fromtimestamp(start, UTC), datetime.fromtimestamp(end, UTC)]
        assert_same(row, by_pandas(pane, aggregates))


@pytest.mark.parametrize("size", SIZES, ids=repr)
@pytest.mark.parametrize("length", [timedelta, pd.Timedelta])
def test_sums_and_means_of_timedeltas_are_those_of_pandas_also_when_resumed(size, length):
    rows = storable(readings(12, values=[length(seconds=seconds) for seconds in (0, 1, 90, -7, 100_000)]))
    how = {"sum": sw.sum("temp"), "mean": sw.mean("temp")}
    out = resumed(lambda: sw.Window("stats", how, size, key="sensor"), rows, seed=13)
    out.sort(key=lambda row: (row["sensor"], row["start"], row["end"]))
    frame = pd.DataFrame(rows).assign(temp=pd.to_timedelta([None if pd.isna(r["temp"]) else r["temp"] for r in rows]))
    for row, (*_, pane) in zip(out, sorted(panes(frame, size), key=lambda pane: pane[:3]), strict=True):
        if pane["temp"].count():
            assert row["sum"] == pane["temp"].sum()
            assert abs(row["mean"] - pane["temp"].mean()) <= timedelta(microseconds=1)
        else:
            assert (bool(row["sum"]), row["mean"]) == (False, None)


@pytest.mark.parametrize("fold", [sw.sum, sw.mean])
@pytest.mark.parametrize("values", [[timedelta(1), 2], [2, timedelta(1)]])
def test_timedeltas_and_numbers_are_not_added_to_each_other(fold, values):
    drive = Drive(sw.Window("stats", fold("v"), sw.Tumbling("9s"))).batch([{"v": v} for v in values], [0, 1]).finish()
    assert [each.value for each in drive.out["out"]] == values[:1]
    assert len(drive.failures) == 1


def test_the_sum_of_no_timedeltas_is_a_timedelta_also_when_resumed():
    rows = [{"at": float(n), "v": None if n % 3 else timedelta(1)} for n in range(30)]
    out = resumed(lambda: sw.Window("stats", {"sum": sw.sum("v")}, sw.Tumbling("1s")), rows, seed=1)
    assert [row["sum"] for row in out] == [row["v"] or timedelta() for row in rows]


@pytest.mark.parametrize("fold", [sw.std, lambda field: sw.quantiles(field, 0.5)])
def test_aggregates_that_take_no_timedeltas_name_a_remedy_that_works(fold):
    def driven(field):
        rows = [{"v": timedelta(seconds=n)} for n in (1, 2, 3)]
        return Drive(sw.Window("stats", {"x": fold(field)}, sw.Tumbling("9s"))).batch(rows, [0, 1, 2]).finish()

    assert "sw.col('name') / datetime.timedelta(seconds=1)" in str(driven("v").failures[0].error)
    assert driven(sw.col("v") / timedelta(seconds=1)).out["out"][0]["x"] in (1, 2)


def test_windows_by_the_clock_give_what_pandas_gives():
    rows = readings(5)
    out = Drive(sw.Window("stats", ALL, sw.ProcessingTime(5), key="sensor")).batch(rows).finish().out["out"]
    assert len(out) == 3
    for row in out:
        assert (row["end"] - row["start"]).total_seconds() == 5
        assert_same(row, by_pandas(frame_of(rows).query(f"sensor == '{row['sensor']}'"), ALL))


@pytest.mark.parametrize("name", ALL)
def test_a_single_fold_gives_the_same_value_as_among_several(name):
    rows, size = storable(readings(6)), sw.Tumbling(seconds=25)
    alone = resumed(lambda: sw.Window("stats", ALL[name], size, key="sensor"), rows, seed=7)
    among = resumed(lambda: sw.Window("stats", ALL, size, key="sensor"), rows, seed=8)
    assert alone == [sw.WindowResult(r["sensor"], r["start"].timestamp(), r["end"].timestamp(), r[name]) for r in among]


def test_the_deviation_of_large_values_that_are_close_together_is_exact():
    rows = [{"at": float(at), "temp": 1e9 + at % 7} for at in (0, 1, 10, 11, 5, 6)]  # the last two join two sessions
    [row] = resumed(lambda: sw.Window("stats", {"std": sw.std("temp")}, sw.Session(gap=6)), rows, seed=9)
    assert row["std"] == pytest.approx(pd.Series([0, 1, 3, 4, 5, 6]).std(), rel=1e-12)


def test_running_values_are_what_pandas_gives_for_the_rows_so_far():
    rows, aggregates = storable(readings(10, n=30)), ALL | MEDIAN
    out, frame = resumed(lambda: sw.Reduce("totals", aggregates, key="sensor"), rows, seed=11), frame_of(rows)
    for given, row in zip(rows, out, strict=True):
        assert list(row) == ["sensor", *aggregates]
        assert_same(row, by_pandas(frame[(frame.sensor == given["sensor"]) & (frame.id <= given["id"])], aggregates))
