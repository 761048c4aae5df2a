"""A `sw.setting` changes at the barrier: each item has exactly one value, on rows, on columns and on shards."""

import asyncio
import operator

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.graph.fields import built_class
from streamweave_lab.testing import Drive
from streamweave_lab.testing.loop import run_virtual
from tests.messages import mentions, wording
from tests.waiting import until

X, RATE = sw.col("x"), sw.setting("rate", 1, ge=0, le=10)
RATES = (1, 2.5, 4)


class Plant(sw.Config):
    rate: float | None = sw.live(1)


def table(rows):
    random = np.random.default_rng(1)
    return pd.DataFrame(
        {"at": np.arange(rows) / 10, "x": random.integers(0, 9, rows), "key": random.integers(0, 3, rows)}
    )


async def slowly(item):
    await asyncio.sleep(0.01)
    return item


def judged_graph(items):
    """The sink `seen` has each row with the rate that the first node used, by which pandas judges all later nodes."""
    marked = sw.Assign("marked", rate=RATE)
    valid = sw.Filter("valid", sw.setting("rate") < X)
    worth = sw.Assign("worth", worth=X * RATE)
    sums = sw.Window("sums", {"total": sw.sum("worth"), "again": sw.sum(X * RATE)}, sw.Tumbling("70s"), key="key")
    return sw.Graph(
        "judged",
        sw.Replay("rows", items, time="at") >> marked >> valid >> worth >> sums >> sw.Collect("totals"),
        marked >> sw.Collect("seen"),
        worth >> sw.MapAsync("slow", slowly, concurrency=10) >> sw.Collect("kept"),
    )


async def change_twice(runs, rows):
    def kept():
        return sum(len(run["kept"].items) for run in runs() if "kept" in run.graph.nodes)

    for rate in RATES[1:]:
        enough = rows * RATES.index(rate) // 8
        await until(lambda enough=enough: kept() >= enough, every=0.1)
        for report in await asyncio.gather(*(run.configure(rate=rate) for run in runs())):
            assert (report.applied, report.notes) == (True, ())


