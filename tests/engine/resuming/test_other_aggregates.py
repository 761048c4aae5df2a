"""A Window or Reduce resumes with an added or removed aggregate. DuckDB says what each aggregate must have."""

from __future__ import annotations

import asyncio
import re
from datetime import datetime
from math import inf
from random import Random
from typing import Any

import duckdb
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.engine import registry
from streamweave_lab.engine.core.snapshots.marks.aggregates import edits_of_all, with_todays_aggregates
from streamweave_lab.engine.resuming.stored_state import decoded_snapshot
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.testing.loop import run_virtual
from tests.cluster.forked import forked_workers
from tests.engine.resuming import saved
from tests.promises.write_sliding import Seconds
from tests.waiting import until

store = saved.store
START = 1_709_596_800  # 2024-03-05 00:00 UTC


def rows_of(count: int, *, keys: int = 4, disorder: int = 0, step: int = 1, seed: int = 1) -> list[dict[str, Any]]:
    """Return rows in which `i` counts the arrivals, and `x` is sometimes missing."""
    dice = Random(seed)
    return [
        {
            "i": i,
            "at": START + (i + disorder - dice.randint(0, disorder)) * step,
            "k": dice.randrange(keys),
            "x": dice.choice([None, *range(9)]),
            "y": dice.randrange(-20, 20),
        }
        for i in range(count)
    ]


def y_of(row: dict[str, Any]) -> int:
    return row["y"]


def appended(seen: list[int], row: dict[str, Any]) -> list[int]:
    seen.append(row["i"])
    return seen


def tallied(seen: tuple[int, int], row: dict[str, Any]) -> tuple[int, int]:
    return seen[0] + 1, seen[1] + row["y"]


# By name: the aggregate, and the same in SQL, in which # stands for the choice of the rows that it has seen.
AGGREGATES: dict[str, tuple[Any, str]] = {
    "n": (sw.count(), "count(*) #"),
    "total": (sw.sum("x"), "coalesce(sum(x) #, 0)"),
    "mean": (sw.mean("x"), "avg(x) #"),
    "low": (sw.min("x"), "min(x) #"),
    "high": (sw.max("x"), "max(x) #"),
    "spread": (sw.std("x"), "stddev_samp(x) #"),
    "kinds": (sw.count_distinct("x"), "count(DISTINCT x) #"),
    "opening": (sw.first("x"), "arg_min(x, i) #"),
    "closing": (sw.last("x"), "arg_max(x, i) #"),
    "newest": (sw.last("y", by="i"), "arg_max(y, i) #"),
    "f_total": (sw.sum(y_of), "coalesce(sum(y) #, 0)"),
    "f_mean": (sw.mean(y_of), "avg(y) #"),
    "f_low": (sw.min(y_of), "min(y) #"),
    "f_high": (sw.max(y_of), "max(y) #"),
    "f_opening": (sw.first(y_of), "arg_min(y, i) #"),
    "own_list": (sw.fold([], appended), "coalesce(list(i ORDER BY i) #, [])"),
    "own_mean": (sw.Fold((0, 0), tallied, lambda seen: seen[1] / seen[0]), "avg(y) #"),
}

# By name: the size, the seconds between rows, and SQL for the rows with the `pane` of each, as its start.
SESSIONS = """
    SELECT *, max(CASE WHEN "at" - before < 5 THEN NULL ELSE "at" END) OVER (PARTITION BY k ORDER BY "at") AS pane
    FROM (SELECT *, lag("at") OVER (PARTITION BY k ORDER BY "at", i) AS before FROM rows)"""
SIZES: dict[str, tuple[Any, int, str]] = {
    "tumbling": (sw.Tumbling("20s"), 1, 'SELECT *, "at" // 20 * 20 AS pane FROM rows'),
    "sliding": (
        sw.Sliding("20s", every="5s"),
        1,
        'SELECT rows.*, "at" // 5 * 5 - back AS pane FROM rows, range(0, 20, 5) AS each(back)',
    ),
    "sessions": (sw.Session("5s"), 1, SESSIONS),
    "calendar": (sw.Calendar("day"), 4000, 'SELECT *, "at" // 86400 * 86400 AS pane FROM rows'),
    "counts": (
        sw.Counting(7),
        1,
        """SELECT *, min("at") OVER (PARTITION BY k, number) AS pane
        FROM (SELECT *, (row_number() OVER (PARTITION BY k ORDER BY i) - 1) // 7 AS number FROM rows)""",
    ),
}


