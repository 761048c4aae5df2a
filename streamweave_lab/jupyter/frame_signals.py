"""The last part of a frame: latency, data age, memory, and the call duration, state and yield of each node.

These *signals* are measured about once a second, and most stay the same. So a message has only those that changed.
"""

from __future__ import annotations

from array import array
from collections.abc import Mapping
from math import nan

from streamweave_lab.engine.readings.summary import StatusSummary
from streamweave_lab.status.document import Status
from streamweave_lab.status.signals.durations import Durations

OF_RUN = ("latency median", "latency p99", "memory", "memory used", "memory limit", "memory seconds left")
"""Those of the slowest sink and the largest process. "memory used" is what counts against the nearest limit."""
OF_NODE = ("call median", "call p99", "state keys", "state bytes", "state growth", "yield")
OF_SINK = ("latency median", "latency p99", "data age", "age growth")


def roles_of(status: Status) -> dict[str, str]:
    """Return the role of each node, in the order of a frame."""
    return {node.name: node.role for node in status.nodes}


def signal_keys(status: Status) -> list[tuple[str, ...]]:
    """Return a key for each number of `packed_signals`, such as ("memory",) and ("parse", "call p99")."""
    keys: list[tuple[str, ...]] = [(name,) for name in OF_RUN]
    keys += [(node.name, name) for node in status.nodes for name in OF_NODE]
    return keys + [(node.name, name) for node in status.nodes if node.role == "sink" for name in OF_SINK]


def packed_signals(summary: StatusSummary, roles: Mapping[str, str]) -> bytes:
    """Return the signals of the run, of each node, and of each sink. Unknown ones are NaN."""
    status = summary.status
    sinks = [summary.signals[name] for name, role in roles.items() if role == "sink"]
    latencies = (sink["latency"] for sink in sinks if sink["latency"])
    slowest = max(latencies, key=lambda each: each.p99 or 0.0, default=None)
    limit = next((each for each in status.limits if each.name == "memory"), None)
    numbers = [*_percentiles(slowest), memory_of(status) or None]
    numbers += (None, None, None) if limit is None else (limit.used, limit.most, limit.seconds_left)
    for name in roles:
        node = summary.signals[name]
        numbers += _percentiles(node["call_duration"])
        numbers += (node["state_keys"], node["state_bytes"], node["state_growth"], node["recent_yield"])
    for sink in sinks:
        numbers += (*_percentiles(sink["latency"]), sink["data_age"], sink["age_growth"])
    return array("d", [nan if each is None else each for each in numbers]).tobytes()


def changed_signals(before: bytes, after: bytes) -> bytes:
    """Return the place and the value of each signal that has changed, or all signals unless that is shorter."""
    if before == after:
        return b""
    if len(before) != len(after):
        return after
    values = array("d", after)
    bits = zip(array("Q", before), array("Q", after), strict=True)  # as a float, NaN differs from itself
    places = [place for place, (old, new) in enumerate(bits) if old != new]
    pairs = array("d", [number for place in places for number in (place, values[place])])
    return min(after, pairs.tobytes(), key=len)


def memory_of(status: Status) -> int:
    """Return the bytes of the run's largest process; 0 if they are not known."""
    return max((each.memory_bytes or 0 for each in status.processes), default=0)


def _percentiles(durations: Durations | None) -> tuple[float | None, float | None]:
    return (None, None) if durations is None else (durations.median, durations.p99)
