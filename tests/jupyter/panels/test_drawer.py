"""What the kernel tells a drawer, about a run on its loop, in a thread, behind a server and on workers."""

import asyncio
import gc
import json
import weakref
from contextlib import ExitStack

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.http.server.server import serve
from streamweave_lab.jupyter.panels.drawer import LEASE_SECONDS, DrawerService
from streamweave_lab.testing.loop import run_virtual
from tests.engine.questions.test_peek import Hand
from tests.http.helpers import TOKEN
from tests.waiting import until

OPEN = {"do": "drawer", "id": "1", "view": "v", "turn": 1, "port": "parse.out", "refusers": ["parse"]}
SETTINGS = {"do": "drawer-settings", "id": "2", "node": "parse"}


def drawn(items=1_000_000):
    parse = sw.Map("parse", lambda n: {"said": f"row {n} has {12 // (n % 3)}"})
    rows = sw.Replay("rows", range(items), every=0.01)
    return sw.Graph("drawn", rows >> parse >> sw.Count("good"), parse.error >> sw.Count("bad"))


@pytest.mark.parametrize("where", ["loop", "thread", "server", pytest.param("workers", marks=pytest.mark.long)])
def test_a_drawer_gets_matching_items_refusals_and_settings(where):
    async def look(run):
        sent = []
        service = DrawerService(run, asyncio.get_running_loop(), sent.append)
        service.handle(OPEN | {"text": "HAS 6"})

        def news(field):
            return json.loads(json.dumps(service.updates())).get("drawer", {}).get("v", {}).get(field)

        for text, _, cells in await until(lambda: news("items")):
            assert text.endswith("has 6'}")
            assert [(name, value[-5:], is_number) for name, value, is_number in cells] == [("said", "has 6", False)]
        assert (await until(lambda: news("refusals")))[0]["kind"] == "ZeroDivisionError"
        service.handle(SETTINGS)
        assert (await until(lambda: sent[-1].get("settings")))["arguments"]["f"] == "lambda"

    async def main():
        run = drawn().start(**{"thread": {"host": "thread"}, "workers": {"workers": 1, "shards": 2}}.get(where, {}))
        try:
            await run.started()
            with ExitStack() as stack:
                seen = run
                if where == "server":
                    seen = sw.attach(stack.enter_context(serve(run, token=TOKEN)).url, token=TOKEN)
                    stack.callback(seen.detach)
                await look(seen)
        finally:
            await run.drain()
        parse = run.status().node("parse")
        assert [each.count for each in parse.refusals] == [parse.errors]

    asyncio.run(main())


@pytest.mark.parametrize("how", ["closed", "vanished"])
def test_a_drawer_that_is_gone_costs_nothing(how):
    async def main():
        run, clock = drawn().start(), Hand()
        await asyncio.sleep(0.5)
        service = DrawerService(run, asyncio.get_running_loop(), [].append, clock)
        service.handle(OPEN)
        await asyncio.sleep(0.1)
        assert service.updates()["drawer"]["v"]["refusals"][0].keys() == {"node", "kind", "place", "count"}
        if how == "closed":
            service.handle(OPEN | {"turn": 2, "port": "", "refusers": []})
        else:
            clock.time += LEASE_SECONDS + 1
        await asyncio.sleep(0.1)
        assert (service.updates(), run.execution.core.listeners) == ({}, 0)
        await run.stop()

    run_virtual(main())


def test_an_ended_run_is_freed_and_still_explained():
    run, sent = drawn(30).run_to_end(), []
    service, gone = DrawerService(run, None, sent.append), weakref.ref(run.execution)
    service.end()
    del run
    gc.collect()
    service.handle(OPEN)
    service.handle(SETTINGS)
    assert gone() is None
    assert sent[0]["news"]["refusals"][0]["count"] == 10
    assert sent[1]["settings"]["arguments"]["f"] == "lambda"


def test_a_server_shows_items_only_with_the_token_and_refuses_wrong_questions():
    run = drawn(3).run_to_end()
    with serve(run, token=TOKEN) as server, httpx.Client(base_url=server.url, timeout=60) as client:
        paths = ["/items?port=parse.out", "/items?port=nix", f"/items?text={'x' * 201}", "/arguments?node=nix"]
        assert {client.get(path).status_code for path in paths} == {401}
        client.headers["Authorization"] = f"Bearer {TOKEN}"
        assert [client.get(path).status_code for path in paths] == [200, 404, 422, 404]
        assert client.get(f"/items?port=nix&text={'x' * 201}").status_code == 422
