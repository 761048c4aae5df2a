"""Dead letters and hanging calls are repaired alike on one loop, over HTTP, by commands and on workers."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from contextlib import ExitStack

import pytest
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.engine.core.runners import pending_calls
from streamweave_lab.http.server.access import Limits
from tests.engine.repair.shop import Endless, lenient, orders, shop, strict, with_point
from tests.verbs.counting import PATIENCE
from tests.verbs.test_verbs import kind, on_a_loop, scheduler  # noqa: F401 - fixtures
from tests.waiting import until


@pytest.fixture
def start(kind, scheduler, tmp_path):  # noqa: F811 - fixtures
    """Start a graph as this kind of run, with one store for all starts."""

    async def start(graph, shards=2, **options):
        where = {"cluster": scheduler(), "shards": shards} if kind == "cluster" else {"host": "thread"}
        run = graph.start(
            store=sw.SqliteStore(tmp_path / "state.db"), resume=True, checkpoint_every=0.1, **where, **options
        )
        undo.callback(lambda own: own.ask("stop").result(PATIENCE), run)
        await run.started()
        if kind == "remote":
            server = undo.enter_context(run.serve(limits=Limits(rate=1e6, burst=1_000_000)))
            run = await asyncio.to_thread(sw.attach, server.url, server.token, timeout=PATIENCE)
            undo.callback(run.detach)
        return run

    with ExitStack() as undo:
        yield start


def has(node, count):
    return lambda status: status.node(node).state_keys == count


def counts():
    return sw.Reduce("counts", lambda n, _: n + 1, initial=0, key="shop")


@on_a_loop
async def test_letters_are_listed_reprocessed_and_discarded_with_their_author(start, tmp_path):
    rows = [*orders(60), {"at": 60, "price": "free"}, {"at": 61}]
    run = await start(shop(rows, strict, counts(), name=tmp_path.name))
    await until(run.status, has("dead", 22))
    await run.suspend()
    run = await start(shop(rows, lenient, counts(), name=tmp_path.name), shards=3)
    letters = await run.dead_letters("dead")
    assert [(each.error, each.count) for each in letters.groups] == [("ValueError", 21), ("KeyError", 1)]
    with sw.acting("ada"):
        report = await run.reprocess("dead", node="parse", error=ValueError)
        assert (await run.discard("dead", error="KeyError")).count == 1
    assert repr(report) == "reprocessed 21 dead letters of dead; 1 failed again, and came back; 2 left"
    await until(run.status, has("out", 60))
    told = await until(lambda: [each for each in run.events if each.event.startswith("letters.")], lambda e: len(e) > 1)
    assert [(each.event, each.by[:3]) for each in told] == [
        ("letters.discarded", "ada"),
        ("letters.reprocessed", "ada"),
    ]
    with pytest.raises(ValueError, match="no DeadLetters named 'out'"):
        await run.reprocess("out")
    assert [*map(str, (await run.drain()).losses)] == ["1 discarded from dead"]
    assert run["dead"].to_pandas()["price"].tolist() == ["free"]


def by_price(row):
    return float(row["price"]) % 7


def by_fixed_price(row):
    return lenient(row)["price"] % 7


@on_a_loop
async def test_the_letters_of_a_keyed_node_reach_the_shards_of_their_keys(start, kind, tmp_path):  # noqa: F811 - fixture
    def graph(key):
        count = sw.Reduce("count", {"n": sw.count()}, key=key)
        path = Endless("orders", orders(70)) >> count >> sw.Latest("out", key="key")
        return sw.Graph(tmp_path.name, path, count.error >> sw.DeadLetters("dead"))

    run = await start(graph(by_price))
    await until(run.status, has("dead", 24))
    if kind == "remote":
        with pytest.raises(TypeError, match="takes no code, so leave out fix="):
            await run.reprocess("dead", fix=with_point)
        return
    report = await run.reprocess("dead", fix=with_point, where=sw.col("at") < 30)
    assert report.given + sum(report.stayed.values()) == 10
    assert (kind == "cluster") == ("their keys belong on other shards" in repr(report))
    await run.suspend()
    run = await start(graph(by_fixed_price), allow_changed=True)
    assert (await run.reprocess("dead")).left == 0
    await run.drain()
    assert sorted(row["n"] for row in run["out"].items.values()) == [10] * 7


async def never_three(row):
    await asyncio.sleep(1e6 if row["at"] == 3 else 0)
    return row


@pytest.mark.parametrize(
    "kind", ["local", "remote", pytest.param("cluster", marks=[pytest.mark.systems, pytest.mark.long])], indirect=True
)
@on_a_loop
async def test_a_hanging_call_is_set_aside(start, tmp_path, monkeypatch):
    monkeypatch.setattr(pending_calls, "HANGS_SECONDS", 0.2)  # not on workers
    run = await start(shop(orders(9), sw.Call("risk", never_three), name=tmp_path.name))
    with pytest.raises(ValueError, match="out makes no calls"):
        await run.set_aside("out")
    await until(run.status, lambda status: "hanging_item" in status.causes)
    assert repr(await run.set_aside("risk")) == "set aside 1 hanging call of risk; 1 item leaves by risk.error"
    await until(run.status, has("out", 8))
    await until(lambda: "call.set_aside" in [each.event for each in run.events])


JOB = """
import os
import streamweave_lab as sw
from streamweave_lab.connectors import JSONLinesFile

