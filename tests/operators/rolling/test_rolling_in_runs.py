"""Rolling in whole runs: late rows, resumes, failures, settings, traces and views of its state."""

import asyncio
from datetime import date, timedelta

import pytest

import streamweave_lab as sw
from streamweave_lab.engine import registry
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.testing.loop import run_virtual
from tests.engine.resuming.replacing.test_after_failure import one_after_the_other
from tests.operators.rolling.test_rolling import ALL, SUM, by_python, readings

ROWS = readings(120)


@pytest.fixture(autouse=True)
def no_earlier_runs(monkeypatch):
    monkeypatch.setattr(registry, "_RUNS", {})


def graph_of(folds, over, rows=ROWS, *, timed=True, **options):
    source = sw.Replay("rows", rows, **({"time": "at", "lag": 3} if timed else {}), **options)
    return sw.Graph("g", source >> sw.Rolling("r", folds, over, key="key") >> sw.Collect("out"))


@pytest.mark.parametrize("shards", [None, 2])
@pytest.mark.parametrize("hold", [1_000_000, 120])
def test_a_late_row_leaves_by_late_and_is_in_no_window(shards, hold):
    node = sw.Rolling("r", ALL, "10s", key="key", hold=hold)
    paths = sw.Replay("rows", ROWS, time="at", lag=1) >> node >> sw.Collect("out"), node.late >> sw.Collect("late")
    run = sw.Graph("g", *paths).run_to_end(shards=shards)
    late = [row for row in ROWS if any(each["at"] - 1 > row["at"] for each in ROWS[: row["id"]])]
    assert sorted(run["late"].items, key=lambda row: row["id"]) == late != []
    expected = by_python([row for row in ROWS if row not in late], "10s", ALL)
    assert sorted(run["out"].items, key=lambda row: (row["at"], row["id"])) == expected


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize(("over", "timed"), [(4, False), (4, True), ("10s", True)])
@pytest.mark.parametrize("place", ["step", "merge", "result"])
def test_a_failed_run_continues_with_the_row_that_failed(over, timed, place, tmp_path):
    def graph(bad):
        def checked(at, number):
            if at == place and number == bad:
                raise ValueError("bad")
            return number

        fold = sw.Fold(
            0,
            lambda _, row: checked("step", row["id"]),
            lambda newest: checked("result", newest),
            lambda one, other: max(one, checked("merge", other)),
        )
        return graph_of(ALL | {"own": fold}, over, timed=timed)

    expected = graph(None).run_to_end()["out"].items
    failing = [graph(expected[index]["own"]) for index in (30, 80, -1)]
    *_, last = one_after_the_other(*failing, graph(None), store=tmp_path / "state.db" if timed else None)
    assert (last["out"].items, last.status().losses) == (expected, ())


def test_a_filter_that_is_drawn_after_a_failure_gets_the_bad_row(tmp_path):
    rows, store = [*ROWS[:50], {**ROWS[50], "id": -1, "x": "text"}, *ROWS[50:]], tmp_path / "state.db"
    graph = graph_of(SUM, 3, rows)
    with pytest.raises(RunFailedError, match="needs numbers"):
        graph.run_to_end(store=store)
    cured = sw.Graph("g", graph["rows"] >> sw.Filter("valid", sw.col("id") >= 0) >> graph["r"] >> graph["out"])
    assert cured.run_to_end(store=store, resume=True)["out"].items == by_python(ROWS, 3, SUM)


def test_large_state_resumes_from_checkpoints_of_its_changes(tmp_path):
    rows = [{"at": n, "key": n if n < 5000 else n % 7, "x": n / 7} for n in range(5300)]
    folds = {"mean": sw.mean("x"), "kinds": sw.count_distinct("x")}
    graph = graph_of(folds, 30, rows, speed=1000)

    async def main():
        run = graph.start(store=tmp_path / "state.db")
        for seconds in (5.05, 0.05, 0.05):
            await asyncio.sleep(seconds)
            await run.checkpoint()
        assert run["r"]._key_table.notes_changes
        await run.stop()

    run_virtual(main())
    resumed = graph.run_to_end(store=tmp_path / "state.db", resume=True)
    assert resumed["out"].items == graph_of(folds, 30, rows).run_to_end()["out"].items


