"""Rolling and previous, driven by hand and held to plain Python. `tests/judge` holds them to DuckDB."""

import math
import statistics
from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from operator import add
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, HoldFullError, NoEventTimeError
from streamweave_lab.operators.rolling import rolling
from streamweave_lab.testing import Drive, check_logic
from tests.operators.keyed.test_dealt_windows import moved

SUM = {"sum": sw.sum("x")}
ALL = {
    "n": sw.count(), "known": sw.count("x"), "sum": sw.sum("x"), "mean": sw.mean("x"), "std": sw.std("x"),
    "min": sw.min("x"), "max": sw.max("x"), "first": sw.first("x"), "last": sw.last("x"),
    "newest": sw.last("x", by="id"), "kinds": sw.count_distinct("x"), "best": sw.max_by("x", pick="id"),
    "before": sw.previous("x"), "third": sw.previous("id", 3),
}  # fmt: skip
OWN = {
    "ids": sw.fold([], lambda ids, row: ids.append(row["id"]) or ids),
    "total": sw.fold(0, lambda total, row: total + row["id"], merge=add),
    "from_100": sw.fold(100, lambda total, row: total + 1, merge=add),
    "least": sw.min(lambda row: row["id"]),
}


def readings(n):
    """Three keys, with gaps, equal times, missing values, and disorder of up to 3 s."""
    dice = Random(n)
    return [
        {
            "id": i,
            "at": i // 2 + i // 50 * 20 + dice.randrange(4),
            "key": dice.choice((1, 2, None)),
            "x": dice.choice((None, 0.0, 1.5, 2.0, 7, -3.25)),
        }
        for i in range(n)
    ]


def by_python(rows, over, names):
    expected = []
    for row in (ordered := sorted(rows, key=lambda row: row["at"])):
        own = [each for each in ordered if each["key"] == row["key"]]
        so_far = own[: own.index(row) + 1]
        frame = [each for each in own if 0 <= row["at"] - each["at"] <= 10] if over == "10s" else so_far[-over:]
        known = {each["id"]: each["x"] for each in frame if each["x"] is not None}
        xs, ids = [*known.values()], [each["id"] for each in frame]
        values = {
            "n": len(frame), "known": len(xs), "sum": sum(xs), "kinds": len(set(xs)), "ids": ids, "total": sum(ids),
            "from_100": 100 + len(ids), "least": min(ids),
            "std": pytest.approx(statistics.stdev(xs)) if xs[1:] else None,
            "before": so_far[-2]["x"] if so_far[1:] else None, "third": so_far[-4]["id"] if so_far[3:] else None,
        }  # fmt: skip
        if xs:
            values |= {"mean": sum(xs) / len(xs), "min": min(xs), "max": max(xs), "first": xs[0], "last": xs[-1]}
            values |= {"newest": known[max(known)], "best": max(known, key=known.get)}
        expected.append(row | {name: values.get(name) for name in names})
    return expected


def times_of(rows):
    return [row["at"] for row in rows]


def rolled(fold, xs, over, times=None, **options):
    return Drive(sw.Rolling("r", {"y": fold}, over, **options)).batch([{"x": x} for x in xs], times).finish()


def ys(drive):
    return [row["y"] for row in drive.out["out"]]


@pytest.mark.parametrize("over", [1, 7, "10s"])
@pytest.mark.parametrize("folds", [ALL, ALL | OWN], ids=["built in", "own too"])
def test_all_aggregates_equal_plain_python_however_the_node_is_batched_or_interrupted(over, folds, monkeypatch):
    monkeypatch.setattr(rolling, "_ROWS_AT_ONCE", 3)
    rows = readings(70)
    drive = check_logic(sw.Rolling("r", folds, over, key="key"), rows, times=times_of(rows), lag=3, rounds=2)
    assert drive.out["out"] == by_python(rows, over, folds)
    assert drive.times["out"] == sorted(times_of(rows))


@pytest.mark.parametrize("over", [7, "10s"])
def test_its_state_moves_to_other_numbers_of_shards(over):
    rows, node = readings(90), sw.Rolling("r", ALL, over, key="key", expire_after="1h")
    drives, sent = [Drive(node)], []
    for start, shards in ((0, 2), (30, 3), (60, 1)):
        for shard, drive in enumerate(drives):
            own = [row for row in rows[start : start + 30] if (row["key"] or 0) % len(drives) == shard]
            sent += drive.batch(own, times_of(own)).advance(rows[start + 29]["at"] - 3).out["out"]
        drives = moved(node, drives, shards)
    sent += drives[0].finish().out["out"]
    assert sorted(sent, key=lambda row: (row["at"], row["id"])) == by_python(rows, over, ALL)


def test_rows_without_event_time_leave_at_once_and_objects_become_rows():
    @dataclass
    class Reading:
        x: int

    drive = Drive(sw.Rolling("r", {"x": sw.previous("x"), "top": sw.max_by("x")}, 2)).batch([Reading(2), Reading(1)])
    assert drive.out["out"] == [{"x": None, "top_x": 2}, {"x": 2, "top_x": 2}]


