"""Call against a real HTTP server in another process, which answers after 20 ms.

Its path /limited refuses a request if it has accepted 200 in the last second. The path /tokens refuses one that
would make more than 20,000 tokens in that second.
"""

from __future__ import annotations

import asyncio
import socket
import subprocess
import sys
from collections import deque
from statistics import fmean, median
from time import perf_counter

import aiohttp
from aiohttp import web

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, module_of, sized, told

LIMIT = 200
TOKENS = 20_000
AT_ONCE = 16
ITEMS = sized(3000, quick=600)


def tokens_of(n: int) -> int:
    """Return what a request costs: from 1 to 199, and 100 on average."""
    return 1 + n * 73 % 199


def serve() -> None:
    """Print the port, and answer until the process is ended."""
    accepted: deque[float] = deque(maxlen=LIMIT)
    spent: deque[tuple[float, int]] = deque(maxlen=5 * LIMIT)

    async def reply(request: web.Request) -> web.Response:
        if request.path == "/limited":
            if len(accepted) == LIMIT and accepted[0] > perf_counter() - 1:
                return web.Response(status=429)
            accepted.append(perf_counter())
        if request.path == "/tokens":
            now, tokens = perf_counter(), tokens_of(int(request.query["n"]))
            if tokens + sum(each for at, each in spent if at > now - 1) > TOKENS:
                return web.Response(status=429)
            spent.append((now, tokens))
        await asyncio.sleep(0.02)
        return web.Response(text=request.query["n"])

    app = web.Application()
    app.router.add_get("/{path}", reply)
    listener = socket.create_server(("127.0.0.1", 0))
    sys.stdout.write(f"{listener.getsockname()[1]}\n")
    sys.stdout.flush()
    web.run_app(app, sock=listener, print=None, access_log=None)


async def _measured(job: str, port: str) -> dict[str, float]:
    requests = 0
    results = [-1] * ITEMS
    numbers = iter(range(ITEMS))

    async def ask(n: int) -> int:
        nonlocal requests
        requests += 1
        async with session.get(f"http://127.0.0.1:{port}/{job}?n={n}", raise_for_status=True) as response:
            return int(await response.text())

    async def worker() -> None:
        for n in numbers:
            results[n] = await ask(n)

    await sw.Graph("imports", sw.Replay("none", []) >> sw.Count("out")).start().done()
    async with aiohttp.ClientSession() as session:
        began = perf_counter()
        if job == "by_hand":
            await asyncio.gather(*(worker() for _ in range(AT_ONCE)))
        else:
            rate = sw.Rate(TOKENS, cost=tokens_of) if job == "tokens" else {"limited": LIMIT}.get(job)
            call = sw.Call("ask", ask, concurrency=AT_ONCE, attempts=5, rate=rate)
            run = sw.Graph("calls", sw.Replay("numbers", range(ITEMS)) >> call >> sw.Collect("out")).start()
            await run.done()
            results = run["out"].items
        seconds = perf_counter() - began
    assert results == list(range(ITEMS))
    return {"rate": ITEMS / seconds, "refused": 1 - ITEMS / requests}


def measure(rounds: int) -> list[Result]:
    """Calls a second with a rate, without one, and by hand, in turn."""
    limited, by_cost, ratios = [], [], []
    with subprocess.Popen([sys.executable, "-m", module_of("calls")], stdout=subprocess.PIPE) as server:
        try:
            port = int(server.stdout.readline())
            for number in range(rounds):
                told(f"calls round {number + 1} of {rounds}")
                limited.append(alone("calls", "limited", port))
                by_cost.append(alone("calls", "tokens", port))
                ratios.append(alone("calls", "free", port)["rate"] / alone("calls", "by_hand", port)["rate"])
        finally:
            server.kill()
    group = "Calls  16 at a time, 20 ms each"
    reached = median(each["rate"] for each in limited) / LIMIT
    spent = median(each["rate"] for each in by_cost) * fmean(map(tokens_of, range(ITEMS))) / TOKENS
    return [
        Result(group, "with a rate: ours / the 200 a second that the server allows", reached, "×", 0.95, at_least=True),
        Result(group, "with a Rate: our tokens / those that the server allows", spent, "×", 0.95, at_least=True),
        Result(group, "refused, in the worst round", 100 * max(each["refused"] for each in limited + by_cost), "%", 1),
        Result(group, "without a rate: ours / the loop written by hand", median(ratios), "×", 0.9, at_least=True),
    ]


if __name__ == "__main__":
    if sys.argv[1:]:
        answer(asyncio.run(_measured(*sys.argv[1:])))
    else:
        serve()
