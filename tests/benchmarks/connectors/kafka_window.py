"""Sum and count of 100 sensors for each minute, from Kafka to Kafka: ours, Bytewax and Quix Streams.

Each has one process, reads the same topic of JSON, and writes at least once. All results are compared with a plain
loop's. Our time is that of a whole run with a store. The peers are favoured: their times begin at their first message,
Bytewax saves no state, and Quix Streams has no changelog topic.

Quix Streams needs an older confluent-kafka, so install it in another environment, and set BENCHMARKS_QUIX to the path
of that interpreter.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from datetime import datetime
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from time import perf_counter, process_time
from typing import Any

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.benchmarks.connectors.kafka import PARTITIONS, bare_write
from tests.benchmarks.connectors.streams import SENSORS, readings, whole_run
from tests.benchmarks.report import Result, alone, answer, median, show, sized, told
from tests.systems.servers.kafka import KafkaBroker

QUIX = "BENCHMARKS_QUIX"
MINUTES = sized(100, quick=10)
MESSAGES = (MINUTES * 60 + 1) * SENSORS
"""The last reading of each sensor closes its last whole minute: Quix Streams knows no end of the input."""
GROUP = f"A keyed window from Kafka to Kafka, {MESSAGES:,} messages"

Contender = Callable[[str, str, str], dict[str, float]]
"""Takes the address and the two topics, and returns the seconds of `wall` and `processor` time."""


def ours(address: str, source: str, sink: str) -> dict[str, float]:
    wall, processor = perf_counter(), process_time()
    sums = sw.Window("sums", {"total": sw.sum("value"), "n": sw.count()}, sw.Tumbling("1min"), key="sensor")
    path = c.Kafka("in", address, source, time="at", follow=False) >> sums
    whole_run(path >> c.KafkaTopic("out", address, sink, key="sensor"), has_store=True)
    return {"wall": perf_counter() - wall, "processor": process_time() - processor}


def _quix(python: str, *where: str) -> dict[str, float]:
    command = [python, "-I", str(Path(__file__).with_name("peer_quix.py")), *where, str(MINUTES * SENSORS)]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=900).stdout.splitlines()[-1])


def _contenders() -> dict[str, Contender]:
    found: dict[str, Contender] = {"ours": partial(alone, "kafka_window", "ours")}
    if find_spec("bytewax"):
        found["Bytewax"] = partial(alone, "kafka_window", "bytewax")
    else:
        show("Bytewax is left out, because it is not installed.")
    if python := os.environ.get(QUIX):
        found["Quix Streams"] = partial(_quix, python)
    else:
        show(f"Quix Streams is left out; set {QUIX} to an interpreter that has it.")
    return found


def _expected(items: list[dict[str, Any]]) -> list[tuple[str, int, int, int]]:
    totals: Counter[tuple[str, int]] = Counter()
    for item in items[:-SENSORS]:
        totals[item["sensor"], item["at"] // 60 * 60] += item["value"]
    return sorted((*window, total, 60) for window, total in totals.items())


def _written(rows: list[dict[str, Any]], end: int) -> list[tuple[str, float, int, int]]:
    def seconds(start: str | float) -> float:
        return datetime.fromisoformat(start).timestamp() if isinstance(start, str) else start

    found = [(row["sensor"], seconds(row["start"]), row["total"], row["n"]) for row in rows]
    return sorted(row for row in found if row[1] < end)


def measure(rounds: int) -> list[Result]:
    """The contenders take turns on one broker."""
    contenders, items = _contenders(), list(readings(MESSAGES))
    seconds: dict[str, list[dict[str, float]]] = {name: [] for name in contenders}
    with KafkaBroker(fast=True) as broker:
        bare_write(broker, source := broker.create_topic(partitions=PARTITIONS), items)
        for _ in range(rounds):
            for name, contender in contenders.items():
                told(f"kafka_window: {name}")
                seconds[name].append(contender(broker.address, source, sink := broker.create_topic()))
                assert _written(broker.read(sink), items[-1]["at"]) == _expected(items), f"{name} has other results"
    results = [
        Result(GROUP, name, MESSAGES / median([one["wall"] for one in each]) / 1000, "k/s", at_least=True)
        for name, each in seconds.items()
    ]
    for name in list(seconds)[1:]:
        pairs = list(zip(seconds[name], seconds["ours"], strict=True))
        wall, processor = (median([peer[kind] / we[kind] for peer, we in pairs]) for kind in ("wall", "processor"))
        results.append(Result(GROUP, f"ours / {name}", wall, "×", 1, at_least=True))
        results.append(Result(GROUP, f"ours / {name}, by processor time", processor, "×", at_least=True))
    return results


if __name__ == "__main__":
    if sys.argv[1] == "bytewax":
        from tests.benchmarks.throughput.peer_bytewax import minutes

        answer(minutes(*sys.argv[2:]))
    else:
        answer(ours(*sys.argv[2:]))
