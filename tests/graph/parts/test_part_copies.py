"""A copy of a part works as its original does, with names and state of its own."""

import asyncio
import itertools
import random
import re
import threading
from functools import partial

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, CSVFile, JSONLines, Redis, SQLiteTable
from streamweave_lab.errors import GraphError

ROWS = [{"t": t, "k": "ab"[t % 2], "v": t * 3 % 7} for t in range(12)]


def results(*parts):
    """Feed all inputs of the parts in one graph, and return what each of their outputs sends."""
    rows = sw.Replay("rows", ROWS, time="t")
    outputs = [{name: port for name, port in part.outputs.items() if name != "error"} for part in parts]
    paths = [rows >> port for part in parts for port in part.inputs.values()]
    paths += [port >> sw.Collect(f"{name}{n}") for n, ports in enumerate(outputs) for name, port in ports.items()]
    run = sw.Graph("g", *paths).run_to_end()
    return [{name: run[f"{name}{n}"].items for name in ports} for n, ports in enumerate(outputs)]


async def echo(item):
    return item


class Numbering:
    count = 0

    def __call__(self, _item):
        self.count += 1
        return self.count


def numbering():
    count = 0

    def number(item):
        nonlocal count
        count += 1
        return count if item else number(True)

    return number


def remember(seen, item):
    seen.append(item)
    return len(seen)


class Own(sw.Step):
    __slots__ = ("seen",)

    def __init__(self):
        super().__init__("own")
        self.seen = []
        self.spread = 0.5  # Node has got this name in a later release
        self.lock = threading.Lock()
        self.size = lambda: len(self.seen)

    def on_item(self, item):
        with self.lock:
            self.seen.append(item)
        self.emit(self.out, self.size() * self.spread)


STEPS = [
    lambda: sw.Assign("n", w=sw.col("v") * sw.setting("factor", 2)),
    lambda: sw.Batches("n", items=5),
    lambda: sw.Call("n", echo),
    lambda: sw.MapBatches("n", lambda frame: frame.assign(w=frame["v"] * 2)),
    lambda: sw.CombineLatest("n", "x", "y", key="k", in_order=True),
    lambda: sw.Debounce("n", 1),
    lambda: sw.Deduplicate("n", key="k", within=5),
    lambda: sw.Delay("n", 1),
    lambda: sw.Enrich("n", on="k", flat=True),
    lambda: sw.Filter("n", sw.col("v") > 2),
    lambda: sw.FlatMap("n", dict.values),
    lambda: sw.IntervalJoin("n", on="k", within=(-1, 1)),
    lambda: sw.Iterate("n", dict, until=bool, limit=2),
    lambda: sw.Lookup("n", [{"k": "a", "city": "Oslo"}], on="k"),
    lambda: sw.MapAsync("n", echo, concurrency=2),
    lambda: sw.Merge(name="n"),
    lambda: sw.Reduce("n", {"total": sw.sum("v"), "first": sw.first("v")}, key="k"),
    lambda: sw.Retry("n", str),
    lambda: sw.Rolling("n", {"mean": sw.mean("v"), "before": sw.previous("v")}, key="k", over="5s"),
    lambda: sw.Route("n", big=sw.col("v") > 2),
    lambda: sw.Expect("n", big=sw.col("v") > 2, at_least=0),
    lambda: sw.Sample("n", 0.5, seed=1),
    lambda: sw.Select("n", "k", value="v"),
    lambda: sw.SetTime("n", time="t"),
    lambda: sw.Take("n", 3),
    lambda: sw.Throttle("n", 5, 1),
    lambda: sw.TopK("n", 2, by="v"),
    lambda: sw.Window(
        "n", {"most": sw.max("v"), "kinds": sw.count_distinct("v")}, size=sw.Tumbling(seconds=5), key="k"
    ),
    lambda: sw.Window("n", sw.count(), size=sw.Session(gap=3)),
    lambda: sw.WindowJoin("n", on="k", size=sw.Tumbling(seconds=2)),
    lambda: sw.Zip("n"),
    lambda: sw.Map("n", Numbering()),
    lambda: sw.Map("n", Numbering().__call__),
    lambda: sw.Map("n", numbering()),
    lambda: sw.Map("n", partial(remember, [])),
    lambda: sw.Map("n", lambda item, seen=[]: remember(seen, item)),
    Own,
    lambda: sw.Map("n", lambda item: item["v"]),
]


@pytest.mark.parametrize("make", STEPS)
def test_a_step_and_its_copy_each_send_what_one_alone_sends(make):
    (alone,) = results(sw.Part("p", make()))
    part = sw.Part("p", make())
    assert any(alone.values())
    assert results(part, part.copy("eu")) == [alone, alone]


def test_a_copy_after_a_run_begins_empty_and_has_what_was_set_later():
    part = sw.Part("p", Own())
    part["own"].spread = 2
    first = results(part)
    eu = part.copy("eu")
    assert results(eu) == results(eu) == first == [{"out": [*range(2, 26, 2)]}]


