"""A node warns if its results change because shards read daily files side by side."""

from __future__ import annotations

import asyncio
import json
import sqlite3
import warnings
from contextlib import closing
from functools import reduce
from math import inf
from operator import rshift

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.jupyter.frames import summary_message
from tests.cluster.forked import forked_workers
from tests.operators.keyed.one_at_a_time import InOrder, Watchdog, random_rows

DAY = 86_400
ROWS = [{"t": day * DAY + n * 9000, "k": f"s{n % 2}"} for day in range(7) for n in range(8)]


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "days").mkdir()
    for row in ROWS:
        with (tmp_path / "days" / f"{row['t'] // DAY}.jsonl").open("a") as file:
            print(json.dumps(row), file=file)
    return tmp_path / "days"


class Gaps(sw.KeyedStep):
    last = sw.PerKey(0)

    def on_item(self, item):
        self.emit(self.out, {**item, "gap": item["t"] - self.last})
        self.last = item["t"]


class GapsInOrder(Gaps):
    in_order = True


class Alarms(Gaps):
    def on_timer(self, time):
        pass


class Numbered(sw.Step):
    number = 0

    def on_item(self, item):
        self.number += 1
        self.emit(self.out, (self.number, item))


def latest(name="out"):
    return sw.Latest(name, key="k")


def job(path, *nodes, time="t"):
    sinks = [] if isinstance(nodes[-1], sw.Sink) else [sw.Collect("out")]
    return sw.Graph("days", reduce(rshift, [connectors.JSONLines("rows", path, time=time), *nodes, *sinks]))


def results(run):
    items = run[list(run.graph.nodes)[-1]].items
    return sorted(map(repr, items.items() if isinstance(items, dict) else items))


def advised(graph):
    return [name for name, text in graph.plan().advice().items() if "order" in text]


