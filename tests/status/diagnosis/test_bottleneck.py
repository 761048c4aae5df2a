"""The sentence about a bottleneck agrees with its figures."""

import pytest

from streamweave_lab.status.diagnosis.bottleneck import EdgeUse, NodeUse, find_bottleneck


@pytest.mark.parametrize(
    ("load", "why"),
    [(0.95, "its 20 slots are in use"), (0.35, "it is the busiest of the nodes that the sources wait for")],
)
def test_the_slots_of_a_node_are_said_to_be_in_use_only_if_nearly_all_are(load, why):
    nodes = [NodeUse("read", None, 0.01, 0.8), NodeUse("fetch", 20, load, load)]
    edges = [EdgeUse("read.out -> fetch.in", "read", "fetch", waited=0.8, queued=3, capacity=100)]
    assert find_bottleneck(nodes, edges, 0.01)[::2] == ("fetch", why)
