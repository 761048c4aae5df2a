"""Mermaid text read back: both styles, what comments say, and what cannot be read."""

import re
from textwrap import dedent

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from streamweave_lab import Supervision
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.drawing.mermaid.export import Binding, MermaidNotes, edge_label, ports_of, to_mermaid
from streamweave_lab.graph.drawing.mermaid.reader import read_mermaid
from streamweave_lab.graph.drawing.shape import EdgeShape, GraphShape, NodeShape
from tests.messages import wording

calmly = settings(deadline=None)


def edges(text: str) -> list[str]:
    return [f"{edge.source} {edge.target}" for edge in read_mermaid(dedent(text)).shape.edges]


def refused(text: str) -> str:
    with pytest.raises(GraphError) as caught:
        read_mermaid(dedent(text))
    return str(caught.value)


def test_a_graph_drawn_by_its_edges_alone_has_their_nodes():
    drawn = read_mermaid("flowchart LR\n  a -->|out->in| b\n  a -->|error->spill| c\n", "g")
    assert drawn.shape == GraphShape(
        "g",
        (NodeShape("a", "", "source"), NodeShape("b", "", "sink"), NodeShape("c", "", "sink")),
        (EdgeShape("a.out", "b.in"), EdgeShape("a.error", "c.spill")),
    )


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("a --> b", ["a.out b.in"]),
        ("a --> b --> c;", ["a.out b.in", "b.out c.in"]),
        ("a & b -->|x->y| c & d", ["a.x c.y", "a.x d.y", "b.x c.y", "b.x d.y"]),
        ("a-->b; b-->|late->in|c", ["a.out b.in", "b.late c.in"]),
        ("a -- late->in --> b", ["a.late b.in"]),
        ('a ==>|"x->y"| b', ["a.x b.y"]),
        ("a -.->|`x->y`| b", ["a.x b.y"]),
        ("eu.west-1 ---> b2", ["eu.west-1.out b2.in"]),
        ('a["Say: a --> b"] --> b{really}:::loud', ["a.out b.in"]),
        ("a([x]) --> b[(store)] --> c((o)) --> d[/p/]", ["a.out b.in", "b.out c.in", "c.out d.in"]),
        ("größe --> b", ["größe.out b.in"]),
    ],
)
def test_arrows_and_boxes_are_read_as_mermaid_has_them(line, expected):
    assert edges(f"graph TD\n{line}") == expected


@pytest.mark.parametrize("word", ["direction", "accTitle", "accDescr", "styles", "clicked", "endpoint", "o", "x"])
def test_a_word_that_only_looks_like_a_command_is_a_node(word):
    """As Mermaid's own parser has it."""
    assert edges(f"flowchart LR\n  {word} --> b\n  a --> {word}") == [f"{word}.out b.in", f"a.out {word}.in"]


def test_titles_and_descriptions_for_screen_readers_draw_nothing():
    text = """\
        flowchart LR
          accTitle: Flights --> delays
          accDescr : one line
          accDescr {
            several lines --> here
          }
          a --> b
          subgraph frame
            direction TB
            c --> !
          end
        """
    assert refused(text).startswith("line 10: cannot read '!'")
    assert edges(text.replace("!", "d")) == ["a.out b.in", "c.out d.in"]


def test_looks_frames_other_comments_and_front_matter_are_passed_over():
    drawn = read_mermaid(
        dedent("""\
        ---
        title: night
        ---
        %%{init: {"theme": "dark"}}%%
        %% who knows
        flowchart TB
            classDef hot fill:#f00
            subgraph one [First part]
                direction TB
                a --> b
            end
            b --> c
            style a fill:#eee
        """)
    )
    assert drawn.shape.name == "night"
    assert [node.name for node in drawn.shape.nodes] == ["a", "b", "c"]
    assert drawn.shape.edges == (EdgeShape("a.out", "b.in"), EdgeShape("b.out", "c.in"))
    assert (drawn.lines["a"], drawn.lines["c"], drawn.lines[drawn.shape.edges[1]]) == (10, 12, 12)


def test_a_graph_with_its_ports_in_boxes_is_read_from_the_boxes():
    text = """\
        %% streamweave: begin
        %% streamweave: input readings -> parse.in
        %% streamweave: output loud <- alarm.hot
        %% streamweave: node parse kind=Map
        %% streamweave: node alarm kind=Triage
        %% streamweave: end
        flowchart TD
          readings["readings"]
          loud["loud"]

          subgraph parse["Map"]
            direction LR
            parse_in_in["in"]
            parse_core["parse"]
            parse_out_out["out"]
            parse_in_in --> parse_core
            parse_core --> parse_out_out
          end
          subgraph alarm["Triage"]
            alarm_in_in["in"]
            alarm["alarm"]
            alarm_out_x["hot"]
            alarm_in_in --> alarm
            alarm --> alarm_out_x
          end

          readings --> parse_in_in
          parse_out_out --> alarm_in_in
          alarm_out_x --> loud
        """
    drawn = read_mermaid(dedent(text))
    assert drawn.shape.nodes == (NodeShape("parse", "Map", "step"), NodeShape("alarm", "Triage", "step"))
    assert drawn.shape.edges == (EdgeShape("parse.out", "alarm.in"),)
    assert drawn.notes == MermaidNotes((Binding("readings", "parse.in"),), (Binding("loud", "alarm.hot"),))


