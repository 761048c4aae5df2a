"""Save a node's counters with its snapshot, so that the totals of a cluster stay exact when a worker dies.

A cluster runs several copies of a graph, called shards. When another worker continues a shard from its checkpoint, the
counters go on from there instead of from zero. The keys of the dictionaries here are stored in checkpoints.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.event_time.lateness.gauge import Gauge
from streamweave_lab.engine.core.watchers.changes import ChangeCounts
from streamweave_lab.engine.core.watchers.rules import RuleWatch
from streamweave_lab.engine.core.watchers.tally import NodeTally
from streamweave_lab.helpers.grouping import totals
from streamweave_lab.status.counters import sum_counts

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner

_NUMBERS = ("errors", "late_items", "dropped", "restarts")
"""The counters that are plain attributes of a node's runner, and are saved under their names."""


def counts_of(runner: NodeRunner) -> dict[str, Any]:
    """Return the counters of a node at the checkpoint that it is taking."""
    # An async node with a single port may already have taken items that belong after the checkpoint.
    later = runner.taken_behind_barrier
    gauge = runner.watcher(Gauge)
    tally = runner.watcher(NodeTally)
    return {
        "in": {port: items - later.total() for port, items in runner.items_in.items()},
        "out": runner.items_out.copy(),
        "edges": {channel.name: channel.received - later[channel.name] for channel in runner.ins},
        "dropped_by": runner.dropped_by,  # dropped items by cause
        # A kind is the name of an error's class, and the file and line that raised it.
        "error_kinds": [[*kind, count] for kind, count in runner.error_kinds.items()],
        # Items that came too late for some of their windows. Only a node that measures lateness has a gauge.
        "partly_late": gauge.partly_late_items if gauge else 0,
        **{name: getattr(runner, name) for name in _NUMBERS},
        **({"tally": tally.counts()} if tally else {}),
        **({"changes": changes.signals(0.0)} if (changes := runner.watcher(ChangeCounts)) else {}),
        **(rules.counts() if (rules := runner.watcher(RuleWatch)) else {}),
    }


def summed_counts(parts: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return what a node has counted on several shards together, in the form of `counts_of`."""
    total: dict[str, Any] = {name: sum(part.get(name, 0) for part in parts) for name in (*_NUMBERS, "partly_late")}
    for name in ("in", "out", "edges", "dropped_by", "tally", "changes", "checked", "broken"):
        total[name] = sum_counts(part.get(name, {}) for part in parts)
    kinds = totals((tuple(kind), count) for part in parts for *kind, count in part.get("error_kinds", ()))
    return total | {"error_kinds": [[*kind, count] for kind, count in kinds.items()]}


def continue_counts(runner: NodeRunner, counts: Mapping[str, Any]) -> None:
    """Set a node's counters to those that `counts_of` has returned."""
    runner.items_in.update(counts["in"])
    runner.taken_earlier = sum(runner.items_in.values())  # the part that earlier workers have counted
    runner.items_out.update(counts["out"])
    for name in _NUMBERS:
        setattr(runner, name, counts[name])
    runner.dropped_by = {**counts.get("dropped_by", {}), **runner.dropped_by}
    runner.error_kinds = {(name, file, line): count for name, file, line, count in counts.get("error_kinds", ())}
    for channel in runner.ins:
        channel.sent = channel.received = counts["edges"].get(channel.name, 0)
    if gauge := runner.watcher(Gauge):
        gauge.count_from_here()  # its histogram is not saved, and starts empty
        gauge.partly_late_earlier = counts.get("partly_late", 0)
    if tally := runner.watcher(NodeTally):
        tally.continue_from(counts.get("tally", {}))
    if changes := runner.watcher(ChangeCounts):
        changes.continue_from(counts.get("changes", {}))
    if rules := runner.watcher(RuleWatch):
        rules.continue_from(counts)