@pytest.mark.parametrize("arguments", [(), (-3, 2), (1, 0.5), (2**70,)])
def test_a_counter_of_itertools_begins_anew_in_a_second_run_and_in_a_copy(arguments):
    class Numbered(sw.Step):
        def __init__(self):
            super().__init__("numbered")
            self.numbers = itertools.count(*arguments)

        def on_item(self, _item):
            self.emit(self.out, next(self.numbers))

    part = sw.Part("p", Numbered())
    expected = {"out": [*itertools.islice(itertools.count(*arguments), len(ROWS))]}
    assert results(part) == results(part) == [expected]
    assert results(part, part.copy("eu")) == [expected, expected]


def test_a_copy_has_the_inner_parts_capacities_and_policies():
    together = sw.Supervision(policy="restart_group", group="db")
    inner = sw.Part("inner", (sw.Map("a", str) >> sw.Map("b", len)).capacity(7), supervise={"a": together})
    eu = sw.Part("outer", inner >> sw.Count("n")).copy("eu")
    graph = sw.Graph("g", sw.Replay("rows", ROWS) >> eu)
    nodes = {node.name: node.part for node in graph.run_to_end().status().nodes}
    assert nodes == {"rows": (), "eu.a": ("eu", "inner"), "eu.b": ("eu", "inner"), "eu.n": ("eu",)}
    assert [edge.capacity for edge in graph.edges] == [None, 7, None]
    assert graph.supervise["eu.a"].group == "eu.db"
    assert eu["a"] is eu["eu.a"] is eu["inner"]["a"] is graph["eu.a"]
    assert eu.copy("new")["a"].name == "new.eu.a"


def test_what_two_nodes_share_their_copies_share():
    counter = Numbering()
    eu = sw.Part("p", sw.Map("a", counter) >> sw.Map("b", counter)).copy("eu")
    assert max(results(eu)[0]["out"]) == 2 * len(ROWS)
    assert counter.count == 0


def test_a_copy_sees_shared_objects_globals_and_variables_that_are_set_later():
    rates, draw = {"eur": 1}, random.random
    eu = sw.Part("p", sw.Map("a", lambda _: (rates["eur"], draw is random.random, later))).copy("eu", share=[rates])
    rates["eur"] = later = 2
    assert results(eu)[0]["out"][0] == (2, True, 2)


def test_copies_of_sources_and_sinks_use_what_the_originals_were_given(tmp_path):
    (tmp_path / "in.csv").write_text("n\n1\n2\n")
    kept = []
    keep = sw.Map("n", sw.col("n") + 1) >> sw.ForEach("keep", kept.append)
    part = sw.Part("p", CSV("file", tmp_path / "in.csv") >> keep, sw.Replay("list", [{"n": 7}]) >> keep)
    sw.Graph("g", part, part.copy("eu")).run_to_end()
    assert sorted(kept) == [2, 2, 3, 3, 8, 8]


def test_a_copy_of_a_queue_has_its_own_items():
    part = sw.Part("p", sw.Queue("queue") >> sw.Collect("all"))
    part["queue"].put_nowait("first")
    eu = part.copy("eu")
    eu["queue"].put_nowait("second")

    async def main():
        run = sw.Graph("g", part, eu).start()
        await run.drain()
        return run["all"].items, run["eu.all"].items

    assert asyncio.run(main()) == (["first"], ["second"])


def test_a_replacement_gives_the_copy_its_own_file(tmp_path):
    part = sw.Part("p", sw.Replay("rows", [{"n": 1}]) >> CSVFile("file", tmp_path / "us.csv"))
    sw.Graph("g", part, part.copy("eu", replace={"file": CSVFile("eu.file", tmp_path / "eu.csv")})).run_to_end()
    assert [(tmp_path / name).read_text() for name in ("us.csv", "eu.csv")] == ["n\n1\n"] * 2


@pytest.mark.parametrize(
    ("make", "reason"),
    [
        (lambda: CSVFile("n", "out.csv"), "write to the same place"),
        (lambda: SQLiteTable("n", "out.db", "rows"), "write to the same place"),
        (lambda: Redis("n", "redis://never-opened.invalid", "orders"), "the same live stream"),
        (lambda: JSONLines("n", "-"), "only once"),
        (lambda: sw.Replay("n", iter(ROWS)), "only once"),
        (lambda: sw.Map("n", partial(next, (row for row in ROWS))), "generator.*share="),
    ],
)
def test_a_node_that_cannot_exist_twice_is_refused_with_the_remedy(make, reason):
    with pytest.raises(GraphError, match=rf"part 'p': \w+\('n'\).*{reason}.*replace=.*eu\.n"):
        sw.Part("p", make()).copy("eu")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"name": "e u"}, "not a valid part name"),
        ({"share": {}}, "share= takes a list"),
        ({"replace": {"parse": int}}, "replace= takes nodes by name"),
        ({"replace": {"pars": sw.Count("n")}}, "did you mean parse"),
        ({"replace": {"parse": sw.Count("n")}}, "Count('n') cannot replace Map('parse')"),
    ],
)
def test_a_wrong_argument_is_explained(options, message):
    with pytest.raises(GraphError, match=re.escape(message)):
        sw.Part("p", sw.Map("parse", int)).copy(**{"name": "eu", **options})
