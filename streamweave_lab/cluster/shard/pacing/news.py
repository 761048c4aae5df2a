"""Find out whether a shard has anything to commit.

Any checkpoint is a consistent cut, so a change that is missed here loses nothing: it only waits for the next commit.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.cluster.exchange import Send
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.engine.checkpoints.scheduler import CHECKPOINT_SECONDS
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.source import Source
from streamweave_lab.state.committing import Committing

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.runners.source import SourceRunner
    from streamweave_lab.engine.local_run import LocalRun
    from streamweave_lab.graph.node import Node


class News:
    """Compares the nodes of a run with what they were before its last commit."""

    def __init__(self, run: LocalRun) -> None:
        self._run = run
        self._before: object = None

    def forget(self) -> None:
        """Note that a barrier is sent now. All that happens from here on is news, also if that barrier covers it."""
        self._before = self._progress()

    def exist(self, quiet_seconds: float) -> bool:
        """Return whether a commit would save or cause anything. The last one was `quiet_seconds` ago."""
        core = self._run.core
        return (
            self._progress() != self._before
            or any(map(self._has_moved, core.sources))
            or any(_waits_for_commit(state.node, quiet_seconds) for state in core.runners if not state.finished)
        )

    def _progress(self) -> object:
        return self._run.config, [_progress_of(state) for state in self._run.core.runners]

    def _has_moved(self, state: SourceRunner) -> bool:
        """Return whether a source has changed without an item: it has found a file, or passed over a message."""
        if state.finished or state.reopening is not None:
            return False
        try:
            return bool(state.node.snapshot() != self._run.core.newest_snapshots[state.node.name].state)
        except user_failure():  # arrays cannot be compared like this; the commit reports an error of `snapshot`
            return True


def _progress_of(state: NodeRunner) -> tuple[object, ...]:
    alarms = 0 if isinstance(state.node, Send) else state.alarms  # a Send only looks whether there is room
    return (
        *state.items_in.values(),
        *state.items_out.values(),
        state.errors,
        state.dropped,
        state.restarts,
        alarms,
        state.frontier,
        state.promised,
        state.idle,
        state.finished,
    )


def _waits_for_commit(node: Node, quiet_seconds: float) -> bool:
    if isinstance(node, DestinationSink):
        return node._is_commit_due()
    # A user's node may go by the clock in `snapshot` or `committed`. It gets as many checkpoints as on one loop.
    acts_at_commits = isinstance(node, Committing) or hasattr(node, "after_commit")
    return acts_at_commits and not isinstance(node, Source) and quiet_seconds >= CHECKPOINT_SECONDS