def how(*names: str) -> dict[str, Any]:
    return {name: AGGREGATES[name][0] for name in names}


def node_of(kind: str, aggregates: Any, **options: Any) -> Any:
    if kind == "reduce":
        return sw.Reduce("stats", aggregates, key="k", **options)
    return sw.Window("stats", aggregates, SIZES[kind][0], key="k", **options)


def graph_of(node: Any, rows: Any, **options: Any) -> sw.Graph:
    return sw.Graph("g", sw.Replay("rows", rows, time="at", **options) >> node >> sw.Collect("out"))


def judged(kind: str, rows: list[dict[str, Any]], since: dict[str, int]) -> dict[Any, Any]:
    """Return the last result of each pane, if each aggregate has seen the rows from the number in `since`."""
    panes = "SELECT *, 0 AS pane FROM rows" if kind == "reduce" else SIZES[kind][2]
    columns = [AGGREGATES[name][1].replace("#", f"FILTER (i >= {first})") for name, first in since.items()]
    with duckdb.connect(config={"threads": 1}) as db:
        db.register("rows", pd.DataFrame(rows).astype({"x": "Int64"}))
        found = db.execute(f"SELECT k, pane, {', '.join(columns)} FROM ({panes}) GROUP BY k, pane").fetchall()
    return {(k, pane): dict(zip(since, values, strict=True)) for k, pane, *values in found}


def check(results: Any, kind: str, rows: list[dict[str, Any]], since: dict[str, int], *, sent_before: int = 0) -> None:
    """Compare the last result of each pane that has got one after the resume. No pane may be missing."""
    by_pane = [((row["k"], row["start"].timestamp() if "start" in row else 0), row) for row in results]
    expected = judged(kind, rows, since)
    assert expected.keys() <= dict(by_pane).keys()
    found = {pane: row for pane, row in by_pane[sent_before:] if pane in expected}
    assert found
    for pane, row in found.items():
        values = {name: value for name, value in row.items() if name not in ("k", "start", "end")}
        wanted = {name: pytest.approx(value) for name, value in expected[pane].items()}
        assert ([*values], values) == ([*since], wanted), pane


def said(run: Any) -> list[str]:
    return [each.message for each in reversed(run.events) if each.event == "data.aggregates_changed"]


class Job:
    """Runs over more and more of the same rows, each time with other aggregates."""

    def __init__(self, store: Any, kind: str, rows: list[dict[str, Any]], *, table: bool = False, **options: Any):
        self.store, self.kind, self.rows, self.table, self.options = store, kind, rows, table, options
        self.since: dict[str, int] = {}
        self.position = self.sent = self.sent_before = 0

    def graph(self, aggregates: Any, count: int | None = None) -> sw.Graph:
        rows: Any = self.rows[:count]
        rows = pd.DataFrame(rows).astype({"x": "Int64"}) if self.table else rows
        lag = {"lag": self.options["lag"]} if "lag" in self.options else {}
        options = {name: value for name, value in self.options.items() if name != "lag"}
        return graph_of(node_of(self.kind, aggregates, **options), rows, **lag)

    def go(self, *names: str, count: int | None = None) -> Any:
        at_end = "close" if count is None else "suspend"
        run = self.graph(how(*names), count).run_to_end(store=self.store, resume=True, at_end=at_end, record=False)
        self.since = {name: self.since.get(name, self.position) for name in names}
        self.position, self.sent_before, self.sent = count or 0, self.sent, len(run["out"].items)
        if count is None:
            check(run["out"].items, self.kind, self.rows, self.since, sent_before=self.sent_before)
        return run


def job_of(store: Any, kind: str, *, disorder: int = 0, **options: Any) -> Job:
    step = SIZES[kind][1] if kind in SIZES else 1
    return Job(store, kind, rows_of(120, step=step, disorder=disorder), **options)


