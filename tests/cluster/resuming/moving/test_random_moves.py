"""A run that moves between one loop and any numbers of shards, also after crashes, gives the uninterrupted result."""

from __future__ import annotations

from typing import Any

from hypothesis import given, reject, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.cluster.resuming.moving import UnsettledError
from streamweave_lab.testing.random_nodes import NumberedConfig
from streamweave_lab.testing.strategies import Sketch, sketches
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.examples import examples

moments = st.integers(0, 40).map(lambda n: n / 100)
stages = st.builds(
    Stage,
    st.sampled_from([None, 1, 2, 3, 5]),
    moments,
    st.sampled_from(["suspend", "settle", "crash"]),
    st.dictionaries(moments, st.integers(0, 9), max_size=2),
)


@settings(max_examples=examples(4))
@given(sketches(), st.lists(stages, min_size=1, max_size=3), st.sampled_from([None, 4]))
def test_moves_of_a_random_graph_change_nothing(sketch: Sketch, way: list[Stage], last: int | None) -> None:
    assert sketch.found(Journey(NumberedConfig()).go(sketch.graph(), *way, Stage(last))) == sketch.expected()


def with_more_nodes(graph: sw.Graph, places: set[int]) -> sw.Graph:
    """Return a graph with a node that changes nothing in some of its edges."""
    paths = []
    for place, edge in enumerate(graph.edges):
        start = edge.source >> sw.Filter(f"more{place}", lambda _: True) if place in places else edge.source
        paths.append((start >> edge.target).capacity(edge.capacity))
    return sw.Graph(graph.name, *paths)


@settings(max_examples=examples(4))
@given(sketches(), st.lists(st.tuples(stages, st.sets(st.integers(0, 6))), min_size=2, max_size=4))
def test_nodes_that_come_and_go_between_the_stages_lose_nothing(sketch: Sketch, way: list[Any]) -> None:
    journey = Journey(NumberedConfig())
    for stage, places in (*way[:-1], (Stage(way[-1][0].shards), way[-1][1])):
        try:
            run = journey.go(with_more_nodes(sketch.graph(), places), stage)
        except UnsettledError:
            reject()
    assert sketch.found(run) == sketch.expected()
