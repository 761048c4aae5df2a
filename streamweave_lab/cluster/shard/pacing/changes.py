"""Find out whether a shard has changed since its last commit, so that the `Pacer` can skip needless commits.

A shard is a copy of the graph that handles some of the keys, and to commit is to save its checkpoint. Each node has a
*runner*, the engine's object that drives it and keeps its counters. A `Send` is a node that sends to other shards.

The check compares the counters of all nodes and the snapshots of the sources. It need not be perfect: every checkpoint
is consistent, so a change that is missed here loses nothing, and only waits for the next commit.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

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


class ChangeDetector:
    """Compares the nodes of a run with what they were when its last commit began."""

    def __init__(self, run: LocalRun) -> None:
        self._run = run
        self._progress_at_commit: object = None

    def reset(self) -> None:
        """Note that a commit begins. All that happens from now on is a change, even if that commit still covers it."""
        self._progress_at_commit = self._progress()

    def needs_commit(self, seconds_since_commit: float) -> bool:
        """Return whether a commit would save anything new, or a node waits for one."""
        core = self._run.core
        return (
            self._progress() != self._progress_at_commit
            or any(map(self._has_source_changed, core.sources))
            or any(
                _waits_for_commit(runner.node, seconds_since_commit) for runner in core.runners if not runner.finished
            )
        )

    def _progress(self) -> object:
        """Return a value that changes when the configuration does, or when a node runs."""
        return self._run.config, [_progress_of(runner) for runner in self._run.core.runners]

    def _has_source_changed(self, runner: SourceRunner) -> bool:
        """Return whether a source has changed without an item: it has found a file, or passed over a message."""
        if runner.finished or runner.reopening is not None:  # a source that restarts is closed, and has no snapshot
            return False
        try:
            return bool(runner.node.snapshot() != self._run.core.newest_snapshots[runner.node.name].state)
        except user_failure():
            # Either the state has arrays, whose `!=` gives no bool, or `snapshot` has failed, which the commit reports.
            return True


def _progress_of(runner: NodeRunner) -> tuple[object, ...]:
    """Return the counters and flags that the engine keeps for a node. If none has changed, the node has not run."""
    # `alarms` counts the timers that have fired. Those of a Send only poll for room, which changes no state.
    alarms = 0 if runner.node.hears_marks else runner.alarms
    return (
        *runner.items_in.values(),
        *runner.items_out.values(),
        runner.errors,
        runner.dropped,
        runner.restarts,
        alarms,
        runner.frontier,  # the event time before which it expects no more items
        runner.promised,  # the last watermark that it has sent
        runner.idle,
        runner.finished,
    )


def _waits_for_commit(node: Node, seconds_since_commit: float) -> bool:
    """Return whether a node needs a commit although it has not changed, such as a sink with rows to publish."""
    if isinstance(node, DestinationSink):
        return node._is_commit_due()
    # A user's node may go by the clock in `snapshot` or `committed`. It gets as many checkpoints as without workers.
    acts_at_commits = isinstance(node, Committing) or hasattr(node, "after_commit")
    return acts_at_commits and not isinstance(node, Source) and seconds_since_commit >= CHECKPOINT_SECONDS
