"""Where the processor time goes while two workers run the keyed job of `cluster`. For Linux."""

from __future__ import annotations

import asyncio
import os
import threading
import time
from collections import Counter
from typing import Any

import psutil

from tests.benchmarks.cluster.cluster import SECONDS, _arrived, graph, heavy
from tests.benchmarks.report import Result, alone, answer, median, told
from tests.waiting import until

JOB = "the Reduce, with the user's function"
_NODES = {"Reduce": JOB, "Send": "hashing keys and filling blocks"}
_THREADS = {
    "streamweave shards": "the engine: other nodes, barriers, pacing",
    "streamweave commits": "encoding blocks, and commits",
    "streamweave blocks": "fetching and decoding blocks",
}
_DASK, _COORDINATOR = "Dask, and the Status of each shard", "the coordinator"


async def _meter(run: Any) -> None:
    """Have the nodes of a shard count their processor time. In the worker."""
    used = run.core.used = Counter[str]()
    for state in run.core.runners:
        if part := _NODES.get(state.kind):

            def process(*arguments: Any, work: Any = state.process, part: str = part) -> None:
                began = time.thread_time()
                work(*arguments)
                used[part] += time.thread_time() - began

            state.process = process


async def _read(run: Any) -> tuple[int, Counter[str], Counter[str]]:
    """Return the process, and the seconds of its threads and of the shard's nodes. In the worker."""
    threads = Counter[str]()
    for thread in threading.enumerate():
        if part := _THREADS.get(thread.name.partition("_")[0]):
            threads[part] += time.clock_gettime(time.pthread_getcpuclockid(thread.ident or 0))
    return os.getpid(), threads, run.core.used.copy()


async def _ask_all(run: Any, verb: Any) -> list[Any]:
    async def ask() -> list[Any]:
        cluster = run._cluster
        return await asyncio.gather(*(cluster.ask(each, verb, seconds=30) for each in cluster.roster.answering()))

    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(ask(), run.loop))


async def _used(run: Any) -> Counter[str]:
    answers = await _ask_all(run, _read)
    threads = sum({process: each for process, each, _ in answers}.values(), Counter[str]())
    nodes = sum((each for *_, each in answers), Counter[str]())
    children = sum(sum(each.cpu_times()[:2]) for each in psutil.Process().children(recursive=True))
    used = nodes + threads + Counter({_DASK: children - threads.total(), _COORDINATOR: time.process_time()})
    used[_THREADS["streamweave shards"]] -= nodes.total()
    return used


async def _measured() -> dict[str, float]:
    run = graph(heavy).start(workers=2)
    await until(run.status, _arrived)
    await _ask_all(run, _meter)
    await asyncio.sleep(3)
    before, began = await _used(run), time.perf_counter()
    await asyncio.sleep(SECONDS)
    after, both_cores = await _used(run), 2 * (time.perf_counter() - began)
    await run.stop()
    shares = {part: 100 * (after[part] - before[part]) / both_cores for part in after}
    return shares | {"not used: waiting, or taken by other programs": 100 - sum(shares.values())}


def measure(rounds: int) -> list[Result]:
    """Shares of two cores. Two workers reach 1.7 times one loop if the job itself gets 85 %."""
    told("profile of two workers")
    runs = [alone("cluster_profile") for _ in range(rounds)]
    group = "Shares of two cores in the keyed job on two workers"
    return [Result(group, part, median([each[part] for each in runs]), "%") for part in runs[0]]


if __name__ == "__main__":
    answer(asyncio.run(_measured()))
