"""The SVG drawing: well-formed, safe, the same every time, readable on any ground."""

import base64
import re
from xml.etree import ElementTree

import pytest
from hypothesis import given
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.graph.drawing.layout.sizes import text_width
from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape
from streamweave_lab.graph.drawing.svg import COLOURS, GraphLook, NodeLook, draw_html_image, draw_svg
from tests.graph.drawing import samples
from tests.messages import mentions

SVG = "{http://www.w3.org/2000/svg}"


@st.composite
def any_shape(draw: st.DrawFn) -> GraphShape:
    """A graph without cycles, of up to nine nodes, with edges from and to all sorts of ports."""
    count = draw(st.integers(1, 9))
    pairs = st.tuples(st.integers(0, count - 1), st.integers(0, count - 1)).filter(lambda pair: pair[0] < pair[1])
    ports = st.tuples(st.sampled_from(["out", "error", "late", "even"]), st.sampled_from(["in", "left", "right"]))
    ends = draw(st.lists(st.tuples(pairs, ports), max_size=16, unique=True)) if count > 1 else []
    edges = tuple(EdgeShape(f"n{a}.{out}", f"n{b}.{into}") for (a, b), (out, into) in ends)
    fed = {b for (_, b), _ in ends}
    roles = ["step" if i in fed else "source" for i in range(count)]
    return GraphShape("g", tuple(NodeShape(f"n{i}", "Kind", role) for i, role in enumerate(roles)), edges)  # type: ignore[arg-type]


def texts(document: str) -> list[str]:
    return [element.text or "" for element in ElementTree.fromstring(document).iter(f"{SVG}text")]


def titles(document: str) -> list[str]:
    return [element.text or "" for element in ElementTree.fromstring(document).iter(f"{SVG}title")]


def strokes(document: str, edge: str) -> list[dict[str, str]]:
    (group,) = (
        g
        for g in ElementTree.fromstring(document).iter(f"{SVG}g")
        if getattr(g.find(f"{SVG}title"), "text", "") == edge
    )
    return [dict(path.attrib) for path in group.iter(f"{SVG}path") if path.get("fill") == "none"]


def test_every_node_is_drawn_with_name_and_kind_and_every_unusual_port_with_its_label(flights):
    assert texts(draw_svg(flights)) == [
        *("departures", "NYCFlights", "parse", "Map", "delays", "Window", "board", "Latest", "spill", "Collect"),
        *("error", "late"),
    ]


def test_the_ports_of_an_edge_are_named_at_its_end(shape):
    fan = shape(
        "g", {"a": "Route step", "b": "Keep sink", "c": "Keep sink", "j": "Join sink"},
        "a.even b.in", "a.even c.in", "a.odd j.left", "a.even j.left",
    )  # fmt: skip
    assert sorted(texts(draw_svg(fan))[8:]) == ["even", "even", "even → left", "odd → left"]


def test_the_drawing_says_in_words_what_it_shows(flights):
    assert titles(draw_svg(flights))[0] == (
        "Graph flights, 5 nodes, 5 edges: departures to parse, parse to delays, delays to board, "
        "parse.error to spill, delays.late to spill"
    )
    assert mentions(titles(draw_svg(flights)), "a source is described")


def test_errors_are_dashed_and_late_items_dotted(flights):
    document = draw_svg(flights)
    (usual,) = strokes(document, "parse.out to delays.in")
    (error,) = strokes(document, "parse.error to spill.in")
    (late,) = strokes(document, "delays.late to spill.in")
    assert "stroke-dasharray" not in usual
    assert error["stroke-dasharray"] != late["stroke-dasharray"]


def test_roles_differ_in_shape(shape):
    outlines = {
        role: re.sub(r"M[^h]*h[^a]*", "", path)
        for role in ("source", "step", "sink")
        for path in re.findall(
            r'<path d="(M[^"]*z)" fill="#[0-9a-f]{6}" stroke=', draw_svg(shape("g", {"a": f"K {role}"}))
        )
    }
    assert len(set(outlines.values())) == 3


@given(any_shape())
def test_the_drawing_is_well_formed_and_always_the_same(any_graph):
    document = draw_svg(any_graph)
    assert document == draw_svg(any_graph)
    assert ElementTree.fromstring(document).tag == f"{SVG}svg"