def test_a_cell_that_runs_again_continues_with_the_rows_so_far():
    async def main():
        for _ in range(4):
            run = graph_of(ALL, "10s", speed=10).start(resume=True)
            await asyncio.sleep(2)
        await run.done()
        return run

    assert run_virtual(main())["out"].items == by_python(ROWS, "10s", ALL)


@pytest.mark.parametrize(
    ("fold", "over", "said"),
    [(sw.previous("x"), "3s", "over=3, which is now 3s"), (sw.previous("x", 2), 3, "n="), (sw.sum("x"), 3, "sw.sum")],
)
def test_state_that_was_made_with_other_arguments_is_refused(fold, over, said, tmp_path):
    graph_of({"y": sw.previous("x")}, 3).run_to_end(store=tmp_path / "state.db", at_end="suspend")
    with pytest.raises(StateError, match=said):
        graph_of({"y": fold}, over).run_to_end(store=tmp_path / "state.db", resume=True, allow_changed=True)


def test_a_setting_holds_for_the_rows_that_arrive_after_its_change():
    async def main():
        worth = sw.col("x") * sw.setting("rate", 1)
        rows = [{"at": n, "key": 1, "x": 1} for n in range(4)]
        run = graph_of({"sum": sw.sum(worth), "before": sw.previous(worth)}, 2, rows, speed=1).start()
        await asyncio.sleep(1.5)
        await run.configure(rate=10)
        await run.done()
        return [(row["sum"], row["before"]) for row in run["out"].items]

    assert run_virtual(main()) == [(1, None), (2, 1), (11, 1), (20, 10)]


def test_the_cells_of_a_csv_file_become_numbers(tmp_path):
    (path := tmp_path / "x.csv").write_text("k,x\na,9\na,\na,10\n")
    node = sw.Rolling("r", {"max": sw.max("x"), "before": sw.previous("x")}, 3)
    rows = sw.Graph("g", sw.connectors.CSV("rows", path) >> node >> sw.Collect("out")).run_to_end()["out"].items
    assert [(row["max"], row["before"]) for row in rows] == [(9, None), (9, 9), (10, None)]


@pytest.mark.parametrize("over", [2, "10s"])
def test_a_trace_knows_the_rows_of_which_each_row_is_made(over):
    rows = ROWS[:60]
    trace = graph_of({"n": sw.count(), "third": ALL["third"]}, over, rows).trace()
    for row in by_python(rows, over, ["ids", "third"]):
        assert {each["id"] for each in trace.why({"id": row["id"]}).items} == {*row["ids"], row["third"]} - {None}
    assert "reached the sink" in trace.follow({"id": 3}).text


def test_the_state_of_a_key_shows_its_aggregates():
    async def main():
        rows = [{"at": n, "key": "a", "x": n} for n in range(20)]
        run = graph_of({"mean": sw.mean("x"), "before": sw.previous("x")}, 2, rows, speed=1).start()
        await asyncio.sleep(9.5)
        shown = str(await run.state_of("r", key="a"))
        await run.done()
        return shown

    assert "'mean': 4.5, 'before': 4" in run_virtual(main())


def test_shards_that_read_files_without_event_times_side_by_side_warn_of_the_order(tmp_path):
    for day in range(6):
        (tmp_path / f"{day}.csv").write_text(f"x\n{day}\n")
    graph = sw.Graph("g", sw.connectors.CSV("rows", tmp_path) >> sw.Rolling("r", SUM, 2) >> sw.Collect("out"))
    with pytest.warns(RuntimeWarning, match="give rows a time="):
        graph.run_to_end(shards=2)


@pytest.mark.parametrize(("days", "zone", "warns"), [(365, None, 1), (60, None, 0), (365, "UTC", 0)])
def test_days_without_a_zone_warn_once_if_the_clocks_of_the_rows_change(days, zone, warns, recwarn):
    rows = [{"day": date(2024, 1, 1) + timedelta(n)} for n in range(days)]
    week = sw.Rolling("week", {"n": sw.count()}, "7d", closed="right", zone=zone)
    run = sw.Graph(
        "shop", sw.Replay("rows", rows, time="day", zone="Europe/Berlin") >> week >> sw.Count("out")
    ).run_to_end()
    assert sum('pass zone="Europe/Berlin"' in each.message for each in run.events) == warns
