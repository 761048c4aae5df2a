"""Notice that a cell has changed the list that a resumed Replay continues in. A checkpoint has only its position."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.replacing.live_state import is_plain
from streamweave_lab.graph.graph import Graph
from streamweave_lab.operators.replay.replay import Replay

_SAMPLE = 100


def other_items(earlier: Graph, graph: Graph, kept: Mapping[str, NodeSnapshot]) -> Iterator[tuple[str, str]]:
    """Yield a source and a sentence for each Replay whose items before its position differ from the `earlier` ones."""
    for name, each in kept.items():
        was, now = _sequence_of(earlier.nodes.get(name)), _sequence_of(graph[name])
        if was is None or now is None or was is now or not each.position:
            continue
        sent = min(each.position, len(was), len(now))
        sample = range(0, sent, sent // _SAMPLE + 1)
        if (first := next((at for at in sample if _differ(was[at], now[at])), None)) is not None:
            differs = f"{name} has other items than in the earlier run, such as item {first:,}"
            yield name, f"{differs}, and skips the first {each.position:,}; to replay all, start without resume="


def _sequence_of(node: object) -> Any:
    items = node._items if isinstance(node, Replay) else None
    return items if isinstance(items, list | tuple | range) or type(items).__name__ == "ndarray" else None


def _differ(was: Any, now: Any) -> bool:
    """Compare plain values by their texts, in which nan equals nan. Other objects may be equal without saying so."""
    values = [each.tolist() if type(each).__module__ == "numpy" else each for each in (was, now)]
    return is_plain(values) and repr(values[0]) != repr(values[1])
