"""Turn the shards of a run into messages for the console that have only what has changed.

On a cluster, a *shard* is one copy of the graph, which a worker runs for a part of the keys. The console's tab Shards
has a row for each. To keep messages small, a row has the counters only of the nodes that a user has selected.
"""

from __future__ import annotations

from collections.abc import Collection
from math import isfinite
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from streamweave_lab.jupyter.messages import News, Shard
    from streamweave_lab.status.document import NodeStatus, ShardStatus, Status

Row = dict[str, Any]
"""One shard, with the fields of `Shard`. The numbers of a node are under "node " and its name."""

_CLOCK_FIELDS = frozenset({"saved", "heard", "lag"})
"""Fields that change while nothing happens: the times of the last checkpoint and of the last report, and the lag."""


def shard_rows(status: Status, selected: Collection[str] | None) -> dict[str, Row]:
    """Return all shards by number, with the counters of the `selected` nodes; None selects all nodes."""
    return {str(shard.shard): _row(shard, selected) for shard in status.shards}


def _row(shard: ShardStatus, selected: Collection[str] | None) -> Row:
    row: Shard = {
        "state": shard.state,
        "worker": shard.worker,
        "epoch": shard.epoch,
        "config": shard.config_version,
        "frontier": _finite(shard.frontier),
        "lag": _rounded(shard.lag, 1),
        "saved": _rounded(shard.committed_at),
        "heard": _rounded(shard.heard_at),
    }
    nodes = [node for node in shard.nodes if selected is None or node.name in selected]
    return {**row, **{f"node {node.name}": _numbers(node) for node in nodes}}


def _numbers(node: NodeStatus) -> list[int]:
    """Return how many items a node has received and sent, errors, late items, and items held."""
    return [sum(node.items_in.values()), node.sent, node.errors, node.late, node.held]


def _finite(number: float | None) -> float | None:
    return number if number is not None and isfinite(number) else None  # JSON has no infinity


def _rounded(number: float | None, digits: int = 0) -> float | None:
    found = _finite(number)
    return None if found is None else round(found, digits)


class ShardChanges:
    """Remembers the shards as the pages have them, and finds what has changed."""

    def __init__(self) -> None:
        self._sent: dict[str, Row] = {}

    def changes(self, rows: dict[str, Row]) -> News:
        """Return the part of a message that has the new values by shard, and None for a shard that is gone.

        It is empty if nothing has changed.
        """
        found: dict[str, Row | None] = {shard: None for shard in self._sent if shard not in rows}
        for shard, row in rows.items():
            before = self._sent.get(shard, {})
            if new := {name: value for name, value in row.items() if name not in before or before[name] != value}:
                found[shard] = new
        self._sent = rows
        return {"shards": found} if found else {}


def without_clock_fields(rows: dict[str, Row]) -> dict[str, Row]:
    """Return the part of each row that changes only when something happens."""
    return {
        shard: {name: value for name, value in row.items() if name not in _CLOCK_FIELDS} for shard, row in rows.items()
    }
