"""Ten million messages wait in front of a slow step: the memory of the process over time, and the time of a drain.

The run has a store and default settings. The server needs 1 GB of disk for Kafka, and 0.4 GB of memory for Redis.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any

import psutil

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.benchmarks.connectors.kafka import PARTITIONS, bare_write
from tests.benchmarks.connectors.streams import SENSORS, START, readings
from tests.benchmarks.report import Result, alone, answer, sized, told
from tests.systems.servers.kafka import KafkaBroker
from tests.systems.servers.redis import RedisProcess

MESSAGES = sized(10_000_000, quick=1_000_000)
SECONDS = sized(60, quick=9)
"""Long enough for a regular checkpoint, and for the faster step to empty the client's buffers several times."""
STEPS = {"10 ms": 0.01, "50 µs": 50e-6}
"""The time of the step for an item."""
NAME = "readings"
_PART = 100_000
_FILL = f"""
for n = tonumber(ARGV[1]), tonumber(ARGV[1]) + {_PART - 1} do
    local at = {START} + math.floor(n / {SENSORS})
    redis.call('XADD', KEYS[1], '*', 'id', n, 'sensor', 'sensor-' .. n % {SENSORS}, 'at', at, 'value', n % 997)
end
"""


@contextmanager
def _kafka() -> Iterator[str]:
    with KafkaBroker(fast=True) as broker:
        broker.create_topic(NAME, PARTITIONS)
        items = readings(MESSAGES)
        while part := list(islice(items, 10 * _PART)):
            bare_write(broker, NAME, part)
        yield broker.address


@contextmanager
def _redis() -> Iterator[str]:
    with RedisProcess(durable=False) as server:
        for first in range(0, MESSAGES, _PART):
            server.client.eval(_FILL, 1, NAME, first)
        yield server.address


SERVERS = {"Kafka": _kafka, "Redis": _redis}


async def _measured(system: str, address: str, step: float, store: sw.SqliteStore) -> dict[str, Any]:
    def slow(item: object) -> object:
        end = perf_counter() + step
        while perf_counter() < end:
            pass
        return item

    path = getattr(c, system)("in", address, NAME) >> sw.Map("slow", slow) >> sw.Count("all")
    process, memory = psutil.Process(), []
    run, began = sw.Graph("backlog", path).start(store=store), perf_counter()
    while (seconds := perf_counter() - began) < SECONDS:  # not a wait: it takes samples
        memory.append((seconds, process.memory_info().rss / 2**20))
        await asyncio.sleep(0.1)
    began = perf_counter()
    report = await run.drain()
    drain = perf_counter() - began
    assert report.complete
    assert not report.losses
    assert 0 < run["all"].count < MESSAGES / 2
    thirds = [max(size for at, size in memory if at * 3 // SECONDS == third) for third in range(3)]
    return {"before": memory[0][1], "thirds": thirds, "drain": drain, "done": run["all"].count}


def measure(rounds: int) -> list[Result]:
    """Measure each system and step once."""
    results = []
    for system, filled in SERVERS.items():
        told(f"backlog: filling {system}")
        with filled() as address:
            for name, step in STEPS.items():
                told(f"backlog: {system}, {name}")
                found = alone("backlog", system, address, step)
                first, _, last = thirds = found["thirds"]
                group = f"{MESSAGES:,} messages in {system} before a step of {name}, for {SECONDS} s"
                results += [
                    Result(group, "items done", found["done"], at_least=True),
                    Result(group, "memory at the start", found["before"], "MiB"),
                    *(Result(group, f"most memory in third {n}", each, "MiB") for n, each in enumerate(thirds, 1)),
                    Result(group, "growth from the first third to the last", last - first, "MiB", 10),
                    Result(group, "drain", found["drain"], "s", 3),
                ]
    return results


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        state = sw.SqliteStore(Path(folder, "state.db"))
        answer(asyncio.run(_measured(sys.argv[1], sys.argv[2], float(sys.argv[3]), state)))
