"""Grouping changes nothing that a run stores or measures, and every Status names the parts."""

import asyncio
import re
from urllib.request import Request, urlopen

import pytest

import streamweave_lab as sw
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.jupyter.frames import topology
from tests.waiting import until

PARTS = {"parse": ("sums", "clean"), "total": ("sums",)}
TOKEN = "a-token-for-the-tests-of-parts"


def shop(source, *, grouped):
    parse, total = sw.Map("parse", lambda text: int(text)), sw.Reduce("total", sw.sum(int))
    out, bad = sw.Collect("out"), sw.Count("bad")
    if not grouped:
        return sw.Graph("shop", source >> parse >> total >> out, parse.error >> bad, total.error >> bad)
    sums = sw.Part("sums", sw.Part("clean", parse) >> total)
    return sw.Graph("shop", sums.error >> bad, source >> sums >> out)  # its edges have another order, too


def parts_in(status):
    return {node.name: node.part for node in status.nodes if node.part}


@pytest.mark.filterwarnings("error")
def test_a_graph_resumes_after_grouping_and_after_its_undoing(tmp_path):
    store, fingerprints = tmp_path / "state.db", []
    for lines, total, parts in [("1x", 1, {}), ("1x23", 6, PARTS), ("1x2345", 15, {})]:
        graph = shop(sw.Replay("lines", [*lines]), grouped=bool(parts))
        run = graph.run_to_end(store=store, resume=True, at_end="suspend")
        assert (run["out"].items[-1]["value"], run["bad"].count) == (total, 1)
        assert run.status().node("parse").items_in == {"in": 2}
        assert parts_in(run.status()) == parts_in(sw.open_record(store).status()) == parts
        fingerprints.append(Definitions(graph).fingerprints())
    assert fingerprints[0] == fingerprints[1]


def test_shards_and_the_console_know_the_parts():
    status = shop(sw.Replay("lines", ["1"]), grouped=True).run_to_end(shards=2).status()
    assert parts_in(status) == PARTS
    assert {node["name"]: (*node["part"],) for node in topology(status)["nodes"] if "part" in node} == PARTS


def test_a_status_of_an_earlier_release_has_no_parts():
    status = shop(sw.Replay("lines", ["1"]), grouped=True).run_to_end().status()
    older = status.model_dump_json(exclude={"nodes": {"__all__": {"part"}}})
    assert parts_in(sw.Status.model_validate_json(older)) == {}


def series_and_parts(url):
    with urlopen(Request(f"{url}/metrics", headers={"Authorization": f"Bearer {TOKEN}"})) as answer:
        series = re.findall(r'(?m)^\w+_total\{.*node_id=".*\}', answer.read().decode())
    return {*series}, parts_in(sw.attach(url, TOKEN).status())


@pytest.mark.costly
def test_a_live_run_is_grouped_with_its_state_and_its_series_and_is_attached():
    async def main():
        seen = []
        for grouped in (False, True):
            queue = sw.Queue("lines")
            run = shop(queue, grouped=grouped).start(resume=True)
            await queue.put("2")
            await until(lambda run=run: run.status().node("out").items_in["in"])
            seen.append(await asyncio.to_thread(series_and_parts, run.serve(token=TOKEN).url))
        await run.drain()
        return run["out"].items[-1]["value"], *seen

    total, (before, _), (after, parts) = asyncio.run(main())
    assert (total, parts) == (4, PARTS)
    assert before == after != set()


@pytest.mark.parametrize("where", [{}, pytest.param({"workers": 1, "shards": 2}, marks=pytest.mark.long)])
def test_a_copy_is_tuned_by_itself(where):
    async def main():
        part = sw.Part("us", sw.Replay("ticks", range(10**6), every=0.1) >> sw.Call("ask", str) >> sw.Count("n"))
        run = sw.Graph("tuned", part, part.copy("eu")).start(**where)
        await until(lambda: run.status().node("eu.n").items_in["in"])
        await run.tune("eu.ask", concurrency=3)
        status = run.status()
        await run.drain()
        return status

    status = asyncio.run(main())
    assert status.tunable["eu.ask"]["concurrency"] == 3 != status.tunable["ask"]["concurrency"]
    assert parts_in(status)["eu.ask"] == ("eu",)