def test_comments_say_how_a_graph_is_executed_and_supervised():
    drawn = read_mermaid(
        dedent("""\
        %% streamweave: execution_mode=deterministic
        %% streamweave: shard_config=0/4
        %% streamweave: node v0 kind=MapNode
        %% streamweave: node worker supervision_policy=RestartGroup supervision_group=grp1
        %% streamweave: subgraph_unit inner
        %% streamweave: node_id v0=worker
        flowchart LR
          v0 --> b
        """)
    )
    assert drawn.notes == MermaidNotes(
        execution_mode="deterministic",
        shard=(0, 4),
        supervision={"worker": Supervision(policy="restart_group", group="grp1")},
        units=("inner",),
    )
    assert drawn.shape.nodes[0] == NodeShape("worker", "MapNode", "source")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", wording("Mermaid: no flowchart")),
        ("\nsequenceDiagram\n", wording("Mermaid: a sequence diagram")),
        ("graph LR\na --- b", wording("Mermaid: a line without an arrow")),
        ("graph LR\na <--> b", wording("Mermaid: an arrow with two heads")),
        ("graph LR\na -->", wording("Mermaid: no node at the end of the line")),
        ("graph LR\na @ b", wording("Mermaid: no arrow")),
        ("graph LR\nend", wording("Mermaid: an end without a subgraph")),
        (
            "graph LR\nsubgraph f\na\nb\nend\nc --> f",
            wording("Mermaid: an edge to a subgraph"),
        ),
        (
            "%% streamweave: edge a.out -> b.in\ngraph LR\na --> b",
            wording("Mermaid: an edge without the word edge"),
        ),
        ("%% streamweave: edge a.out -> c.in capacity=8\ngraph LR\na --> b", wording("Mermaid: an unknown edge")),
        (
            "%% streamweave: node a supervision_policy=Restart backoff=soon\ngraph LR\na --> b",
            wording("Mermaid: backoff is a text"),
        ),
        (
            "%% streamweave: node parser kind=Map\ngraph LR\nparse --> b",
            wording("Mermaid: no node parser"),
        ),
        (
            "graph LR\n%% streamweave: nod a kind=Map\na --> b",
            wording("Mermaid: nod"),
        ),
        (
            "graph LR\n%% streamweave: node a knd=Map\na --> b",
            wording("Mermaid: knd"),
        ),
        (
            "graph LR\n%% streamweave: node a supervision_policy=Restrat\na --> b",
            wording("Mermaid: restrat"),
        ),
        (
            "graph LR\n%% streamweave: node a supervision_policy=Stop supervision_group=g\na --> b",
            wording("Mermaid: a group without restart_group"),
        ),
        ("%% streamweave: shard_config=4/4", wording("Mermaid: shard 4/4")),
        (
            "%% streamweave: execution_mode=quick",
            wording("Mermaid: quick is not an execution mode"),
        ),
        ("%% streamweave: input x <- a.in", wording("Mermaid: an input the wrong way round")),
        ("%% streamweave: input x -> c.in\ngraph LR\na --> b", wording("Mermaid: an input of an unknown node")),
        (
            "%% streamweave: feedback b->a\n",
            wording("Mermaid: a feedback edge"),
        ),
    ],
)
def test_what_cannot_be_read_is_told_with_its_line(text, message):
    assert refused(text) == message


def test_a_box_of_the_wrong_way_is_no_end_of_an_edge():
    text = "graph LR\nsubgraph a\na_core\na_in_in\nend\nsubgraph b\nb_core\nb_in_in\nend\na_in_in --> b_in_in"
    assert refused(text) == wording("Mermaid: an edge from output to input")


ports = st.text(min_size=1).filter(lambda port: "." not in port) | st.text("\\->|[]()\"'`#;% \n<&", min_size=1)
names = st.text("ab_-.01", min_size=1, max_size=5).filter(lambda name: name.strip(".-")) | st.sampled_from(
    ["end", "graph", "v0", "v1_in_x", "a", "a_core", "a_in_x", "a_out_x", "io0", "class", "style", "--", "o", "x"]
)


@calmly
@given(ports, ports)
def test_a_label_names_the_same_two_ports_when_it_is_read(out, into):
    text = edge_label(out, into)
    assert ports_of(text) == (out, into)
    assert not set(text) & set('|"[](){}\n')


