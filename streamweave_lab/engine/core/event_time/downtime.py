"""Do not count the time in which a run stood still against nodes that wait for items.

Some nodes (`WaitsForItems`) have deadlines on the clock, such as "no item for five minutes". No item can come while the
run is paused, or between a checkpoint and the resume from it. So a snapshot records until when the node was active, and
when the run goes on, the node postpones its deadlines by the length of the gap.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from streamweave_lab.operators.keyed.standstill import StandstillSpan, WaitsForItems

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.turns import Core

AWAKE = "awake until"
"""The key, among the `marks` (metadata) of a snapshot, of the time of day up to which the node could take items."""


def active_until_mark(runner: NodeRunner) -> dict[str, Any]:
    """Return the entry for the `marks` of a snapshot, if the node waits for items; otherwise nothing."""
    if not isinstance(runner.node, WaitsForItems):
        return {}
    since = _inactive_since(runner)
    return {AWAKE: runner.core.clock.wall() if since is None else since}


def with_active_until_mark(marks: dict[str, Any], node: object, taken_at: float) -> dict[str, Any]:
    """Return stored `marks` with the entry AWAKE. Older releases saved none; it defaults to the checkpoint's time."""
    if not isinstance(node, WaitsForItems):
        return marks
    return {AWAKE: taken_at} | marks


def postpone_deadlines(core: Core) -> None:
    """Have the nodes postpone their deadlines. Call this just before the sources open, and before a pause ends."""
    now = core.clock.wall()
    for runner in core.runners:
        if isinstance(runner.node, WaitsForItems) and not runner.finished:
            since = _inactive_since(runner)
            if since is not None and since < now:
                runner.node._put_off(StandstillSpan(since, now))


def _inactive_since(runner: NodeRunner) -> float | None:
    """Return the time of day since which the node could not get items; None if it can, or if that is not known."""
    core = runner.core
    if core.sources_open:
        return core.paused_at  # None unless the run is paused
    # The run is starting, so the newest snapshot is the one from which it resumes.
    restored = core.newest_snapshots.get(runner.node.name)
    return None if restored is None else restored.marks.get(AWAKE)
