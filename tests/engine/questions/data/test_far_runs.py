"""Descriptions and hot keys of a run on real workers, asked in its own process and from an attached one."""

import asyncio

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.plan.keys import ShardFinder
from streamweave_lab.engine.questions.data.describe import DescribeQuestion, ExamplesQuestion
from streamweave_lab.engine.questions.routing import answer_of
from tests.cluster.forked import forked_workers
from tests.http.helpers import NO_TLS, TOKEN
from tests.sketches import needs_sketches
from tests.waiting import until

pytestmark = pytest.mark.systems


def clicks():
    parse = sw.Map("parse", lambda n: {"id": n, "user": "bot" if n % 5 < 2 else f"u{n % 997}", "mail": "ann@"})
    flow = sw.Replay("numbers", range(10**9)) >> parse >> sw.Throttle("n", 10**9, 1, key="user") >> sw.Count("all")
    return sw.Graph("clicks", flow, redact=lambda port, item: item.reveal() if port == "n.key" else item | {"mail": ""})


async def until_seen(ask, items):
    return await until(ask, lambda found: found.seen >= items, every=0.2)


async def check(run):
    found = await until_seen(lambda: run.describe("n.in", 1), 1000)
    assert found["user"].commonest["'bot'"] == pytest.approx(0.4, abs=0.15)
    assert found["mail"].commonest == {"''": 1}
    hottest = (await until_seen(lambda: run.hot_keys("n", 2), 1000)).keys[0]
    assert (hottest.key, [hottest.shard]) == ("'bot'", ShardFinder(str, 3).shards_of(["bot"]))
    await until_seen(lambda: answer_of(run, DescribeQuestion("n.out", reader="me")), 1000)
    listed = await answer_of(run, ExamplesQuestion("n.out", "me", "id", low=0))
    assert [item.cells[2].text for item in listed.items] == ["''"] * 25
    with pytest.raises(ValueError, match="has no key"):
        await run.hot_keys("parse")


@needs_sketches
@forked_workers()
def test_the_looks_of_all_shards_add_up_also_for_an_attached_run():
    def from_outside(url):
        def code(path, **headers):
            return httpx.get(url + path, verify=NO_TLS, timeout=60, headers=headers).status_code

        assert {code(path) for path in ("/describe?port=n.in", "/hot-keys?node=n", "/examples?port=n.in")} == {401}
        wrong = ("/describe?port=x", "/describe?port=n.in&seconds=1e9", "/describe?port=n.in&full=1&reader=me")
        assert [code(path, authorization=f"Bearer {TOKEN}") for path in wrong] == [404, 422, 422]
        asyncio.run(check(sw.attach(url, TOKEN, verify=NO_TLS, timeout=60)))

    async def main():
        run = clicks().start(workers=2, shards=3)
        try:
            full = await until_seen(lambda: run.describe("n.out", 2, full=True), 20_000)
            assert (full.is_sample, full["user"].distinct) == (False, 998)
            assert full["id"].distinct == pytest.approx(full.passed, rel=0.03)
            with run.serve(token=TOKEN, port=0) as server:
                await asyncio.to_thread(from_outside, server.url)
        finally:
            await run.stop()
        assert "has ended" in (await run.describe("parse")).summary

    asyncio.run(main())