parse = sw.Map("parse", lambda text: {"price": float(text.replace(os.environ["COMMA"], "."))})
path = sw.Replay("prices", ["1.5", "2,5", "free"]) >> parse >> JSONLinesFile("out", "out.jsonl")
graph = sw.Graph("job", path, parse.error >> sw.DeadLetters("dead"))
"""


@pytest.mark.systems
def test_a_finished_job_names_its_letters_and_a_second_start_reprocesses_them(tmp_path):
    def job(comma, *options):
        words = [sys.executable, "-m", "streamweave_lab.cli.main", "run", "job.py:graph", "--log", "off", *options]
        environment = os.environ | {"COMMA": comma}
        done = subprocess.run(words, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr

    (tmp_path / "job.py").write_text(JOB)
    assert "dead has 2 dead letters; without --checkpoint they are lost" in job(";")[1]
    (tmp_path / "out.jsonl").unlink()
    store = "--checkpoint", "state.db"
    assert "dead has 2 dead letters; a start with --reprocess dead tries" in job(";", *store)[1]
    assert (job(",", "--reprocess", "dead")[0], job(",", *store, "--reprocess", "out")[0]) == (2, 2)
    code, said = job(",", *store, "--reprocess", "dead")
    assert (code, "reprocessed 2 dead letters of dead; 1 failed again" in said) == (0, True), said
    assert (tmp_path / "out.jsonl").read_text().split() == ['{"price":1.5}', '{"price":2.5}']


def test_the_commands_list_reprocess_and_discard():
    totals = sw.Window("totals", sw.count(), sw.Tumbling(seconds=5))
    run = shop(orders(9), strict, totals).start(host="thread")
    with run.serve() as server:

        def command(*words):
            result = CliRunner().invoke(main, [*words, "--url", server.url], env={"STREAMWEAVE_TOKEN": server.token})
            return result.exit_code, result.output

        try:
            asyncio.run(until(run.status, lambda status: status.node("totals").frontier == 8))
            assert "dead has 3 dead letters; 2 would be late now" in command("dead-letters")[1]
            assert json.loads(command("dead-letters", "--json")[1])[0]["groups"][0]["late"] == 2
            code, said = command("reprocess", "dead", "--node", "parse")
            assert (code, "1 failed again" in said, "--late sends them anyway" in said) == (3, True, True)
            assert (command("discard", "nothing")[0], command("set-aside", "parse")[0]) == (2, 2)
            assert command("discard", "dead", "--why", "tests") == (
                0,
                "shop: discarded 3 dead letters of dead; none left\n",
            )
            assert (run.events[0].why, run.events[0].by.endswith("over http")) == ("tests", True)
            assert command("reprocess", "dead")[0] == 0
        finally:
            run.ask("stop").result(PATIENCE)
