"""The items and watermarks that were on their way to a node, as a part of its snapshot.

A barrier leaves nothing behind it, so an ordinary checkpoint has none. They come from a run that has stopped at a
failed item, from a node that has moved to another shard, and from a Call whose items a barrier has overtaken. The form
is stored, so it must not change.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from math import inf
from typing import Any

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.graph.batch import Batch, BehindTime, Watermark, behind, plain_times, watermarks_of
from streamweave_lab.graph.on_columns import as_rows

UNREAD = "unread"
"""The key in a snapshot's `marks`. The value has a list of entries for each input, by the name of its edge.

An entry is `[watermark]`, `[items, times]`, or `[items, times, watermarks]` if the times carry watermarks.
"""
OWN_INPUT = ""
"""Stands for the edge of a source's own items, which it has read and not sent."""
PASSED = "passed"
"""The key of the number of items that have left a Call, through all resumes."""
RESULTS = "results"
"""The key of a list with the results that a Call has kept. `runners/calls/kept_results.py` has their form."""
FAILED = "failed"
"""The key of a dict in the `marks` of the node at which the run has stopped.

"passed" has the fingerprint of each node before it, as the failed item has met them. "before" is the id of the last
checkpoint before the failure, if there is one. "first" says that the node has failed on its first item of the run.
"""


def entry_of(waiting: Batch | Watermark) -> list[Any]:
    """Return a batch or a watermark as plain data."""
    if isinstance(waiting, Watermark):
        return [waiting.time]
    rows = as_rows(waiting)
    if rows.times is None or BehindTime not in map(type, rows.times):
        return [rows.items[:], rows.times and rows.times[:]]
    return [rows.items[:], plain_times(rows.times), watermarks_of(rows.times)]


def with_originals(waiting: Batch | Watermark, originals: Mapping[int, Any]) -> Batch | Watermark:
    """Return a batch with its items as they were before a call. `originals` has those by the ids of the items."""
    if isinstance(waiting, Watermark) or not originals:
        return waiting
    rows = as_rows(waiting)
    return Batch([originals.get(id(item), item) for item in rows.items], rows.times)


def from_entry(entry: list[Any]) -> Batch | Watermark:
    """Return what `entry_of` was given."""
    match entry:
        case [items, times, watermarks]:
            marked = zip(times, watermarks, strict=True)
            return Batch(items, [time if before == -inf else behind(time, before) for time, before in marked])
        case [items, times]:
            return Batch(items, times)
    return Watermark(entry[0])


def is_batch_entry(entry: list[Any]) -> bool:
    """Return whether an entry is a batch, and not a watermark."""
    return len(entry) > 1


def items_in(entries: Iterable[list[Any]]) -> int:
    """Return how many items these entries have."""
    return sum(len(entry[0]) for entry in entries if is_batch_entry(entry))


def waiting_items(snapshots: Mapping[str, NodeSnapshot]) -> int:
    """Return how many items are on their way to these nodes."""
    return sum(items_in(entries) for each in snapshots.values() for entries in each.marks.get(UNREAD, {}).values())


def results_in(snapshots: Mapping[str, NodeSnapshot]) -> dict[str, list[Any]]:
    """Return the kept results of each Call among these nodes that has any."""
    return {name: each.marks[RESULTS] for name, each in snapshots.items() if each.marks.get(RESULTS)}
