"""Timers go off as if each item came alone, with its watermark."""

from __future__ import annotations

import asyncio
import json
from functools import reduce
from math import inf
from operator import rshift
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.cluster.exchange.blocks import carried_by
from streamweave_lab.cluster.memory_log import MemoryLog
from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.jupyter.frames import summary_message
from streamweave_lab.jupyter.static_view import picture, static_view
from streamweave_lab.status.findings import findings
from streamweave_lab.testing import Drive, check_logic, run_interleaved
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.on_shards import warned_of_order
from tests.operators.keyed.one_at_a_time import (
    InOrder,
    Watchdog,
    by_key,
    counted,
    flat_mapped,
    from_source,
    late_and_on_time,
    random_rows,
    row,
    watched,
    watched_in_order,
)

pytestmark = pytest.mark.filterwarnings("ignore:(?s).*(out of time order|late)")
SEEDS = [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 6))]


class Later(sw.Step):
    def on_item(self, item):
        self.emit(self.out, item, time=item["at"] + 2)


class ReadsFrontier(sw.Step):
    def opened(self):
        self.seen = -inf

    def advanced(self, frontier):
        self.seen = frontier

    def on_item(self, item):
        self.emit(self.out, {**item, "frontier": self.seen})


class PassesOn(sw.KeyedStep):
    def on_item(self, item):
        self.emit(self.out, item)


async def slowly(item):
    await asyncio.sleep(item["n"] % 3 / 100)
    return item


def copies(item):
    return [item] * (item["n"] % 3)


def odd():
    return sw.Filter("odd", sw.col("n") % 2 == 1)


def only_odd(stream):
    return flat_mapped(stream, lambda item: [item] * (item["n"] % 2))


def window(size, **options):
    return sw.Window("window", {"n": sw.count()}, size, key="key", **options)


def job(source, *steps, kind=Watchdog):
    return sw.Graph("job", reduce(rshift, [source, *steps, kind("dog", key="key"), sw.Collect("out")]))


def replay(rows, lag=2, **options):
    return sw.Replay("rows", rows, time="at", lag=lag, **options)


def results(run):
    assert run.failure is None
    return by_key(run["out"].items)


def check_every_way(steps, rows, lag, seed, expected, *, kind=Watchdog, on_shards=True, may_warn=False):
    graph = job(replay(rows, lag), *steps, kind=kind)
    assert results(graph.run_to_end()) == expected
    assert results(run_interleaved(graph, Random(seed))) == expected
    if on_shards:
        run = graph.run_to_end(shards=2 + seed % 2)
        assert results(run) == expected or (may_warn and "dog" in warned_of_order(run))


WITH_MODEL = {
    "nothing": (list, list),
    "Filter and Map": (lambda: [odd(), sw.Map("same", dict)], only_odd),
    "FlatMap": (lambda: [sw.FlatMap("copies", copies)], lambda stream: flat_mapped(stream, copies)),
    "MapAsync": (lambda: [odd(), sw.MapAsync("slowly", slowly, concurrency=4)], only_odd),
    "Deduplicate": (lambda: [sw.Deduplicate("once", "n", within=inf)], list),
    "a Step that sets times": (
        lambda: [Later("later")],
        lambda stream: flat_mapped(stream, lambda item: [{**item, "at": item["at"] + 2}]),
    ),
    "a Step that reads the frontier": (lambda: [ReadsFrontier("reads"), odd()], only_odd),
    "a KeyedStep": (lambda: [PassesOn("first", key="key")], list),
    "other timers": (lambda: [odd(), Watchdog("first", key="key")], lambda stream: watched(only_odd(stream))),
    "Window": (lambda: [odd(), window(sw.Tumbling(seconds=5))], lambda stream: counted(only_odd(stream), 5)),
}


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("before", WITH_MODEL)
def test_timers_agree_with_plain_python_behind(before, seed):
    steps, model = WITH_MODEL[before]
    rows, lag = random_rows(seed), (0, 2.5, 10)[seed % 3]
    stream = model(from_source(rows, lag))
    may_warn = before == "Deduplicate"  # its key is another, so the items of ours meet from several shards
    check_every_way(steps(), rows, lag, seed, by_key(watched(stream)), may_warn=may_warn)
    on_shards = seed > 1  # only among the long tests
    in_order = by_key(watched_in_order(stream))
    check_every_way(steps(), rows, lag, seed, in_order, kind=InOrder, on_shards=on_shards, may_warn=may_warn)


