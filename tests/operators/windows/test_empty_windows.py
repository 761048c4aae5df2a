"""`Window(empty_for=)` sends the empty panes of keys that have gone quiet."""

import math
from random import Random

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.operators.windows.calendar import Calendar
from streamweave_lab.testing import Drive, check_logic
from tests.jupyter.charts.page import Page

TEN = sw.Tumbling("10s")


def readings(seed):
    draw, time, rows = Random(seed), 0, []
    for _ in range(60):
        time += draw.choice([0, 1, 3, 8, 70])
        rows.append({"at": time + draw.randrange(12), "key": draw.choice("abc"), "temp": draw.randrange(30)})
    return rows


def expected(rows, length, step, empty_for):
    """Return key, end and count by plain Python, for windows that begin at the multiples of `step`."""
    found, newest = [], max(row["at"] for row in rows)
    for key in "abc":
        times, last = [row["at"] for row in rows if row["key"] == key], -math.inf
        counts = {start + length: sum(start <= t < start + length for t in times) for start in range(-100, 3000, step)}
        until = max(newest, *(end for end, n in counts.items() if n))
        for end, n in counts.items():
            last = end if n else last
            if n or (end - step < last + empty_for and end <= until):
                found.append((key, end, n))
    return found


def graph(window, rows, **options):
    return sw.Graph("g", sw.Replay("rows", rows, time="at", **options) >> window >> sw.Collect("out"))


def counts(run):
    """Return the results of each key in the order in which they were sent."""
    return sorted(((row["key"], row["end"].timestamp(), row["n"]) for row in run["out"].items), key=lambda r: r[0])


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("how", ["rows", "columns", "shards", "final", "no watermarks"])
@pytest.mark.parametrize(("size", "length", "step"), [(TEN, 10, 10), (sw.Sliding("25s", every="10s"), 25, 10)])
@pytest.mark.parametrize("empty_for", [1, 30, 45])
def test_a_key_gets_empty_panes_up_to_the_bound_and_the_end_of_the_input(how, size, length, step, empty_for):
    rows, options = readings(empty_for), {"allowed_lateness": 12, "final": True} if how == "final" else {}
    window = sw.Window("w", {"n": sw.count()}, size, key="key", empty_for=empty_for, **options)
    lag = {"final": 0, "no watermarks": math.inf}.get(how, 12)

    drawn = graph(window, pd.DataFrame(rows) if how == "columns" else rows, lag=lag)
    run = drawn.run_to_end(shards=3) if how == "shards" else drawn.run_to_end()

    assert counts(run) == expected(rows, length, step, empty_for)


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("options", [{"allowed_lateness": 25}, {}, {"allowed_lateness": 25, "final": True}])
@pytest.mark.parametrize("size", [TEN, sw.Sliding("20s", every="10s")])
def test_neither_batches_nor_checkpoints_change_the_empty_panes(size, options):
    rows = readings(2)[:25]
    window = sw.Window("w", sw.count(), size, key="key", empty_for=20, **options)

    drive = check_logic(window, rows, [float(row["at"]) for row in rows], rounds=4)

    assert 0 in [result.value for result in drive.out["out"]]


def test_a_resumed_run_sends_the_empty_panes_of_keys_from_before(tmp_path):
    rows, window = readings(3), sw.Window("w", {"n": sw.count()}, TEN, key="key", empty_for=45)
    graph(window, rows[:30], lag=12).run_to_end(store=tmp_path, at_end="suspend")

    assert counts(graph(window, rows, lag=12).run_to_end(store=tmp_path, resume=True)) == expected(rows, 10, 10, 45)


def test_months_without_sales_are_those_of_pandas():
    days = pd.to_datetime(["2024-01-31 23:30", "2024-02-02 00:00", "2024-06-01 00:10"]).tz_localize("Europe/Berlin")
    sales = pd.DataFrame({"at": days, "price": [1.0, 2.0, 4.0]})
    how = {"sum": sw.sum("price"), "mean": sw.mean("price"), "count": sw.count(), "max": sw.max("price")}
    months = sw.Window("months", how, Calendar("month", zone="Europe/Berlin"), empty_for="365d")

    found = graph(months, sales).run_to_end()["out"].to_pandas().set_index("start")

    wanted = sales.resample("MS", on="at")["price"].agg(list(how))
    assert list(found.index) == list(wanted.index)
    pd.testing.assert_frame_equal(found[list(how)].reset_index(drop=True), wanted.reset_index(drop=True))


def test_a_jump_in_event_time_costs_only_the_panes_within_the_bound():
    drive = Drive(sw.Window("w", lambda pane: pane.items, sw.Tumbling("1ms"), empty_for="2ms"))

    drive.batch(["a", "b"], [0.0, 1e9]).advance(2e9)

    assert drive.out["out"] == [["a"], [], [], ["b"], [], []]
    assert drive.node.snapshot()["quiet"][1] == {}


def test_a_late_item_corrects_an_empty_pane_and_no_empty_pane_replaces_one_with_items():
    drive = Drive(sw.Window("w", sw.count(), TEN, empty_for=10, allowed_lateness=100))

    drive.batch([1, 2], [1.0, 21.0]).advance(60).batch([3], [11.0]).advance(200)

    assert [(result.start, result.value) for result in drive.out["out"]] == [(0, 1), (10, 0), (20, 1), (30, 0), (10, 1)]


def test_the_line_of_a_mean_breaks_at_an_empty_pane():
    rows = [{"at": at, "temp": 20} for at in (1, 11, 41)]
    run = graph(sw.Window("w", {"mean": sw.mean("temp")}, TEN, empty_for="1h"), rows).run_to_end()

    line = Page(run["out"].plot()).look().series()["mean"]

    assert [y == 20 for _, y in line] == [True, True, False, False, True]


@pytest.mark.parametrize("empty_for", [0, -1, math.inf, "soon"])
def test_a_bound_that_is_none_is_refused(empty_for):
    with pytest.raises(GraphError, match="empty_for must be"):
        sw.Window("w", sw.count(), TEN, empty_for=empty_for)


@pytest.mark.parametrize("where", [{}, {"shards": 2}], ids=str)
@pytest.mark.parametrize("slow", ["early", "later"])
def test_the_newest_of_several_sources_ends_the_empty_panes_whichever_ends_last(slow, where):
    window = sw.Window("w", {"n": sw.count()}, TEN, key="key", empty_for="1h")
    rows = {"early": [{"at": 1, "key": "a"}] * 2, "later": [{"at": 35, "key": "b"}] * 2}
    paths = [sw.Replay(name, rows[name], time="at", every=9 if name == slow else 1) >> window for name in rows]

    run = sw.Graph("g", *paths, window >> sw.Collect("out")).run_to_end(**where)

    assert counts(run) == [("a", 10, 2), ("a", 20, 0), ("a", 30, 0), ("b", 40, 2)]
