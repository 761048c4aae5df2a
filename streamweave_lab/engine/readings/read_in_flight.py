"""Read what the nodes of a run have to do before a barrier: one that is under way, or that of a drain."""

from __future__ import annotations

from collections.abc import Container, Iterator
from math import inf

from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.recent_counters import Reading
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.event_log import reading
from streamweave_lab.engine.queue import Queue
from streamweave_lab.graph.batch import Barrier, Batch
from streamweave_lab.operators.clocked.batches import Batches
from streamweave_lab.operators.clocked.delay import Delay, PostponingStep
from streamweave_lab.operators.combining.combine_latest import CombineLatest
from streamweave_lab.operators.combining.enrich import Enrich
from streamweave_lab.operators.combining.merge import Merge
from streamweave_lab.operators.windows.window import Window
from streamweave_lab.status.diagnosis.in_flight import Workload, gain_of


def workloads(core: Core, recent: Reading, missing: Container[int] | None) -> Iterator[Workload]:
    """Yield the work of the nodes in `missing`, which have not met the barrier; with None, the work of a drain."""
    now, states, reached = core.clock.now(), core.runners, set[int]()
    for state in states:
        if state.finished or (missing is not None and state.index not in missing):
            continue
        items = state.unfinished + sum([_before_barrier(channel, missing) for channel in state.ins])
        owed = items_owed(state, ends=missing is None)
        if not items and not owed and state.index not in reached:
            continue
        reached.update(channel.receiver for channel in state.out_channels)
        done = sum(state.items_in.values()) - state.unfinished
        receivers = [
            (port, states[channel.receiver].node.name, gain_of(port, state.items_out[port], done))
            for port, channels in state.outs.items()
            for channel in tuple(channels)
            if isinstance(channel, Channel)  # the others are taps
        ]
        delay = state.node._seconds_left() if missing is None and isinstance(state.node, Delay) else 0.0
        yield Workload(state.node.name, items, seconds_each(state, recent, now), owed, receivers, delay)


def seconds_each(state: NodeRunner, recent: Reading, now: float) -> float:
    """Return the seconds that a node has lately needed for an item, with all its slots in use and in full batches."""
    return min(_seconds_measured(state, recent, now), _seconds_in_full_batches(state))


def _seconds_in_full_batches(state: NodeRunner) -> float:
    """Return at most what an item costs a node whose calls have a fixed cost; infinity for other nodes."""
    if isinstance(state, DestinationRunner) and state.driver is not None and state.driver.writes_in_thread:
        size = state.driver._size
        return size.calls.most_each(size.rows) + state.run_seconds / max(1, state.done)
    if state.cost.fixed > TURN_SECONDS and not state.slot_count:
        return state.cost.calls.most_each(state.limit)
    return inf


def _seconds_measured(state: NodeRunner, recent: Reading, now: float) -> float:
    worked, done, slots = recent.worked[state.index], recent.done[state.index], state.slot_count or 1
    if done >= 2 * slots:
        return worked / done
    return max(worked / (done + slots), state.seconds_run(now) / max(state.done, slots))


def items_owed(state: NodeRunner, *, ends: bool) -> int:
    """Return how many items a node will send before a barrier without taking any. That barrier may end the input."""
    node = state.node
    if isinstance(node, Window):
        return node._results_owed(ends=ends)
    if isinstance(node, Batches):
        return len(getattr(node, "_open", ())) if ends else 0
    return (reading(node, "holds") or 0) if ends and isinstance(node, _SENT_AT_THE_END) else 0


_SENT_AT_THE_END = (CombineLatest, Enrich, Merge, PostponingStep, Queue)


def _before_barrier(channel: Channel, missing: Container[int] | None) -> int:
    if missing is None or channel.sender in missing:
        return channel.left if channel.waiting else channel.queued
    items = 0
    for entry in (*tuple(channel.queue), *tuple(channel.waiting)):
        if isinstance(entry, Barrier):
            return items
        items += len(entry) if isinstance(entry, Batch) else 0
    return 0  # the receiver has taken the barrier, and these items came after it
