"""Features that use the internals of asyncio's loop also work on uvloop. test_timers.py tests its timers."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.engine.loop_monitor import BEAT_SECONDS
from tests.waiting import until

uvloop = pytest.importorskip("uvloop")

BLOCKING_GRAPH = """
import asyncio, contextlib, sqlite3, uvloop
import streamweave_lab as sw

asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())

def work(item):
    if item == 3:
        holder, waiter = sqlite3.connect("locked"), sqlite3.connect("locked", timeout={seconds})
        holder.execute("BEGIN EXCLUSIVE")
        print(type(asyncio.get_running_loop()).__module__, flush=True)
        with contextlib.suppress(sqlite3.OperationalError):
            waiter.execute("BEGIN EXCLUSIVE")  # SQLite waits in C, also through signals

graph = sw.Graph("blocking", sw.Replay("rows", range(10**6), every=0.01) >> sw.ForEach("work", work))
"""


@pytest.fixture
def _policy() -> Iterator[None]:
    before = asyncio.get_event_loop_policy()
    asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())
    yield
    asyncio.set_event_loop_policy(before)


pytestmark = [
    pytest.mark.usefixtures("_policy"),
    pytest.mark.filterwarnings("ignore:.*(_policy|Policy).*deprecated:DeprecationWarning"),  # since Python 3.14
]


async def double(item: int) -> int:
    await asyncio.sleep(0.001)
    return 2 * item


def paced() -> sw.Graph:
    rows = sw.Replay("rows", range(20), every=0.0013)
    return sw.Graph("paced", rows >> sw.MapAsync("double", double, concurrency=4) >> sw.Collect("out"))


DOUBLED = list(range(0, 40, 2))


@pytest.mark.parametrize("options", [{}, {"deterministic": False}, {"shards": 2}], ids=str)
def test_run_to_end_works_under_the_policy_and_inside_the_loop(options: dict[str, Any]) -> None:
    async def main() -> list[int]:
        return paced().run_to_end(**options)["out"].items

    assert sorted(paced().run_to_end(**options)["out"].items) == sorted(asyncio.run(main())) == DOUBLED


def test_a_run_in_a_thread_ends() -> None:
    run = paced().start(host="thread")

    async def main() -> None:
        await asyncio.wait_for(run.done(), 30)

    asyncio.run(main())
    assert isinstance(run.loop, uvloop.Loop)
    assert run["out"].items == DOUBLED


def test_a_run_that_always_has_work_leaves_the_loop_its_timers() -> None:
    async def main() -> None:
        run = sw.Graph("busy", sw.Replay("rows", range(10**12)) >> sw.Map("map", abs) >> sw.Count("out")).start()
        for _ in range(5):
            await asyncio.sleep(0.002)
        await run.stop()
        assert run["out"].count > 0

    asyncio.run(main())


@pytest.mark.systems
def test_a_node_that_blocks_the_loop_is_named_and_the_server_answers() -> None:
    async def main() -> None:
        rows, naps = sw.Replay("rows", range(10**6), every=0.01), list[float]()
        # Only a real sleep blocks a real loop.
        run = sw.Graph("stall", rows >> sw.ForEach("nap", lambda _: time.sleep(naps.pop()) if naps else None)).start()
        server = run.serve()
        await asyncio.sleep(2 * BEAT_SECONDS)  # the imports of the server may have blocked the loop too
        naps.append(2.0)
        await until(lambda: not naps, every=BEAT_SECONDS)
        await asyncio.sleep(2 * BEAT_SECONDS)
        assert any("node nap blocked the event loop" in event.message for event in run.events)
        async with httpx.AsyncClient(base_url=server.url, trust_env=False) as client:
            assert (await client.get("/ready")).status_code == 200
        await run.drain()

    asyncio.run(main())


@pytest.mark.systems
@pytest.mark.parametrize(("seconds", "code", "said"), [(0, 0, "was drained"), (600, 3, "ended by force")])
def test_sigterm_ends_the_command_even_if_native_code_blocks_the_loop(
    tmp_path: Path, seconds: int, code: int, said: str
) -> None:
    (tmp_path / "blocking.py").write_text(BLOCKING_GRAPH.format(seconds=seconds), encoding="utf-8")
    command = [str(Path(sys.executable).with_name("streamweave-lab")), "run", "blocking.py:graph", "--drain-timeout=2"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            assert "uvloop\n" in process.stdout
            time.sleep(0.3)  # until the call has left Python
            process.terminate()
            _, errors = process.communicate(timeout=60)
        finally:
            process.kill()
    assert (process.returncode, said in errors) == (code, True), errors
