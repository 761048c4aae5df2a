"""Redis and RedisStream in a run in real time, against bare loops on redis-py.

The loops use XREAD with COUNT, and XADD in pipelines, and make the same items and entries. Processor time is that of
this process and the server together, because a bare loop waits while the server works.
"""

from __future__ import annotations

import gc
import json
import sys
from collections.abc import Callable
from functools import partial
from time import perf_counter, process_time
from typing import Any

import msgspec
import redis

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.benchmarks.connectors.streams import BAR, whole_run
from tests.benchmarks.report import Result, alone, answer, median, sized, told
from tests.systems.servers.redis import RedisProcess

ENTRIES = sized(200_000, quick=50_000)
GROUP = f"Redis streams, {ENTRIES:,} entries of 4 fields: speed of a whole run / speed of a bare loop on redis-py"
AT_ONCE = 1_000

Entries = list[tuple[Any, dict[Any, Any]]]


class Click(msgspec.Struct):
    user: str
    page: str
    n: int
    at: float


def _texts(entries: Entries) -> list[Any]:
    return [fields for _, fields in entries]


def _typed(entries: Entries) -> list[Any]:
    return [Click(each["user"], each["page"], int(each["n"]), float(each["at"])) for _, each in entries]


def _payloads(entries: Entries) -> list[Any]:
    decode = msgspec.json.Decoder().decode
    return [decode(fields["data"]) for _, fields in entries]


def _bare_read(address: str, stream: str, decode: Callable[[Entries], list[Any]]) -> None:
    count, place = 0, "0"
    with redis.Redis.from_url(address, decode_responses=True, protocol=2) as client:
        while found := client.xread({stream: place}, count=AT_ONCE):
            count, place = count + len(decode(found[0][1])), found[0][1][-1][0]
    assert count == ENTRIES


def _bare_write(address: str, items: list[dict[str, Any]]) -> None:
    with redis.Redis.from_url(address, protocol=2) as client:
        for start in range(0, len(items), AT_ONCE):
            pipeline = client.pipeline(transaction=False)
            for item in items[start : start + AT_ONCE]:
                pipeline.xadd("out", item)
            pipeline.execute()


def _seconds(server: RedisProcess, work: Callable[[], None]) -> tuple[float, float]:
    """Return wall time and processor time."""

    def now() -> float:
        used = server.client.info("cpu")
        return process_time() + used["used_cpu_sys"] + used["used_cpu_user"]

    server.client.delete("out")
    gc.collect()
    wall, processor = perf_counter(), now()
    work()
    return perf_counter() - wall, now() - processor


def measured(rounds: int) -> dict[str, float]:
    """Return the median ratio of each case. Run and baseline take turns, so that both meet the same noise."""
    items = [
        {"user": f"user-{n % 997}", "page": f"/shop/{n % 31}", "n": n, "at": 1.7e9 + n / 8} for n in range(ENTRIES)
    ]
    with RedisProcess(durable=False) as server:
        server.add("fields", items)
        server.add("json", ({"data": json.dumps(item)} for item in items))

        def reading(stream: str, decode: Callable[[Entries], list[Any]], **options: Any) -> list[Callable[[], None]]:
            flow = c.Redis("in", server.address, stream, follow=False, **options) >> sw.Count("all")
            return [partial(_bare_read, server.address, stream, decode), partial(whole_run, flow)]

        writing = partial(whole_run, sw.Replay("in", items) >> c.RedisStream("out", server.address, "out"))
        bare_write = partial(_bare_write, server.address, items)
        cases = {
            "Redis / XREAD": reading("fields", _texts),
            "Redis with types= / XREAD": reading("fields", _typed, types=Click),
            "Redis with field= / XREAD": reading("json", _payloads, field="data"),
            "RedisStream / XADD": [bare_write, writing],
            "RedisStream with a store / XADD": [bare_write, partial(writing, has_store=True)],
        }
        ratios = {}
        for name, (bare, run) in cases.items():
            pairs = [(_seconds(server, bare), _seconds(server, run)) for _ in range(rounds)]
            for kind, what in enumerate((name, f"{name}, by processor time")):
                ratios[what] = median([loop[kind] / ours[kind] for loop, ours in pairs])
        return ratios


def measure(rounds: int) -> list[Result]:
    """Measure all cases in a process of their own."""
    told("redis_streams")
    ratios = alone("redis_streams", rounds)
    return [Result(GROUP, name, ratio, "×", BAR, at_least=True) for name, ratio in ratios.items()]


if __name__ == "__main__":
    answer(measured(int(sys.argv[1])))
