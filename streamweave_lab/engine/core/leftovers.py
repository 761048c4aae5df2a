"""Count the items that are still in a node when its run ends.

Every node is asked, also one that has ended in order and should have none. So a mistake in a node or in the engine
shows as a loss, and not only as a missing result.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.errors import user_failure


def leftovers(
    runners: Iterable[NodeRunner], final: Mapping[str, NodeSnapshot], *, unkept: bool
) -> list[tuple[NodeRunner, str, int]]:
    """Return each node with the cause of its `Loss` at the run's end, and the number of items, which may be 0.

    `final` has the snapshots with which nodes have ended. `unkept` says that these had to be saved, and were not.
    """
    return [(runner, *_left_in(runner, final.get(runner.node.name), unkept=unkept)) for runner in runners]


def not_kept(runners: Iterable[NodeRunner], kept: Mapping[str, NodeSnapshot]) -> list[tuple[NodeRunner, int]]:
    """Return each node of a failed run that has `kept` its state, with the items that it holds without a snapshot."""
    return [(each, held_by(each) if kept[each.node.name].state is None else 0) for each in runners]


def _left_in(runner: NodeRunner, final: NodeSnapshot | None, *, unkept: bool) -> tuple[str, int]:
    items = runner.taken + runner.deferred_items + sum(map(len, runner.stopper.given_back))
    if isinstance(runner, AsyncRunner):
        items += runner.in_slots()
    # A sink with a thread of its own may have ended, and still hold rows that wait for their commit.
    if not runner.ended or unkept or runner.works_apart:
        return "end", items + held_by(runner)
    waits_for_resume = not runner.is_complete and final is not None and final.state is not None
    if not waits_for_resume:
        items += held_by(runner)
    emitted_too_late = sum(len(unsent) for unsent, _ in runner.node._emitted.values())
    return "left", items + emitted_too_late


def held_by(runner: NodeRunner) -> int:
    """Return how many items a node holds; 0 if it cannot say."""
    try:
        return max(0, int(runner.node.holds))
    except user_failure():
        return 0
