"""Close a failed node and open it again, in as many attempts as that takes."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.snapshots.changed_keys import plain_copy
from streamweave_lab.graph.node import Sink
from streamweave_lab.operators.values.copies import copy_state

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import NodeSnapshot
    from streamweave_lab.engine.core.runners.node import NodeRunner


class Reopening:
    """One restart of a node. What it restarts from is taken once, while the node is still open."""

    def __init__(self, state: NodeRunner, kept: NodeSnapshot | None) -> None:
        node = state.node
        self.kept = kept
        """For a source: what a checkpoint saves of it while it is closed."""
        is_used = type(node).restart_from is not Sink.restart_from  # most sinks do not look at it
        self._known = node.restart_from(plain_copy(kept.state) if kept is not None and is_used else None)
        self._held = node.holds

    def attempt(self, state: NodeRunner, last_step: Callable[[NodeSnapshot | None], None]) -> None:
        """Close, open, restore and configure the node. If any of that raises an error, the node is left closed."""
        node = state.node
        try:
            _close(state)
            node.opened()
            state.open = True
            if self._known is not None:
                node.restore(copy_state(self._known))  # a copy, because the node may change it and then fail
            if state.config is not None:
                node.configure(state.config)
            last_step(self.kept)
        except BaseException:
            with suppress(Exception):  # the first error says more
                _close(state)
            raise

    def count_lost(self, state: NodeRunner) -> None:
        """Count the items that the node held before, and does not hold any more."""
        state.drop("failure", max(0, self._held - state.node.holds))


def _close(state: NodeRunner) -> None:
    state.node._emitted = {}
    if state.open:
        try:
            state.before_closing_for_restart()
            state.node.closed()
        finally:
            state.open = False
