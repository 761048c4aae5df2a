"""A real server counts each request, and enforces a limit in tokens over a sliding window."""

import asyncio
import threading
import time
from collections import Counter
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import IllegalMoveError, RunFailedError
from tests.waiting import until

pytestmark = [pytest.mark.systems, pytest.mark.filterwarnings("ignore::RuntimeWarning")]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        name, tokens = self.path[1:].split("/")
        status = self.server.charge(name, int(tokens))
        time.sleep(0.02)  # so that paid calls are under way when the run fails
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


class Model(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, tokens=20_000, seconds=2):
        super().__init__(("127.0.0.1", 0), Handler)
        self.tokens, self.seconds, self.lock = tokens, seconds, threading.Lock()
        self.spent, self.answered, self.refused = [], Counter(), 0
        self.status_for = lambda _: 200
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def charge(self, name, tokens):
        with self.lock:
            now = time.monotonic()
            if tokens + sum(each for at, each in self.spent if at > now - self.seconds) > self.tokens:
                self.refused += 1
                return 429
            self.spent.append((now, tokens))
            self.answered[name] += (status := self.status_for(name)) == 200
            return status

    def call(self, name, **options):
        def ask(row):
            try:
                with build_opener(ProxyHandler({})).open(f"{url}/{name}{row['id']}/{row['tokens']}"):
                    return row | {name: True}
            except HTTPError as error:
                error.close()
                raise

        url = f"http://127.0.0.1:{self.server_port}"
        return sw.Call(name, ask, concurrency=8, errors=sw.transient, **options)


@pytest.fixture
def model():
    with Model() as server:
        yield server
        server.shutdown()


def rows(size):
    return [{"id": n, "tokens": Random(n).randint(10, 150)} for n in range(size)]


@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("seed", range(7))
def test_no_answered_request_comes_twice_over_random_failures_and_suspends(seed, model, tmp_path):
    dice = Random(seed)
    model.status_for = lambda _: dice.choices([200, 503, 400], [94, 4, 2])[0]
    tokens = sw.Rate("20000/2s", cost=sw.col("tokens"))
    first, second = (model.call(name, rate=tokens, attempts=3, delay=0.3) for name in "ab")
    graph = sw.Graph("job", sw.Replay("rows", rows(100)) >> first >> second >> sw.Collect("out"))

    async def main():
        while True:
            run = graph.start(store=tmp_path / "state.db", resume=True)
            with suppress(RunFailedError, IllegalMoveError):  # it may end just before the suspend
                with suppress(TimeoutError):
                    await asyncio.wait_for(run.done(), dice.uniform(0.1, 0.8))
                    return run
                await run.suspend()

    assert asyncio.run(main())["out"].items == [row | {"a": True, "b": True} for row in rows(100)]
    assert [*model.answered.values()] == [1] * 200


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("then", [{}, {"workers": 2, "shards": 3}], ids=["one loop", "other shards"])
def test_workers_suspend_behind_a_retry_and_the_results_move_with_their_items(then, model, tmp_path):
    model.status_for = lambda name: 503 if name == "a3" else 200
    once = sw.Deduplicate("once", key="id", within=float("inf"))
    graph = sw.Graph(
        "job", sw.Replay("rows", rows(60)) >> once >> model.call("a", attempts=2, delay=600) >> sw.Count("out")
    )

    async def main():
        run = graph.start(store=tmp_path / "state.db", workers=2, shards=2)
        await until(lambda: len(model.answered) >= 60)
        assert (await run.suspend()).committed
        model.status_for = lambda _: 200
        run = graph.start(store=tmp_path / "state.db", resume=True, **then)
        await run.done()
        return run.status().node("a").reused_results

    assert asyncio.run(main()) > 10
    assert [*model.answered.values()] == [1] * 60
