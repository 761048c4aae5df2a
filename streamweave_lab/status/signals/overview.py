"""Put the latency, data age, memory and state of a run into a few words, for `top`, `status` and the report."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from streamweave_lab.helpers.showing import byte_size, how_many
from streamweave_lab.status.document import CheckpointStatus, NodeStatus, Status
from streamweave_lab.status.signals.figures import Limit

_UNITS = (("years", 31_557_600, 2), ("days", 86_400, 2), ("h", 3600, 2), ("min", 60, 2), ("s", 1, 1), ("ms", 1e-3, 1))
"""The name of each unit, its seconds, and from how many on it is used."""
_NOTABLE_RATIO = 0.5


class Figure(NamedTuple):
    """One main figure, such as ("memory", "605.0 MB", "of 700.0 MB (86%)")."""

    name: str
    value: str
    detail: str

    @property
    def text(self) -> str:
        """The value with its detail."""
        return f"{self.value} {self.detail}".rstrip()


def overview(status: Status) -> Iterator[Figure]:
    """Yield the figures that the run has, each of the node or process in which it is worst."""
    sinks = [node for node in status.nodes if node.role == "sink"]
    if latencies := {node.name: node.latency for node in sinks if node.latency and node.latency.p99}:
        name, slowest = max(latencies.items(), key=lambda pair: pair[1].p99 or 0.0)
        yield Figure("latency", time_text(slowest.median), f"at {name}, 99% within {time_text(slowest.p99)}")
    if aged := [node for node in sinks if node.data_age is not None]:
        oldest = max(aged, key=lambda node: node.data_age or 0.0)
        allowed = "" if oldest.max_age is None else f", which allows {time_text(oldest.max_age)}"
        yield Figure("data age", time_text(oldest.data_age), f"at {oldest.name}{allowed}")
    for limit in status.limits:
        if limit.name == "memory":
            yield Figure("memory", byte_size(limit.used), _room_text(limit))
    if with_state := [node for node in status.nodes if node.state_keys]:
        largest = max(with_state, key=lambda node: node.state_bytes or 0)
        growth = f", growing by {byte_size(round(largest.state_growth))} an hour" if largest.state_growth else ""
        yield Figure("state", state_text(largest), f"in {largest.name}{growth}")
    if near := [limit for limit in status.limits if limit.name != "memory" and limit.ratio >= _NOTABLE_RATIO]:
        fullest = max(near, key=lambda limit: limit.ratio)
        place = f" in {fullest.node}" if fullest.node else ""
        yield Figure(fullest.name, amount_text(fullest.used, fullest.unit), _room_text(fullest, place))


def _room_text(limit: Limit, place: str = "") -> str:
    forecast = "" if limit.seconds_left is None else f", full in about {time_text(limit.seconds_left)}"
    return f"of {amount_text(limit.most, limit.unit)} ({limit.ratio:.0%}){place}{forecast}"


def amount_text(number: int | None, unit: str = "byte") -> str:
    """Return an amount such as "1.5 MB" or "40,000 keys"; "" for None."""
    if number is None:
        return ""
    return byte_size(number) if unit == "byte" else how_many(number, unit)


def state_text(node: NodeStatus) -> str:
    """Return the size of a node's state, such as "40,000 keys, 4.8 MB"; "" if it has none."""
    sizes = (amount_text(node.state_keys, node.state_unit or "key"), amount_text(node.state_bytes or None))
    return ", ".join(filter(None, sizes))


def checkpoint_cost(checkpoint: CheckpointStatus) -> str:
    """Return a clause about the newest committed checkpoint, such as ", 41.0 MB in 250 ms"; "" if there is none."""
    for each in checkpoint.history:
        if each.result == "committed" and each.size_bytes is not None:
            shard = "" if each.shard is None else f" on shard {each.shard}"
            return f", {byte_size(each.size_bytes)} in {time_text(each.seconds)}{shard}"
    return ""


def time_text(seconds: float | None) -> str:
    """Return a time of any size with few digits, such as "0.35 µs", "147 ms" or "3.1 h"; "" for None."""
    if not seconds:
        return "" if seconds is None else "0 s"
    unit, size = next(((unit, size) for unit, size, least in _UNITS if seconds >= least * size), ("µs", 1e-6))
    number = seconds / size
    return f"{number:,.0f} {unit}" if number >= 10 else f"{number:.2g} {unit}"
