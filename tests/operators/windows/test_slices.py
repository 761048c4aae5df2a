"""Sliding windows that are merged from slices have the results of plain Python, at a cost that ignores the overlap."""

from __future__ import annotations

import statistics
from collections import defaultdict
from dataclasses import replace
from operator import add
from random import Random
from typing import Any

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.operators.contents.state_views import count_rows, rows_of
from streamweave_lab.operators.windows.on_columns import few_rows, sliding
from streamweave_lab.state.codec import codec
from streamweave_lab.testing import Drive
from tests.examples import examples

HOW = {
    "n": sw.count(),
    "total": sw.sum("x"),
    "mean": sw.mean("x"),
    "most": sw.max("x"),
    "spread": sw.std("x"),
    "kinds": sw.count_distinct("x"),
    "least": sw.min("x"),
}
SIZES = [(12, 2), (7, 3), (5, 5), (9, 1), (10, 4)]


def judged(values: list[float]) -> dict[str, Any]:
    spread = statistics.stdev(values) if len(values) > 1 else None
    total, kinds, least = sum(values), len(set(values)), min(values)
    return dict(zip(HOW, (len(values), total, total / len(values), max(values), spread, kinds, least), strict=True))


def drawn_rows(dice: Random, count: int) -> list[dict[str, Any]]:
    """Return rows with some disorder, and a gap that is longer than a window."""
    disorder, rate = dice.choice([1, 4, 20]), dice.choice([1, 12])
    times = [n // rate - 20 + 40 * (n > count / 2) - dice.randrange(disorder) for n in range(count)]
    return [{"at": at, "k": dice.choice("aaabbc"), "x": dice.randrange(30) / 10} for at in times]


def plain_windows(rows: list[dict[str, Any]], seconds: int, every: int, wait: int) -> tuple[Any, list[int]]:
    """Return the values of each window by key, and how many rows are partly late and late."""
    windows, late, newest = defaultdict(lambda: defaultdict(list)), [0, 0], -999
    for row in rows:
        starts = [start for start in range(row["at"] - seconds + 1, row["at"] + 1) if start % every == 0]
        still_open = [start for start in starts if start + seconds > newest - wait]
        for start in still_open:
            windows[start][row["k"]].append(row["x"])
        late[not still_open] += still_open != starts
        newest = max(newest, row["at"])
    return {(start, key): values for start in sorted(windows) for key, values in windows[start].items()}, late


def results_of(rows: Any, size: sw.Sliding, lag: int, allowed: int, **options: Any) -> tuple[list[Any], list[int]]:
    window = sw.Window("w", HOW, size, key="k", allowed_lateness=allowed)
    run = sw.Graph("g", sw.Replay("rows", rows, time="at", lag=lag) >> window >> sw.Collect("out")).run_to_end(
        **options
    )
    node = run.status().node("w")
    assert node.held == 0
    return list(run["out"].items), [node.partly_late, node.late]


@pytest.mark.one_case_in(2)
@pytest.mark.filterwarnings("ignore:.*late")
@pytest.mark.parametrize("seed", range(examples(5)))
def test_rows_columns_and_shards_have_the_same_bits_and_the_results_of_plain_python(
    seed: int, monkeypatch: Any
) -> None:
    monkeypatch.setattr(few_rows, "FEWEST_ROWS", 3)
    dice = Random(seed)
    (seconds, every), lag, allowed = SIZES[seed % len(SIZES)], dice.choice([0, 2, 30]), dice.choice([0, 0, 3])
    rows, size = drawn_rows(dice, 200), sw.Sliding(seconds=seconds, every=every)
    expected, late = plain_windows(rows, seconds, every, lag + allowed)
    results, counted = results_of(rows, size, lag, allowed)
    found = {(row["start"].timestamp(), row["k"]): {name: row[name] for name in HOW} for row in results}
    assert found == {pane: pytest.approx(judged(values), abs=1e-7) for pane, values in expected.items()}
    assert counted == late
    assert allowed or [*found] == [*expected]  # earlier windows first, and then the keys as they arrived
    assert results_of(pd.DataFrame(rows), size, lag, allowed) == (results, late)
    on_shards, counted = results_of(rows, size, lag, allowed, shards=2)
    assert (sorted(map(repr, on_shards)), counted) == (sorted(map(repr, results)), late)


def resumed(drive: Drive, node: Any) -> Drive:
    again = Drive(node)
    again.node.clock.move_to(drive.node.clock.now())
    again.node.restore(codec.decode(codec.encode(drive.node.snapshot())))
    again.frontier, again.promised, again.behind = drive.frontier, drive.promised, drive.behind
    assert again.node.holds == drive.node.holds
    return again


@pytest.mark.parametrize("seed", range(examples(5)))
def test_resuming_after_each_batch_changes_no_bit(seed: int) -> None:
    dice, (seconds, every) = Random(seed), SIZES[seed % len(SIZES)]
    how = HOW | {"half": sw.quantiles("x", 0.5)}
    node = sw.Window("w", how, sw.Sliding(seconds=seconds, every=every), key="k", allowed_lateness=3 * (seed % 2))
    rows, whole, drives = drawn_rows(dice, 60), Drive(node), [Drive(node)]
    for start in range(0, len(rows), 4):
        for drive in (whole, drives[-1]):
            drive.batch(rows[start : start + 4], [float(row["at"]) for row in rows[start : start + 4]])
            drive.advance(max(row["at"] for row in rows[: start + 4]))
        drives.append(resumed(drives[-1], node))
    drives[-1].finish()
    assert [result for drive in drives for result in drive.out["out"]] == whole.finish().out["out"]


def test_windows_that_were_saved_whole_continue_and_later_ones_are_sliced() -> None:
    size, times = sw.Sliding(seconds=9, every=2), [float(n) for n in range(40)]
    merging = sw.fold(0, add, merge=add)
    before = Drive(sw.Window("w", replace(merging, merge=None), size)).batch(times[:11], times[:11]).advance(8)
    after = resumed(before, sw.Window("w", merging, size)).batch(times[11:], times[11:]).advance(30)
    with pytest.raises(StateError, match="its saved windows are in slices"):
        resumed(after, sw.Window("w", replace(merging, merge=None), size))
    found = [(each.start, each.value) for each in before.out["out"] + after.finish().out["out"]]
    assert found == [(start, sum(t for t in times if start <= t < start + 9)) for start in range(-8, 40, 2)]
    assert after.node.holds == 0


@pytest.mark.parametrize("behind", [0, 2])
def test_an_item_takes_one_step_and_a_result_a_few_merges_whatever_the_overlap(behind: int) -> None:
    steps, merges = [], []
    how = sw.fold(0, lambda n, _: steps.append(1) or n + 1, merge=lambda a, b: merges.append(1) or a + b)
    drive = Drive(sw.Window("w", how, sw.Sliding(seconds=100, every=1)))
    for second in range(300):
        drive.batch([1, 1], [second, second - behind]).advance(second)
    assert len(steps) == 600
    assert len(drive.finish().out["out"]) * (3 + 3 * behind) > len(merges)


def test_early_results_have_the_windows_and_keys_that_have_changed() -> None:
    drive = Drive(sw.Window("w", sw.count(), sw.Sliding(seconds=4, every=2), key=str, early=1))
    drive.batch(["a", "b", "a"], [3.0, 1.0, 1.0]).sleep(1)
    found = [(each.start, each.key, each.value) for each in drive.out["out"]]
    assert found == [(-2, "b", 1), (-2, "a", 1), (0, "a", 2), (0, "b", 1), (2, "a", 1)]
    drive.batch(["b"], [2.0]).sleep(1)
    assert [(each.start, each.key, each.value) for each in drive.out["out"][5:]] == [(0, "b", 2), (2, "b", 1)]


def test_a_look_shows_the_windows_that_the_end_would_send() -> None:
    rows = drawn_rows(Random(1), 40)
    drive = Drive(sw.Window("w", sw.count_distinct("x"), sw.Sliding(seconds=7, every=3), key="k"))
    sent = len(drive.batch(rows, [float(row["at"]) for row in rows]).advance(-15).out["out"])
    seen = {}
    for backwards in (False, True):
        held = [(key, view.describe(stored)) for view, key, stored in rows_of(drive.node, backwards=backwards)]
        seen[backwards] = [(key, *each.window, each.value) for key, each in held]
    count = count_rows(drive.node)
    assert seen[False] == seen[True][::-1] == drive.finish().out["out"][sent:]
    assert count == len(seen[False]) > 0


def test_a_value_that_cannot_be_compared_with_an_earlier_slice_is_refused_alone() -> None:
    rows = [{"x": 1}, {"x": "n/a"}, {"x": 2}]
    drive = Drive(sw.Window("w", sw.max("x"), sw.Sliding(seconds=2, every=1))).batch(rows, [0.0, 1.0, 1.0]).finish()
    assert [failure.item for failure in drive.failures] == [{"x": "n/a"}]
    assert [each.value for each in drive.out["out"]] == [1, 2, 2]


def test_a_merge_that_raises_refuses_only_the_panes_that_need_it() -> None:
    how = sw.fold(0, add, merge=lambda one, other: one + other + 0 // (other or not one))
    drive = Drive(sw.Window("w", how, sw.Sliding(seconds=2, every=1))).batch([1, 0, 2], [0.0, 1.0, 2.0]).finish()
    assert [(each.item.start, type(each.error)) for each in drive.failures] == [(0, ZeroDivisionError)]
    assert ([each.value for each in drive.out["out"]], drive.node.holds) == ([1, 2, 2], 0)


def test_a_fold_that_does_not_begin_with_nothing_begins_once_in_each_window() -> None:
    how = sw.fold(100, add, merge=add)
    drive = Drive(sw.Window("w", how, sw.Sliding(seconds=2, every=1))).batch([1, 2], [0.0, 1.0]).finish()
    assert [each.value for each in drive.out["out"]] == [101, 103, 102]


def test_a_fold_that_collects_items_has_them_in_the_order_in_which_they_arrived() -> None:
    how = sw.fold([], lambda seen, item: [*seen, item], merge=add)
    drive = Drive(sw.Window("w", how, sw.Sliding(seconds=2, every=1))).batch(["a", "b"], [1.0, 0.0]).finish()
    assert [each.value for each in drive.out["out"]] == [["b"], ["a", "b"], ["a"]]


@pytest.mark.filterwarnings("ignore:.*late")
def test_empty_panes_are_the_same_if_windows_are_sent_within_a_batch() -> None:
    rows = [{"at": at, "k": k} for at, k in [(0, "a"), (1, "b"), (9, "b"), (7, "a"), (15, "b"), (12, "b"), (30, "a")]]
    window = sw.Window("w", sw.count(), sw.Sliding(seconds=4, every=2), key="k", empty_for=4)
    one_by_one = Drive(window)
    for row in rows:
        one_by_one.batch([row], [row["at"]]).advance(max(one_by_one.frontier, row["at"]))
    run = sw.Graph("g", sw.Replay("rows", pd.DataFrame(rows), time="at") >> window >> sw.Collect("out")).run_to_end()
    assert list(run["out"].items) == one_by_one.finish().out["out"]
    assert ("a", 2, 6, 0) in run["out"].items


@pytest.mark.filterwarnings("ignore:.*late")
def test_a_fold_that_does_not_merge_takes_a_large_batch_of_columns_in_parts(monkeypatch: Any) -> None:
    monkeypatch.setattr(sliding, "_MOST_COPIES", 300)
    monkeypatch.setattr(few_rows, "FEWEST_COPIES", 200)
    rows = [{"at": n // 150 - (n % 170 == 0), "k": n % 2, "x": n} for n in range(600)]
    window = sw.Window("w", sw.max_by("x", pick="x"), sw.Sliding(seconds=5, every=1), key="k")
    run = sw.Graph("g", sw.Replay("rows", pd.DataFrame(rows), time="at") >> window >> sw.Collect("out")).run_to_end()
    expected, late = plain_windows(rows, 5, 1, 0)
    assert {(each.start, each.key): each.value for each in run["out"].items} == {
        pane: max(values) for pane, values in expected.items()
    }
    assert (run.status().node("w").on_columns, run.status().node("w").partly_late) == (True, late[0])
