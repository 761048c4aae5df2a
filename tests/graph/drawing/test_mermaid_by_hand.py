"""Flowcharts as people write them."""

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.drawing.mermaid.reader import read_mermaid

A_TO_B = [
    "graph LR; a-->b",
    "\ufeffflowchart LR\r\n  a --> b;\r\n",
    "graph >\na ----> b",
    "flowchart-elk TD\na ==> b",
    'flowchart LR\na@{ shape: cyl, label: "Orders; {new}" } --> b %% first',
    'flowchart LR\na@{\n  shape: cyl\n  label: "Orders"\n}\na --> b',
    "flowchart LR\na e1@--> b\ne1@{ animate: true }",
    'flowchart LR\na["`two\n**lines**`"]:::blue --> b{{5%% #amp; more; or not}}',
    "flowchart LR\na[(Bob's orders)] --> b>flag]",
    "flowchart LR\na([start]) --> b[/two\nlines\\]",
    "flowchart LR\na--> b; b ~~~ a",
    "flowchart LR\na\n  --> b",
    "flowchart LR\na -->\n  b",
    "flowchart LR\na-- out-->b",
    "flowchart LR\na-.out.->b",
    'flowchart LR\na -->|" "| b',
    "graph TD; subgraph My frame; a; end; style a color:red; a-->b;",
    "%%{\n init: {'theme': 'dark'}\n}%%\ngraph TD\naccTitle: x; y\na-->b",
    '\n  ---\n  title: "Our orders"\n  ---\n  graph TD\n  a-->b',
    "# Orders\n\n```mermaid\ngraph TD\na-->b\n```\nMore text.",
]


@pytest.mark.parametrize("text", A_TO_B)
def test_each_way_to_draw_one_edge_gives_the_same_graph(text):
    shape = read_mermaid(text).shape
    assert [node.name for node in shape.nodes] == ["a", "b"]
    assert [(edge.source, edge.target) for edge in shape.edges] == [("a.out", "b.in")]


def nodes():
    made = [sw.Replay("read", [0, 1]), sw.Map("check", lambda n: 1 // n), sw.Zip("pair"), sw.Collect("store")]
    return {node.name: node for node in [*made, sw.Count("bad")]}


def test_a_label_of_one_word_names_the_port_of_whichever_end_has_it():
    text = "graph LR; read-->check--error-->bad; read-->|left|pair; check-->|right|pair-->store; pair-->|error|bad"
    edges = {(repr(edge.source), repr(edge.target)) for edge in sw.Graph.from_mermaid(text, nodes()).edges}
    assert {("check.error", "bad.in"), ("read.out", "pair.left"), ("check.out", "pair.right")} < edges


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('graph LR\nread["a\nb"]-->check\ncheck-->|eror|bad', r"line 4: .*'eror'.*did you mean error"),
        ("graph LR\nread-->|e.g. orders|store", r"line 2: .*'e.g. orders'"),
        ("graph LR\nread -- out --- check --> store", "line 2: '-- out ---'"),
        ("Text\n```mermaid\ngraph LR\nread[open --> store\n```", "line 4: cannot read"),
        ("```mermaid\ngraph LR\n```\n```mermaid\npie\n```", "line 4: a second diagram"),
    ],
)
def test_a_mistake_is_named_with_its_line(text, said):
    with pytest.raises(GraphError, match=said):
        sw.Graph.from_mermaid(text, nodes())
