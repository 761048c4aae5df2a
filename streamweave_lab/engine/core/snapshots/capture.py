"""Take the snapshot of one node for a checkpoint, and restore a node from it.

A `NodeSnapshot` has two parts. `state` is a copy of what the node's own `snapshot()` returns. `marks` is a dictionary
of what the engine knows about the node: its event times (`frontier` is how far its inputs have come, and `promised` is
the last watermark that it has sent), a fingerprint of its code, and more. The keys of `marks` are stored, so they must
not change.

The functions take the node's runner, which is the engine's wrapper around it. A *channel* is the queue of one edge:
`runner.ins` lead to the node, and `runner.out_channels` away from it. A watermark without a time says that its sender
is *idle*, so that event time does not wait for it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import inf
from typing import Any, Protocol

from streamweave_lab.engine.core.event_time.downtime import active_until_mark
from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.event_time.watermarks import InputFrontier
from streamweave_lab.engine.core.failures.reopening import restarts_from_snapshot
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.carried import loss_marks, saved_losses
from streamweave_lab.engine.core.snapshots.changed_keys import LoggedState, StateLog
from streamweave_lab.engine.core.snapshots.kept_counts import continue_counts, counts_of
from streamweave_lab.engine.core.snapshots.marks.aggregates import aggregate_marks, report_aggregates
from streamweave_lab.engine.core.snapshots.marks.code_marks import CODE, code_at_the_start
from streamweave_lab.engine.core.snapshots.marks.initials import initial_marks, report_ignored_edits
from streamweave_lab.engine.core.snapshots.marks.made_with import marks_of
from streamweave_lab.engine.core.snapshots.marks.views import view_marks
from streamweave_lab.engine.core.snapshots.older_classes import fitted_to_the_items, warn_of_mixed_classes
from streamweave_lab.engine.core.snapshots.own_state import own_state_of
from streamweave_lab.engine.core.snapshots.unread import OWN_INPUT, UNREAD, from_entry
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.batch import Watermark
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.supervision import ESCALATE
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.operators.deep_copies.copies import at_once, copy_state
from streamweave_lab.operators.deep_copies.restoring import giving_away

UNSAVED = "unsaved"
"""The key of the names of attributes that the node has changed, and that its snapshot leaves out."""
FINISHED = "finished"
"""The key of a flag: the node's inputs have ended, and it has sent its last results."""
_GIVEN_AWAY = object()
"""Stands for a saved state that now belongs to its node."""


class Restorable(Protocol):
    """What restoring a node needs of the core."""

    newest_snapshots: dict[str, NodeSnapshot]
    sinks: set[int]  # their indexes
    progress: InputFrontier[int]  # the event time that all sinks have reached


def capture(runner: NodeRunner, *, is_final: bool = False) -> NodeSnapshot:
    """Return a copy of what the node has now. Encoding is slow, so that is done later, off the event loop."""
    if isinstance(runner, SourceRunner) and runner.reopening is not None and runner.reopening.kept is not None:
        return with_marks(runner, None)  # the source is closed for a restart, and its earlier snapshot still holds
    copied = runner.hand_over_state()
    warn_of_mixed_classes(runner, copied)
    return with_marks(runner, copied, is_final=is_final)


def with_marks(runner: NodeRunner, copied: Any, *, is_final: bool = False) -> NodeSnapshot:
    """Return a snapshot of `copied`, the node's own state, and of what the engine knows about the node."""
    node = runner.node
    marks: dict[str, Any] = {
        "kind": node.kind,
        "frontier": runner.frontier,
        "promised": runner.promised,
        "idle": runner.idle,
        "inputs": {channel.name: [channel.watermark, channel.idle] for channel in runner.ins},
        CODE: code_at_the_start(runner.core)[node.name],
        **marks_of(node),  # the arguments that give its state a meaning
        **view_marks(node),  # the nodes that have made the rows which it keeps of a changing table
        **aggregate_marks(node),  # which of its aggregates lack earlier items
        **active_until_mark(runner),  # until when it has run, if it has deadlines that wait for items
        **loss_marks(runner, copied),  # what its results lack, and what would be lost with it
        **initial_marks(runner),  # the first values with which its state began
        **runner.own_marks(),
    }
    if unsaved := own_state_of(runner).unsaved(is_thorough=is_final or runner.finished):
        marks[UNSAVED] = unsaved
    if runner.core.graph.continues_counts:  # on a shard, the counts of items go on after a resume
        marks["counts"] = counts_of(runner)
    # A node that has ended stays ended when its shard resumes within the same run, whose number is `cluster_run`.
    if runner.is_complete and runner.core.graph.cluster_run is not None:
        marks["ended_in"] = runner.core.graph.cluster_run
    if runner.ins and (runner.is_complete or runner.has_nothing_to_finish) and not runner.finishes_in_each_run:
        marks[FINISHED] = True
    if isinstance(runner, StampingRunner):
        marks["newest"] = runner.watermarker.newest  # the newest event time that it has seen
    position = None
    if isinstance(runner, SourceRunner):
        position = runner.source.position
        if runner.reopening is not None and runner.reopening.kept is not None:  # a closed source cannot say where it is
            return replace(runner.reopening.kept, marks=marks)
    return NodeSnapshot(node.state_version, copied, marks, position, node.pickled_state)


def log_changes(runner: NodeRunner, is_taken: Callable[[], bool]) -> None:
    """Have the node's snapshots hold only what has changed, if that can be known.

    `is_taken()` says whether the store still accepts such incremental snapshots.
    """
    if StateLog.suits(runner.node):
        runner.log_changes(StateLog(runner.node, may_restart=_may_go_back(runner), is_taken=is_taken))


