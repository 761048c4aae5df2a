"""Read how much work lies before a barrier, so that the Status can say where it will wait, and for how long.

A *barrier* is the marker that carries a checkpoint, a new configuration or a drain through the graph. It cannot
overtake items, so each node must first process those that are in it or on the edges to it. This module counts these
from the *runners* that drive the nodes, and estimates the time for each item. `status/diagnosis/in_flight.py` adds it
all up. The functions may be called from any thread.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from math import inf

from streamweave_lab.engine.core.batch_size import TURN_SECONDS
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.recent_counters import CounterSample
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.readings.node_counts import read_count
from streamweave_lab.graph.batch import Barrier, Batch
from streamweave_lab.status.diagnosis.in_flight import Workload, gain_of


def workloads(core: Core, recent: CounterSample, not_reached: Container[int] | None) -> Iterator[Workload]:
    """Yield, from the sources downstream, the work of each node that has or will get items before a barrier.

    `not_reached` has the indexes of the nodes that the barrier has not reached yet. With None, the barrier is that of a
    drain, which ends the input of all nodes. `recent` says how the counters have grown in the last seconds.
    """
    is_drain = not_reached is None
    now = core.clock.now()
    will_get_items: set[int] = set()
    for runner in core.runners:
        if runner.finished or (not_reached is not None and runner.index not in not_reached):
            continue
        # `unfinished` counts the items that the node has taken in and is still working on.
        items = runner.unfinished + sum([_items_before_barrier(channel, not_reached) for channel in runner.ins])
        owed = items_owed(runner, input_ends=is_drain)
        if not items and not owed and runner.index not in will_get_items:
            continue
        will_get_items.update(channel.receiver for channel in runner.out_channels)
        processed = sum(runner.items_in.values()) - runner.unfinished
        # The gain is how many items a port has sent for each one that the node has processed.
        receivers = [
            (port, core.runners[channel.receiver].node.name, gain_of(port, runner.items_out[port], processed))
            for port, channels in runner.outs.items()
            for channel in list(channels)
            if isinstance(channel, Channel)  # the others are listeners, as of a tap
        ]
        # A drain also waits until a Delay has released its last item.
        delay = runner.facts.seconds_left() if is_drain and runner.facts.seconds_left else 0.0
        yield Workload(runner.node.name, items, seconds_each(runner, recent, now), owed, receivers, delay)


def seconds_each(runner: NodeRunner, recent: CounterSample, now: float) -> float:
    """Return the seconds that a node needs for an item when it has plenty: at full concurrency, in full batches."""
    return min(_measured_seconds_each(runner, recent, now), _seconds_each_in_full_batches(runner))


def _measured_seconds_each(runner: NodeRunner, recent: CounterSample, now: float) -> float:
    """Return the seconds of work for each item that a node has finished lately."""
    worked_seconds, items_done = recent.worked[runner.index], recent.done[runner.index]
    slots = runner.items_to_fill(runner.slot_count) or 1  # how many items it can work on at once
    if items_done >= 2 * slots:
        return worked_seconds / items_done
    # Few have finished, so much of the time belongs to items that are still in work. Count these too, and use the mean
    # of the whole run if that is more.
    lately = worked_seconds / (items_done + slots)
    since_start = runner.seconds_run(now) / max(runner.done, slots)
    return max(lately, since_start)


def _seconds_each_in_full_batches(runner: NodeRunner) -> float:
    """Return at most what an item costs a node whose calls have a fixed cost, as a commit; infinity for other nodes.

    Such a node seems slow while it gets few items, but catches up with larger batches. `max_seconds_per_item(n)`
    estimates from its past calls the seconds for each item in a batch of n.
    """
    if isinstance(runner, DestinationRunner) and runner.driver is not None and runner.driver.writes_in_thread:
        # This sink writes in a thread. `write_size` has the `rows` of a full write, and the times of past `calls`.
        write_size = runner.driver._size
        seconds_in_thread = write_size.calls.max_seconds_per_item(write_size.rows)
        seconds_on_loop = runner.run_seconds / max(1, runner.done)
        return seconds_in_thread + seconds_on_loop
    # The node makes one call at a time, and the fixed cost of a call alone is more than a turn on the loop should take.
    if runner.cost.fixed > TURN_SECONDS and not runner.slot_count:
        return runner.cost.calls.max_seconds_per_item(runner.limit)  # `limit` is the size of its full batch
    return inf


def items_owed(runner: NodeRunner, *, input_ends: bool) -> int:
    """Return how many items a node will send before a barrier without taking any, such as the results of windows."""
    if runner.facts.owed is not None:
        return runner.facts.owed(input_ends)
    if input_ends and runner.facts.sends_held:
        return read_count(runner.node, "holds") or 0
    return 0


def _items_before_barrier(channel: Channel, not_reached: Container[int] | None) -> int:
    """Count the items of an edge that are ahead of the barrier. `channel.waiting` has those that found no room yet."""
    if not_reached is None or channel.sender in not_reached:  # the barrier is further upstream, so all are ahead of it
        return channel.left if channel.waiting else channel.queued  # `left` counts the queued and the waiting ones
    items = 0
    for entry in [*channel.queue, *channel.waiting]:  # copied, because the run may change them
        if isinstance(entry, Barrier):
            return items
        if isinstance(entry, Batch):
            items += len(entry)
    return 0  # the receiver has taken the barrier, and these items came after it
