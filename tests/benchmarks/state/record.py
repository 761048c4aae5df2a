"""What the record costs: the processor time of its two threads and the bytes that it writes, at work and at rest."""

from __future__ import annotations

import asyncio
import sys
import threading
import time
from functools import reduce
from operator import rshift
from tempfile import TemporaryDirectory
from typing import Any

from tests.benchmarks.report import Result, alone, answer, sized, told

SECONDS = {"working": sized(40, quick=16), "idle": sized(180, quick=60)}
SETTLING_SECONDS = 6
HOUR = 3600


def _record_seconds() -> float:
    threads = (each.ident for each in threading.enumerate() if each.name.startswith("streamweave record"))
    return sum(time.clock_gettime(time.pthread_getcpuclockid(ident)) for ident in threads if ident)


async def _measured(kind: str, nodes: int, folder: str) -> dict[str, float]:
    import streamweave_lab as sw

    source: Any = sw.Replay("numbers", range(10**12)) if kind == "working" else sw.Queue("numbers")
    steps = [sw.Map(f"step{n}", abs) for n in range(nodes - 2)]
    store = sw.FolderStore(folder)
    run = sw.Graph("measured", reduce(rshift, [source, *steps, sw.Count("end")])).start(store=store)
    readings = []
    for seconds in (SETTLING_SECONDS, SECONDS[kind]):
        await asyncio.sleep(seconds)
        readings.append((time.monotonic(), _record_seconds(), sum(store.record_shelf().sizes().values())))
    await run.stop()
    passed, used, written = (after - before for before, after in zip(*readings, strict=True))
    return {"percent": 100 * used / passed, "bytes": written / passed * HOUR}


def measure(rounds: int) -> list[Result]:
    """Once, however many rounds are asked for: the time of two threads hardly varies."""
    results = []
    for kind, nodes in (("working", 5), ("working", 100), ("idle", 5)):
        told(f"record of {nodes} {kind} nodes")
        found, what = alone("record", kind, nodes), f"{nodes} {kind} nodes"
        size = (found["bytes"] / 1e3, "kB", 50.0) if kind == "idle" else (found["bytes"] / 1e6, "MB", None)
        results += [
            Result("Record", f"{what}: share of one processor", found["percent"], "%", 2.0),
            Result("Record", f"{what}: written in an hour", *size),
        ]
    return results


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        answer(asyncio.run(_measured(sys.argv[1], int(sys.argv[2]), temporary)))
