"""Call against a real HTTP server in another process, which answers after 20 ms.

Its path /limited refuses a request if it has accepted 200 in the last second.
"""

from __future__ import annotations

import asyncio
import socket
import subprocess
import sys
from collections import deque
from statistics import median
from time import perf_counter

import aiohttp
from aiohttp import web

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, module_of, sized, told

LIMIT = 200
AT_ONCE = 16
ITEMS = sized(3000, quick=600)


def serve() -> None:
    """Print the port, and answer until the process is ended."""
    accepted: deque[float] = deque(maxlen=LIMIT)

    async def reply(request: web.Request) -> web.Response:
        if request.path == "/limited":
            if len(accepted) == LIMIT and accepted[0] > perf_counter() - 1:
                return web.Response(status=429)
            accepted.append(perf_counter())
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
            call = sw.Call("ask", ask, concurrency=AT_ONCE, attempts=5, rate=LIMIT if job == "limited" else None)
            run = sw.Graph("calls", sw.Replay("numbers", range(ITEMS)) >> call >> sw.Collect("out")).start()
            await run.done()
            results = run["out"].items
        seconds = perf_counter() - began
    assert results == list(range(ITEMS))
    return {"rate": ITEMS / seconds, "refused": 1 - ITEMS / requests}


def measure(rounds: int) -> list[Result]:
    """Calls a second with a rate, without one, and by hand, in turn."""
    limited, ratios = [], []
    with subprocess.Popen([sys.executable, "-m", module_of("calls")], stdout=subprocess.PIPE) as server:
        try:
            port = int(server.stdout.readline())
            for number in range(rounds):
                told(f"calls round {number + 1} of {rounds}")
                limited.append(alone("calls", "limited", port))
                ratios.append(alone("calls", "free", port)["rate"] / alone("calls", "by_hand", port)["rate"])
        finally:
            server.kill()
    group = "Calls  16 at a time, 20 ms each"
    reached = median(each["rate"] for each in limited) / LIMIT
    return [
        Result(group, "with a rate: ours / the 200 a second that the server allows", reached, "×", 0.95, at_least=True),
        Result(group, "refused, in the worst round", 100 * max(each["refused"] for each in limited), "%", 1),
        Result(group, "without a rate: ours / the loop written by hand", median(ratios), "×", 0.9, at_least=True),
    ]


if __name__ == "__main__":
    if sys.argv[1:]:
        answer(asyncio.run(_measured(*sys.argv[1:])))
    else:
        serve()
