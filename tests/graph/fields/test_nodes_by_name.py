"""A field name does in every node what a function does."""

import asyncio
import math
from operator import attrgetter, itemgetter
from typing import NamedTuple

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.questions.settings import settings_of
from streamweave_lab.errors import GraphError, RunFailedError, StateError
from streamweave_lab.testing.loop import run_virtual


class Reading(NamedTuple):
    at: float
    sensor: str
    site: int
    temp: float
    ok: bool
    tags: tuple[str, ...]


OBJECTS = [Reading(n * 10.0, "abc"[n % 3], n % 2, n * 7 % 11, n % 4 > 0, ("x",) * (n % 3)) for n in range(12)]
DICTS = [each._asdict() for each in OBJECTS]


class Seen(sw.KeyedStep):
    in_order, every = True, "1min"
    seen = sw.PerKey(0)

    def on_item(self, item):
        self.seen += 1
        self.emit(self.out, (self.key, self.seen))


NODES = {
    "Map": lambda by: sw.Map("n", by("sensor", "temp")),
    "Filter": lambda by: sw.Filter("n", by("ok")),
    "FlatMap": lambda by: sw.FlatMap("n", by("tags")),
    "Route": lambda by: sw.Route("n", good=by("ok")),
    "Iterate": lambda by: sw.Iterate("n", lambda item: item, until=by("ok"), limit=2),
    "Batches": lambda by: sw.Batches("n", 2, key=by("sensor")),
    "CombineLatest": lambda by: sw.CombineLatest("n", "a", "b", key=by("sensor", "site"), in_order=True),
    "CombineLatest by input": lambda by: sw.CombineLatest("n", "a", "b", key={"a": by("ok"), "b": by("site")}),
    "Debounce": lambda by: sw.Debounce("n", "1min", key=by("sensor")),
    "Deduplicate": lambda by: sw.Deduplicate("n", by("sensor", "site"), math.inf),
    "Enrich": lambda by: sw.Enrich("n", lambda *both: both, key=by("site"), table_key=by("ok")),
    "IntervalJoin": lambda by: sw.IntervalJoin("n", by("sensor"), by("sensor"), within=("0s", "1min")),
    "KeyedStep": lambda by: Seen("n", key=by("sensor", "site")),
    "Latest": lambda by: sw.Latest("n", by("sensor")),
    "Sample": lambda by: sw.Sample("n", 0.5, key=by("at")),
    "Throttle": lambda by: sw.Throttle("n", 1, "1h", key=by("sensor")),
    "TopK": lambda by: sw.TopK("n", 2, by("temp"), key=by("sensor")),
    "WindowJoin": lambda by: sw.WindowJoin("n", by("site"), by("site"), sw.Tumbling("1min")),
}


def by_name(*names):
    return names[0] if len(names) == 1 else list(names)


def results(make, by, items, **options):
    node, rows = make(by), sw.Replay("rows", items, time=by("at"))
    ports = [port for port in node.outputs if port != "error"]
    paths = [rows >> port for port in node.inputs.values()] + [node.outputs[each] >> sw.Collect(each) for each in ports]
    run = sw.Graph("named", *paths).run_to_end(**options)
    return {port: run[port].items for port in ports} or {"out": list(run["n"].items.items())}


@pytest.mark.parametrize("make", NODES.values(), ids=NODES)
def test_names_give_the_results_of_functions_for_dicts_and_objects(make):
    for items, function in ((DICTS, itemgetter), (OBJECTS, attrgetter)):
        expected = results(make, function, items)
        assert any(expected.values())
        assert results(make, by_name, items) == expected


@pytest.mark.parametrize("name", ["IntervalJoin", "KeyedStep", "TopK"])
def test_names_give_the_same_results_on_shards(name):
    alone, spread = (results(NODES[name], by_name, OBJECTS, **options)["out"] for options in ({}, {"shards": 3}))
    assert sorted(spread) == sorted(alone)


def test_items_are_divided_among_shards_once_for_the_same_name():
    path = sw.Replay("rows", DICTS) >> sw.Deduplicate("new", "sensor", math.inf) >> sw.Latest("last", "sensor")
    assert [each.how for each in sw.Graph("twice", path).plan(shards=4).edges] == ["by key", "local"]