def with_new_log(runner: NodeRunner, final: NodeSnapshot) -> NodeSnapshot:
    """Return the `final` snapshot of a node that has ended, so that it needs none of the pieces saved before."""
    if not isinstance(final.state, LoggedState):
        return final
    final.state.lost()
    return replace(final, state=at_once(runner.taking_snapshot()))


def _may_go_back(runner: NodeRunner) -> bool:
    """Return whether supervision would restart the node from its last snapshot after a failure."""
    policy = runner.core.graph.supervise.get(runner.node.name, ESCALATE).policy
    return policy in ("restart", "restart_group") and restarts_from_snapshot(runner.node)


def restore(core: Restorable, runner: NodeRunner, kept: NodeSnapshot) -> None:
    """Restore a node that has just been opened from the snapshot `kept`. Raises: StateError."""
    node, saved_state = runner.node, kept.state
    if saved_state is not None:
        # A notebook may have defined the classes in the state anew.
        saved_state = fitted_to_the_items(runner, migrated(node, kept))
        if _may_use_up(runner, kept):
            saved_state = _give_away(runner, saved_state, kept)
        else:  # the node may change what it gets, and a restart needs the original
            restore_logic(node, copy_state(saved_state) if _may_go_back(runner) else saved_state, kept)
        report_ignored_edits(runner, kept.marks)
        report_aggregates(runner, kept)
    # If the node fails before the next checkpoint, it restarts from here.
    core.newest_snapshots[node.name] = replace(kept, version=node.state_version, state=saved_state)
    marks = kept.marks
    if runner.core.graph.continues_counts and "counts" in marks:
        continue_counts(runner, marks["counts"])
    losses = saved_losses(node.name, marks, counts_go_on=runner.core.graph.continues_counts)
    runner.continue_from(kept, losses, has_finished=marks.get(FINISHED, False))
    for channel in runner.ins:
        watermark, idle = marks["inputs"].get(channel.name, (-inf, False))
        channel.watermark = watermark
        channel.idle = idle
        if watermark > -inf:
            runner.progress.promise(channel, watermark)  # `progress` combines the watermarks of the inputs
        if idle:
            runner.progress.idle(channel)
        for waiting in _unread(runner, kept, channel.name):
            channel.put(waiting)
    _update_new_edges(runner)
    if isinstance(runner, SourceRunner):
        runner.send_first(_unread(runner, kept, OWN_INPUT))
        seek_source(runner.source, kept)
    elif runner.index in core.sinks:
        if runner.frontier > -inf:
            core.progress.promise(runner.index, runner.frontier)
        if runner.idle:
            core.progress.idle(runner.index)


def _may_use_up(runner: NodeRunner, kept: NodeSnapshot) -> bool:
    """Return whether a state was read from a store for this run alone, and no hook of a user gets it."""
    is_migrated = kept.version != runner.node.state_version
    return runner.state_log is not None and not is_migrated and users_hook(runner.node, ("restore",)) is None


def _give_away(runner: NodeRunner, state: Any, kept: NodeSnapshot) -> Any:
    """Restore a node without a copy of its state. Return the state for a restart, if it can need one."""
    object.__setattr__(kept, "state", _GIVEN_AWAY)  # the run holds `kept` until its end
    with giving_away():
        restore_logic(runner.node, state, kept)
    return at_once(runner.taking_snapshot()) if _may_go_back(runner) else _GIVEN_AWAY


def _unread(runner: NodeRunner, kept: NodeSnapshot, edge: str) -> list[Any]:
    """Return copies of the batches and watermarks that were on their way to a node on this edge."""
    entries = kept.marks.get(UNREAD, {}).get(edge, ())
    if any(len(entry) > 2 for entry in entries):
        for window in runner.core.row_judging_windows:
            window.carry_watermarks(takes=True, sends=window.watermark_before)
    return [from_entry(copy_state(entry)) for entry in entries]


def migrated(node: Node, kept: NodeSnapshot) -> Any:
    """Return a saved state in the shape that the node has today. Raises: StateError."""
    try:
        return node.brought_up(kept.state, kept.version)  # calls the node's `migrate` if the version is older
    except StateError:
        raise
    except user_failure() as error:
        raise StateError(
            f"{node.name}: migrate failed on its saved state of version {kept.version} ({show_error(error)}); "
            f"correct {node.kind}.migrate, or resume with the former code"
        ) from error


def restore_logic(node: Node, value: Any, kept: NodeSnapshot) -> None:
    """Give an open node `value`, the migrated state of `kept`. Raises: StateError."""
    kind = kept.marks.get("kind", node.kind)
    try:
        node.restore(value)
    except StateError:
        raise
    except NotImplementedError as error:
        raise StateError(f"{node.name}: {error}") from error
    except user_failure() as error:
        raise StateError(
            f"{node.name}: this {node.kind} cannot restore the state that a {kind} saved under its name "
            f"({show_error(error)}); increase its state_version and define migrate(state, version), "
            f"or give the node another name and pass allow_changed=True to start it without state"
        ) from error


def _update_new_edges(runner: NodeRunner) -> None:
    """Send the node's last watermark on edges that are new since the snapshot. Their receivers would wait for one."""
    for channel in runner.out_channels:  # the receiver has been restored already
        if runner.promised > channel.watermark:
            channel.put(Watermark(runner.promised))
        if runner.idle and not channel.idle:
            channel.put(Watermark(None))


def seek_source(source: Source[Any], kept: NodeSnapshot) -> None:
    """Move a source that has saved no state to its position. Raises: StateError."""
    if kept.state is None and kept.position:
        try:
            source.seek(kept.position)
        except NotImplementedError as error:
            raise StateError(
                f"{source.name}: {error}; start without resume=, or use a source that can continue from a position"
            ) from error