KINDS = [*SIZES, "reduce"]
EDITS = {
    "all are added": (["n"], [*AGGREGATES]),
    "all but one are removed": ([*AGGREGATES], ["high"]),
    "those that merge are exchanged": (["n", "kinds", "low"], ["mean", "low", "f_high", "n"]),
    "none stays": (["n"], ["total"]),
    "the order changes": (["total", "opening", "n"], ["n", "total", "opening"]),
    "those that cannot merge are exchanged": (["own_list", "total", "closing"], ["opening", "own_list", "total"]),
}


# --- The results ---


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("edit", EDITS)
def test_the_others_keep_their_state_and_an_added_aggregate_has_the_items_since(store, kind, edit):
    disorder = 0 if kind == "counts" else 6
    job = job_of(store, kind, disorder=disorder, lag=disorder * (4000 if kind == "calendar" else 1))
    job.go(*EDITS[edit][0], count=53)
    job.go(*EDITS[edit][1])


@pytest.mark.parametrize("kind", KINDS)
def test_columns_give_the_same_results(store, kind):
    rows = rows_of(3000, keys=3, step=4000 if kind == "calendar" else 1)
    job = Job(store, kind, rows, table=True)
    job.go("n", "high", count=1503)
    run = job.go("total", "high", "mean", "low", "spread")
    assert run.status().node("stats").on_columns


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("seed", [0, *(pytest.param(n, marks=pytest.mark.long) for n in range(1, 30))])
def test_random_edits_follow_each_other_while_windows_are_open(store, kind, seed):
    dice = Random(f"{kind} {seed}")
    disorder, step = (0 if kind == "counts" else 8), (4000 if kind == "calendar" else 1)
    job = Job(store, kind, rows_of(90, disorder=disorder, step=step, seed=seed), lag=disorder * step)
    names = dice.sample([*AGGREGATES], 6)
    for count in (*sorted(dice.sample(range(40, 60), 4)), None):
        job.go(*dice.sample(names, dice.randint(1, 4)), count=count)


@pytest.mark.parametrize("kind", KINDS)
def test_an_aggregate_that_is_removed_and_added_again_begins_anew(store, kind):
    job = job_of(store, kind)
    job.go("n", "total", count=50)
    job.go("n", count=52)
    assert "'total' is new" in said(job.go("n", "total"))[0]
    assert job.since == {"n": 0, "total": 52}


@pytest.mark.parametrize("kind", ["tumbling", "sliding"])
def test_late_items_update_the_windows_that_were_sent_before_the_resume(store, kind):
    job = job_of(store, kind, disorder=25, allowed_lateness=30, final=False)
    job.go("n", "high", count=63)
    job.go("total", "n", "own_list")


def test_empty_windows_have_the_new_columns(store):
    job = Job(store, "tumbling", rows_of(20, keys=2, step=15), empty_for=100)
    job.go("n", "high", count=10)
    later = job.go("n", "total", "low")["out"].items[job.sent_before :]
    assert {(row["total"], row["low"]) for row in later if not row["n"]} == {(0, None)}


@pytest.mark.parametrize("kind", ["reduce", "counts"])
@pytest.mark.parametrize("expire_by", ["clock", "event_time"])
def test_keys_that_may_expire_are_converted_too(store, kind, expire_by):
    job = job_of(store, kind, expire_after=10_000, expire_by=expire_by)
    job.go("n", "high", count=53)
    job.go("total", "n")


@pytest.mark.parametrize("kind", ["reduce", "tumbling"])
def test_large_state_that_is_saved_by_changed_keys_is_converted_and_saved_anew(store, kind):
    rows = [row | {"at": START, "k": row["i"] % 4000} for row in rows_of(8200)]
    job = Job(store, kind, rows)
    for names, count in ((("n", "high"), 4000), (("total", "n"), 4100), (("total", "n"), 4200)):
        job.go(*names, count=count)
        assert store.latest("g").nodes["stats"].encoding == "tables"
    job.go("total", "n")


