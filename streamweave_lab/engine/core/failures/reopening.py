"""Reopening: one restart of a failed node, which closes it and opens it again with its saved state.

Opening may fail too, as when a server is still down. The node's runner (the engine's wrapper around it, here called
`state`) keeps this object, and calls `attempt` again after each backoff until one succeeds.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.snapshots.changed_keys import plain_copy
from streamweave_lab.graph.node import Sink, configure_node
from streamweave_lab.operators.values.copies import copy_state

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot
    from streamweave_lab.engine.core.runners.node import NodeRunner


class Reopening:
    """One restart of a node from `kept`, its snapshot at the last checkpoint. Create this while the node is open."""

    def __init__(self, state: NodeRunner, kept: NodeSnapshot | None) -> None:
        node = state.node
        self.kept = kept
        """While a source is closed, a checkpoint saves this snapshot for it."""
        # `restart_from` chooses the state to restore. That of Sink ignores its argument, so a copy would be wasted.
        uses_snapshot = type(node).restart_from is not Sink.restart_from
        saved = plain_copy(kept.state) if kept is not None and uses_snapshot else None
        self._restart_state = node.restart_from(saved)
        """The state that each attempt restores; None if there is none."""
        self._items_held = node.holds
        """How many items the node held when it failed."""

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
            configure_node(node, state.config)
            last_step(self.kept)
        except BaseException:
            with suppress(Exception):  # the first error says more
                _close(state)
            raise

    def count_lost(self, state: NodeRunner) -> None:
        """Count as dropped the items that the node held before the restart, and does not hold any more."""
        state.drop("failure", max(0, self._items_held - state.node.holds))


def _close(state: NodeRunner) -> None:
    """Close the node if it is open, and discard what it has emitted and not sent."""
    state.node._emitted = {}
    if state.open:
        try:
            state.before_closing_for_restart()
            state.node.closed()
        finally:
            state.open = False
