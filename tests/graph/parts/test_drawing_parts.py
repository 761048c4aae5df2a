"""Parts and paths in brackets: their ports, their mistakes, and their drawings."""

import pickle
import re

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.drawing.mermaid.reader import read_mermaid
from streamweave_lab.graph.drawing.shape import shape_of


def step(name):
    return sw.Map(name, int)


def clean(**options):
    return sw.Part("clean", step("parse") >> sw.Map("invert", lambda n: 6 // n), **options)


def lines():
    return sw.Replay("lines", ["1", "x", "0", "3"])


def parts_in(shape):
    return {node.name: "/".join(node.part) for node in shape.nodes if node.part}


def test_brackets_and_parts_do_not_change_the_edges_of_a_path():
    a, b, c, d = lines(), step("b"), step("c"), sw.Count("d")
    ways = [a >> (b >> c) >> d, a >> (b >> (c >> d)), (a >> b) >> (c >> d), a >> (sw.Part("p", b >> c) >> d)]
    ways += [sw.Part("p", a >> b) >> sw.Part("q", c >> d), sw.Part("all", a >> b >> c >> d)]
    assert {str(sw.Graph("g", way)) for way in ways} == {str(sw.Graph("g", a >> b >> c >> d))}


def test_the_port_error_gathers_the_failures_of_all_nodes():
    part = sw.Part("outer", clean() >> step("last"))
    run = sw.Graph("g", lines() >> part >> sw.Collect("good"), part.error >> sw.Collect("bad")).run_to_end()
    assert run["good"].items == [6, 2]
    assert {failure.item for failure in run["bad"].items} == {"x", 0}


def test_an_error_that_the_part_handles_does_not_leave_it():
    inner = clean()
    part = sw.Part("outer", inner, inner["parse"].error >> sw.Count("unreadable"))
    run = sw.Graph("g", lines() >> part >> sw.Count("good"), part.error >> sw.Collect("bad")).run_to_end()
    assert (run["unreadable"].count, [failure.item for failure in run["bad"].items]) == (1, [0])


def test_a_declared_input_feeds_several_nodes_whose_late_items_are_gathered():
    short, long = (sw.Window(f"w{size}", sw.count(), size=sw.Tumbling(seconds=size)) for size in (5, 10))
    part = sw.Part("outer", sw.Part("both", short, long, inputs={"in": [short, long]}, outputs={"out": [short, long]}))
    times = sw.Replay("times", [1, 30, 2], time=float)
    run = sw.Graph("g", times >> part >> sw.Count("windows"), part.late >> sw.Collect("late")).run_to_end()
    assert (run["windows"].count, run["late"].items) == (4, [2, 2])


def test_open_ports_are_named_after_themselves_or_their_nodes_also_in_a_copy():
    pair, route = sw.Zip("pair"), sw.Route("route", same=lambda both: both[0] == both[1])
    part = sw.Part("p", step("a") >> pair.left, step("b") >> pair.right, pair >> route, outputs={"odd": route.rest})
    for each in (part, part.copy("eu")):
        inputs = sw.Replay("x", "12") >> each.a, sw.Replay("y", "13") >> each.inputs["b"]
        run = sw.Graph("g", *inputs, each.same >> sw.Collect("same"), each.odd >> sw.Collect("odd")).run_to_end()
        assert (run["same"].items, run["odd"].items) == ([(1, 1)], [(2, 3)])


def test_a_capacity_is_for_the_edges_that_were_drawn_last():
    part = clean()
    graph = sw.Graph("g", (lines() >> part).capacity(3) >> sw.Count("n"), (part.error >> sw.Count("bad")).capacity(5))
    assert [edge.capacity for edge in graph.edges] == [3, None, None, 5, 5]


def test_the_policy_of_the_graph_takes_precedence():
    part = sw.Part("outer", clean(supervise={"parse": "skip", "invert": "stop"}))
    graph = sw.Graph("g", lines() >> part >> sw.Collect("good"), supervise={"invert": "skip"})
    assert graph.run_to_end()["good"].items == [6, 2]


def test_an_extended_or_pickled_graph_keeps_its_parts():
    part = pickle.loads(pickle.dumps(sw.Part("outer", sw.Part("inner", sw.Merge("merge")))))
    graph = sw.Graph("g", lines() >> part >> sw.Count("n"))
    more = graph.extended(part["inner"].error >> sw.Part("dead", sw.Count("bad")))
    assert parts_in(shape_of(pickle.loads(pickle.dumps(more)))) == {"merge": "outer/inner", "bad": "dead"}
    assert parts_in(shape_of(graph)) == {"merge": "outer/inner"}


A, B = step("a"), step("b")
MISTAKES = {
    "the name of a part comes first": lambda: sw.Part(A >> B),
    "'a b' is not a valid part name": lambda: sw.Part("a b", A),
    "part 'p' is empty": lambda: sw.Part("p"),
    "part 'p': 3 is not a path": lambda: sw.Part("p", 3),
    "part 'p': it has a cycle": lambda: sw.Part("p", A >> B >> A),
    "2 nodes are named 'a'": lambda: sw.Part("p", A >> step("a")),
    "the node 'a' is in two parts, 'p' and 'q'": lambda: sw.Part("o", sw.Part("p", A), sw.Part("q", A)),
    "several inputs; draw to p.a or p.b": lambda: lines() >> sw.Part("p", A, B),
    'draw to p.inputs["y.left"] or': lambda: lines() >> sw.Part("p", sw.Zip("y"), sw.Zip("z")),
    'several outputs; draw from p.outputs["a"] or': lambda: sw.Part("p", A, B) >> step("c"),
    "part 'p' has no open input": lambda: A >> sw.Part("p", lines()),
    "part 'p' has no open output": lambda: A >> sw.Part("p", sw.Count("n")) >> B,
    "this path ends in the part p": lambda: A >> sw.Part("p", sw.Zip("z")).left >> B,
    "inputs= takes a dict": lambda: sw.Part("p", A, inputs=[A]),
    "the name of a port is a string": lambda: sw.Part("p", A, inputs={A: "x"}),
    "inputs['x'] is a.out; give a step": lambda: sw.Part("p", A, inputs={"x": A.out}),
    "outputs['x'] is b.out, which is outside": lambda: sw.Part("p", A, outputs={"x": B}),
    "names b, but the part has no such node; its nodes are a": lambda: sw.Part("p", A, supervise={"b": "skip"}),
    "nothing leads to a.in": lambda: sw.Graph("g", sw.Part("p", A)),
    "begins at the output a.error; draw to a": lambda: lines() >> (A.error >> B),
    "begins at Zip('z'); say which of its inputs": lambda: lines() >> (sw.Zip("z") >> B),
    "begins at Replay('lines')": lambda: A >> (lines() >> B),
}


@pytest.mark.parametrize("message", MISTAKES)
def test_a_mistake_is_explained(message):
    with pytest.raises(GraphError, match=re.escape(message)):
        MISTAKES[message]()


def test_a_misspelt_node_or_port_gets_a_hint():
    with pytest.raises(KeyError, match="did you mean parse"):
        clean()["pars"]
    with pytest.raises(AttributeError, match="did you mean error"):
        _ = clean().errors
    with pytest.raises(AttributeError, match=r'clean\["parse"\]'):
        _ = clean().parse


@pytest.mark.parametrize("part", [clean(), sw.Part("clean", step("parse"))])
def test_a_part_shows_its_nodes_in_a_notebook(part):
    shown = part._repr_mimebundle_()
    assert shown.keys() == sw.Graph("g", lines() >> sw.Count("n"))._repr_mimebundle_().keys()
    assert shown["text/plain"].startswith("Part clean: ")
    assert "parse" in shown["image/svg+xml"]
    assert "parse" in shown["text/vnd.mermaid"]


@pytest.mark.parametrize("style", ["edges", "boxes"])
def test_mermaid_keeps_parts_both_ways(style):
    part = sw.Part("end", clean(supervise={"parse": "skip"}) >> sw.Part("part0", step("part0")))
    graph = sw.Graph("g", lines() >> part >> part.copy("eu-1") >> sw.Count("clean"))
    read = sw.Graph.from_mermaid(graph.mermaid(style), graph.nodes)
    assert (shape_of(read), read.supervise) == (shape_of(graph), graph.supervise)
    assert parts_in(shape_of(read))["eu-1.parse"] == "eu-1/clean"


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("a-->b; subgraph clean; b; end", {"b": "clean"}),
        ("subgraph My frame; a; end", {"a": "My_frame"}),
        ('subgraph s["<b>Prüfen</b> & go!"]; a; end', {"a": "Prufen_go"}),
        ("subgraph s [清理]; a; end", {"a": "s"}),
        ("subgraph x; a-->b; subgraph y; b; end; end", {"a": "x", "b": "x/y"}),
        ("subgraph x; a; end; subgraph y; a-->b; end; subgraph empty; end", {"a": "x", "b": "y"}),
    ],
)
def test_a_subgraph_that_is_written_by_hand_is_a_part(text, parts):
    assert parts_in(read_mermaid(f"graph LR; {text}").shape) == parts
