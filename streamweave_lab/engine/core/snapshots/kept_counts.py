"""Let a shard that another worker continues count on, so that the sums of a cluster are exact whichever worker died."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner

_NUMBERS = ("errors", "late_items", "dropped", "restarts")


def counts_of(state: NodeRunner) -> dict[str, Any]:
    """Return what a node has counted before the barrier that it is passing."""
    later = state.taken_behind_barrier  # only a node with a single input has any
    return {
        "in": {port: items - later for port, items in state.items_in.items()},
        "out": state.items_out.copy(),
        "edges": {channel.name: channel.received - later for channel in state.ins},
        "dropped_by": state.dropped_by,
        "error_kinds": [[*kind, count] for kind, count in state.error_kinds.items()],
        "partly_late": state.gauge.partly_late_items if state.gauge else 0,
        **{name: getattr(state, name) for name in _NUMBERS},
    }


def summed_counts(parts: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return what a node has counted on several shards together, in the form of `counts_of`."""
    whole: dict[str, Any] = {name: sum(part.get(name, 0) for part in parts) for name in (*_NUMBERS, "partly_late")}
    for name in ("in", "out", "edges", "dropped_by"):
        sums = Counter[str]()
        for part in parts:
            sums.update(part.get(name, {}))
        whole[name] = dict(sums)
    kinds = Counter[tuple[Any, ...]]()
    for *kind, count in (each for part in parts for each in part.get("error_kinds", ())):
        kinds[tuple(kind)] += count
    return whole | {"error_kinds": [[*kind, count] for kind, count in kinds.items()]}


def continue_counts(state: NodeRunner, counts: Mapping[str, Any]) -> None:
    """Continue from what `counts_of` has returned."""
    state.items_in.update(counts["in"])
    state.taken_earlier = sum(state.items_in.values())
    state.items_out.update(counts["out"])
    for name in _NUMBERS:
        setattr(state, name, counts[name])
    state.dropped_by = {**counts.get("dropped_by", {}), **state.dropped_by}
    state.error_kinds = {(name, file, line): count for name, file, line, count in counts.get("error_kinds", ())}
    for channel in state.ins:
        channel.sent = channel.received = counts["edges"].get(channel.name, 0)
    if state.gauge is not None:
        state.gauge.count_from_here()
        state.gauge.partly_late_earlier = counts.get("partly_late", 0)
