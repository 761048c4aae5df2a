"""Capture what one node needs to continue later, and restore it: the state of its logic, and its event time."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING, Any, Protocol

from streamweave_lab.engine.core.event_time.downtime import active_until_mark
from streamweave_lab.engine.core.event_time.watermarks import Frontier
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.snapshots.changed_keys import StateLog
from streamweave_lab.engine.core.snapshots.code_marks import CODE, code_at_the_start
from streamweave_lab.engine.core.snapshots.kept_counts import continue_counts, counts_of
from streamweave_lab.engine.core.snapshots.made_with import marks_of
from streamweave_lab.engine.core.snapshots.older_classes import fitted_to_the_items, warn_of_mixed_classes
from streamweave_lab.engine.core.snapshots.own_state import unsaved_attributes
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.supervision import ESCALATE
from streamweave_lab.operators.values.copies import at_once, copy_state
from streamweave_lab.showing import show_error

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner

UNREAD = "unread"
"""The mark with what was on its way to a node that was moved: by input, `[items, times]` and `[watermark]`."""
UNSAVED = "unsaved"
"""The mark with the attributes that a node has changed and no snapshot has."""
FINISHED = "finished"
"""The mark of a node whose inputs had ended before its run handed over its state. No store has it."""


class Restorable(Protocol):
    """What restoring a node needs of the core."""

    newest_snapshots: dict[str, NodeSnapshot]
    sinks: set[int]
    progress: Frontier[int]


def capture(state: NodeRunner) -> NodeSnapshot:
    """Return a copy of what the node has now. Encoding is slow, so that is done later, off the event loop."""
    if isinstance(state, SourceRunner) and state.reopening is not None and state.reopening.kept is not None:
        return with_marks(state, None)
    (copied,) = state.copied_state or (at_once(state.taking_snapshot()),)
    state.copied_state = None
    warn_of_mixed_classes(state, copied)
    return with_marks(state, copied)


def with_marks(state: NodeRunner, copied: Any) -> NodeSnapshot:
    """Return a snapshot of `copied`, the state of a node's logic, and of what the engine knows about the node."""
    node = state.node
    marks: dict[str, Any] = {
        "kind": node.kind,
        "frontier": state.frontier,
        "promised": state.promised,
        "idle": state.idle,
        "inputs": {channel.name: [channel.watermark, channel.idle] for channel in state.ins},
        CODE: code_at_the_start(state.core)[node.name],
        **marks_of(node),
        **active_until_mark(state),
    }
    if unsaved := unsaved_attributes(state.core.graph[node.name], node):
        marks[UNSAVED] = unsaved
    if state.core.graph.continues_counts:
        marks["counts"] = counts_of(state)
    if state.is_complete and state.core.graph.cluster_run is not None:
        marks["ended_in"] = state.core.graph.cluster_run
    position = None
    if isinstance(state, SourceRunner):
        position, marks["newest"] = state.source.position, state.watermarker.newest
        if state.reopening is not None and state.reopening.kept is not None:  # a closed source cannot say where it is
            return replace(state.reopening.kept, marks=marks)
    return NodeSnapshot(node.state_version, copied, marks, position, node.pickled_state)


def log_changes(state: NodeRunner, is_taken: Callable[[], bool]) -> None:
    """Have the node's snapshots hold only what has changed, if that can be known."""
    if StateLog.suits(state.node):
        is_asked = type(state.node).restart_from is not Sink.restart_from  # most sinks restart from their present state
        state.state_log = StateLog(state.node, may_restart=is_asked and _may_restart(state), is_taken=is_taken)


def _may_restart(state: NodeRunner) -> bool:
    return state.core.graph.supervise.get(state.node.name, ESCALATE).policy in ("restart", "restart_group")


def restore(core: Restorable, state: NodeRunner, kept: NodeSnapshot) -> None:
    """Restore a node that has just been opened. Raises: StateError."""
    node, known = state.node, kept.state
    if known is not None:
        known = fitted_to_the_items(state, migrated(node, kept))
        restore_logic(node, copy_state(known) if _may_restart(state) else known, kept)
    # If the node fails before the next checkpoint, it restarts from here.
    core.newest_snapshots[node.name] = replace(kept, version=node.state_version, state=known)
    marks = kept.marks
    if state.core.graph.continues_counts and "counts" in marks:
        continue_counts(state, marks["counts"])
    state.is_complete = "ended_in" in marks and marks["ended_in"] == state.core.graph.cluster_run
    state.finished_earlier = marks.get(FINISHED, False)
    state.frontier, state.promised, state.idle = marks["frontier"], marks["promised"], marks["idle"]
    for channel in state.ins:
        watermark, idle = marks["inputs"].get(channel.name, (-inf, False))
        channel.watermark, channel.idle = watermark, idle
        if watermark > -inf:
            state.progress.promise(channel, watermark)
        if idle:
            state.progress.idle(channel)
        for entry in marks.get(UNREAD, {}).get(channel.name, ()):
            channel.put(Batch(*copy_state(entry)) if entry[1:] else Watermark(entry[0]))
    _tell_new_edges(state)
    if isinstance(state, SourceRunner):
        state.watermarker.newest = state.newest = marks["newest"]
        seek_source(state.source, kept)
    elif state.index in core.sinks:
        if state.frontier > -inf:
            core.progress.promise(state.index, state.frontier)
        if state.idle:
            core.progress.idle(state.index)


def migrated(node: Node, kept: NodeSnapshot) -> Any:
    """Return a saved state in the shape that the node has today. Raises: StateError."""
    try:
        return node.brought_up(kept.state, kept.version)
    except StateError:
        raise
    except user_failure() as error:
        raise StateError(
            f"{node.name}: migrate failed on its saved state of version {kept.version} ({show_error(error)}); "
            f"correct {node.kind}.migrate, or resume with the former code"
        ) from error


def restore_logic(node: Node, state: Any, kept: NodeSnapshot) -> None:
    """Give an open node `state`, the migrated state of `kept`. Raises: StateError."""
    kind = kept.marks.get("kind", node.kind)
    try:
        node.restore(state)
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


def _tell_new_edges(state: NodeRunner) -> None:
    """Send what the node had promised before the graph was changed. Else an edge drawn since would wait for it."""
    for channel in state.out_channels:  # the receiver has been restored already
        if state.promised > channel.watermark:
            channel.put(Watermark(state.promised))
        if state.idle and not channel.idle:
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
