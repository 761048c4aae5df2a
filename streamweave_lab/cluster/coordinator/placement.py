"""Decide which worker runs which shard, so that all workers have about equally many.

A shard is a copy of the graph that handles some of the keys. Workers are given by their addresses, and `placed` maps
the number of each shard to its worker. The coordinator acts on the results.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from itertools import cycle, islice
from typing import Any, cast

from streamweave_lab.cluster.plan.spread import SpreadPlan, are_in_splits
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.source import Source


def idlest(workers: Sequence[str], placed: Mapping[int, str]) -> str:
    """Return the worker with the fewest shards."""
    shard_counts = Counter(placed.values())
    return min(workers, key=lambda worker: shard_counts[worker])


def input_bytes(plan: SpreadPlan) -> Counter[int]:
    """Return by shard how much its sources have to read, as far as this machine can see. It waits for the disk."""
    sizes = Counter[int]()
    for name, parts in plan.parts.items():
        if are_in_splits(parts):
            sizes.update(cast("InSplits[Any]", plan.graph[name])._bytes_by_part(len(parts)))
    return sizes


def first_places(workers: Sequence[str], shards: Collection[int], sizes: Counter[int]) -> dict[int, str]:
    """Return a worker for each shard, so that all get equally many shards, and about equal `sizes` of input."""
    seats = list(islice(cycle(workers), len(shards)))
    loads = Counter[str]()
    placed = {}
    for shard in sorted(shards, key=lambda shard: -sizes[shard])[: len(seats)]:
        placed[shard] = worker = min(seats, key=loads.__getitem__)
        seats.remove(worker)
        loads[worker] += sizes[shard]
    return placed


def next_move(workers: Sequence[str], placed: Mapping[int, str], fixed: Collection[int]) -> tuple[int, str] | None:
    """Return a shard and the worker to move it to; None if no move would make the workers' loads more equal."""
    if not workers:
        return None
    loads = Counter(placed.values())
    target = idlest(workers, placed)
    # With a difference of only one shard, a move would just swap the two loads.
    movable = [shard for shard, worker in placed.items() if shard not in fixed and loads[worker] > loads[target] + 1]
    if not movable:
        return None
    # Take the highest shard of the fullest worker. Sources and nodes without a key are on the first shards, and the
    # whole graph would wait while they move.
    return max(movable, key=lambda shard: (loads[placed[shard]], shard)), target


def fixed_shards(plan: SpreadPlan) -> frozenset[int]:
    """Return the shards that must not be moved, because one of their nodes could not continue elsewhere."""
    return frozenset(shard for node in plan.graph if not _can_move(node) for shard in plan.places[node.name])


def _can_move(node: Node) -> bool:
    """Return whether a node can continue in another process: it can seek, can save its state, or has none."""
    can_seek = isinstance(node, Source) and type(node).seek is not Source.seek
    can_snapshot = type(node).snapshot is not Node.snapshot
    is_stateless = node.spread == "anywhere"
    return can_seek or can_snapshot or is_stateless