def test_an_added_aggregate_without_items_has_the_columns_and_types_of_later_rows(store):
    rows = [{"at": START + at, "k": k, "x": 2} for at, k in ((1, "quiet"), (2, "busy"), (30, "busy"))]
    graph_of(node_of("tumbling", how("n")), rows[:1]).run_to_end(store=store, at_end="suspend")
    more = how("n", "total") | {"best": sw.max_by("x"), "q": sw.quantiles("x", 0.5)}
    quiet, busy, _ = graph_of(node_of("tumbling", more), rows).run_to_end(store=store, resume=True)["out"].items
    assert (quiet["n"], repr(quiet["total"]), quiet["best_x"], quiet["q"]) == (1, "0", None, None)
    assert [*quiet] == [*busy]


@pytest.mark.parametrize("is_added", [True, False])
def test_another_failure_of_a_users_result_is_not_hidden(store, is_added):
    rows = rows_of(10, keys=1)
    wrong = sw.Fold((0, 0), tallied, (lambda seen: {}[1 / seen[0]]) if is_added else (lambda seen: 1 / 0))
    before = how("n") if is_added else {"wrong": wrong}
    graph_of(node_of("tumbling", before), rows[:5]).run_to_end(store=store, at_end="suspend")
    with pytest.raises(RunFailedError, match="KeyError" if is_added else "ZeroDivisionError"):
        graph_of(node_of("tumbling", how("n") | {"wrong": wrong}), rows).run_to_end(store=store, resume=True)


def test_a_window_whose_result_has_failed_is_sent_without_the_aggregate_that_was_removed(store):
    rows = rows_of(50)
    wrong = sw.Fold((0, 0), tallied, lambda seen: 1 / 0)
    with pytest.raises(RunFailedError):
        graph_of(node_of("tumbling", {"wrong": wrong} | how("n")), rows).run_to_end(store=store)
    run = graph_of(node_of("tumbling", how("n")), rows).run_to_end(store=store, resume=True)
    check(run["out"].items, "tumbling", rows, {"n": 0})


# --- What the resume says ---


@pytest.mark.parametrize(
    ("kind", "words"),
    [
        ("tumbling", "it is complete in windows that start at 2024-03-05 00:01:00 UTC or later; in earlier ones it"),
        ("sliding", "it is complete in windows that start at 2024-03-05 00:00:55 UTC or later; in earlier ones it"),
        ("sessions", "it is complete in sessions that start at 2024-03-05 00:00:57 UTC or later; in earlier ones it"),
        ("calendar", "it is complete in windows that start at 2024-03-08 00:00:00 UTC or later; in earlier ones it"),
        ("counts", "it is complete from each key's next window on; in the open ones it"),
        ("reduce", "it is complete for new keys; for the others it"),
    ],
)
def test_the_rehearsal_and_the_resume_say_from_when_the_new_one_is_complete(store, kind, words):
    job = job_of(store, kind)
    job.go("n", "high", count=53)
    sentences = [
        (
            f"stats: the aggregate 'total' is new, and the others keep their state; {words} has only the items "
            f"since this resume"
        ),
        "stats: the aggregate 'high' was removed, and its state is dropped; the others keep theirs",
    ]
    report = sw.rehearse(job.graph(how("n", "total")), store=store, items=20)
    assert (report.ready, report.outcomes["stats"], [*report.problems]) == (True, "restored", sentences)
    run = job.go("n", "total")
    assert said(run) == sentences
    warnings = [each.event for each in run.events if each.level == "warning" and each.node == "stats"]
    assert warnings == ["data.aggregates_changed"] * 2
    if named := re.search(r"start at (.*) UTC", words):
        start = datetime.fromisoformat(f"{named[1]}Z").timestamp()
        whole, partial = (judged(kind, job.rows, {"n": first}) for first in (0, 53))
        assert max(pane for (k, pane), row in whole.items() if row != partial[k, pane]) < start


def test_later_resumes_remind_of_it_until_the_incomplete_windows_have_closed(store):
    job = job_of(store, "tumbling", lag=5)
    job.go("n", "high", count=45)
    job.go("n", "total", count=62)  # a complete window is open too
    (reminder,) = said(job.go("n", "total", count=70))
    assert (
        "'total' was added at an earlier resume; it is complete in windows that start at 2024-03-05 00:01" in reminder
    )
    assert said(job.go("n", "total")) == []