HOLDERS = {
    "sliding": lambda: [window(sw.Sliding(seconds=12, every=4))],
    "corrected": lambda: [window(sw.Tumbling(seconds=5), allowed_lateness=7, final=False)],
    "final": lambda: [window(sw.Tumbling(seconds=5), allowed_lateness=7, final=True)],
    "empty": lambda: [window(sw.Tumbling(seconds=5), empty_for=20)],
    "sessions": lambda: [window(sw.Session(gap=4))],
    "corrected sessions": lambda: [window(sw.Session(gap=4), allowed_lateness=7, final=False)],
    "in order": lambda: [InOrder("first", key="key")],
    "Merge": lambda: [sw.Merge("sorted")],
    "Batches": lambda: [sw.Batches("lists", items=3), sw.FlatMap("items", list)],
    "counting": lambda: [sw.Window("window", lambda pane: pane.items[0], sw.Counting(items=3))],
    "others": lambda: [sw.Take("first", 999), sw.Reduce("last", lambda _, item: item, initial=None)],
}


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("before", HOLDERS)
def test_behind_a_node_that_holds_items_timers_are_those_of_a_paced_run(before, seed):
    rows, lag, steps = random_rows(seed), (0, 2.5, 10)[seed % 3], [odd(), *HOLDERS[before]()]
    paced = job(replay(rows, lag, speed=1), *steps).run_to_end()
    check_every_way(steps, rows, lag, seed, results(paced))


@pytest.mark.parametrize("seed", SEEDS)
def test_behind_a_join_by_event_time_timers_do_not_depend_on_which_source_is_faster(seed):
    join = sw.WindowJoin("join", "key", "key", sw.Tumbling(seconds=6))
    left, right = (sw.Replay(f"side{n}", random_rows(seed + n, disorder=0), time="at") for n in (0, 1))
    dog = join >> sw.Map("left", lambda pair: pair[0]) >> Watchdog("dog", key="key") >> sw.Collect("out")
    graph = sw.Graph("job", left >> join.left, right >> join.right, dog)
    assert results(run_interleaved(graph, Random(seed))) == results(graph.run_to_end()) != []


def test_shards_that_are_full_in_the_middle_of_a_batch_do_not_wait_for_each_other():
    rows, first, dog = random_rows(1, many=1500), Watchdog("first", key="key"), Watchdog("dog", key="key")
    graph = sw.Graph("job", (replay(rows) >> first >> dog).capacity(8) >> sw.Collect("out"))
    assert results(Journey().go(graph, Stage(3))) == by_key(watched(watched(from_source(rows, 2))))


def test_in_order_shards_find_the_same_late_items_and_measure_them_alike():
    rows = random_rows(1, many=200)
    graph = job(replay(rows), kind=InOrder)
    alone, spread = (run.status().node("dog") for run in (graph.run_to_end(), graph.run_to_end(shards=2)))
    assert alone.late == spread.late == len(rows) - len(late_and_on_time(from_source(rows, 2), InOrder.every)[1])
    assert alone.lateness.counts == spread.lateness.counts
    assert sum(count for _, count in alone.lateness.counts) == alone.late


def test_late_and_refused_items_keep_their_watermarks():
    rows = random_rows(1, many=200, disorder=20)
    stream = from_source(rows, 2)
    counts, picky = window(sw.Tumbling(seconds=5)), sw.Map("picky", lambda item: 1 / (1 - item["n"] % 2))
    for node, branch, expected in (
        (counts, counts.late, late_and_on_time(stream, 5)[0]),
        (picky, picky.error >> sw.Map("item", lambda failure: failure.item), only_odd(stream)),
    ):
        dog = branch >> Watchdog("dog", key="key") >> sw.Collect("out")
        run = sw.Graph("job", replay(rows) >> node >> sw.Count("rest"), dog).run_to_end()
        assert results(run) == by_key(watched(expected))


def test_a_step_reads_the_frontier_before_each_item():
    rows = random_rows(1)
    run = sw.Graph("job", replay(rows) >> odd() >> ReadsFrontier("reads") >> sw.Collect("out")).run_to_end()
    assert [item["frontier"] for item in run["out"].items] == from_source(rows, 2)[1:-2:4]


