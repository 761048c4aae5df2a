"""A sink whose call costs 3 ms however many items it gets, as a commit does, against a loop with batches of 4,096."""

from __future__ import annotations

import asyncio
import sys
import time
from time import perf_counter
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, median, told

ITEMS = 1_000_000
BATCH = 4096
CALL_SECONDS = 0.003


class Committing(sw.Sink[int]):
    """Sleeps once for each batch."""

    def opened(self) -> None:
        self.taken = 0

    def on_batch(self, port: str, batch: Any) -> None:
        time.sleep(CALL_SECONDS)
        self.taken += len(batch)


def graph(items: int = ITEMS) -> None:
    """Numbers into the sink."""

    async def work() -> int:
        run = sw.Graph("commits", sw.Replay("numbers", range(items)) >> Committing("table")).start()
        await run.done()
        taken: int = run["table"].taken
        return taken

    assert asyncio.run(work()) == items


def by_hand() -> None:
    """The same calls in a loop."""
    for _ in range(0, ITEMS, BATCH):
        time.sleep(CALL_SECONDS)


def _measured(job: str) -> dict[str, float]:
    graph(1)  # the first start imports the engine
    began = perf_counter()
    {"graph": graph, "by_hand": by_hand}[job]()
    return {"rate": ITEMS / (perf_counter() - began)}


def measure(rounds: int) -> list[Result]:
    """Items a second of both, in turn."""
    ratios = []
    for number in range(rounds):
        told(f"slow sink round {number + 1} of {rounds}")
        ratios.append(alone("slow_sink", "graph")["rate"] / alone("slow_sink", "by_hand")["rate"])
    what = "ours / the loop written by hand with batches of 4,096"
    return [Result("Slow sink  3 ms a call", what, median(ratios), "×", 0.8, at_least=True)]


if __name__ == "__main__":
    answer(_measured(sys.argv[1]))