def test_a_reduce_reminds_of_it_without_a_warning_until_it_is_removed(store):
    job = job_of(store, "reduce")
    job.go("n", count=45)
    job.go("n", "total", count=50)
    run = job.go("n", "total", count=70)
    assert [each.level for each in run.events if each.event == "data.aggregates_changed"] == ["info"]
    assert ["was removed" in each for each in said(job.go("n", count=80))] == [True]
    assert said(job.go("n")) == []


def test_nothing_is_said_when_all_windows_had_closed(store):
    job = Job(store, "counts", rows_of(20, keys=1))
    job.go("n", count=5)
    assert said(job.go("n", "total", count=7))
    assert not said(job.go("n", "total", "low"))


def test_no_items_are_said_to_be_missing_if_only_quiet_keys_were_kept(store):
    rows = [{"at": START + at, "k": 0, "x": 2} for at in (1, 45)]
    graph_of(node_of("tumbling", how("n"), empty_for=100), rows[:1]).run_to_end(store=store)
    graph = graph_of(node_of("tumbling", how("n", "low"), empty_for=100), rows)
    # On workers, the state is converted before the shards read it, which must still report the edit.
    converted = decoded_snapshot(store.latest("g"), "stats", graph["stats"])
    assert with_todays_aggregates(graph["stats"], converted).marks == converted.marks
    assert "no window was open, so it is complete" in said(graph.run_to_end(store=store, resume=True))[0]


# --- What is still refused ---


@pytest.mark.parametrize("kind", ["tumbling", "sessions", "reduce"])
@pytest.mark.parametrize("others", [{}, how("low")])
@pytest.mark.parametrize(("changed", "now"), [(sw.mean("x"), "sw.mean(col('x'))"), (sw.sum("y"), "sw.sum(col('y'))")])
def test_a_changed_aggregate_of_the_same_name_is_refused_and_the_state_stays(store, kind, others, changed, now):
    job = job_of(store, kind)
    job.go("n", "total", count=53)
    graph = job.graph(how("n") | {"total": changed} | others)
    assert not sw.rehearse(graph, store=store).ready
    with pytest.raises(StateError) as refusal:
        graph.run_to_end(store=store, resume=True)
    assert str(refusal.value).count("its state was made with") == 1
    assert f"['total']=sw.sum(col('x')), which is now {now}" in str(refusal.value)
    assert "give the aggregate another name" in str(refusal.value)
    job.go("n", "total")


@pytest.mark.parametrize(
    ("node", "problem"),
    [
        (node_of("tumbling", how("n") | {"total": sw.mean("x")}), "which is now sw.mean"),
        (node_of("tumbling", sw.count()), "which is now sw.count"),
        (node_of("sliding", how("n", "low")), "its state was made with"),
    ],
)
def test_allow_changed_does_not_force_another_kind_a_single_aggregate_or_another_size(store, node, problem):
    job = job_of(store, "tumbling")
    job.go("n", "total", count=53)
    with pytest.raises(StateError, match=problem):
        graph_of(node, job.rows).run_to_end(store=store, resume=True, allow_changed=True)


def test_a_subclass_with_a_snapshot_of_its_own_is_refused(store):
    class Wrapped(sw.Reduce):
        def snapshot(self):
            return {"inner": super().snapshot()}

        def restore(self, state):
            super().restore(state["inner"])

    graph_of(Wrapped("stats", how("n")), rows_of(5)).run_to_end(store=store, at_end="suspend")
    with pytest.raises(StateError, match="its state was made with"):
        graph_of(Wrapped("stats", how("n", "low")), rows_of(9)).run_to_end(store=store, resume=True)


def test_a_conversion_that_fails_names_the_node_and_the_remedy(store):
    job = job_of(store, "tumbling")
    job.go("n", count=53)
    unsavable = sw.Fold((0, 0), tallied, save=lambda seen: 1 / 0)
    with pytest.raises(StateError, match=r"stats: .* \(ZeroDivisionError\); restore the old ones"):
        job.graph(how("n") | {"odd": unsavable}).run_to_end(store=store, resume=True)


