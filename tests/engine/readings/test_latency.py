"""Call durations, waits and latencies, against what the functions of the same run have measured themselves."""

import asyncio
import threading
import time
from math import ceil
from random import Random
from statistics import fmean
from types import SimpleNamespace

import pytest

import streamweave_lab as sw
from streamweave_lab.graph.items.moments import StayLedger, divided, joined, thinned
from streamweave_lab.status.shards.combined import combine
from streamweave_lab.status.signals.latency import latency_steps
from streamweave_lab.testing.loop import run_virtual
from tests.stored_blocks import blocks_through_bytes
from tests.waiting import until


def now():
    return asyncio.get_running_loop().time()


def assert_like(durations, truth, slack=0.0):
    ordered = sorted(truth)
    assert sum(durations.counts.values()) == len(truth)
    assert durations.median == pytest.approx(ordered[ceil(0.5 * len(truth)) - 1], rel=0.25, abs=slack)
    assert durations.p99 == pytest.approx(ordered[ceil(0.99 * len(truth)) - 1], rel=0.25, abs=slack)
    assert durations.seconds == pytest.approx(sum(truth), rel=0.15, abs=slack * len(truth))


async def feed(count=400, gap=0.05):
    dice = Random(1)
    for number in range(count):
        await asyncio.sleep(dice.expovariate(1 / gap))
        yield {"n": number, "at": now()}


def planted(row):
    return 2.0 if row["n"] % 25 == 7 else 0.147


async def ask(row):
    await asyncio.sleep(planted(row))
    return row


def flaky(*, awaits):
    failed = set()

    def once(row):
        if row["n"] % 20 == 3 and row["n"] not in failed:
            failed.add(row["n"])
            raise OSError("not now")
        return row

    async def once_later(row):
        await asyncio.sleep(0.01)
        return once(row)

    return once_later if awaits else once


def ended(graph, run_with=run_virtual, **options):
    async def main():
        run = graph.start(**options)
        await run.done()
        return run.status()

    return run_with(main())


STEPS = {
    "a call": lambda: sw.Call("step", ask, concurrency=16),
    "a queue before a call": lambda: sw.MapAsync("step", ask, concurrency=6),
    "unordered calls": lambda: sw.MapAsync("step", ask, concurrency=16, ordered=False),
    "a rate": lambda: sw.Call("step", ask, concurrency=16, rate="15/s"),
    "attempts": lambda: sw.Call("step", flaky(awaits=True), attempts=2, delay=1),
    "a retry": lambda: sw.Retry("step", flaky(awaits=False), delay=3),
    "an awaited retry": lambda: sw.Retry("step", flaky(awaits=True), delay=3),
    "a delay": lambda: sw.Delay("step", 3),
}


@pytest.mark.parametrize("step", STEPS)
def test_the_latency_of_a_sink_includes_every_wait_and_its_steps_add_up_to_it(step):
    truth = []
    sink = sw.ForEach("out", lambda row: truth.append(now() - row["at"]))
    fused = sw.Replay("feed", feed()) >> STEPS[step]() >> sw.Map("copy", dict) >> sw.Filter("all", bool)
    status = ended(sw.Graph("latency", fused >> sink))
    assert_like(status.node("out").latency, truth, slack=1e-6)
    steps = latency_steps(status, "out")
    assert [each.node for each in steps] == ["feed", "step", "copy", "all", "out"]
    assert sum(each.waited + each.stayed for each in steps) == pytest.approx(fmean(truth), rel=0.1)


def test_calls_that_overlap_are_each_measured_with_their_tail():
    status = ended(sw.Graph("calls", sw.Replay("feed", feed()) >> STEPS["a call"]() >> sw.Count("out")))
    assert_like(status.node("step").call_duration, [planted({"n": n}) for n in range(400)])
    assert status.node("step").latency is None


def test_an_awaiting_sink_has_written_an_item_when_its_call_ends():
    truth = []

    async def write(row):
        await ask(row)
        truth.append(now() - row["at"])

    status = ended(sw.Graph("sink", sw.Replay("feed", feed()) >> sw.ForEach("out", write, concurrency=8)))
    assert_like(status.node("out").latency, truth)


def test_a_list_counts_from_its_first_item():
    truth = []
    sink = sw.ForEach("out", lambda rows: truth.append(now() - rows[0]["at"]))
    lists = sw.Batches("lists", items=10, seconds=2, key=lambda row: row["n"] % 3)
    assert_like(ended(sw.Graph("lists", sw.Replay("feed", feed()) >> lists >> sink)).node("out").latency, truth)


