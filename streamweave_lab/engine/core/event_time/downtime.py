"""Tell the nodes that wait for items how long the run has stood still: since its checkpoint, or in a pause."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from streamweave_lab.operators.keyed.standstill import Standstill, WaitsForItems

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.turns import Core

AWAKE = "awake until"
"""The mark with the time of day up to which a node could take items."""


def active_until_mark(state: NodeRunner) -> dict[str, Any]:
    """Return what to save with a node that waits for items; nothing for others."""
    if not isinstance(state.node, WaitsForItems):
        return {}
    since = _since(state)
    return {AWAKE: state.core.clock.wall() if since is None else since}


def with_active_until_mark(marks: dict[str, Any], node: object, taken_at: float) -> dict[str, Any]:
    """Return stored marks with the time of their checkpoint as that mark, if an earlier release has saved them."""
    return {AWAKE: taken_at} | marks if isinstance(node, WaitsForItems) else marks


def go_on(core: Core) -> None:
    """Have the nodes put their deadlines off. Call this just before the sources open, and before a pause ends."""
    now = core.clock.wall()
    for state in core.runners:
        if isinstance(state.node, WaitsForItems) and not state.finished:
            since = _since(state)
            if since is not None and since < now:
                state.node._put_off(Standstill(since, now))


def _since(state: NodeRunner) -> float | None:
    core = state.core
    if core.sources_open:
        return core.paused_at
    kept = core.newest_snapshots.get(state.node.name)
    return None if kept is None else kept.marks.get(AWAKE)
