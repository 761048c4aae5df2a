"""Find the reasons why a run in this process is not ready, that is, why it does not do its work now.

A run is ready exactly if there is no reason. The reasons become `Status.reasons` and `Status.causes`, which the console
and GET /ready show. They are derived each time from the state of the run, and never stored. `Execution` holds all parts
of the run; its `core` has a *runner* for each node, and a *channel*, a bounded queue, for each edge.
"""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.engine.core.interfaces import BLOCKED, BUSY
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.execution_parts import Pausing
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.diagnosis import reached_from, waiting_for_a_source
from streamweave_lab.status.condition import Condition, reason
from streamweave_lab.status.document import LoopStatus
from streamweave_lab.status.losses import losses_text


def why_not_ready(run: Execution, loop: LoopStatus, state: State) -> Iterator[Condition]:
    """Yield each reason why the run, whose state is `state`, is not ready."""
    yield from _reasons_of_state(run, state)
    if loop.stalled_seconds:
        blocker = loop.blocked_by or "something"
        sentence = f"the event loop has not answered for {loop.stalled_seconds:.0f} s: {blocker} blocks it"
        yield reason("stalled_loop", sentence, node=loop.blocking_node)
    if state is State.RUNNING and (stuck := stuck_edges(run.core)):
        remedy = "give them more capacity, as (a >> b).capacity(n) does"
        yield reason("stuck", f"nothing can move: {', '.join(stuck)} wait for each other; {remedy}")
    for hang in run.hangs():
        yield reason(
            "hanging_item",
            str(hang),
            node=hang.node,
            item_clause=str(hang).removeprefix(hang.sentence),
            error_edge="connected" if hang.has_error_edge else "missing",
            calls_in=hang.calls_in,
        )
    if run.checkpointer is not None and state is not State.STARTING and not run.lifecycle.over:
        yield from run.checkpointer.waits()
    # `checkpoints` is the writer to the store. It is `lost` when it no longer has the right to write there.
    if run.checkpoints is not None and run.checkpoints.lost and not run.lifecycle.over:
        remedy = "stop it, and start it again if it should continue"
        yield reason("lost_store", f"it has lost its place in its store, and writes no more checkpoints; {remedy}")


def _reasons_of_state(run: Execution, state: State) -> Iterator[Condition]:
    """Yield the reasons that come from the run's lifecycle: it has not begun, is paused, is ending, or has ended."""
    if state is State.FAILED and run.failure is not None:
        where = run.failure.node and f"{run.failure.node}: "  # no node is to blame if state could not be saved
        yield reason("failed", f"failed: {where}{run.error_shown(run.failure.error)}")
    elif state is State.STARTING and run.waits_for is not None:
        yield reason("starting", "starting: the run it replaces has not ended")
    elif state is State.STARTING and run.waits_to_begin:
        yield reason("starting", f"starting: {run.waits_to_begin}")
    elif state is State.DRAINING and run.draining is not None:
        yield reason("draining", f"draining: {run.draining.phase()}")
    elif state is State.RUNNING and run.is_failing:
        yield reason("failed", "failed: it waits for the calls under way, and keeps its state")
    elif state is State.RUNNING and not run.core.sources_open:
        missing = "its sinks have not begun" if run.checkpoints is None else "its first checkpoint is not written"
        yield reason("starting", f"starting: {missing} yet")
    elif state is not State.RUNNING:
        yield reason("state", state.value)
        if run.events.replaced_by and run.lifecycle.over:
            yield reason("replaced", f"{run.events.replaced_by}; {losses_text(run.losses, '0 items dropped')}")
        if state is State.PAUSED and run.pausing is not None:
            yield from _costs_of_pause(run.pausing)


def _costs_of_pause(pause: Pausing) -> Iterator[Condition]:
    """Yield a reason for each source that falls behind, or holds items it cannot send, because the run is paused."""
    pause_status = pause.status()
    for name in pause.sources:
        if name in pause_status.grown:
            yield reason("pause", f"{name} falls behind", node=name)
        elif name in pause_status.held:
            yield reason("pause", f"{name} holds items that it cannot send", node=name)


def stuck_edges(core: Core) -> list[str]:
    """Return the names of the full edges if the run is deadlocked: every node with input waits for room to send."""
    full_since = {
        channel: channel.blocked_since
        for channel in core.channels
        if channel.blocked_since is not None and channel.queued >= channel.capacity
    }
    if not full_since or core.halted:
        return []
    if core.current is not None or _work_can_make_room(core):  # `current` is the node that has its turn now
        return []
    if any(not runner.finished and (runner.held_by or runner.source.gives_marks) for runner in core.sources):
        return []  # a source is held back by flow control, or gets items from another worker: either can change
    if any(channel.blocked_since != since for channel, since in full_since.items()):
        return []  # it moved while this thread was reading
    if waiting_for_a_source(core).issuperset(full_since):
        return []  # the next item of a live source can make it move
    return [channel.name for channel in full_since]


def _work_can_make_room(core: Core) -> bool:
    """Return whether a node that works, or one that its items can reach, takes its input from a blocked node.

    A source before a deadlock goes on filling the queues that still have room, and that frees nothing.
    """
    working = (runner for runner in core.runners if runner.activity is BUSY or runner.bit & core.runnable)
    senders = (channel.sender for index in reached_from(core, working) for channel in core.runners[index].ins)
    return any(core.runners[sender].activity is BLOCKED for sender in senders)
