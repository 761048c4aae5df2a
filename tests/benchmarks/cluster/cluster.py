"""A graph on two workers and 16 shards: its speed, and how quickly it starts, changes, recovers and drains."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import Callable
from time import perf_counter, time
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.jupyter.kernels import Kernel
from tests.benchmarks.report import Result, alone, answer, median, percentile, sized, told
from tests.waiting import until

SECONDS = sized(6.0, quick=3.0)


class Settings(sw.Config):
    number: int = sw.live(0)


def heavy(total: int, item: int) -> int:
    for number in range(2000):
        total = (total * 31 + number + item) % 1_000_003
    return total


def light(total: int, item: int) -> int:
    return total + item


class Idle(sw.Sink[Any]):
    """Runs on one shard, as a table does, and gets no item."""

    def on_item(self, item: Any) -> None:
        raise AssertionError(item)


def graph(fold: Callable[[int, int], int], *, has_idle_sink: bool = False) -> sw.Graph:
    totals = sw.Reduce("totals", fold, initial=0, key=lambda n: n % 1000)
    numbers, idle = sw.Replay("numbers", range(10**12)), Idle("idle")
    refused = [numbers.error >> idle, totals.error >> idle] if has_idle_sink else []
    return sw.Graph("cluster", numbers >> totals >> sw.Count("end"), *refused)


async def slowly(item: Any) -> Any:
    await asyncio.sleep(0.05)
    return item


def _keyed(name: str, keys: int) -> Any:
    return sw.Reduce(name, lambda _, n: n, initial=0, key=lambda n: n % keys)


def _window(seconds: float) -> Any:
    return sw.Window("first", sw.count(), sw.Tumbling(seconds=seconds), key=lambda n: n % 16)


WAYS: dict[str, Callable[[Any], Any]] = {
    "a keyed step": lambda numbers: numbers >> _keyed("first", 1000),
    "two exchanges": lambda numbers: numbers >> _keyed("first", 1000) >> _keyed("second", 3),
    "a Window": lambda numbers: numbers >> _window(300),
}
"""What comes before a slow step."""


def _slow_graph(way: Callable[[Any], Any]) -> sw.Graph:
    numbers = sw.Replay("numbers", range(10**12), time=float)
    return sw.Graph("slow", way(numbers) >> sw.MapAsync("slow", slowly, concurrency=1) >> sw.Count("end"))


def _arrived(status: sw.Status) -> int:
    return status.node("end").items_in["in"]


async def _rate(run: Any, warm_up: float) -> float:
    await asyncio.sleep(warm_up)
    before = run.status()
    await asyncio.sleep(SECONDS)
    after = run.status()
    return (_arrived(after) - _arrived(before)) / (after.taken_at - before.taken_at)


async def _behind_slow_step(way: str) -> dict[str, float]:
    """Return the longest reload and drain, right after the start and later."""
    reloads, drains = [], []
    for seconds in (0.0, 1.0, SECONDS):
        run = _slow_graph(WAYS[way]).start(Settings(), workers=2)
        await until(run.status, _arrived)
        await asyncio.sleep(seconds)
        began = perf_counter()
        assert (await run.configure(number=1)).applied
        reloads.append(perf_counter() - began)
        report = await run.drain()
        assert report.complete
        drains.append(report.seconds)
    return {"configure": max(reloads), "drain": max(drains)}


async def _until_full_rate(job: sw.Graph, node: str) -> dict[str, float]:
    """Return when, counted from "running", the first second begins in which a node has 80 % of its later rate."""
    import numpy as np

    run = job.start(workers=2)
    await until(run.status, lambda status: status.state == "running")
    began, counts = time(), {0.0: 0}
    while time() < began + 4 + SECONDS:  # not a wait: it takes samples
        await asyncio.sleep(0.05)
        status = run.status()
        counts[max(0.0, status.taken_at - began)] = status.node(node).items_in["in"]
    await run.stop()
    by_tenth = np.interp(np.arange(0, max(counts), 0.1), list(counts), list(counts.values()))
    rates = by_tenth[10:] - by_tenth[:-10]
    later = rates[40:].mean()
    return {"ramp": float(np.argmax(rates >= 0.8 * later) / 10), "rate": float(later)}


async def _measured(kind: str) -> dict[str, float]:
    if kind in WAYS:
        return await _behind_slow_step(kind)
    if kind == "ramp":
        return await _until_full_rate(graph(light), "totals")
    if kind == "open window":
        return await _until_full_rate(_slow_graph(lambda numbers: numbers >> _window(10**9)), "first")
    if kind == "loop":
        here = graph(heavy).start()
        return {"rate": await _rate(here, 0.5), "stop": (await here.stop()).seconds}
    began = perf_counter()
    run = graph(heavy if kind == "heavy" else light, has_idle_sink=kind == "idle sink").start(Settings(), workers=2)
    await until(run.status, _arrived)
    found = {"start": perf_counter() - began, "rate": await _rate(run, 3.0)}
    if kind == "heavy":
        seconds = []
        for number in range(1, 21):
            began = perf_counter()
            assert (await run.configure(number=number)).applied
            seconds.append(perf_counter() - began)
            await asyncio.sleep(0.07)
        found["configure"] = percentile(seconds, 0.95)
    elif kind == "exchange":
        victim, killed = run.status().shards[0], time()
        os.kill(int(victim.worker.rpartition(":")[2]), signal.SIGKILL)
        await until(run.status, lambda status: status.shards[0].committed_at > killed)
        found["recover"] = run.status().shards[0].committed_at - killed
    report = await run.drain()
    assert report.complete
    return found | {"drain": report.seconds}


def _cell_seconds(options: str) -> float:
    """Return the median time of a cell in a real kernel while the heavy job runs."""
    with Kernel() as kernel:
        kernel.cell(f"import tests.benchmarks.cluster.cluster as job; run = job.graph(job.heavy).start({options})")
        kernel.cell("await job.until(run.status, job._arrived); await job.asyncio.sleep(2)")
        seconds = median([kernel.timed_cell() for _ in range(300)])
        kernel.cell("await run.stop()")
    return seconds


def measure(rounds: int) -> list[Result]:
    """Run one loop and two workers in turn. Changes, the kill and the drain happen at full load."""
    kinds = ("loop", "heavy", "exchange", "idle sink", "ramp", "open window", *WAYS)
    found: dict[str, list[dict[str, float]]] = {kind: [] for kind in kinds}
    for _ in range(rounds):
        for kind, runs in found.items():
            told(f"two workers: {kind}")
            runs.append(alone("cluster", kind))

    def of(kind: str, name: str) -> float:
        return median([each[name] for each in found[kind]])

    group, cost = "Two workers with 16 shards", 1e6 / of("loop", "rate")
    gain = median([two["rate"] / one["rate"] for one, two in zip(found["loop"], found["heavy"], strict=True)])
    idle = median([a["rate"] / b["rate"] for a, b in zip(found["exchange"], found["idle sink"], strict=True)])
    cells = median([_cell_seconds("workers=2") / _cell_seconds("") for _ in found["loop"]])
    return [
        Result(group, "an item of a keyed job on one loop", cost, "µs"),
        Result(group, "the keyed job on two workers, compared with one loop", gain, "x", 1.7, True),
        Result(group, "numbers exchanged through SQLite", of("exchange", "rate") / 1000, "k items/s", 150, True),
        Result(group, "time for such a number with an idle sink on `error` / without", idle, "x", 1.1),
        Result(group, "from the start to the first item in the sink", of("heavy", "start"), "s", 6),
        Result(group, "a configuration is acknowledged, p95", of("heavy", "configure") * 1000, "ms", 300),
        Result(group, "drain", of("heavy", "drain"), "s", 3),
        Result(group, "from running to the full rate", of("ramp", "ramp"), "s", 3),
        Result(group, "the same with an open window before a slow step", of("open window", "ramp"), "s", 3),
        *(Result(group, f"reload with a slow step behind {way}", of(way, "configure"), "s", 2) for way in WAYS),
        *(Result(group, f"drain with a slow step behind {way}", of(way, "drain"), "s", 2) for way in WAYS),
        Result(group, "from SIGKILL to the first new commit", of("exchange", "recover"), "s", 4),
        Result(group, "time of a cell, compared with the job on the kernel's loop", cells, "x", 1),
    ]


if __name__ == "__main__":
    answer(asyncio.run(_measured(sys.argv[1])))
