"""The facts about a run as a whole that the console shows, whether they come from a Status or straight from a run.

The console reads its run four times a second. For a run in this process, building every node and edge of a Status that
often would be too slow, so it calls `read_summary` in `build_status.py`. For any other run it has a whole Status, and
calls `summary_of`. The code that draws gets a `StatusSummary` either way.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from streamweave_lab.status.counters import DECLARED
from streamweave_lab.status.document import SplitsStatus, Status
from streamweave_lab.status.losses import Loss
from streamweave_lab.status.outside import Delivery, ServerStatus
from streamweave_lab.status.shards.splits import splits_of
from streamweave_lab.status.signals.gauges import SIGNALS


class StatusSummary(NamedTuple):
    """A Status that may lack its nodes and edges, and the few facts of nodes that are needed anyway.

    The mappings are by the name of the node, and have only the nodes to which they apply.
    """

    status: Status
    """If it was read straight from a run, its `nodes`, `edges` and `own_losses` are empty, and its `lag` is None."""
    losses: tuple[Loss, ...]
    """The run's own and the earlier ones, which are not added up, because each has its own advice."""
    splits: Mapping[str, SplitsStatus]
    """The files or partitions that a source reads."""
    columns_notes: Mapping[str, str]
    """The note of a node about its work on columnar batches."""
    columns_advice: Mapping[str, str]
    servers: Mapping[str, ServerStatus]
    deliveries: Mapping[str, Delivery]
    """The delivery guarantee of a source or sink, such as "at least once"."""
    counts: Mapping[str, Mapping[str, int | None]]
    """Of every node: the `DECLARED` counters, by their fields."""
    traits: Mapping[str, tuple[str, ...]]
    """Of every node: what it declares about itself, such as "has timers"."""
    signals: Mapping[str, Mapping[str, Any]]
    """Of every node: the `SIGNALS`, by their fields. They may be a second old."""


def summary_of(status: Status) -> StatusSummary:
    """Return the summary of a whole Status."""
    return StatusSummary(
        status,
        losses=(*status.own_losses, *status.earlier_losses),
        splits=splits_of(status),
        columns_notes={node.name: node.columns_note for node in status.nodes if node.columns_note},
        columns_advice={node.name: node.columns_advice for node in status.nodes if node.columns_advice},
        servers={node.name: node.server for node in status.nodes if node.server},
        deliveries={node.name: node.delivery for node in status.nodes if node.delivery},
        counts={node.name: {each.field: getattr(node, each.field) for each in DECLARED} for node in status.nodes},
        traits={node.name: node.traits for node in status.nodes},
        signals={node.name: {each.field: getattr(node, each.field) for each in SIGNALS} for node in status.nodes},
    )
