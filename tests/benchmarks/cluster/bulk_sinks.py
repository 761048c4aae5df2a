"""A sink whose write takes 50 ms for any number of rows: its rate on two workers, against that on one loop."""

from __future__ import annotations

import asyncio
import sys
from itertools import product
from typing import Any

from tests.benchmarks.report import Result, alone, answer, median, sized, told
from tests.bulk_sinks import BEFORE, SINKS, bulk_graph, rows_taken

_FEW = [("a Reduce", sink) for sink in SINKS] + [("a Window", "blocking")]
CASES = sized(list(product(BEFORE, SINKS)), quick=_FEW)
SECONDS = sized(6.0, quick=4.0)
WARM_UP = sized(15.0, quick=9.0)
"""Seconds in which the senders between shards learn how much they may send."""


async def _rate(run: Any, warm_up: float, seconds: float) -> float:
    await asyncio.sleep(warm_up)
    before = run.status()
    await asyncio.sleep(seconds)
    after = run.status()
    await run.stop()
    return (rows_taken(after) - rows_taken(before)) / (after.taken_at - before.taken_at)


async def _measured(before: str, sink: str) -> dict[str, float]:
    here = await _rate(bulk_graph(before, sink).start(), 1.0, SECONDS / 2)
    run = bulk_graph(before, sink).start(workers=2)
    await run.started()
    return {"ratio": await _rate(run, WARM_UP, SECONDS) / here}


def measure(rounds: int) -> list[Result]:
    """Rows a second of both, in turn."""
    results = []
    for before, sink in CASES:
        told(f"bulk sinks: {sink}, behind {before}")
        ratio = median([alone("bulk_sinks", before, sink)["ratio"] for _ in range(rounds)])
        group = "Rate of a bulk sink on two workers with 16 shards / on one loop"
        results.append(Result(group, f"{sink}, behind {before}", ratio, "×", 0.5, at_least=True))
    return results


if __name__ == "__main__":
    answer(asyncio.run(_measured(*sys.argv[1:])))