def test_a_value_that_has_left_the_window_leaves_no_trace():
    assert ys(rolled(sw.mean("x"), [1e30, math.inf, 0.5, 0.25, math.nan], 2)) == [1e30, math.inf, math.inf, 0.375, 0.25]


def test_the_bound_of_a_duration_is_exact_for_decimal_times():
    times = [1_700_000_000 + n / 10 for n in range(50)]
    assert ys(rolled(sw.count(), times, timedelta(seconds=0.3), times)) == [1, 2, 3] + [4] * 47


def test_decimals_and_durations_can_be_aggregated():
    assert ys(rolled(sw.sum("x"), [Decimal("0.1")] * 3, 2)) == [Decimal("0.1"), Decimal("0.2"), Decimal("0.2")]
    assert ys(rolled(sw.mean("x"), [None, timedelta(1), timedelta(3), None], 2)) == [None, *map(timedelta, (1, 2, 3))]


def test_quantiles_are_exact_in_a_large_window():
    xs = Random(1).sample(range(10**6), 1500)
    assert ys(rolled(sw.quantiles("x", 0.5), [None, *xs], 1000))[::1500] == [None, statistics.median(xs[500:])]


@pytest.mark.parametrize("over", [2, 500])
def test_a_row_takes_at_most_three_merges_in_a_window_of_any_size(over):
    merges = []
    fold = sw.fold(0, lambda n, _: n + 1, merge=lambda one, other: merges.append(1) or one + other)
    assert ys(rolled(fold, range(2000), over))[-1] == over
    assert 2000 <= len(merges) <= 3 * 2000


@pytest.mark.parametrize("fold", [sw.sum("x"), sw.max("x"), sw.fold(0, lambda total, row: total + row["x"])])
def test_a_refused_row_is_in_no_window(fold):
    drive = rolled(fold, [0, 5, "text", 0, 0], 2)
    assert (ys(drive), [each.item for each in drive.failures]) == ([0, 5, 5, 0], [{"x": "text"}])


def test_a_row_whose_result_fails_still_counts():
    drive = rolled(sw.Fold(0, lambda n, _: n + 1, lambda n: 1 / (n - 1)), range(3), 3)
    assert (ys(drive), len(drive.failures), drive.node.holds) == ([1, 0.5], 1, 0)


def test_rows_without_a_time_a_key_or_room_leave_by_error():
    assert type(rolled(sw.count(), [1], "1s").failures[0].error) is NoEventTimeError
    assert [each.item for each in rolled(sw.count(), [1, []], 2, key="x").failures] == [{"x": []}]
    assert [type(each.error) for each in rolled(sw.count(), "abc", 2, [1, 2, 3], hold=2).failures] == [HoldFullError]


def test_an_idle_key_expires():
    drive = Drive(sw.Rolling("r", {"y": sw.previous("x")}, expire_after=10))
    for x, pause in enumerate((6, 6, 11, 0)):
        drive.batch([{"x": x}]).sleep(pause)
    assert (ys(drive), drive.node.expired_keys) == ([None, 0, 1, None], 1)


def test_a_key_does_not_expire_while_its_row_waits():
    drive = Drive(sw.Rolling("r", {"y": sw.previous("x")}, expire_after=10))
    drive.batch([{"x": 1}, {"x": 2}], [1, 2]).advance(2).sleep(35).advance(3).sleep(11)
    assert (ys(drive), drive.node.expired_keys) == ([None, 1], 1)


@pytest.mark.parametrize(("fold", "kept"), [(sw.count(), 10), (sw.previous("x"), 1500)])
def test_keys_that_no_row_can_reach_are_forgotten(fold, kept):
    drive = Drive(sw.Rolling("r", {"y": fold}, "10s", key="x"))
    drive.batch([{"x": x} for x in range(1500)], [*range(1500)]).advance(1500)
    assert len(drive.node.snapshot()["frames"]) == kept


@pytest.mark.parametrize(
    ("make", "said"),
    [
        *[(lambda over=over: sw.Rolling("r", SUM, over), "whole number of rows") for over in (None, 0, 60.0, True)],
        (lambda: sw.Rolling("r", SUM, "0s"), "more than 0 seconds"),
        (lambda: sw.Rolling("r", sw.sum("x"), 2), "a name for each new column"),
        (lambda: sw.Rolling("r", {"n": sw.count}, 2), "call it"),
        (lambda: sw.previous("x", -1), "counts rows back"),
        (lambda: sw.Reduce("r", sw.previous("x")), "only in sw.Rolling"),
        (lambda: sw.Window("w", sw.previous("x"), sw.Tumbling("1s")), "only in sw.Rolling"),
        (lambda: sw.Window("w", {"y": sw.previous("x")}, sw.Tumbling("1s")), "only in sw.Rolling"),
    ],
)
def test_a_wrong_argument_is_refused_with_its_remedy(make, said):
    with pytest.raises(GraphError, match=said):
        make()