@st.composite
def shapes(draw):
    """Shapes in which every node but the sources is fed, as a graph has them."""
    nodes = draw(st.lists(names, min_size=1, max_size=6, unique=True))
    ends = st.tuples(st.integers(0, len(nodes) - 1), ports, st.integers(0, len(nodes) - 1), ports)
    drawn = [(a, out, b, into) for a, out, b, into in draw(st.lists(ends, max_size=8)) if a < b]
    edges = tuple(dict.fromkeys(EdgeShape(f"{nodes[a]}.{out}", f"{nodes[b]}.{into}") for a, out, b, into in drawn))
    fed = {b for _, _, b, _ in drawn}
    on = {a for a, out, _, _ in drawn if out not in ("error", "late")}
    roles = ["source" if n not in fed else "step" if n in on else "sink" for n in range(len(nodes))]
    kinds = st.sampled_from(["Map", "Größe", "K=1"])
    return GraphShape("g", tuple(NodeShape(n, draw(kinds), r) for n, r in zip(nodes, roles, strict=True)), edges)


@calmly
@given(shapes(), st.sampled_from(["edges", "boxes"]))
def test_what_is_written_is_read_back_in_either_style(shape, style):
    assert read_mermaid(to_mermaid(shape, style), "g").shape == shape


@st.composite
def noted(draw, shape):
    """Notes that a graph of this shape may have."""
    fed = [edge.target for edge in shape.edges if edge.target.rpartition(".")[2].isprintable()]
    bound = draw(st.lists(st.sampled_from(fed), unique=True, max_size=2)) if fed else []
    numbers = st.fixed_dictionaries({}, optional={"max_restarts": st.integers(0, 99), "quiet": st.floats(0, 1e9)})
    policies = st.sampled_from(["skip", "restart", "stop", "escalate"])
    alone = st.builds(lambda policy, more: Supervision(policy=policy, **more), policies, numbers)
    grouped = numbers.map(lambda more: Supervision(policy="restart_group", group="group1", **more))
    notes = alone | grouped
    edges = st.sampled_from(shape.edges) if shape.edges else st.nothing()
    return MermaidNotes(
        tuple(Binding(f"feed {n}", port) for n, port in enumerate(bound) if " " not in port),
        execution_mode=draw(st.sampled_from(["concurrent", "deterministic"])),
        shard=draw(st.sampled_from([None, (0, 1), (3, 16)])),
        supervision=draw(st.dictionaries(st.sampled_from([node.name for node in shape.nodes]), notes)),
        units=draw(st.sampled_from([(), ("part",)])),
        capacities=draw(st.dictionaries(edges, st.integers(1, 10**6))),
    )


@calmly
@given(shapes().flatmap(lambda shape: st.tuples(st.just(shape), noted(shape))), st.sampled_from(["edges", "boxes"]))
def test_what_is_noted_is_read_back_in_either_style(shape_and_notes, style):
    shape, notes = shape_and_notes
    drawn = read_mermaid(to_mermaid(shape, style, notes), "g")
    assert (drawn.shape, drawn.notes) == (shape, notes)


def test_a_node_named_like_the_box_of_another_ones_port_is_kept_apart():
    nodes = (NodeShape("s", "S", "source"), NodeShape("a", "K", "sink"), NodeShape("a_in_in", "K", "sink"))
    shape = GraphShape("g", nodes, (EdgeShape("s.out", "a.in"), EdgeShape("s.out", "a_in_in.in")))
    text = to_mermaid(shape, "boxes")
    assert "%% streamweave: node_id v1=a\n" in text
    assert read_mermaid(text, "g").shape == shape


REFUSED = (
    "_blank",
    "_parent",
    "_self",
    "_top",
    "call",
    "class",
    "classDef",
    "click",
    "default",
    "end",
    "flowchart",
    "graph",
    "href",
    "interpolate",
    "linkStyle",
    "style",
    "subgraph",
)
"""What Mermaid 11 does not take for the name of a node: found by giving each to its parser."""


@pytest.mark.parametrize("style", ["edges", "boxes"])
@pytest.mark.parametrize("word", REFUSED)
def test_a_word_that_mermaid_keeps_for_itself_is_drawn_under_another_name(word, style):
    shape = GraphShape(
        "g",
        (NodeShape(word, "Replay", "source"), NodeShape("b", "Collect", "sink")),
        (EdgeShape(f"{word}.out", "b.in"),),
    )
    text = to_mermaid(shape, style)
    drawn = re.sub(r'"[^"]*"|\|.*?\||%%.*|^flowchart LR| +(subgraph|end|direction LR)\b', "", text, flags=re.MULTILINE)
    assert word not in re.findall(r"\w+", drawn)
    assert f'"{word}"' in text
    assert read_mermaid(text).shape == shape


def test_a_node_that_older_versions_drew_under_such_a_name_is_still_read():
    assert edges("flowchart LR\n  _self -->|out->in| b") == ["_self.out b.in"]


def test_there_are_two_styles():
    with pytest.raises(ValueError, match=wording("the styles of Mermaid")):
        to_mermaid(GraphShape("g", (), ()), "round")  # type: ignore[arg-type]
