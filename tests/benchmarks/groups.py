"""The benchmarks by name. Each of `MODULES` has a function `measure(rounds)` that returns a list of Results."""

from __future__ import annotations

from importlib import import_module

from tests.benchmarks import throughput
from tests.benchmarks.report import Result

MODULES = (
    "flights",
    "slow_sink",
    "slow_graphs",
    "aggregates",
    "metrics",
    "latency",
    "lag",
    "workers",
    "cluster",
    "cluster_at_rest",
    "memory",
    "startup",
    "console",
    "charts",
    "kernel",
    "browser",
    "checkpoints",
    "large_state",
    "record",
    "files",
    "files_memory",
    "folders",
    "tables",
    "postgres_table",
    "redis_streams",
    "kafka",
    "kafka_window",
    "backlog",
    "keys",
    "looking",
    "windows",
)
NAMES = (*throughput.CONTENDERS, *MODULES)
ONCE = ("backlog", "browser", "files_memory", "folders", "large_state", "record", "looking", "slow_graphs")
"""These take minutes, and are measured once however many rounds are asked for."""


def measure(name: str, rounds: int, *, peers: bool = True) -> list[Result]:
    """Run one benchmark. Only its own module is imported, because an older package may lack what the others need."""
    if name in throughput.CONTENDERS:
        return throughput.measure(name, rounds, peers=peers)
    results: list[Result] = import_module(f"tests.benchmarks.{name}").measure(rounds)
    return results
