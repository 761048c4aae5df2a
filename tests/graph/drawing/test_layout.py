"""Where cards and wires come to lie: within the width, apart, and in their frames."""

from itertools import combinations, pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from streamweave_lab.graph.drawing.layout.blocks import Box
from streamweave_lab.graph.drawing.layout.choose import best_layout
from streamweave_lab.graph.drawing.layout.place import Placed
from streamweave_lab.graph.drawing.layout.sizes import COMPACT, ROOMY
from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape, shape_of
from streamweave_lab.graph.drawing.sketch import DrawingSketch, PartOutline
from tests.graph.drawing import samples


def sketch_of(*chains, parts=None):
    """A sketch of chains such as "a b.error c". The order of the alphabet must be topological."""
    rows = [[word.partition(".") for word in chain.split()] for chain in chains]
    names = sorted({name for row in rows for name, _, _ in row})
    nodes = [NodeShape(name, "Map", "step", tuple((parts or {}).get(name, ()))) for name in names]
    edges = [EdgeShape(f"{a}.{out or 'out'}", f"{b}.in") for row in rows for (a, _, out), (b, _, _) in pairwise(row)]
    return DrawingSketch(GraphShape("g", tuple(nodes), tuple(edges)), {})


@st.composite
def sketches(draw):
    names = st.sampled_from("abcdefghijkl")
    pairs = st.sets(names, min_size=2, max_size=2).map(sorted)
    edges = draw(st.lists(st.tuples(pairs, st.sampled_from(["out", "error", "even"])), min_size=1, max_size=24))
    parts = draw(st.dictionaries(names, st.sampled_from(["p", "q", "pq", "pr"])))
    return sketch_of(*(f"{a}.{out} {b}" for (a, b), out in edges), parts=parts)


def overlap(a, b):
    return a.x < b.x + b.width and b.x < a.x + a.width and a.y < b.y + b.height and b.y < a.y + a.height


def contains(box, x, y, width=0, height=0):
    return box.x <= x <= box.x + box.width - width and box.y <= y <= box.y + box.height - height


def boxes(*chains):
    return {card.node.name: box for card, box in Placed(sketch_of(*chains), "right", ROOMY, 850).boxes.items()}


@given(sketches(), st.sampled_from(["right", "down"]), st.sampled_from([300, 850]))
def test_cards_lie_apart_and_in_their_frames_and_wires_join_them_without_touching_others(sketch, direction, width):
    placed = Placed(sketch, direction, COMPACT, width)
    paper, cards = Box(0, 0, placed.width, placed.height), [placed.boxes[card] for card in sketch.cards]
    assert not any(overlap(a, b) for a, b in combinations(cards, 2))
    for what, box in placed.boxes.items():
        assert contains(paper, *box)
        for card in sketch.cards if isinstance(what, PartOutline) else ():
            assert contains(box, *placed.boxes[card]) if what in card.frames else not overlap(box, placed.boxes[card])
    assert list(placed.ways) == [wire for wire in sketch.wires if not wire.is_tag]
    for wire, way in placed.ways.items():
        assert contains(placed.boxes[wire.source], *way[0])
        assert contains(placed.boxes[wire.target], *way[-1])
        for (x, y), (to_x, to_y) in pairwise(way):
            stretch = Box(min(x, to_x), min(y, to_y), abs(x - to_x), abs(y - to_y))
            assert contains(paper, *stretch)
            assert not any(overlap(stretch, card) for card in cards)


@pytest.mark.parametrize("graph", [samples.fan, samples.chain, samples.plant])
def test_wide_long_and_large_graphs_keep_to_the_width(graph):
    assert best_layout(DrawingSketch(shape_of(graph()), {}), 450).width <= 450


def test_a_long_chain_goes_on_in_further_columns():
    assert best_layout(DrawingSketch(shape_of(samples.chain(40)), {}), 850).height < 560


def test_a_short_chain_is_a_straight_row_that_errors_do_not_bend():
    placed = boxes("a b c d", "b.error spill")
    assert len({placed[name].y for name in "abcd"}) == 1
    assert placed["spill"].y > placed["c"].y


def test_a_fan_is_symmetric():
    a, b, c, d, z = (box.y for box in boxes("a b z", "a c z", "a d z").values())
    assert a == c == z == (b + d) / 2


def test_a_crossing_that_can_be_avoided_is_avoided():
    a, b, x, y = (box.y for box in boxes("a y", "b x").values())
    assert (a < b) == (y < x)


def test_a_source_stands_just_before_what_it_feeds():
    placed = boxes("a b c z", "late z")
    assert placed["late"].x == placed["c"].x
