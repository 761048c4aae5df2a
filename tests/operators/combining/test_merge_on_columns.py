"""Merge sorts columns as it sorts rows."""

from random import Random

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.operators.combining import waiting_columns


def events(seed, count=900, disorder=40):
    dice = Random(seed)
    return [
        {"at": n // 3 + dice.randrange(disorder), "id": n, "shop": dice.choice((f"s{seed}", "t", None)), "x": seed}
        for n in range(count)
    ]


def merged(*inputs, lag=40, after=None, assigns=True, **options):
    merge = sw.Merge("merge", **options)
    sources = [sw.Replay(f"rows{n}", items, time="at", lag=lag) for n, items in enumerate(inputs)]
    if assigns:  # each batch then has a block of its own
        sources = [source >> sw.Assign(f"{source.name}_y", y=sw.col("id") / 2) for source in sources]
    paths = [source >> merge for source in sources]
    out = (merge >> after if after else merge) >> sw.Collect("out")
    return sw.Graph("g", *paths, out, merge.late >> sw.Collect("late"), merge.error >> sw.Collect("error"))


def written(run):
    return {port: list(map(repr, run[port].items)) for port in ("out", "late", "error")}


@pytest.mark.parametrize(
    ("form", "deterministic"), [(pa.Table.from_pylist, True), (pa.Table.from_pylist, False), (list, True)]
)
@pytest.mark.parametrize("lag", [40, 36, 5])
def test_a_table_leaves_in_order_without_its_late_rows(lag, form, deterministic):
    rows, newest, late = events(0), 0, []
    for row in rows:
        newest = max(newest, row["at"])
        late += [row["id"]] * (row["at"] < newest - lag)
    run = merged(form(rows), lag=lag).run_to_end(deterministic=deterministic)
    assert [row["id"] for row in run["late"].items] == late
    expected = sorted((row for row in rows if row["id"] not in late), key=lambda row: row["at"])
    assert run["out"].items == [row | {"y": row["id"] / 2} for row in expected]
    assert form is list or run.status().node("merge").columns_note == "It works on columns."


@pytest.mark.parametrize(("lag", "assigns"), [(36, False), (36, True), (1000, True)])
@pytest.mark.parametrize(
    "changed",
    [dict, lambda row: row | {"x": 0.5}, lambda row: row | {"more": 1}, lambda row: row | {"at": row["at"] + 0.5}],
    ids=["alike", "types", "fields", "times"],
)
def test_several_tables_give_the_rows_ties_and_late_items_of_lists(changed, lag, assigns):
    inputs = events(0), list(map(changed, events(1))), events(2)
    run = merged(*map(pa.Table.from_pylist, inputs), lag=lag, assigns=assigns).run_to_end()
    assert written(run) == written(merged(*inputs, lag=lag, assigns=assigns).run_to_end())


@pytest.mark.parametrize("hold", [300, 1_000_000])
def test_a_table_and_a_list_share_the_order_and_the_hold(hold):
    run = merged(pa.Table.from_pylist(events(0)), events(1), hold=hold, every=30).run_to_end()
    assert written(run) == written(merged(events(0), events(1), hold=hold, every=30).run_to_end())


def test_rows_that_are_scattered_over_many_batches_are_still_sorted(monkeypatch):
    monkeypatch.setattr(waiting_columns, "_MOST_PARTS", 2)
    monkeypatch.setattr(waiting_columns, "_FEWEST_IN_A_PART", 1000)
    inputs = events(0, disorder=900), events(1, disorder=900)
    run = merged(*map(pa.Table.from_pylist, inputs), lag=900).run_to_end()
    assert written(run) == written(merged(*inputs, lag=900).run_to_end())


def test_a_window_takes_the_merged_columns():
    window = sw.Window("w", {"last": sw.last("id"), "x": sw.sum("x")}, sw.Tumbling("7s"), key="shop")
    run = merged(*map(pa.Table.from_pylist, (events(0), events(1))), after=window).run_to_end()
    assert run.status().node("w").columns_note == "It works on columns."
    assert written(run) == written(merged(events(0), events(1), after=window).run_to_end())


def test_columns_that_wait_are_in_a_checkpoint(tmp_path):
    graph = merged(pa.Table.from_pylist(events(0)))
    assert len(graph.run_to_end(store=tmp_path / "state.db", at_end="suspend")["out"].items) < 900
    assert written(graph.run_to_end(store=tmp_path / "state.db", resume=True)) == written(graph.run_to_end())


def test_rows_without_event_time_leave_by_error():
    merge = sw.Merge("merge")
    path = sw.Replay("rows", pa.Table.from_pylist(events(0, 60))) >> merge >> sw.Count("out")
    timed = sw.Replay("timed", events(1, 5), time="at", lag=40) >> merge
    assert sw.Graph("g", path, timed, merge.error >> sw.Count("error")).run_to_end()["error"].count == 60


def test_a_table_does_not_fill_the_hold_by_running_ahead_of_a_list():
    rows = [{"at": n / 1000} for n in range(60_000)]
    run = merged(pa.Table.from_pylist(rows), rows[::4], lag=0, assigns=False, hold=30_000).run_to_end(
        deterministic=False
    )
    assert (len(run["out"].items), run["error"].items) == (75_000, [])


def test_the_first_few_rows_of_a_started_run_do_not_turn_the_others_into_rows():
    merge = sw.Merge("merge")
    rows = sw.Replay("rows", pa.table({"at": range(20_000, 0, -1)}), time="at", lag=20_000)
    run = sw.Graph("g", rows >> merge >> sw.Count("out")).run_to_end(deterministic=False)
    assert (run["out"].count, run["out"]._rows_instead) == (20_000, 0)