def test_the_result_of_a_window_counts_from_the_reading_of_what_closed_it():
    async def slow(row):
        await asyncio.sleep(0.3)
        return row

    rows = sw.Replay("feed", feed(), time="at") >> sw.MapAsync("slow", slow, concurrency=64)
    status = ended(sw.Graph("windows", rows >> sw.Window("sums", sw.count(), sw.Tumbling("2s")) >> sw.Count("out")))
    assert status.node("out").latency.median == pytest.approx(0.3, rel=0.25)


def test_percentiles_are_of_the_last_minute_and_counts_of_the_whole_run():
    async def recovering(row):
        await asyncio.sleep(0.9 if row["n"] < 100 else 0.011)

    async def then_silent():
        async for row in feed(200, gap=1):
            yield row
        done.set()
        await asyncio.sleep(3600)

    async def main():
        run = sw.Graph("minute", sw.Replay("feed", then_silent()) >> sw.ForEach("out", recovering)).start()
        await done.wait()
        assert run.status().node("out").call_duration.p99 == pytest.approx(0.011, rel=0.25)
        await asyncio.sleep(70)
        calls = run.status().node("out").call_duration
        assert (calls.p99, sum(calls.counts.values())) == (None, 200)
        await run.stop()

    done = asyncio.Event()
    run_virtual(main())


def test_every_item_of_a_fused_chain_counts_as_a_call():
    steps = sw.Replay("n", range(100_000)) >> sw.Map("a", abs) >> sw.Filter("b", (1).__and__) >> sw.Map("c", abs)
    status = ended(sw.Graph("fused", steps >> sw.Count("out")), asyncio.run)
    assert [sum(node.call_duration.counts.values()) for node in status.nodes[1:]] == [100_000, 100_000, 50_000, 50_000]
    assert sum(status.node("out").latency.counts.values()) == 50_000


def test_the_latency_counts_from_the_put_and_calls_in_threads_are_each_measured():
    calls, latencies = [], []

    def work(row):
        began = time.monotonic()
        time.sleep(0.05 if row["n"] % 25 == 7 else 0.001)  # virtual time has no worker threads
        calls.append(time.monotonic() - began)
        return row

    rows = sw.Queue("rows")
    for number in range(200):
        rows.put_nowait({"n": number, "at": time.monotonic()})
    rows.close()
    sink = sw.ForEach("out", lambda row: latencies.append(time.monotonic() - row["at"]))
    status = ended(sw.Graph("put", rows >> sw.Map("work", work, workers=1, on="threads") >> sink), asyncio.run)
    assert_like(status.node("work").call_duration, calls, slack=0.001)
    assert_like(status.node("out").latency, latencies, slack=0.02)


class Slow(sw.DestinationSink):
    def __init__(self, name, write):
        super().__init__(name)
        self.write = write

    def destination(self):
        return SimpleNamespace(row=dict, write=self.write, close=lambda: None)


@pytest.mark.parametrize("has_store", [False, True])
def test_the_latency_of_a_destination_ends_with_its_write_which_may_wait_for_a_commit(has_store, tmp_path):
    latencies, writes = {}, []

    def write(pending):
        began = time.monotonic()
        time.sleep(0.2 if len(writes) == 3 else 0.03)  # a sink has its thread only in real time
        if pending.rows:
            writes.append(time.monotonic() - began)
        for row in pending.rows:
            latencies.setdefault(row["n"], time.monotonic() - row["at"])

    graph = sw.Graph("written", sw.Replay("feed", feed(200, gap=0.002)) >> Slow("out", write))
    sink = ended(graph, asyncio.run, store=tmp_path if has_store else None).node("out")
    assert_like(sink.latency, [*latencies.values()], slack=0.02)
    assert_like(sink.call_duration, writes, slack=0.02)


def test_rows_whose_write_hangs_count_in_the_latency_of_a_destination():
    may_write = threading.Event()

    def write(_pending):
        may_write.wait(60)

    async def main():
        run = sw.Graph("written", sw.Replay("feed", feed(3)) >> Slow("out", write)).start()
        try:
            await until(lambda: run.status().node("out").latency.p99)
            return run.status().node("out")
        finally:
            may_write.set()
            await run.done()

    sink = asyncio.run(main())
    assert (sink.latency.counts, sink.latency.p99) == ({}, sink.held_seconds)


