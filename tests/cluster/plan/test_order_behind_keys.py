"""A node that goes by order has the results of one loop, or is warned of, behind any nodes that divide its items."""

from __future__ import annotations

import asyncio
import sqlite3
import warnings
from contextlib import closing
from functools import reduce
from math import inf
from operator import rshift
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.exchange import order_watch
from streamweave_lab.connectors import SQLiteTable
from streamweave_lab.operators import Batches
from tests.cluster.forked import forked_workers
from tests.on_shards import results, warned_of_order


def readings(count=120, per_second=1):
    dice = Random(count)
    made = ({"id": n, "at": n // per_second, "sensor": dice.choice("abcde"), "v": n * 37 % 1009} for n in range(count))
    return [row | {"site": "north" if row["sensor"] < "c" else "south"} for row in made]


class Steps(sw.KeyedStep):
    last = sw.PerKey(0)

    def on_item(self, item):
        self.emit(self.out, item | {"step": item["v"] - self.last})
        self.last = item["v"]


class StepsInOrder(Steps):
    in_order = True


class Numbered(sw.Map):
    number = 0

    def on_batch(self, port, batch):
        self.send("out", list(enumerate(batch.items, self.number)), batch.times)
        self.number += len(batch.items)


def once(key="id", name="once"):
    return sw.Deduplicate(name, key, within=inf)


def all_by(key, name="by"):
    """Return a node that divides the items by a key, and passes on all of them."""
    return sw.Sample(name, 1.0, key=key)


def chain(*nodes, rows=None, time="at"):
    sinks = [] if isinstance(nodes[-1], sw.Sink) else [sw.Collect("out")]
    return sw.Graph("plant", reduce(rshift, [sw.Replay("rows", rows or readings(), time=time), *nodes, *sinks]))


def advised(graph):
    return {name for name, text in graph.plan().advice().items() if " order" in text}


def compared(graph, shards=3):
    """Return the names of the results that differ on shards, and the nodes of whose order a script is warned."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        alone = results(graph.run_to_end())
        caught.clear()
        run = graph.run_to_end(shards=shards)
    warned = warned_of_order(run)
    assert sum(" order" in str(each.message) for each in caught) == len(warned)
    return {name for name, found in results(run).items() if found != alone[name]}, warned


BY_ORDER = {
    "Latest": lambda name, key: sw.Latest(name, key=key),
    "KeyedStep": lambda name, key: Steps(name, key=key or "site"),
    "own fold": lambda name, key: sw.Reduce(name, lambda n, row: (n * 3 + row["v"]) % 1009, initial=0, key=key),
    "running last": lambda name, key: sw.Reduce(name, {"v": sw.last("v"), "n": sw.count()}, key=key),
    "running sum": lambda name, key: sw.Reduce(name, {"v": sw.sum("v")}, key=key),
    "first": lambda name, key: sw.Window(name, {"v": sw.first("v")}, sw.Tumbling("40s"), key=key),
    "own pane": lambda name, key: sw.Window(name, lambda pane: pane.items[0], sw.Tumbling("40s"), key=key),
    "Counting": lambda name, key: sw.Window(name, {"v": sw.sum("v")}, sw.Counting(4), key=key),
    "Deduplicate": lambda name, key: once(key or "site", name),
    "TopK": lambda name, key: sw.TopK(name, 2, "v", unique=key or "site"),
    "Batches": lambda name, key: Batches(name, 4, key=key),
    "Sample": lambda name, key: sw.Sample(name, 0.5),
    "a Map with state": lambda name, key: Numbered(name, dict),
    "Take": lambda name, key: sw.Take(name, 30),
}


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", BY_ORDER)
def test_a_node_behind_another_key_is_warned_of_once_and_a_merge_mends_it(kind):
    graph = chain(once(), BY_ORDER[kind]("it", "sensor"))
    differing, warned = compared(graph)
    assert differing
    assert warned == advised(graph) == {"it"}
    mended = chain(once(), sw.Merge("sorted", every=20), BY_ORDER[kind]("it", "sensor"))
    assert compared(mended) == (set(), set())
    assert not advised(mended)


def test_the_warning_names_the_node_that_divides_the_items_and_a_remedy_that_works():
    advice = chain(once(), sw.Map("same", dict), Steps("it", key="sensor"), time=None).plan().advice()["it"]
    assert "shards of once" in advice
    assert "give rows a time= and set in_order=True in the class Steps" in advice
    assert compared(chain(once(), sw.Map("same", dict), StepsInOrder("it", key="sensor"))) == (set(), set())


KEPT = {
    "the same key": lambda: [all_by("sensor"), sw.Filter("some", sw.col("v") > 9), sw.Latest("it", key="sensor")],
    "a finer key": lambda: [all_by("site"), sw.Latest("it", key=["sensor", "site"])],
    "a renamed key": lambda: [all_by("sensor"), sw.Select("few", "v", name="sensor"), sw.Latest("it", key="name")],
    "windows": lambda: [sw.Window("w", sw.count(), sw.Tumbling("9s"), key="sensor"), sw.Latest("it", key="key")],
    "rows of windows": lambda: [
        sw.Window("w", {"n": sw.count()}, sw.Tumbling("9s"), key="sensor"),
        sw.Latest("it", key="sensor"),
    ],
    "a ranking of totals": lambda: [
        sw.Reduce("sum", {"v": sw.sum("v")}, key="sensor"),
        sw.TopK("it", 2, "v", unique="sensor"),
        sw.Latest("out"),
    ],
    "final totals": lambda: [once(), sw.Reduce("sum", {"v": sw.sum("v")}, key="sensor"), sw.Latest("it", key="sensor")],
    "running counts": lambda: [once(), sw.Reduce("it", {"n": sw.count()}, key="sensor")],
}


@pytest.mark.parametrize("kind", KEPT)
def test_neither_plan_nor_run_warns_where_the_order_of_each_key_is_kept(kind):
    graph = chain(*KEPT[kind]())
    assert compared(graph) == (set(), set())
    assert not advised(graph)


@pytest.mark.parametrize(("first", "is_mixed"), [("site", False), ("id", True)])
def test_where_the_plan_cannot_follow_a_key_the_run_warns_only_if_its_items_meet(first, is_mixed):
    graph = chain(all_by(first), sw.Map("same", dict), sw.Latest("it", key=lambda row: row["sensor"]))
    assert advised(graph) == {"it"}
    assert compared(graph, shards=5) == (({"it"}, {"it"}) if is_mixed else (set(), set()))


def test_disorder_lasts_through_later_exchanges_that_keep_the_order():
    graph = chain(once(), all_by("sensor"), sw.Map("same", dict), all_by("site", "sites"), sw.Latest("it", key="site"))
    assert compared(graph) == ({"it"}, {"it"})


def test_equal_times_are_warned_of_behind_a_sort():
    rows = readings(per_second=10)
    for last in ([sw.Merge("sorted"), Steps("it", key="site")], [StepsInOrder("it", key="site")]):
        assert compared(chain(once(), *last, rows=rows)) == ({"out"}, {"it"})


def test_no_merge_is_advised_for_the_results_of_one_window():
    windows = sw.Window("w", {"n": sw.count()}, sw.Tumbling("40s"), key="sensor")
    assert "Merge" not in chain(windows, sw.Latest("it")).plan().advice()["it"]


def test_rolling_rows_without_times_are_warned_of():
    rolling = sw.Rolling("it", {"before": sw.previous("v")}, 2, key="sensor")
    assert compared(chain(once(), rolling, time=None)) == ({"out"}, {"it"})


@pytest.mark.parametrize("first", ["id", "sensor"])
def test_a_table_that_replaces_rows_is_warned_of_unless_it_has_the_last_ones(first, tmp_path):
    graph = chain(all_by(first), SQLiteTable("it", tmp_path / "out.db", "last", key="sensor"))
    with warnings.catch_warnings(action="ignore"):
        warned = warned_of_order(graph.run_to_end(shards=3))
    with closing(sqlite3.connect(tmp_path / "out.db")) as database:
        stored = dict(database.execute("select sensor, id from last"))
    assert (stored == {row["sensor"]: row["id"] for row in readings()}) == (first == "sensor")
    assert warned == advised(graph) == ({"it"} if first == "id" else set())


def test_a_watch_that_has_forgotten_keys_still_warns(monkeypatch):
    monkeypatch.setattr(order_watch, "_MOST_KEYS", 2)
    graph = chain(once(), sw.Latest("it", key=lambda row: row["id"] % 119))
    assert compared(graph, shards=4)[1] == {"it"}


def test_an_item_without_a_key_is_refused_by_the_node_and_not_by_the_watch():
    latest = sw.Latest("it", key=lambda row: row["sensor"] if row["id"] else 1 / 0)
    path = sw.Replay("rows", readings()) >> all_by("sensor") >> latest
    assert compared(sw.Graph("plant", path, latest.error >> sw.Count("refused"))) == (set(), set())


@pytest.mark.systems
@forked_workers()
def test_workers_warn_once_for_each_node():
    first, steps = once(), Steps("steps", key="sensor")
    path = sw.Replay("rows", readings(), time="at") >> first >> sw.Latest("last", key="sensor")
    graph = sw.Graph("plant", path, first >> steps >> sw.Latest("kept", key="sensor"))

    async def main():
        run = graph.start(workers=2, shards=4)
        await run.done()
        return warned_of_order(run)

    with pytest.warns(match="several shards of once") as caught:
        assert asyncio.run(main()) == {"last", "steps"}
    assert sum("order" in str(each.message) for each in caught) == 2


BETWEEN = (
    lambda name, key: all_by(key or "id", name),
    lambda name, key: once("id", name),
    lambda name, key: sw.Map(name, dict),
    lambda name, key: sw.Map(name, lambda row: row | {"sensor": "abcde"[row["v"] % 5]}),
    lambda name, key: sw.Assign(name, site=sw.col("v") % 3),
    lambda name, key: sw.Filter(name, sw.col("v") % 7 > 0),
    lambda name, key: sw.Merge(name, every=20),
    lambda name, key: sw.Take(name, 1000),
    lambda name, key: StepsInOrder(name, key=key or "site"),
    lambda name, key: sw.Rolling(name, {f"{name}_v": sw.previous("v")}, 2, key=key),
)
KEYS = (None, "id", "sensor", "site", ["site", "sensor"], lambda row: row["v"] % 4)


@pytest.mark.parametrize("seed", [n if n < 6 else pytest.param(n, marks=pytest.mark.long) for n in range(200)])
def test_random_chains_give_the_results_of_one_loop_or_warn(seed):
    dice = Random(seed)
    nodes = [dice.choice(BETWEEN)(f"n{n}", dice.choice(KEYS)) for n in range(dice.randint(1, 4))]
    last = dice.choice([*BY_ORDER.values()])("it", dice.choice(KEYS))
    differing, warned = compared(chain(*nodes, last, rows=readings(60, dice.choice([1, 1, 4]))), dice.randint(2, 4))
    assert warned or not differing