@pytest.mark.parametrize("size", [sw.Session(gap=4), sw.Tumbling(seconds=4), sw.Sliding(seconds=8, every=4)], ids=repr)
def test_timers_change_nothing_on_another_branch_and_whole_times_stay_whole(size):
    source = replay(random_rows(1))
    branch = source >> sw.Window("window", sw.count(), size) >> sw.Collect("starts")
    alone = sw.Graph("job", branch).run_to_end()
    both = sw.Graph("job", branch, source >> Watchdog("dog", key="key") >> sw.Collect("out")).run_to_end()
    assert repr(both["starts"].items) == repr(alone["starts"].items)
    assert {type(item["at"]) for item in both["out"].items if item["n"] >= 0} == {int}


def test_columns_give_the_same_timers():
    pyarrow = pytest.importorskip("pyarrow")
    rows = random_rows(2)
    run = job(replay(pyarrow.Table.from_pylist(rows)), odd()).run_to_end()
    assert "odd" in run.core.columns.on_columns
    assert repr(results(run)) == repr(results(job(replay(rows), odd()).run_to_end()))  # also 7 is not 7.0
    assert results(run) == by_key(watched(only_odd(from_source(rows, 2))))


@pytest.mark.parametrize("seed", SEEDS)
def test_a_folder_gives_the_timers_of_its_merged_files(tmp_path, seed):
    rows = sorted(random_rows(seed, disorder=0), key=lambda item: (item["at"], item["key"]))
    for key in "abcd":
        (tmp_path / f"{key}.jsonl").write_text("".join(json.dumps(item) + "\n" for item in rows if item["key"] == key))
    source, stream = connectors.JSONLines("rows", tmp_path, time="at", lag=2), from_source(rows, 2)
    assert results(job(source).run_to_end()) == by_key(watched(stream))
    assert results(run_interleaved(job(source), Random(seed))) == by_key(watched(stream))
    behind_window = job(source, window(sw.Tumbling(seconds=5))).run_to_end(shards=2)
    assert results(behind_window) == by_key(watched(counted(stream, 5)))


def test_a_queue_gives_the_same_timers():
    rows, queue = random_rows(3), sw.Queue("rows", time="at", lag=2)
    for item in rows:
        queue.put_nowait(item)
    queue.close()
    assert results(job(queue).run_to_end()) == by_key(watched(from_source(rows, 2)))


@pytest.mark.parametrize("before", ["other timers", "Window", "a Step that reads the frontier"])
def test_a_trace_gives_the_same_timers(before):
    rows, (steps, model) = random_rows(3, many=40), WITH_MODEL[before]
    trace = job(replay(rows), *steps()).trace()
    assert by_key(trace.results["out"]) == by_key(watched(model(from_source(rows, 2))))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("before", ["Filter and Map", "other timers"])
def test_resumes_and_moves_to_other_shards_change_no_timer(before, seed):
    rows, dice, (steps, model) = random_rows(seed), Random(seed), WITH_MODEL[before]
    graph = job(replay(rows), sw.MapAsync("slowly", slowly, concurrency=1), *steps())
    stages = [Stage(shards, dice.randrange(5, 20) / 100, "crash") for shards in (None, 2, 2, 3)]
    run = Journey().go(graph, *stages, Stage(None))
    assert results(run) == by_key(watched(model(from_source(rows, 2))))


def test_a_resumed_shard_sends_its_items_behind_the_watermark_from_before_the_crash(monkeypatch):
    commit, sent = MemoryLog.commit, {}

    def noting(log, shard, epoch, what):
        answer = commit(log, shard, epoch, what)
        for edge, _, block in what.blocks:
            for index, entry in enumerate(block.entries):
                if edge.startswith("reads.") and (watermarks := carried_by(block.entries, index)):
                    sent.update(zip((item["n"] for item in entry.items), watermarks, strict=True))
        return answer

    monkeypatch.setattr(MemoryLog, "commit", noting)
    rows, reads = random_rows(1, many=40), ReadsFrontier("reads")
    reads.spread = "anywhere"
    graph = job(replay(rows, speed=300), PassesOn("first", key="key"), reads)
    Journey().go(graph, *[Stage(2, 0.2, "crash")] * 3, Stage(2))
    assert sent == dict(enumerate([-inf, *from_source(rows, 2)[1:-2:2]]))


