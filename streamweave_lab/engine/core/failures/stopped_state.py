"""Take the state of a run whose node has stopped at a failed item.

No barrier can pass that item. So each node is captured as it is, and what waits on its inputs goes into its snapshot.
Barriers among that are left out: a run that resumes sends its own, and a source that had ended ends again.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import inf, nextafter
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import capture
from streamweave_lab.engine.core.snapshots.unread import OWN_INPUT, UNREAD, entry_of, with_originals
from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.helpers.grouping import grouped

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.core.turns import Core


def settle(core: Core) -> None:
    """Finish the work that the nodes have begun, and end the sources as a suspend does.

    If that fails, `core.is_whole` is False afterwards, or the error is raised.
    """
    core.missing = set()  # a barrier that is under way must not become a checkpoint
    with core.between_turns():
        for runner in core.runners:
            runner.finish_work()
        core.end_sources(suspend=True)


def snapshots_with_inputs(core: Core) -> dict[str, NodeSnapshot]:
    """Return the snapshot of each node, with all that it has yet to process. Call `settle` first."""
    snapshots = {}
    for runner in core.runners:
        snapshots[runner.node.name] = snapshot = core.final_snapshots.get(runner.node.name) or capture(
            runner, is_final=True
        )
        if runner.finished:  # its snapshot is from before the failure
            snapshot.marks.update(runner.own_marks())
        if unread := unread_by(runner):
            snapshot.marks[UNREAD] = unread
        if runner.stopper.is_inside and runner.ins:  # so that the node acts on its last watermarks again
            snapshot.marks["frontier"] = nextafter(runner.frontier, -inf)
    return snapshots


def unread_by(runner: NodeRunner) -> dict[str, list[Any]]:
    """Return what a node has yet to process, in the form of the mark UNREAD."""
    originals = runner.originals()
    return grouped((edge, entry_of(with_originals(waiting, originals))) for edge, waiting in _waiting_for(runner))


def has_processed_items(runner: NodeRunner) -> bool:
    """Return whether a node of the halted run has got beyond its first item."""
    taken = (*runner.stopper.given_back, *(entry for _, entry in runner.in_progress()))
    return sum(runner.items_in.values()) > sum(len(entry) for entry in taken if isinstance(entry, Batch))


def _waiting_for(runner: NodeRunner) -> Iterator[tuple[str, Batch | Watermark]]:
    """Yield what a node has yet to process, in order, each with the name of its edge."""
    if runner.stopper.is_inside:
        for channel in runner.ins:
            yield channel.name, Watermark(channel.watermark)
            if channel.idle:
                yield channel.name, Watermark(None)
    for batch in (*runner.stopper.given_back, *runner.unsent()):
        yield runner.reading.name if runner.ins else OWN_INPUT, batch
    queued = ((channel, entry) for channel in runner.ins for entry in (*channel.queue, *channel.waiting))
    for channel, entry in (*runner.in_progress(), *queued):
        if not isinstance(entry, Barrier):
            yield channel.name, entry
