"""A run that moves between one loop and any numbers of shards, also after crashes, gives the uninterrupted result."""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st

from streamweave_lab.testing.random_nodes import Version
from streamweave_lab.testing.strategies import Sketch, sketches
from tests.cluster.moving.stages import Journey, Stage
from tests.examples import examples

moments = st.integers(0, 40).map(lambda n: n / 100)
stages = st.builds(
    Stage,
    st.sampled_from([None, 1, 2, 3, 5]),
    moments,
    st.sampled_from(["suspend", "settle", "crash"]),
    st.dictionaries(moments, st.integers(0, 9), max_size=2),
)


@settings(max_examples=examples(20))
@given(sketches(), st.lists(stages, min_size=1, max_size=3), st.sampled_from([None, 4]))
def test_moves_of_a_random_graph_change_nothing(sketch: Sketch, way: list[Stage], last: int | None) -> None:
    assert sketch.found(Journey(Version()).go(sketch.graph(), *way, Stage(last))) == sketch.expected()
