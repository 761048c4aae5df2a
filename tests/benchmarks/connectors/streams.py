"""What the benchmarks of live systems share: messages, a whole run, and the comparison with a bare loop."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Callable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter, process_time
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.report import Result, median

BAR = 0.85
SENSORS = 100
START = 1_700_000_040
"""A whole minute."""

Way = Callable[[], object]
Seconds = dict[str, list[tuple[float, float]]]
"""For each way and round: wall time, and the processor time of all threads of this process."""


def readings(count: int) -> Iterator[dict[str, Any]]:
    """Each sensor reports once a second. A reading has about 80 bytes as JSON."""
    for n in range(count):
        yield {"id": n, "sensor": f"sensor-{n % SENSORS}", "at": START + n // SENSORS, "value": n % 997, "unit": "kW"}


def whole_run(path: Any, *, has_store: bool = False) -> Any:
    """Run in real time and with default settings, from the start to the end of the input."""

    async def main(store: sw.SqliteStore | None) -> Any:
        run = sw.Graph("benchmark", path).start(store=store)
        await run.done()
        return run

    with TemporaryDirectory() as folder:
        return asyncio.run(main(sw.SqliteStore(Path(folder, "state.db")) if has_store else None))


def in_turns(ways: dict[str, Way], rounds: int, check: Callable[[Any], None]) -> Seconds:
    """Time each way once in each round, after a round that warms up the server. `check` gets what a way returns."""
    found: Seconds = {name: [] for name in ways}
    for _ in range(rounds + 1):
        for name, way in ways.items():
            gc.collect()
            wall, processor = perf_counter(), process_time()
            result = way()
            found[name].append((perf_counter() - wall, process_time() - processor))
            check(result)
    return {name: seconds[1:] for name, seconds in found.items()}


def compared(group: str, seconds: Seconds, pairs: dict[str, str], messages: int) -> list[Result]:
    """Return the rate of each way, and its share of the rate of the bare loop that `pairs` names for it."""
    rates = [
        Result(group, name, messages / median([wall for wall, _ in each]) / 1000, "k/s", at_least=True)
        for name, each in seconds.items()
    ]
    return rates + ratios(group, seconds, pairs, "the loop")


def ratios(group: str, seconds: Seconds, pairs: dict[str, str], called: str) -> list[Result]:
    """Return only the shares. `called` stands for the bare loop in their names."""
    results = []
    for ours, bare in pairs.items():
        rounds = list(zip(seconds[bare], seconds[ours], strict=True))
        wall, processor = (median([one[kind] / other[kind] for one, other in rounds]) for kind in (0, 1))
        results.append(Result(group, f"{ours} / {called}", wall, "×", BAR, at_least=True))
        results.append(Result(group, f"{ours} / {called}, by processor time", processor, "×", at_least=True))
    return results