@pytest.mark.long
def test_names_and_expressions_reach_other_processes():
    rows = sw.Replay("rows", DICTS, time="at")
    kelvin = sw.Graph("kelvin", rows >> sw.Map("k", sw.col("temp") + 273, workers=1) >> sw.Collect("out"))
    assert kelvin.run_to_end(deterministic=False)["out"].items == [each.temp + 273 for each in OBJECTS]

    async def on_workers():
        path = rows >> sw.Filter("warm", sw.col("temp") > 5) >> sw.Latest("last", ["sensor", "site"])
        run = sw.Graph("spread", path).start(workers=2, shards=2, checkpoint_every="200ms")
        await run.tap("warm.out", seconds="100ms")
        await run.done()
        assert (await run.drain("1min")).complete
        return run["last"].items

    assert asyncio.run(on_workers()) == {(row["sensor"], row["site"]): row for row in DICTS if row["temp"] > 5}


def test_a_resume_accepts_the_same_name_and_refuses_another(tmp_path):
    def run(key):
        graph = sw.Graph("kept", sw.Replay("rows", DICTS) >> sw.Latest("last", key))
        return graph.run_to_end(store=sw.SqliteStore(tmp_path / "state.db"), resume=True)["last"].items

    assert run("sensor") == run(sw.col("sensor"))
    with pytest.raises(StateError, match=r"made with key=col\('sensor'\), which is now col\('site'\)"):
        run("site")


def test_a_graph_with_names_goes_through_mermaid():
    nodes = [sw.Replay("rows", DICTS, time="at"), sw.Filter("warm", sw.col("temp") > 5), sw.Latest("last", "sensor")]
    graph = sw.Graph("drawn", nodes[0] >> nodes[1] >> nodes[2])
    again = sw.Graph.from_mermaid(graph.mermaid(), {node.name: node for node in nodes})
    assert again.run_to_end()["last"].items == graph.run_to_end()["last"].items


@pytest.mark.parametrize(
    ("mistake", "remedy"),
    [
        (lambda: sw.Latest("n", []), "key= needs a function, a field name or a list of names"),
        (lambda: sw.Latest("n", ["sensor", 0]), "key= needs a function, a field name or a list of names"),
        (lambda: sw.Filter("n", ["ok", "site"]), "join conditions as in"),
        (lambda: sw.Route("n", good=["ok"]), "good= needs a function, one field name or a condition"),
        (lambda: sw.Map("n", "temp", config=sw.Config), "config= needs a function"),
        (lambda: sw.ForEach("n", "rows.txt"), "needs a function"),
    ],
)
def test_what_is_no_name_or_takes_none_is_refused_when_it_is_drawn(mistake, remedy):
    with pytest.raises(GraphError, match=remedy):
        mistake()


def failure_and_status(**options):
    async def main():
        path = sw.Replay("rows", [{"sensor": "s-17", "ann@example.org": 1}]) >> sw.Latest("last", "senzor")
        run = sw.Graph("misspelt", path, **options).start()
        with pytest.raises(RunFailedError) as failed:
            await run.done()
        return f"{failed.value} {run.status()!r} {run.status().node('last').why_refused()}"

    return run_virtual(main())


def test_a_misspelt_name_fails_the_run_with_the_nearest_unless_the_graph_redacts():
    assert "has no field 'senzor'; did you mean 'sensor'?" in failure_and_status()
    hidden = failure_and_status(redact=lambda port, item: "…")
    assert "NoSuchFieldError" in hidden
    assert not any(text in hidden for text in ("s-17", "ann@", "'sensor'"))


def test_the_settings_show_an_expression_but_no_values_that_are_secret_or_redacted():
    def shown(node, *, redacts):
        run = sw.Graph("shown", sw.Replay("rows", []) >> node >> sw.Count("end")).run_to_end()
        return settings_of(node, (), run.execution.secrets, redacts=redacts).arguments["f"]

    known = sw.Filter("known", sw.col("user").is_in(["ann"]))
    assert shown(known, redacts=False) == "col('user').is_in(['ann'])"
    assert shown(known, redacts=True) == "an expression of user"
    assert shown(sw.Filter("allowed", sw.col("token").is_in(["abc"])), redacts=False) == "an expression of token"
