"""A node gets what the built-in ones get by declaring its facts, and a subclass inherits them."""

from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.connectors import CSV, CSVFile, JSONLinesFile, SQLiteTable
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.graph.facts import Facts, Read, facts_of, has_own_code, overridden_hooks
from streamweave_lab.graph.fields.optional import FieldPresence, presence_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.walks import STOP, edges_after, edges_before
from streamweave_lab.testing.loop import run_virtual

X = sw.col("x")
ROWS = [{"x": 9}, {"x": 11}, {"x": 10}, {"x": 100}]


@pytest.fixture
def numbers(tmp_path: Path) -> Path:
    (path := tmp_path / "numbers.csv").write_text("x,y\n9,2\n11,2\n10,2\n100,2\n")
    return path


class Records(sw.Step[Any, Any]):
    """Sends each item whose x is greater than all before."""

    def opened(self) -> None:
        self.best: Any = None
        self.others = 0

    def on_item(self, item: Any) -> None:
        if self.best is None or X(item) > self.best:
            self.best = X(item)
            self.emit(self.out, item)
        else:
            self.others += 1


class DeclaredRecords(Records):
    others = 0

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(X, Use.ORDERED),),
            sends="items",
            drops="has seen a greater one",
            lineage="item",
            counters={"unmatched": lambda: self.others},
        )


def through(source: Any, *steps: Any) -> sw.Graph:
    for step in steps:
        source = source >> step
    return sw.Graph("g", source >> sw.Collect("out"))


@pytest.mark.parametrize(("kind", "sent", "counted"), [(DeclaredRecords, [9, 11, 100], 1), (Records, ["9"], None)])
def test_an_operator_gets_numbers_and_its_counter_by_declaring_them(
    kind: Any, sent: Any, counted: Any, numbers: Path
) -> None:
    run = through(CSV("rows", numbers), kind("own")).run_to_end()
    assert [row["x"] for row in run["out"].items] == sent
    assert run.status().node("own").unmatched == counted


def test_an_operator_gets_exact_lineage_by_declaring_it() -> None:
    declared, unknown = (through(sw.Replay("rows", ROWS), kind("own")).trace() for kind in (DeclaredRecords, Records))
    assert (declared.why(n=3).is_exact, list(declared.why(n=3).items)) == (True, ROWS[3:])
    assert (unknown.why(n=3).is_exact, list(unknown.why(n=3).items)) == (False, ROWS)
    assert "own has seen a greater one" in str(declared.follow(n=3))


def test_a_misspelt_field_is_found_behind_an_operator_that_declares_to_pass_items_on() -> None:
    declared, unknown = (
        through(sw.Replay("rows", ROWS), kind("own"), sw.Filter("big", sw.col("xx") > 9))
        for kind in (DeclaredRecords, Records)
    )
    assert presence_of(unknown, "big", "xx") is FieldPresence.UNKNOWN
    assert presence_of(declared, "big", "xx") is FieldPresence.IN_ALL_OR_NONE
    with pytest.raises(RunFailedError, match="xx"):
        declared.run_to_end()


def test_a_node_without_the_port_out_may_declare_that_order_does_not_matter() -> None:
    class Unordered(sw.Collect[Any]):
        def __streamweave_facts__(self) -> Facts:
            return Facts(depends_on_order=False)

    async def main() -> list[Any]:
        run = sw.Graph("g", sw.Replay("rows", ROWS) >> Unordered("own")).start()
        await run.done()
        return list(run["own"].items)

    assert run_virtual(main()) == ROWS


def subclass(base: type, **members: Any) -> Any:
    return type("Mine", (base,), {"__module__": __name__, **members})


@pytest.mark.parametrize("members", [{}, {"opened": lambda self: None}, {"helper": lambda self: 1}])
def test_a_subclass_that_leaves_items_alone_calculates_as_its_base(members: Any, numbers: Path) -> None:
    node = subclass(sw.Assign, **members)("sum", z=X + sw.col("y"))
    assert [row["z"] for row in through(CSV("rows", numbers), node).run_to_end()["out"].items] == [11, 13, 12, 102]