@pytest.mark.parametrize("way", ["rows", "columns", "shards"])
def test_across_changes_the_results_are_those_of_pandas(way):
    async def main():
        if way == "shards":
            shards = VirtualShards(graph.plan(shards=2), graph.config_class(), adapts=True)
            ended = asyncio.ensure_future(shards.run())
            await change_twice(shards.runs.values, len(frame))
            return await ended
        run = graph.start()
        await change_twice(lambda: [run], len(frame))
        await run.done()
        assert [run.status().node(name).on_columns for name in ("valid", "worth", "sums")] == [way == "columns"] * 3
        return run

    frame = table(3000)
    graph = judged_graph(frame.to_dict("records") if way == "rows" else frame)
    run = run_virtual(main())
    seen = pd.DataFrame(run["seen"].items).sort_values("at", ignore_index=True)
    assert seen[["at", "x", "key"]].equals(frame)
    assert seen["rate"].is_monotonic_increasing
    assert tuple(seen["rate"].unique()) == RATES
    kept = seen[seen["x"] > seen["rate"]].assign(worth=lambda rows: rows["x"] * rows["rate"])
    assert sorted(run["kept"].items, key=lambda row: row["at"]) == kept.to_dict("records")
    totals = {(row["start"].timestamp(), row["key"]): row["total"] for row in run["totals"].items}
    assert totals == kept.groupby([kept["at"] // 70 * 70, "key"])["worth"].sum().to_dict()
    # Each shard has a barrier of its own, so a row on its way to another shard may meet the higher rate there.
    fits = operator.ge if way == "shards" else operator.eq
    assert all(fits(row["again"], row["total"]) for row in run["totals"].items)


def aggregates(value, *, merging=False):
    makers = [sw.sum, sw.mean, sw.min, sw.max, sw.std, sw.count, sw.count_distinct]
    parts = {make.__name__: make(value) for make in makers} | {"last_by": sw.last(value, by="at")}
    return parts if merging else parts | {"first": sw.first(value), "max_by": sw.max_by(value, pick="at")}


NODES = {
    "Map": lambda name, value: sw.Map(name, value),
    "Iterate": lambda name, value: sw.Iterate(name, lambda row: row, until=value >= 6, limit=1),
    "Retry": lambda name, value: sw.Retry(name, value),
    "Reduce": lambda name, value: sw.Reduce(name, aggregates(value), key="key"),
    "one fold": lambda name, value: sw.Window(name, sw.sum(value), sw.Tumbling("7s")),
    "Tumbling": lambda name, value: sw.Window(name, aggregates(value), sw.Tumbling("7s"), key="key"),
    "Sliding": lambda name, value: sw.Window(name, aggregates(value), sw.Sliding("6s", every=2)),
    "slices": lambda name, value: sw.Window(
        name, {"sum": sw.sum(value), "max": sw.max(value)}, sw.Sliding("6s", every=2)
    ),
    "Session": lambda name, value: sw.Window(name, aggregates(value, merging=True), sw.Session("1s"), key="key"),
    "Counting": lambda name, value: sw.Window(name, {"sum": sw.sum(value)}, sw.Counting(70)),
    "quantiles": lambda name, value: sw.Window(name, sw.quantiles(value, 0.5), sw.Tumbling("7s")),
}


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", NODES)
def test_a_node_follows_a_setting_as_it_would_a_column_with_its_values(kind):
    node = NODES[kind]("live", X * RATE)
    live, plain = Drive(node), Drive(NODES[kind]("plain", X * sw.col("rate")))
    frame = table(300)
    for part, rate in enumerate(RATES):
        rows = frame[100 * part : 100 * part + 100].assign(rate=rate).to_dict("records")
        live.configure(Plant.model_construct(rate=rate))
        for drive in (live, plain):
            drive.batch(rows, [row["at"] for row in rows]).advance(rows[-1]["at"])
    assert repr(live.finish().out) == repr(plain.finish().out)
    assert live.out["out"]
    assert not live.failures


def test_a_fused_chain_follows_and_two_runs_and_the_drawn_nodes_share_nothing():
    async def main():
        one, other = sw.Graph("one", *paths).start(), sw.Graph("other", *paths).start()
        await asyncio.sleep(10.5)
        assert any(runner.chain for runner in one.core.runners)
        await one.configure(rate=3)
        await asyncio.gather(one.done(), other.done())
        return [(run["high"].items, run["low"].count) for run in (one, other)]

    route = sw.Route("route", high=sw.col("y") > 2 * RATE - 1)
    head = sw.Replay("rows", [{"x": 2}] * 20, every=1) >> sw.Map("same", lambda row: {"y": row["x"]}) >> route
    paths = (
        head,
        route["high"] >> sw.Map("times", sw.col("y") * RATE) >> sw.Collect("high"),
        route.rest >> sw.Count("low"),
    )
    assert run_virtual(main()) == [([2] * 11, 9), ([2] * 20, 0)]
    assert all(f.expression._lacks_values for f in route.functions)


@pytest.mark.long
@pytest.mark.parametrize("on", ["processes", "threads"])
def test_the_workers_of_a_map_follow(on):
    async def main():
        run = sw.Graph("g", source >> sw.Map("times", X * RATE, workers=2, on=on) >> sw.Collect("out")).start()
        await run["rows"].put({"x": 1})
        await run.configure(rate=3)
        await run["rows"].put({"x": 1})
        await run.drain()
        return run["out"].items

    source = sw.Queue("rows")
    assert asyncio.run(main())[-1] == 3


def paced(*steps, source=None):
    path = source or sw.Replay("rows", [{"x": 1}] * 20, every=1)
    for step in steps:
        path = path >> step
    return sw.Graph("g", path >> sw.Collect("out"))


def test_a_value_that_an_expression_cannot_use_changes_nothing_and_a_rollback_restores():
    async def main():
        run = paced(sw.Map("share", X * (1 / RATE))).start(Plant())
        assert (await run.configure(rate=None)).refused == (wording("a setting is changed to None"),)
        assert (await run.configure(rate=11)).refused == (wording("a setting is changed beyond its limit"),)
        assert (await run.configure(rate=0)).refused == (wording("a setting is changed to a divisor of 0"),)
        await asyncio.sleep(4.5)
        await run.configure(rate=2)
        await asyncio.sleep(5)
        await run.rollback()
        await run.done()
        return run["out"].items

    assert run_virtual(main()) == [1] * 5 + [0.5] * 5 + [1] * 10


class Keeps(sw.Step):
    first = None

    def configure(self, config):
        self.first = self.first or config

    def on_item(self, item):
        self.emit(self.out, item)

    def snapshot(self):
        return self.first

    def restore(self, state):
        self.first = state


def test_a_resume_with_another_default_continues_the_state(tmp_path):
    async def main():
        run = graph(1).start(store=tmp_path / "state.db")
        await asyncio.sleep(4.5)
        await run.configure(rate=2)
        await asyncio.sleep(5)
        await run.suspend()
        built_class._class_named.cache_clear()  # as in a new process
        run = graph(3).start(store=tmp_path / "state.db", resume=True)
        await run.done()
        return run

    def graph(default):
        return paced(sw.Reduce("total", sw.sum(X * sw.setting("rate", default))), Keeps("keeps"))

    run = run_virtual(main())
    assert run["out"].items[-1] == {"value": 5 * 1 + 5 * 2 + 10 * 3}
    assert run["keeps"].first.rate == 1
    said = "\n".join(event.message for event in run.status().events)
    assert "rate: 2 → 3" in said
    assert "edited" not in said


@pytest.fixture
def csv(tmp_path):
    (file := tmp_path / "rows.csv").write_text("x,code\n" + "9,007\n10,7\n" * 1000)
    return sw.connectors.CSV("rows", file)


class Shop(sw.Config):
    least: int | str = sw.live(9)
    codes: list[str] = sw.live([])
    xs: list[int] = sw.live([])


def test_a_csv_file_converts_its_columns_as_for_the_constants(csv):
    valid = sw.Filter("valid", (sw.setting("least") < X) | sw.col("code").is_in(sw.setting("codes")))
    assert paced(valid, source=csv).run_to_end(Shop())["out"].items == [{"x": 10, "code": "7"}] * 1000
    only_007 = Shop(least=10, codes=["007"])
    assert paced(valid, source=csv).run_to_end(only_007)["out"].items == [{"x": 9, "code": "007"}] * 1000


def test_a_change_that_would_convert_a_column_otherwise_is_refused(csv):
    async def main():
        listed = sw.col("code").is_in(sw.setting("codes")) | X.is_in(sw.setting("xs"))
        steps = sw.Assign("listed", listed=listed), sw.MapAsync("slow", slowly, concurrency=1)
        run = paced(*steps, source=csv).start(Shop())
        assert (await run.configure(codes=["007"], xs=[10])).applied
        assert (await run.configure(xs=[])).applied
        await run.stop()
        run = paced(sw.Filter("valid", sw.setting("least") < X), steps[1], source=csv).start(Shop())
        assert mentions((await run.configure(least="a")).refused[0], "a setting would change how a column is read")
        await run.stop()

    run_virtual(main())