@given(st.text(), st.text(), st.text())
def test_no_name_kind_or_caption_can_break_out_of_the_drawing(name, kind, caption):
    other = f"{name}b"
    nodes = (NodeShape(name, kind, "source"), NodeShape(other, kind, "sink"))
    graph = GraphShape(name, nodes, (EdgeShape(f"{name}.x", f"{other}.in"),))
    looks = {(f"{name}.x", f"{other}.in"): caption}
    document = draw_svg(graph, GraphLook({name: NodeLook(None, caption)}, looks))
    tags = {element.tag.removeprefix(SVG) for element in ElementTree.fromstring(document).iter()}
    assert tags <= {"svg", "title", "g", "path", "text", "rect"}


def test_hostile_strings_are_shown_as_they_are():
    evil = '<script>alert("1")</script>'
    document = draw_svg(GraphShape("g", (NodeShape("a", evil, "source"),), ()))
    assert "<script" not in document
    assert re.fullmatch("<script>.*/script>", texts(document)[1])
    assert 'alt="Graph &lt;b&gt;&quot;' in draw_html_image(GraphShape('<b>"', (), ()))


def test_there_are_no_ids_style_sheets_scripts_or_addresses_to_collide_or_leak(flights):
    document = draw_svg(flights)
    assert not re.search(r"\b(id|class|href|on\w+)=|<style|<script|<image|url\(", document)


def test_a_long_name_is_broken_into_lines(shape):
    name = "the_first_of_all_departures_of_the_year_2013"
    document = draw_svg(shape("g", {name: "K source"}))
    assert texts(document) == ["the_first_of_all_", "departures_of_the_", "year_2013", "K"]
    assert mentions(titles(document), "a source without types", name=name)


def test_the_image_carries_the_drawing_and_its_description(flights):
    html = draw_html_image(flights)
    data = re.search(r'src="data:image/svg\+xml;base64,([^"]*)"', html)
    assert data is not None
    assert base64.b64decode(data[1]).decode() == draw_svg(flights)
    assert 'alt="Graph flights, 5 nodes, 5 edges: departures to parse' in html


def test_trouble_has_a_colour_and_a_caption(flights):
    looks = {
        "departures": NodeLook(None, "83 items"),
        "parse": NodeLook("marked", "bottleneck"),
        "board": NodeLook("failed", "failed"),
    }
    document = draw_svg(flights, GraphLook(looks))
    assert {"83 items", "bottleneck", "failed"} <= set(texts(document))
    for rim in (COLOURS["marked rim"][0], COLOURS["failed rim"][0]):
        assert (document.count(f'stroke="{rim}"'), draw_svg(flights).count(rim)) == (1, 0)


def test_parts_have_frames_and_edges_to_a_shared_sink_for_errors_are_tags():
    assert texts(sw.Part("clean", sw.Map("parse", int)).svg()) == ["clean", "parse", "Map"]
    assert texts(samples.detour().svg()).count("client") == 2
    assert texts(samples.regions().svg()).count("dead_letters") == 1 + 6


def test_an_edge_shows_its_caption(flights):
    document = draw_svg(flights, GraphLook(edges={("parse.out", "delays.in"): "by key"}))
    assert "by key" in texts(document)


def luminance(colour: str) -> float:
    parts = [int(colour[i : i + 2], 16) / 255 for i in (1, 3, 5)]
    linear = [p / 12.92 if p <= 0.04045 else ((p + 0.055) / 1.055) ** 2.4 for p in parts]
    return 0.2126 * linear[0] + 0.7152 * linear[1] + 0.0722 * linear[2]


def contrast(one: str, other: str) -> float:
    dark, light = sorted((luminance(one), luminance(other)))
    return (light + 0.05) / (dark + 0.05)


@pytest.mark.parametrize("theme", [0, 1], ids=["light", "dark"])
def test_texts_and_wires_stand_out_from_what_they_lie_on(theme):
    colours = {name: pair[theme] for name, pair in COLOURS.items()}
    for ground in ("paper", "frame", "step", "end", "marked", "failed"):
        assert min(contrast(colours[text], colours[ground]) for text in ("ink", "soft", "figure")) >= 4.5
    assert contrast(colours["wire"], colours["paper"]) >= 3.0


def test_text_is_given_more_room_the_longer_and_wider_it_is():
    assert text_width("ii", 13) < text_width("aa", 13) < text_width("WW", 13) < text_width("漢字", 13) + 1
    assert text_width("aa", 13) < text_width("aa", 13, bold=True)
