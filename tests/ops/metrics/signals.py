"""Known figures of latency, age, state and limits, for any Status with a source and a sink."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from typing import Any

from streamweave_lab import Status
from streamweave_lab.status.signals.durations import BOUNDS, Durations, durations_of
from streamweave_lab.status.signals.figures import CheckpointRecord, Finding, Limit, ProcessStatus
from streamweave_lab.status.signals.rule_counts import RuleStatus


def histogram(*seconds: float) -> Durations:
    counts = dict(Counter(bisect_left(BOUNDS, each) for each in seconds))
    return durations_of(counts, sum(seconds), counts)


TAILED = histogram(*[0.011] * 95, *[2.2] * 5)
MEMORY = Limit("memory", 605_000_000, 700_000_000, "byte", seconds_left=2600.0)
HISTORY = (
    CheckpointRecord(1002.0, 9.0, "failed"),
    CheckpointRecord(1000.5, 0.25, "committed", 7, 41_000_000, "parse", 40_000_000),
    CheckpointRecord(995.5, 0.5, "committed", 6, 39_000_000, "parse", 38_000_000),
)


def with_signals(status: Status) -> Status:
    """The second node leaks, and the results of the last are old."""
    nodes = list(status.nodes)
    state = {"state_keys": 40_000, "state_unit": "key", "state_bytes": 480_000_000, "state_growth": 130e6}
    work = {"call_duration": TAILED, "judged": 200, "passed": 50, "recent_yield": 0.25}
    nodes[1] = nodes[1].model_copy(update=state | work | {"rules": (RuleStatus("positive", 0.99, 200, 1),)})
    nodes[-1] = nodes[-1].model_copy(update={"role": "sink", "latency": TAILED, "data_age": 10_800.0, "max_age": 120.0})
    leaking, old = nodes[1].name, nodes[-1].name
    fields: dict[str, Any] = {
        "nodes": tuple(nodes),
        "limits": (Limit("hold", 40_000, 1_000_000, "key", leaking), MEMORY),
        "processes": (
            ProcessStatus("here:1", 605_000_000, 12.0, MEMORY, "cgroup"),
            ProcessStatus("there:2", 90_000_000, 3.0, Limit("memory", 90_000_000, 10**9, "byte"), "dask", True),
        ),
        "findings": (
            Finding("growing state", leaking, f"{leaking} never forgets a key", 900.0, "memory", 2600.0),
            Finding("old data", old, f"the results of {old} are 3 h old", 950.0),
        ),
        "checkpoint": status.checkpoint and status.checkpoint.model_copy(update={"history": HISTORY}),
    }
    return status.model_copy(update=fields)
