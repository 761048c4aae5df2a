"""Real runs that ended, or stand still, in every way there is; each gives its last Status as JSON."""

from __future__ import annotations

import asyncio
import contextlib
import json
import sys
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab import SqliteStore
from tests.waiting import until

Act = Callable[[Any], Awaitable[Any]]


async def forever(item: int) -> int:
    await asyncio.Event().wait()
    return item


async def endless() -> AsyncIterator[int]:
    yield 1
    await asyncio.Event().wait()


async def quick() -> AsyncIterator[int]:
    while True:
        yield 1
        await asyncio.sleep(0.001)


def waiting() -> sw.Graph:
    """A graph that has finished all it got, and waits for more."""
    return sw.Graph("waiting", sw.Replay("n", endless()) >> sw.Count("c"))


def held() -> sw.Graph:
    """A graph whose items never come through, with a full edge."""
    flow = (sw.Replay("n", range(9)) >> sw.MapAsync("db", forever, concurrency=2)).capacity(1)
    return sw.Graph("held", flow >> sw.Count("c"))


def failing() -> sw.Graph:
    return sw.Graph("failing", sw.Replay("n", [1, 0]) >> sw.Map("boom", lambda n: 1 / n) >> sw.Count("c"))


def refusing() -> sw.Graph:
    boom = sw.Map[int, float]("boom", lambda n: 1 / n)
    return sw.Graph("refusing", sw.Replay("n", [0] * 9) >> boom >> sw.Count("c"), boom.error >> sw.Count("bad"))


async def status_after(graph: sw.Graph, act: Act | None = None, **started: Any) -> str:
    run = graph.start(**started)
    await asyncio.sleep(0.05)
    if act is None:
        with contextlib.suppress(Exception):
            await run.done()
    else:
        await act(run)
    seen = run.status().model_dump_json()
    await run.stop()
    return seen


async def stopped_while_draining(run: Any) -> None:
    drain = asyncio.ensure_future(run.drain())
    await asyncio.sleep(0.02)
    await run.stop()
    await drain


async def replaced(run: Any) -> None:
    newer = waiting().start(replace="stop")
    await until(lambda: newer.status().state == "running")
    await newer.stop()


async def nothing(_: Any) -> None:
    pass


async def all_of_them(folder: Path) -> dict[str, str]:
    """The Status of each run, as JSON, by what happened to it."""

    def store() -> SqliteStore:
        return SqliteStore(folder / f"{len([*folder.iterdir()])}.db")

    return {
        "finished": await status_after(sw.Graph("g", sw.Replay("n", [1, 2]) >> sw.Count("c"))),
        "refused": await status_after(refusing()),
        "drained": await status_after(waiting(), lambda run: run.drain()),
        "drain timed out": await status_after(held(), lambda run: run.drain(timeout=0.05)),
        "stopped while draining": await status_after(held(), stopped_while_draining),
        "suspended": await status_after(waiting(), lambda run: run.suspend(), store=store()),
        "not suspended": await status_after(held(), lambda run: run.suspend(timeout=0.05), store=store()),
        "stopped": await status_after(waiting(), lambda run: run.stop()),
        "stopped with items": await status_after(held(), lambda run: run.stop()),
        "replaced": await status_after(waiting(), replaced),
        "failed": await status_after(failing()),
        "held": await status_after(held(), nothing),
        "paused": await status_after(sw.Graph("g", sw.Replay("n", quick()) >> sw.Count("c")), lambda run: run.pause()),
    }


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        found = asyncio.run(all_of_them(Path(name)))
    Path(sys.argv[1]).write_text("\n".join(json.dumps([name, json.loads(text)]) for name, text in found.items()) + "\n")
