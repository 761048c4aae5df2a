"""Rows that are seconds apart travel in whole batches, and the same ones are late as if each came alone."""

from random import Random

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core import turns
from streamweave_lab.engine.core.event_time.spared_cuts import may_spare_cuts
from streamweave_lab.engine.core.runners.node import NodeRunner

NODES = [
    sw.Merge("node", every=7),
    sw.Enrich("node", on="key", flat=True),
    sw.IntervalJoin("node", on="key", within=(20, 30), flat=True),
    sw.WindowJoin("node", on="key", size=sw.Tumbling("20s"), flat=True),
    sw.CombineLatest("node", "a", "b", key="key", in_order=True, flat=True),
    sw.Rolling("node", {"n": sw.count()}, "1min", key="key"),
    sw.Window("node", {"sum": sw.sum("at")}, sw.Sliding("30s", every="10s")),
]


def source(seed, form=list):
    dice = Random(seed)
    delays = [dice.random() * (150 if dice.random() < 0.03 else 25) for _ in range(400)]
    rows = [{"at": n * 10 - delay, "key": dice.randrange(4)} for n, delay in enumerate(delays)]
    return sw.Replay(f"rows{seed}", form(rows), time="at", lag=30)


@pytest.mark.parametrize("form", [list, pa.Table.from_pylist])
@pytest.mark.parametrize("node", NODES, ids=lambda node: node.kind)
def test_far_fewer_batches_give_the_same_results_and_late_items(node, form, monkeypatch):
    ports = [*node.inputs.values()]
    paths = [source(0, form) >> ports[0], source(1, form) >> ports[-1]]
    paths += [port >> sw.Collect(name) for name, port in node.outputs.items()]
    paths.append(node >> sw.Window("later", sw.count(), sw.Tumbling("45s")) >> sw.Collect("counts"))
    takers, take_from = [], NodeRunner.take_from
    monkeypatch.setattr(
        NodeRunner, "take_from", lambda self, *more: takers.append(self.node.name) or take_from(self, *more)
    )

    def outcome():
        takers.clear()
        run = sw.Graph("g", *paths).run_to_end()
        return {name: run[name].items for name in (*node.outputs, "counts")}, takers.count("node")

    results, batches = outcome()
    monkeypatch.setattr(turns, "may_spare_cuts", lambda *_: False)
    expected, tiny_batches = outcome()
    assert results == expected
    assert results["late"]
    assert batches * 10 < tiny_batches


class Watching(sw.Merge):
    def advanced(self, frontier):
        super().advanced(frontier)


@pytest.mark.parametrize(
    "node",
    [sw.Merge("node", hold=10), Watching("node"), sw.Window("node", sw.count(), sw.Session(gap=5), allowed_lateness=5)],
)
def test_a_node_that_needs_every_step_keeps_all_cuts(node):
    assert not may_spare_cuts(sw.Graph("g", source(0) >> node >> sw.Count("out")), ["node"])


def test_branches_that_meet_in_a_sink_keep_all_cuts():
    merge, out = sw.Merge("node"), sw.Collect("out")
    graph = sw.Graph("g", source(0) >> merge >> out, merge >> sw.Map("copy", dict) >> out)
    assert not may_spare_cuts(graph, ["node"])