def test_the_latency_on_shards_includes_the_exchange():
    truth = []
    once = sw.Throttle("once", 9, 1, key="n")
    sink = sw.ForEach("out", lambda row: truth.append(now() - row["at"]))
    graph = sw.Graph("shards", sw.Replay("feed", feed()) >> STEPS["unordered calls"]() >> once >> sink)
    with blocks_through_bytes():
        run = graph.run_to_end(shards=3)
    status = run.status()
    assert {node.name for node in run.shards[0].status().nodes if node.call_duration} == {"step", "once", "out"}
    assert_like(status.node("out").latency, truth)
    steps = latency_steps(status, "out")
    assert sum(each.waited + each.stayed for each in steps) == pytest.approx(fmean(truth), rel=0.1)
    assert status.edge("step.out", "once.in").wait_seconds > 400 * 0.1


@pytest.mark.parametrize("part", [1, 3, 50, 700])
def test_a_batch_that_is_joined_and_taken_in_parts_keeps_the_moments_of_its_items(part):
    items, moments, _ = joined([(10, (float(first),), 0.0) for first in range(0, 2000, 10)])
    for taken in range(0, items - part, part):
        first, moments = divided(moments, part, items - taken - part)
        assert fmean(first) == pytest.approx(taken + part / 2, abs=100)


def test_moments_are_thinned_only_as_far_as_their_ages_are_alike():
    moments = [*range(64)]
    assert [thinned(moments, now) for now in (1000, 400, 64, 63, 10)] == [[32], [16, 48], moments, moments, moments]


def test_a_ledger_gives_up_its_oldest_items():
    ledger = StayLedger()
    ledger.add((3, (1.0,), 2.0))
    ledger.add((5, (4.0,), 6.0))
    assert ledger.take_all_but(4) == [(3, (1.0,), 2.0), (1, (4.0,), 6.0)]
    assert ledger.take_all_but(9) == []
    assert ledger.take_all_but(0) == [(4, (4.0,), 6.0)]


async def hanging_at_100(row):
    await asyncio.sleep(300 if row["n"] == 100 else 0.009)
    return row


HANGING = {
    "in order": lambda: sw.MapAsync("ask", hanging_at_100, concurrency=4),
    "out of order": lambda: sw.MapAsync("ask", hanging_at_100, concurrency=4, ordered=False),
    "a Call": lambda: sw.Call("ask", hanging_at_100, concurrency=4),
}


def while_one_hangs(kind):
    """Return the graph, and its Status 40 s and 100 s after an item began to hang, and long after it has left."""
    source, asks = sw.Replay("rows", feed(20_000)), HANGING[kind]()
    paths = (source >> asks >> sw.Map("step", dict) >> sw.Count("out"), asks.error >> sw.Count("refused"))
    graph = sw.Graph("g", *paths, sw.Replay("others", feed(20_000)) >> sw.Count("beside"))

    async def main():
        run, statuses = graph.start(), []
        for seconds in (45, 60, 400):
            await asyncio.sleep(seconds)
            statuses.append(run.status())
        await run.stop()
        return graph, statuses

    return run_virtual(main())


@pytest.mark.parametrize("kind", HANGING)
def test_the_latency_of_a_sink_is_at_least_the_age_of_an_item_that_is_stuck_on_its_way(kind):
    _, (early, late, after) = while_one_hangs(kind)
    assert [each.node("out").latency.p99 for each in (early, late)] == pytest.approx([40, 100], abs=2)
    assert late.node("out").latency.median == pytest.approx(0.009 if kind == "out of order" else 100, rel=0.2)
    assert (late.node("refused").latency.p99, late.node("beside").latency.p99) == (None, 0.0)
    assert (after.node("ask").held_seconds, after.node("out").latency.p99 < 0.1) == (None, True)


def test_an_item_that_is_stuck_on_one_shard_counts_for_the_sink_of_all():
    graph, (_, stuck, quick) = while_one_hangs("in order")
    assert combine(graph, {0: stuck, 1: quick}).node("out").latency.p99 == pytest.approx(100, abs=2)


def test_items_that_wait_on_an_edge_count_but_not_those_of_an_ended_run():
    async def main():
        pairs = sw.Zip("pairs")
        sides = (sw.Replay("few", feed(3, gap=1000)) >> pairs.left, sw.Replay("many", range(50_000)) >> pairs.right)
        run = sw.Graph("g", *sides, pairs >> sw.Count("out")).start()
        await asyncio.sleep(20)
        waiting = run.status()
        await run.stop()
        return [each.node("out").latency.p99 for each in (waiting, run.status())]

    assert run_virtual(main()) == [pytest.approx(20), None]
