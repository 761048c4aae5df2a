"""The endpoints of a run inside a user's application."""

import asyncio
import socket
import subprocess
import sys

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import ConfigError, StreamweaveError

pytestmark = pytest.mark.systems

TOKEN = "abcdefghijklmnopqrstuvwxyz"
BEARER = {"Authorization": f"Bearer {TOKEN}"}
SHOP = """
import contextlib, socket, sys, uvicorn, streamweave_lab as sw
from starlette.responses import Response
from {framework}.applications import {name} as App

orders, endpoints = sw.Queue("orders"), sw.Endpoints(token_file=sys.argv[1])

@contextlib.asynccontextmanager
async def lifespan(app):
    async with endpoints.serving(sw.Graph("shop", orders >> sw.Collect("all")).start()) as run:
        yield
    print(run["all"].items, flush=True)

async def order(request):
    await orders.put(await request.json())
    return Response(status_code=202)

app = App(lifespan=lifespan)
app.add_route("/orders", order, methods=["POST"])
app.mount("/ops/run", endpoints)
uvicorn.Server(uvicorn.Config(app, log_level="warning")).run([socket.socket(fileno=int(sys.argv[2]))])
"""


@pytest.fixture(params=["Starlette", "FastAPI"])
def shop(request, tmp_path):
    pytest.importorskip(request.param.lower())
    token = tmp_path / "token"
    token.write_text(f"{TOKEN}\r\n", encoding="utf-8-sig")
    program = SHOP.format(framework=request.param.lower(), name=request.param)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url, number = f"http://127.0.0.1:{listener.getsockname()[1]}", listener.fileno()
        command = [sys.executable, "-c", program, token, str(number)]
        process = subprocess.Popen(command, pass_fds=[number], stdout=subprocess.PIPE, text=True)
    with process:
        yield process, url, token
        process.kill()


@pytest.mark.one_case_in(2)
def test_everything_works_under_a_prefix_and_sigterm_drains_although_events_are_read(shop):
    process, site, token = shop
    url = f"{site}/ops/run"
    with httpx.Client(base_url=url, timeout=120, trust_env=False) as http:
        for path in ("/live", "/ready/", "/startup", "/metrics"):
            assert http.get(path).status_code == 200
        assert http.get("/status").status_code == http.post("/stop").status_code == 401
        assert http.get("/openapi.json").json()["servers"] == [{"url": "/ops/run"}]
        assert 'href="/ops/run/live"' in http.get("/").text
        location = http.post("/pause?wait=30", headers=BEARER).headers["location"]
        assert http.get(site + location, headers=BEARER).status_code == 200
        remote = sw.attach(url, token_file=token)
        remote.ask("resume").result(120)
        remote.detach()
        command = [sys.executable, "-c", "from streamweave_lab.cli.main import main; main()", "pause"]
        subprocess.run([*command, "--url", url, "--token-file", token], check=True, timeout=120)
        assert [http.post(f"{site}/orders", json=n).status_code for n in range(3)] == [202] * 3
        with http.stream("GET", "/events", headers=BEARER | {"Last-Event-ID": "0"}) as events:
            process.terminate()
            assert events.read().count(b"event: run.paused") == 2
    assert process.communicate(timeout=120)[0] == "[0, 1, 2]\n"


@pytest.mark.parametrize("token", [None, "short"])
def test_a_missing_or_short_token_is_refused(token):
    with pytest.raises(ConfigError, match="token"):
        sw.Endpoints(token=token)


def test_the_block_suspends_its_run_or_reports_a_loss_and_then_nothing_is_served(tmp_path):
    endpoints, queue = sw.Endpoints(token=TOKEN), sw.Queue("in")
    graph = sw.Graph("shop", queue >> sw.Collect("all"))

    async def scenario():
        async with endpoints.serving(graph.start(store=sw.FolderStore(tmp_path)), end="suspend") as run:
            await run.pause()
            await queue.put(1)
        run = graph.start(store=sw.FolderStore(tmp_path), resume=True)
        with pytest.raises(StreamweaveError, match="cleanly"):
            async with endpoints.serving(run):
                assert (await run.stop()).dropped == {"in": 1}
        async with httpx.AsyncClient(transport=httpx.ASGITransport(endpoints)) as http:
            assert (await http.get("http://localhost/ready")).status_code == 503

    asyncio.run(scenario())
