"""A run on shards names the exchange if that is its limit, and else the slow node."""

from __future__ import annotations

import asyncio
from functools import reduce
from operator import rshift

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.exchange import Send
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.virtual import ShardedRun, VirtualShards
from streamweave_lab.http.client import decoding
from streamweave_lab.runbooks.diagnose.symptoms import symptoms_of
from streamweave_lab.status.explain import explain
from streamweave_lab.status.findings import findings, marks
from streamweave_lab.testing.loop import run_virtual
from tests.planted import spend

EDGE = "valid.out -> totals.in"


def totals(name="totals"):
    return sw.Reduce(name, lambda _, n: n, initial=0, key=lambda n: n % 50)


def status_of(before=(), behind=(), source=None):
    source = source or sw.Replay("n", range(10**12))
    path = reduce(rshift, [source, *before, sw.Filter("valid", lambda n: n >= 0), totals(), *behind, sw.Count("end")])

    async def main():
        shards = VirtualShards(plan_spread(sw.Graph("job", path), 2), adapts=True)
        running = asyncio.create_task(shards.run())
        await asyncio.sleep(6)
        status = ShardedRun(shards.plan, shards.runs).status()
        shards.stop()
        await running
        return status

    return run_virtual(main())


def test_sources_that_wait_for_commits_blame_the_edge_in_every_view(monkeypatch):
    monkeypatch.setattr(VirtualShards, "_commit_regularly", lambda *_: asyncio.sleep(60))
    status = decoding.status(status_of().model_dump(mode="json"), "url", None)
    [said] = explain(status).of("bottleneck")
    assert said.facts == {"cause": "slow exchange", "edge": EDGE}
    assert said.sentence.startswith(f"{EDGE} is the bottleneck: the exchange between shards")
    assert (findings(status), marks(status)) == ([said.sentence], {})
    assert [each.node for each in symptoms_of(status) if said.sentence in each.evidence] == [None]


@pytest.mark.parametrize("edge", [EDGE, "totals.out -> again.in"])
def test_the_edge_is_named_on_which_sending_takes_the_time(monkeypatch, edge):
    on_batch = Send.on_batch

    def slowly(send, port, batch):
        spend(0.002 * len(batch) * (send.edge == edge.replace(" -> ", ".to.")))
        on_batch(send, port, batch)

    monkeypatch.setattr(Send, "on_batch", slowly)
    status = status_of(behind=[totals("again")])
    assert (status.bottleneck_node, status.bottleneck_edge) == (None, edge)


async def call(n):
    return await asyncio.sleep(0.05, n)


SLOW = {
    "computes": lambda: sw.Map("slow", lambda n: spend(0.005) or n),
    "calls": lambda: sw.MapAsync("slow", call, concurrency=2),
    "is full": lambda: sw.Delay("slow", 1, hold=5),
}


@pytest.mark.parametrize("kind", ["computes", "calls", pytest.param("is full", marks=pytest.mark.long)])
def test_a_slow_node_is_named_before_and_behind_exchanges(kind):
    assert status_of(before=[SLOW[kind]()]).bottleneck_node == "slow"
    assert status_of(behind=[SLOW[kind]()]).bottleneck_node == "slow"
    assert status_of(behind=[totals("again"), SLOW[kind]()]).bottleneck_node == "slow"


def test_a_run_that_keeps_up_has_no_bottleneck():
    assert status_of(source=sw.Replay("n", range(10**4), time=lambda n: n / 50, speed=1)).bottleneck is None
