"""Reopening: one restart of a failed node, which closes it and opens it again with its state.

Sources send nothing again for a restart. So a node that goes back to an older state forgets items, and repeats results.
Only state that a user's own code keeps goes back, because that may be why the node has failed.

Opening may fail too, as when a server is still down. The node's runner (the engine's wrapper around it, here called
`state`) keeps this object, and calls `attempt` again after each backoff until one succeeds.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.snapshots.changed_keys import plain_copy
from streamweave_lab.engine.core.snapshots.own_state import as_attributes, own_state_of
from streamweave_lab.graph.node import Node, Sink, configure_node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.operators.deep_copies.copies import copy_state

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot
    from streamweave_lab.engine.core.runners.node import NodeRunner


def restarts_from_snapshot(node: Node) -> bool:
    """Return whether a restart needs the snapshot that the engine has kept. If not, the present state stays."""
    if isinstance(node, Sink):
        return type(node).restart_from is not Sink.restart_from
    if isinstance(node, Source) or node._keeps_users_values:
        return True
    return users_hook(node, ("snapshot", "restore", "restart_from")) is not None


def must_reopen(node: Node) -> bool:
    """Return whether a restart closes the node. A built-in step has nothing to renew, and only waits."""
    if isinstance(node, Sink) or restarts_from_snapshot(node):
        return True
    return users_hook(node, ("opened", "configure", "closed")) is not None


class Reopening:
    """One restart of a node from `kept`, its snapshot at the last checkpoint. Create this while the node is open."""

    def __init__(self, state: NodeRunner, kept: NodeSnapshot | None) -> None:
        node = state.node
        self.kept = kept
        """While a source is closed, a checkpoint saves this snapshot for it."""
        uses_snapshot = restarts_from_snapshot(node)
        saved = plain_copy(kept.state) if kept is not None and uses_snapshot else None
        self._restart_state = node.restart_from(saved) if uses_snapshot else node.snapshot()
        """The state that each attempt restores; None if there is none."""
        self._goes_back = uses_snapshot and self._restart_state is saved and not isinstance(node, Source)
        self._unseen = {name: getattr(node, name) for name in node._unseen_items_in}
        """The attributes with items that no hook has got yet. Going back would lose or repeat those."""
        self._items_held = node.holds
        """How many items the node held when it failed."""
        self._gathered = own_state_of(state).before_restart()

    def attempt(self, state: NodeRunner, last_step: Callable[[NodeSnapshot | None], None]) -> None:
        """Close, open, restore and configure the node, and then call `last_step`, in which a source seeks its position.

        If any of that raises an error, the node is left closed.
        """
        node = state.node
        try:
            _close(state)
            node.opened()
            state.open = True
            if self._restart_state is not None:
                node.restore(copy_state(self._restart_state))  # a copy, because the node may change it and then fail
            for name, value in self._unseen.items():
                setattr(node, name, value)
            configure_node(node, state.config)
            last_step(self.kept)
        except BaseException:
            with suppress(Exception):  # the first error says more
                _close(state)
            raise

    def count_lost(self, state: NodeRunner) -> None:
        """Count as dropped the items that the node held before the restart, and does not hold any more."""
        lost = max(0, self._items_held - state.node.holds)
        if self._goes_back:
            forgotten = state.accepted - state.accepted_at_snapshot
            state.accepted_at_snapshot = state.accepted
            if not self._unseen:  # the older state may hold as many items, but none of those that have come since
                lost = max(lost, min(self._items_held, forgotten))
            if forgotten > 0 or state.node.holds > self._items_held:
                _report_going_back(state, max(0, forgotten))
        if (reset := own_state_of(state).lost_in_restart(self._gathered)) and not self._goes_back:
            _report_reset(state, reset)
        state.drop("failure", lost)


def _report_reset(state: NodeRunner, attributes: list[str]) -> None:
    """Warn, the first time, that `opened` has reset attributes which no snapshot has."""
    message = (
        f"{state.node.name} has forgotten {as_attributes(attributes)} in a restart, because {state.node.kind} has no "
        f'snapshot(); use the policy "skip", or define snapshot(), restore(state), and a restart_from(kept) that '
        f"returns self.snapshot()"
    )
    if "forgotten" not in state.dropped_by:
        state.dropped_by = state.dropped_by | {"forgotten": 0}
        state.tell("node.state_lost", message, "warning")


def _report_going_back(state: NodeRunner, forgotten: int) -> None:
    """Add an event, which warns the first time. Whether forgotten items had reached the results is not known."""
    node = state.node
    level = "info" if "forgotten" in state.dropped_by else "warning"
    state.dropped_by = state.dropped_by | {"forgotten": 0}
    where = "its last checkpoint" if node.name in state.core.newest_snapshots else "its start"
    message = (
        f"{node.name} was restarted from {where}: it has forgotten {how_many(forgotten, 'item')}, and may repeat "
        f'results; to keep its state, use the policy "skip", or define {node.kind}.restart_from(kept) and return '
        f"self.snapshot()"
    )
    state.tell("data.items_forgotten", message, level)


def _close(state: NodeRunner) -> None:
    """Close the node if it is open, and discard what it has emitted and not sent."""
    state.node._emitted = {}
    if state.open:
        try:
            state.before_closing_for_restart()
            state.node.closed()
        finally:
            state.open = False