@pytest.mark.parametrize("hook", ["on_batch", "finished", "send", "_new_row"])
@pytest.mark.parametrize("by_mixin", [False, True])
def test_a_subclass_with_a_hook_for_items_loses_what_is_known_of_them_and_keeps_its_counters(
    hook: str, by_mixin: bool
) -> None:
    members = {hook: lambda *_: None}
    kind = type("Mixed", (subclass(object, **members), sw.Lookup), {}) if by_mixin else subclass(sw.Lookup, **members)
    facts = facts_of(kind("own", ROWS, on="x"))
    assert (facts.reads, facts.sends, list(facts.counters)) == (Facts().reads, "unknown", ["unmatched"])


def test_nothing_is_known_of_a_subclass_that_skips_the_constructor_of_its_base() -> None:
    assert facts_of(subclass(sw.Map, __init__=sw.Node.__init__)("own")) == Facts()


def test_no_empty_subclass_of_a_public_node_counts_as_changed() -> None:
    offered = [getattr(module, name) for module in (sw, connectors) for name in module.__all__]
    kinds = {each for each in offered if isinstance(each, type) and issubclass(each, sw.Node)}
    nodes = [sw.Node.__new__(subclass(kind)) for kind in kinds]
    assert len(nodes) > 50
    assert [type(node).__base__ for node in nodes if has_own_code(node) or overridden_hooks(node)] == []


def test_a_graph_of_empty_subclasses_has_the_same_results_lineage_and_plan(numbers: Path) -> None:
    def observed(of: Callable[[type], Any], folder: Path) -> list[Any]:
        folder.mkdir()
        kept, total = of(sw.Filter)("kept", X > 9), of(sw.Reduce)("total", sw.max("x"), key="y")
        graph = sw.Graph(
            "g",
            of(CSV)("rows", numbers) >> kept >> of(sw.Sample)("some", 1, key="y") >> total >> of(sw.Collect)("out"),
            kept >> of(sw.Take)("first", 9) >> of(sw.Map)("plain", X) >> of(sw.Count)("count"),
            total >> of(CSVFile)("csv", folder / "a.csv"),
            total >> of(JSONLinesFile)("json", folder / "a.jsonl"),
            total >> of(SQLiteTable)("sql", folder / "a.db", "t"),
        )
        run = graph.run_to_end()
        assert [row["value"] for row in run["out"].items] == [11, 11, 100]
        nodes = [(node.on_columns, node.traits, node.items_out) for node in run.status().nodes]
        plan = plan_spread(graph, 4)
        return [
            nodes,
            (folder / "a.jsonl").read_text(),
            str(graph.trace().follow(n=1)),
            [each.how for each in plan.edges],
            plan.places,
        ]

    assert observed(subclass, numbers.parent / "a") == observed(lambda kind: kind, numbers.parent / "b")


@pytest.mark.parametrize("every", [None, 1e-6])
def test_an_empty_subclass_of_replay_takes_an_async_iterable(every: float | None) -> None:
    async def rows() -> AsyncIterator[Any]:
        for row in ROWS:
            yield row

    kind = subclass(sw.Replay)
    run = through(kind("rows", rows(), every=every)).run_to_end()
    assert (run["out"].items, isinstance(run["rows"], kind)) == (ROWS, True)


def test_an_empty_subclass_explains_mistakes_as_its_base() -> None:
    async def save() -> None: ...

    with pytest.warns(UserWarning, match="lag="):
        subclass(sw.Replay)("rows", ROWS, lag=5)
    with pytest.raises(GraphError, match="ahead="):
        through(subclass(sw.Replay)("rows", ROWS, time="x", ahead=-1)).run_to_end()
    with pytest.raises(RunFailedError, match="give ForEach"):
        sw.Graph("g", sw.Replay("rows", ROWS) >> subclass(sw.ForEach)("each", lambda _: save())).run_to_end()


def test_the_walks_find_each_edge_of_a_diamond_once_and_stop_where_they_are_told() -> None:
    rows, left, right, both = sw.Replay("rows", ROWS), *(sw.Map(name, X) for name in ("left", "right", "both"))
    graph = sw.Graph("g", rows >> left >> both, rows >> right >> both, both >> sw.Count("out"))
    after = [edge for edge, _ in edges_after(graph.edges, "rows", 0, lambda *_: 0)]
    assert sorted(map(repr, after)) == sorted(map(repr, edges_before(graph, "out"))) == sorted(map(repr, graph.edges))
    assert len(edges_before(graph, "out", follows=lambda edge: edge.source.node is both)) == 3
    near = edges_after(graph.edges, "rows", 0, lambda _, depth: depth + 1 if depth < 2 else STOP)
    assert [depth for _, depth in near] == [1, 1, 2, 2]
