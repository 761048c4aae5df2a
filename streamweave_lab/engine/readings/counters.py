"""The parts of a Status that change while a run works. The console draws them without making a whole Status."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from streamweave_lab.status.document import (
    AwaitedStatus,
    CheckpointStatus,
    ConfigStatus,
    DrainStatus,
    EventStatus,
    HoldingSplit,
    LoopStatus,
    ProgressStatus,
    ReasonCause,
    RunState,
    SplitsStatus,
    Standstill,
    WorkAhead,
)
from streamweave_lab.status.document import NodeState as Doing
from streamweave_lab.status.losses import (
    Loss,
)
from streamweave_lab.status.outside import Delivery, ServerStatus


class NodeCounts(NamedTuple):
    """What changes in a NodeStatus."""

    state: Doing
    items_in: dict[str, int]
    items_out: dict[str, int]
    errors: int
    late: int
    dropped: int
    held: int
    restarts: int
    busy_seconds: float
    blocked_seconds: float
    idle_seconds: float
    run_seconds: float
    frontier: float | None
    newest: float | None
    position: int | None
    backlog: int | None
    total: int | None
    partly_late: int | None
    unmatched: int | None


class EdgeCounts(NamedTuple):
    """What changes in an EdgeStatus, and its capacity."""

    queued: int
    capacity: int
    peak: int
    sent: int
    received: int
    dropped: int
    blocked_seconds: float
    blocked: bool
    frontier: float | None


class Counters(NamedTuple):
    """What changes in a Status while a run works."""

    state: RunState
    ready: bool
    reasons: tuple[str, ...]
    causes: tuple[ReasonCause, ...]
    taken_at: float
    started_at: float | None
    ended_at: float | None
    uptime: float
    frontier: float | None
    frontier_held_by: str | None
    bottleneck: str | None
    bottleneck_edge: str | None
    config: ConfigStatus | None
    nodes: tuple[NodeCounts, ...]
    edges: tuple[EdgeCounts, ...]
    events: tuple[EventStatus, ...]
    loop: LoopStatus
    drain: DrainStatus | None
    checkpoint: CheckpointStatus | None
    losses: tuple[Loss, ...]
    progress: ProgressStatus
    bottleneck_node: str | None
    standstill: Standstill | None
    to_drain: WorkAhead | None
    awaited: AwaitedStatus | None
    frontier_split: HoldingSplit | None
    splits: Mapping[str, SplitsStatus]
    """Of the sources that have some."""
    columns_notes: Mapping[str, str]
    servers: Mapping[str, ServerStatus]
    deliveries: Mapping[str, Delivery]
    stale_seconds: None = None
    """Always None, because the run is in this process."""
