"""What is wrong with a drawing is told all at once, before anything runs, with what to do."""

from typing import Any

import pytest

from streamweave_lab import AsyncSource, Collect, Config, Filter, Graph, In, Map, Replay, Sink, Source, Step
from streamweave_lab.errors import GraphError
from tests.messages import wording


class Settings(Config):
    speed: int = 1


def maybe(n: int) -> int | None:
    return n or None


def is_there(n: int | None) -> bool:
    return n is not None


def twice(n: int) -> int:
    return 2 * n


def words(n: int) -> list[str]:
    return [str(n)]


def first(parts: list[int]) -> int:
    return parts[0]


def refused(*paths: Any) -> str:
    with pytest.raises(GraphError) as refusal:
        Graph("g", *paths)
    return str(refusal.value)


def test_everything_that_is_wrong_with_a_drawing_is_told_at_once() -> None:
    numbers, lost = Replay("n", [1]), Map("lost", twice)
    said = refused(
        numbers >> Map("a", words) >> Map("b", first), lost >> Collect("end"), Map("c", twice) >> Collect("a")
    )
    assert said.splitlines() == [
        "graph 'g' has 5 problems:",
        wording("two nodes named a"),
        wording("b.out is not connected"),
        wording("lost.in is not connected"),
        wording("c.in is not connected"),
        wording("list[str] does not fit list[int]"),
    ]


def test_a_union_of_which_a_member_fits_nowhere_is_refused() -> None:
    said = refused(Replay("n", [1]) >> Map("a", maybe) >> Map("b", twice) >> Collect("end"))
    assert said == wording("int or None does not fit int")


def test_what_a_filter_may_have_left_out_is_let_pass() -> None:
    path = Replay("n", [0, 1]) >> Map("a", maybe) >> Filter("there", is_there) >> Map("b", twice) >> Collect("end")
    assert Graph("g", path).run_to_end()["end"].items == [2]


def test_a_graph_without_a_name_is_told_that_it_comes_first() -> None:
    with pytest.raises(GraphError, match=wording("a graph's name comes first")):
        Graph(Replay("n", [1]) >> Collect("end"))  # type: ignore[arg-type]


def test_lists_of_nodes_are_no_ends_of_an_edge_and_the_remedy_is_told() -> None:
    a, b, c, d = Replay("a", [1]), Replay("b", [1]), Collect[int]("c"), Collect[int]("d")
    with pytest.raises(GraphError, match=wording("draw one edge from each")):
        [a, b] >> c  # type: ignore[operator]
    with pytest.raises(GraphError, match=wording("draw one edge to each of them: a >> c, a >> d")):
        a >> (c, d)  # type: ignore[operator]
    with pytest.raises(GraphError, match=wording("a function in the place of a node")):
        a >> twice  # type: ignore[operator]


class Typo(Step[int, int]):
    def on_itme(self, item: int) -> None: ...


class Awaited(Step[int, int]):
    async def on_item(self, item: int) -> None: ...


class Blind(Sink[int]):
    def on_item(self) -> None: ...  # type: ignore[override]


class Joined(Sink[int]):
    left: In[int]

    def on_item(self, item: int) -> None: ...


class Dry(Source[int]):
    def pol(self, limit: int) -> list[int]:
        return []


class Still(AsyncSource[int]): ...


@pytest.mark.parametrize(
    ("path", "message"),
    [
        (
            Replay("s", [1]) >> Typo("n") >> Collect("c"),
            wording("a hook with a typing error"),
        ),
        (
            Replay("s", [1]) >> Awaited("n") >> Collect("c"),
            wording("async on_item"),
        ),
        (
            Replay("s", [1]) >> Blind("n"),
            wording("on_item without an item"),
        ),
        (Dry("n") >> Collect("c"), wording("poll is missing")),
        (Still("n") >> Collect("c"), wording("must define stream(), which yields lists")),
    ],
    ids=["misspelt", "async", "signature", "poll", "stream"],
)
def test_logic_that_is_missing_is_told_before_anything_runs(path: Any, message: str) -> None:
    graph = Graph("g", path)  # a sketch may be drawn
    with pytest.raises(GraphError, match=message):
        graph.run_to_end()


def test_an_own_input_port_without_its_method_is_told_before_anything_runs() -> None:
    node = Joined("n")
    with pytest.raises(GraphError, match=wording("on_left is missing")):
        Graph("g", Replay("a", [1]) >> node, Replay("b", [1]) >> node.left).run_to_end()


@pytest.mark.parametrize(
    ("config", "message"),
    [
        (Settings, wording("a class in the place of a configuration")),
        ({"speed": 3}, r"such as Settings\(speed=60\), or the path of a file, not {'speed': 3}"),
    ],
    ids=["class", "dict"],
)
def test_a_graph_is_started_with_a_configuration_and_nothing_else(config: Any, message: str) -> None:
    graph = Graph("g", Replay("n", [1]) >> Collect("end"))
    for start in (graph.start, graph.run_to_end):
        with pytest.raises(TypeError, match=message):
            start(config)