# --- A cell that runs again ---


@pytest.mark.parametrize("has_store", [False, True])
@pytest.mark.parametrize("kind", ["tumbling", "sliding", "sessions", "reduce"])
def test_a_cell_with_other_aggregates_takes_over_from_the_run_that_is_going(store, monkeypatch, kind, has_store):
    monkeypatch.setattr(registry, "_RUNS", {})
    rows = rows_of(90)
    options = {} if kind == "reduce" else {"early": 3, "final": False}

    def start(aggregates: Any) -> Any:
        graph = graph_of(node_of(kind, aggregates, **options), rows, every=1)
        return graph.start(resume=True, store=store if has_store else None)

    async def main() -> None:
        old = start(how("n", "own_list", "high"))
        await asyncio.sleep(44.5)
        with pytest.raises(StateError, match="which is now"):
            await start({"n": sw.sum("x")} | how("low")).done()
        assert old.status().state == "running"
        new = start(how("total", "own_list", "n"))
        await new.done()
        since = {"total": old.status().node("stats").items_in["in"], "own_list": 0, "n": 0}
        assert 40 < since["total"] < 50
        check(new["out"].items, kind, rows, since, sent_before=len(old["out"].items))
        assert len(said(new)) == 2

    run_virtual(main())


def test_a_window_of_the_clock_goes_on_with_other_aggregates(monkeypatch):
    monkeypatch.setattr(registry, "_RUNS", {})

    def start(*names: str) -> Any:
        window = sw.Window("stats", how(*names), sw.ProcessingTime("1h"))
        return graph_of(window, rows_of(20), every=1).start(resume=True)

    async def main() -> None:
        start("n", "high")
        await asyncio.sleep(9.5)
        run = start("own_list", "n")
        await run.done()
        assert [(row["n"], row["own_list"]) for row in run["out"].items] == [(20, [*range(10, 20)])]
        assert "start at 3,600 s or later" in said(run)[0]

    run_virtual(main())


# --- Workers ---


def test_an_aggregate_is_complete_when_it_is_so_on_all_shards():
    edits = [("total", "added", 1.0, start) for start in (-inf, 60.0, 40.0)]
    shards = [saved.snapshot({}), *(saved.snapshot({}, aggregates=[edit]) for edit in edits)]
    assert edits_of_all(shards) == [edits[1]]


@pytest.mark.systems
@forked_workers()
@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [("sessions", 3, 3), ("sliding", 2, 3), ("reduce", 3, 2), ("tumbling", None, 2), ("counts", 2, None)],
)
def test_workers_resume_with_other_aggregates_and_all_shards_say_the_same(store, kind, before, after):
    rows = [row | {"at": row["i"]} for row in rows_of(120, keys=5)]

    def drawn(names: list[str], count: int) -> sw.Graph:
        seconds = Seconds("seconds")
        seconds.until, seconds.ends = count, count == len(rows)
        path = seconds >> sw.Map("rows", rows.__getitem__) >> node_of(kind, how(*names))
        return sw.Graph("g", path >> sw.Collect("out"))

    async def go(names: list[str], count: int, shards: int | None) -> Any:
        place = {"workers": 1, "shards": shards} if shards else {}
        run = drawn(names, count).start(store=store, resume=True, **place)
        await run.started()
        await until(run.status, lambda status: status.node("seconds").position == count)
        await (run.done() if count == len(rows) else run.suspend())
        return run

    async def main() -> None:
        await go(["n", "high"], 53, before)
        report = sw.rehearse(drawn(["total", "n", "own_list"], 55), store=store, shards=after)
        second = await go(["total", "n", "own_list"], 55, after)
        assert (report.ready, len(report.problems), {*said(second)}) == (True, 3, {*report.problems})
        run = await go(["total", "n", "own_list"], len(rows), after)
        assert all("was added at an earlier resume" in each for each in said(run))
        results = sorted(run["out"].items, key=lambda row: "total" in row)
        earlier = sum("total" not in row for row in results)
        check(results, kind, rows, {"total": 53, "n": 0, "own_list": 53}, sent_before=earlier)

    asyncio.run(main())
