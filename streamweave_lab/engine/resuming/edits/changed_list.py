"""Notice that a notebook cell has changed the list from which a resumed `Replay` source sends its items.

A checkpoint has only the source's position, so the new run skips that many items, whatever they are. When a run
replaces an earlier one in the same process, both lists are at hand, and a sample of the skipped items can be compared.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.resuming.replacing.live_state import is_plain
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import Source

_SAMPLE_ITEMS = 100


def other_items(earlier: Graph, graph: Graph, snapshots: Mapping[str, NodeSnapshot]) -> Iterator[tuple[str, str]]:
    """Yield the name and a warning for each Replay whose skipped items differ from those in the `earlier` graph."""
    for name, snapshot in snapshots.items():
        old_items = _sequence_of(earlier.nodes.get(name))
        new_items = _sequence_of(graph[name])
        if old_items is None or new_items is None or old_items is new_items or not snapshot.position:
            continue
        skipped = min(snapshot.position, len(old_items), len(new_items))
        for index in range(0, skipped, skipped // _SAMPLE_ITEMS + 1):
            if _certainly_differ(old_items[index], new_items[index]):
                finding = f"{name} has other items than in the earlier run, such as item {index:,}"
                remedy = "to replay all, start without resume="
                yield name, f"{finding}, and skips the first {snapshot.position:,}; {remedy}"
                break


def _sequence_of(node: object) -> Any:
    """Return the items of a Replay if they can be indexed; None for an iterator, or for any other node."""
    items = facts_of(node).contents() if isinstance(node, Source) else None
    is_numpy_array = type(items).__name__ == "ndarray"  # by name, because NumPy is optional
    return items if isinstance(items, list | tuple | range) or is_numpy_array else None


def _certainly_differ(old: Any, new: Any) -> bool:
    """Compare plain values by their texts, in which nan equals nan. Other objects may be equal without saying so."""
    old, new = _without_numpy(old), _without_numpy(new)
    return is_plain([old, new]) and repr(old) != repr(new)


def _without_numpy(value: Any) -> Any:
    return value.tolist() if type(value).__module__ == "numpy" else value
