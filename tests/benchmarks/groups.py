"""The benchmarks by name. Each of `MODULES` has a function `measure(rounds)` that returns a list of Results."""

from __future__ import annotations

from importlib import import_module

from tests.benchmarks.report import Result, module_of
from tests.benchmarks.throughput import throughput

MODULES = (
    "slow_sink",
    "calls",
    "slow_graphs",
    "idle_branches",
    "bulk_sinks",
    "barriers",
    "aggregates",
    "latency",
    "lag",
    "workers",
    "cluster",
    "cluster_profile",
    "cluster_at_rest",
    "ordinary_jobs",
    "two_workers",
    "memory",
    "console",
    "widgets",
    "charts",
    "trace",
    "kernel",
    "kernel_jobs",
    "browser",
    "checkpoints",
    "hand_over",
    "large_state",
    "state_memory",
    "record",
    "files",
    "files_memory",
    "folders",
    "tables",
    "operators",
    "joins",
    "rules",
    "postgres_table",
    "changing_tables",
    "costly_sinks",
    "lakes",
    "redis_streams",
    "kafka",
    "kafka_window",
    "backlog",
    "keys",
    "timers",
    "looking",
    "data_tab",
    "windows",
)
NAMES = (*throughput.CONTENDERS, *MODULES)


def measure(name: str, rounds: int) -> list[Result]:
    """Run one benchmark. Only its own module is imported, because the others may need packages that are missing."""
    if name in throughput.CONTENDERS:
        return throughput.measure(name, rounds)
    results: list[Result] = import_module(module_of(name)).measure(rounds)
    return results