@pytest.mark.parametrize("kind", [Watchdog, InOrder])
def test_check_logic_accepts_timers(kind):
    rows = random_rows(1, many=30)
    check_logic(kind("dog", key="key"), rows, [item["at"] for item in rows], lag=2, rounds=3)


def test_the_hold_counts_only_items_that_the_watermark_has_not_passed():
    class Narrow(InOrder):
        hold = 5

    rows = [row("a", at, at) for at in range(200)]
    assert results(job(replay(rows), kind=Narrow).run_to_end()) == by_key(watched_in_order(from_source(rows, 2)))


class Ticks(sw.KeyedStep):
    held = sw.PerKey(0)

    def on_item(self, item):
        self.at(self.time + 1)
        self.emit(self.out, "item")

    def on_timer(self, time):
        self.at(time + 1)
        self.emit(self.out, "tick")
        self.held = max(self.held, self.holds)


def test_many_timers_within_a_batch_take_several_turns_and_the_rest_of_the_batch_is_held():
    rows = [row("a", at, 0) for at in [0] * 100 + [10_000] * 4]
    run = job(replay(rows, 0), kind=Ticks).run_to_end()
    assert run["out"].items == ["item"] * 101 + ["tick"] * 10_000 + ["item"] * 3 + ["tick"]
    assert (run["dog"].kept, run["dog"].holds) == ({"a": {"held": 3}}, 0)


class Totals(sw.KeyedStep):
    total = sw.PerKey(0)

    def on_item(self, item):
        self.total += 1


def levels(run):
    return [event.level for event in run.events if event.event == "data.out_of_order"]


def test_items_behind_a_later_one_of_their_key_are_counted_in_any_batches():
    rows = random_rows(1, many=200)
    expected = sum(any(a["key"] == b["key"] and a["at"] > b["at"] for a in rows[: b["n"]]) for b in rows)
    graph = job(replay(rows), kind=Totals)
    for run in (graph.run_to_end(), run_interleaved(graph, Random(1))):
        assert (run["dog"]._out_of_order, levels(run)) == (expected, ["info"])


def test_with_timers_disorder_warns_once_and_names_in_order():
    rows = [row("a", at, 1) for at in (5, 4, 3)]
    with pytest.warns(match="in_order=True"):
        assert levels(job(replay(rows)).run_to_end()) == ["warning"]
    assert levels(job(replay(rows, 9), kind=InOrder).run_to_end()) == []


def twice_out_of_order(kind=Watchdog):
    return job(replay([row(key, at, 1) for at in (5, 4, 3) for key in "abcdefgh"], 9), kind=kind)


@pytest.mark.parametrize("options", [{}, {"shards": 4}])
def test_disorder_at_a_node_with_timers_is_told_once_and_counted_in_every_view(options):
    with pytest.warns(match="in_order=True") as caught:
        run = twice_out_of_order().run_to_end(**options)
    assert (len(caught), levels(run)) == (1, ["warning"])
    [trouble] = run.explain().of("trouble")
    assert trouble.facts == {"cause": "items out of order", "node": "dog", "items": 16}
    assert "16 items" in trouble.sentence
    assert "in_order=True" in trouble.sentence
    status = run.status()
    assert [view(status).count(trouble.sentence) for view in (static_view, picture)] == [1, 1]
    assert summary_message(summary_of(status))["disorder"] == findings(status) == [trouble.sentence]


@pytest.mark.parametrize("kind", [Totals, InOrder])
def test_without_timers_or_with_in_order_no_view_speaks_of_disorder(kind):
    run = twice_out_of_order(kind).run_to_end()
    assert (run.explain().of("trouble"), summary_message(summary_of(run.status()))["disorder"]) == ((), [])


def test_disorder_between_keys_is_not_counted_and_a_key_without_state_is_not_remembered():
    drive = Drive(Watchdog("dog", key="key")).batch([row("a", 5, 1), row("b", 4, 1)], [5, 4]).advance(99)
    assert (drive.node._out_of_order, drive.node._newest_by_key) == (0, {})