def on_shards(graph):
    """Return the run, and the nodes of whose order a script is warned."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        run = graph.run_to_end(shards=4)
    return run, [str(each.message).split()[2].rstrip(":") for each in caught if " order" in str(each.message)]


def check(graph, *at_risk, suspected=()):
    run, warned = on_shards(graph)
    assert (results(run) != results(graph.run_to_end())) == bool(at_risk)
    assert sorted(warned) == list(at_risk)
    assert advised(graph) == list(at_risk or suspected)


BY_ARRIVAL = {
    "Latest": lambda: latest("it"),
    "Deduplicate": lambda: sw.Deduplicate("it", "k", within=DAY),
    "Deduplicate forever": lambda: sw.Deduplicate("it", lambda row: (row["t"] + DAY // 2) // DAY, within=inf),
    "own fold": lambda: sw.Reduce("it", lambda mean, row: (mean + row["t"]) / 2, initial=0, key="k"),
    "KeyedStep": lambda: Gaps("it", key="k"),
    "timers": lambda: Alarms("it", key="k"),
    "own Step": lambda: Numbered("it"),
    "last": lambda: sw.Window("it", {"t": sw.last("t")}, sw.Tumbling(seconds=7 * DAY), key="k"),
    "Counting": lambda: sw.Window("it", {"t": sw.sum("t")}, sw.Counting(items=3), key="k"),
    "Take": lambda: sw.Take("it", 30),
    "Debounce": lambda: sw.Debounce("it", 60, key="k"),
}


@pytest.mark.parametrize("kind", BY_ARRIVAL)
def test_a_node_that_goes_by_arrival_warns_once_and_a_merge_mends_it(folder, kind):
    check(job(folder, sw.Map("same", dict), BY_ARRIVAL[kind]()), "it")
    check(job(folder, sw.Merge("sorted"), BY_ARRIVAL[kind]()))


IN_ANY_ORDER = {
    "Filter": lambda: [sw.Filter("it", sw.col("t") > 0)],
    "sums": lambda: [sw.Reduce("it", {"n": sw.count(), "t": sw.sum("t")}, key="k"), latest()],
    "running last by": lambda: [sw.Reduce("it", {"t": sw.last("t", by="t")}, key="k"), latest()],
    "last by": lambda: [sw.Window("it", {"t": sw.last("t", by="t")}, sw.Tumbling(seconds=7 * DAY), key="k")],
    "Tumbling": lambda: [sw.Window("it", {"t": sw.mean("t")}, sw.Tumbling("5min"), key="k"), latest()],
    "Session": lambda: [sw.Window("it", {"n": sw.count()}, sw.Session(gap=20_000), key="k"), latest()],
    "in_order": lambda: [GapsInOrder("it", key="k"), latest()],
    "timers behind a window": lambda: [
        sw.Window("w", {"t": sw.max("t")}, sw.Tumbling("1h"), key="k"),
        Alarms("it", key="k"),
    ],
    "TopK": lambda: [sw.TopK("it", 3, by="t"), sw.Latest("out")],
}


@pytest.mark.parametrize("kind", IN_ANY_ORDER)
def test_nothing_warns_where_the_order_does_not_matter_or_is_restored(folder, kind):
    check(job(folder, *IN_ANY_ORDER[kind]()))


JOINS = {
    "Zip": (lambda: sw.Zip("it"), ["it", "out"]),
    "IntervalJoin": (lambda: sw.IntervalJoin("it", on="k", within=(0, 1)), ["out"]),
    "WindowJoin": (lambda: sw.WindowJoin("it", "k", "k", sw.Tumbling(seconds=60)), []),
    "Enrich": (lambda: sw.Enrich("it", on="k", how=lambda *pair: pair), []),
    "Enrich by arrival": (
        lambda: sw.Enrich("it", on="k", how=lambda *pair: pair, as_of=False, otherwise=lambda row: (row, None)),
        ["it", "out"],
    ),
    "CombineLatest": (lambda: sw.CombineLatest("it", "a", "b", key="k"), ["it", "out"]),
    "CombineLatest in order": (lambda: sw.CombineLatest("it", "a", "b", key="k", in_order=True), []),
}


@pytest.mark.filterwarnings("ignore:.*found no row")
@pytest.mark.parametrize("kind", JOINS)
def test_only_joins_that_sort_restore_the_order(folder, kind):
    make, at_risk = JOINS[kind]
    join = make()
    first, second = join.inputs.values()
    sides = sw.Replay("other", ROWS, time="t") >> second, connectors.JSONLines("rows", folder, time="t") >> first
    graph = sw.Graph("days", *sides, join >> sw.Latest("out", key=lambda pair: pair[0]["k"]))
    check(graph, *at_risk, suspected=["out"])  # only the run can tell that this function reads the key of the join


@pytest.mark.parametrize(("kind", "at_risk"), [(Watchdog, ["dog"]), (InOrder, [])])
def test_timers_behind_a_join_warn_unless_they_are_in_order(kind, at_risk):
    join = sw.WindowJoin("join", "key", "key", sw.Tumbling(seconds=6))
    left, right = (sw.Replay(f"side{n}", random_rows(n, disorder=0), time="at") for n in (1, 2))
    dog = join >> sw.Map("left", lambda pair: pair[0]) >> kind("dog", key="key") >> sw.Collect("out")
    check(sw.Graph("pairs", left >> join.left, right >> join.right, dog), *at_risk)


def test_a_running_last_is_told_to_go_by_time(folder):
    graph = job(folder, sw.Reduce("it", {"t": sw.last("t")}, key="k"), latest())
    check(graph, "it")
    assert "sw.last(…, by=)" in graph.plan().advice()["it"]


@pytest.mark.parametrize("is_sorted", [False, True])
def test_a_table_that_replaces_rows_warns_unless_it_has_the_last_ones(folder, tmp_path, is_sorted):
    table = connectors.SQLiteTable("it", tmp_path / "out.db", "last", key="k")
    _, warned = on_shards(job(folder, *[sw.Merge("sorted")] * is_sorted, table))
    with closing(sqlite3.connect(tmp_path / "out.db")) as database:
        is_right = dict(database.execute("select k, t from last")) == {row["k"]: row["t"] for row in ROWS}
    assert (is_right, warned) == (is_sorted, [] if is_sorted else ["it"])


def test_without_event_times_a_word_count_does_not_warn_but_other_folds_and_latest_do(folder):
    counts = sw.Reduce("it", lambda n, _: n + 1, initial=0, key=str)
    check(job(folder, sw.Map("word", lambda row: row["k"]), counts, time=None), suspected=["it"])
    smoothed = sw.Reduce("it", lambda mean, row: (mean + row["t"]) / 2, initial=0, key="k")
    check(job(folder, smoothed, time=None), "it")
    check(graph := job(folder, latest(), time=None), "out")
    assert "give rows a time=" in graph.plan().advice()["out"]


def test_one_file_and_a_topic_do_not_warn(folder):
    check(job(folder / "1.jsonl", latest()))
    assert on_shards(job(folder / "1*.jsonl", latest()))[1] == []
    assert advised(sw.Graph("live", connectors.Kafka("rows", "localhost:9092", "rows", time="t") >> latest())) == []


def test_the_cell_the_console_and_explain_show_the_warning(folder, monkeypatch, capsys):
    monkeypatch.setattr("streamweave_lab.engine.resuming.edits.describe_changes.in_kernel", lambda: True)
    run, _ = on_shards(job(folder, sw.Map("same", dict), latest()))
    sentence = run.spread.advice()["out"]
    assert summary_message(summary_of(run.status()))["disorder"] == [sentence]
    assert str(run.explain()).count(sentence) == capsys.readouterr().err.count(sentence) == 1


@pytest.mark.systems
@forked_workers()
def test_workers_warn_once(folder):
    async def main():
        await job(folder, latest()).start(workers=1, shards=4).done()

    with pytest.warns(match="right before out") as caught:
        asyncio.run(main())
    assert sum("order" in str(each.message) for each in caught) == 1
