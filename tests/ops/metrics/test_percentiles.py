"""A real Prometheus finds the percentiles that the functions of the same runs have measured themselves."""

import asyncio
import re
import subprocess
import time
from contextlib import ExitStack
from math import ceil, inf

import pytest
from ephemeral_port_reserve import reserve

import streamweave_lab as sw
from streamweave_lab.runbooks.programs.prometheus import find_prometheus, query, write_settings
from tests.ops.metrics.test_docs import PAGE
from tests.waiting import until

pytestmark = pytest.mark.systems

ITEMS = 161


class Planted:
    """One call in twenty takes ten times as long. An item is its number, and when it was put into the Queue."""

    def __init__(self, place, usual):
        self.place, self.usual = place, usual
        self.truth = {"call_duration": [], "latency": []}

    def seconds(self, item):
        return self.usual * (10 if item[0] % 20 == 7 else 1)

    def graph(self, rows):
        def work(item):
            began = time.perf_counter()
            time.sleep(self.seconds(item))  # work on the loop takes no virtual time
            self.truth["call_duration"].append(time.perf_counter() - began)
            return item

        async def ask(item):
            began = time.perf_counter()
            await asyncio.sleep(self.seconds(item))
            self.truth["call_duration"].append(time.perf_counter() - began)
            return item

        def note(item):
            self.truth["latency"].append(time.perf_counter() - item[1])

        async def write(item):
            note(await ask(item))

        if self.place == "sink":
            return sw.Graph("sink", rows >> sw.ForEach("slow", write, concurrency=64))
        slots = 4 if self.place == "queue" else 64  # with four, most of the latency is the wait for them
        step = sw.Map("slow", work) if self.place == "map" else sw.Call("slow", ask, concurrency=slots)
        return sw.Graph(self.place, rows >> step >> sw.ForEach("out", note))

    async def run(self):
        rows = sw.Queue("rows")
        run = self.graph(rows).start()
        for number in range(ITEMS):
            await rows.put((number, time.perf_counter()))
            await asyncio.sleep(0.004)
        await run.drain()
        return run


def scraping(stack, folder, ports):
    """Start a Prometheus, and return its port once it has scraped these."""
    port = reserve()
    command = [find_prometheus(), *write_settings(folder, port, *ports)]
    stack.callback(stack.enter_context(subprocess.Popen(command, cwd=folder, stderr=subprocess.DEVNULL)).kill)
    # The pause spares the real Prometheus a flood of queries.
    asyncio.run(until(lambda: time.sleep(0.2) or len(query(port, "up == 1")) == len(ports)))
    return port


def test_prometheus_has_the_median_and_the_tail_of_a_map_a_call_a_queue_and_a_sink(tmp_path):
    cases = [Planted("map", 0.0088), Planted("call", 0.088), Planted("queue", 0.044), Planted("sink", 0.088)]
    with ExitStack() as stack:
        ports = [stack.enter_context(asyncio.run(case.run()).serve(port=0)).port for case in cases]
        port = scraping(stack, tmp_path, ports)

        found, true = {}, {}
        for case in cases:
            for metric, node in (("call_duration", "slow"), ("latency", ".*")):
                buckets = f'streamweave_{metric}_seconds_bucket{{graph_id="{case.place}", node_id=~"{node}"}}'
                for share in (0.5, 0.99):
                    [answer] = query(port, f"histogram_quantile({share}, {buckets})")
                    found[case.place, metric, share] = float(answer["value"][1])
                    true[case.place, metric, share] = sorted(case.truth[metric])[ceil(share * ITEMS) - 1]
        assert found == pytest.approx(true, rel=0.25)

        for example in re.search(r"```promql\n(.*?)```", PAGE, re.DOTALL)[1].split("\n\n"):
            query(port, example)  # raises if Prometheus refuses it


@pytest.mark.long
def test_prometheus_has_the_latency_across_an_exchange_between_real_workers(tmp_path):
    file = tmp_path / "latencies"

    async def ask(row):
        await asyncio.sleep(5 if row["number"] % 20 == 7 else 0.5)
        return row

    def note(row):
        with file.open("a") as lines:
            lines.write(f"{time.time() - row['read_at']}\n")

    async def ended():
        stamp = sw.Map("stamp", lambda number: {"number": number, "read_at": time.time()})
        rows = sw.Replay("rows", range(400), every=0.03) >> stamp
        calls = rows >> sw.MapAsync("slow", ask, concurrency=400, ordered=False)
        graph = sw.Graph("exchange", calls >> sw.Deduplicate("once", "number", inf) >> sw.ForEach("out", note))
        run = graph.start(workers=2, shards=2)
        await run.done()
        return run

    with ExitStack() as stack:
        port = scraping(stack, tmp_path, [stack.enter_context(asyncio.run(ended()).serve(port=0)).port])
        truth = sorted(map(float, file.read_text().split()))
        for share in (0.5, 0.99):
            [answer] = query(port, f"histogram_quantile({share}, streamweave_latency_seconds_bucket)")
            assert float(answer["value"][1]) == pytest.approx(truth[ceil(share * 400) - 1], rel=0.25)
