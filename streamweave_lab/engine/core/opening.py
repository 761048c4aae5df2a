"""Create the runners and channels of a run, open its nodes, and release everything at the end.

A runner is the engine's wrapper around one node, and a channel is the queue of one edge. `Core`, the scheduler, creates
both with the functions here. The code that starts a run then calls `open_nodes`, which also restores the state of a
checkpoint. A run that replaces another one may try `open_early` before that. `take_apart` comes last of all.

A *turn* is one call of a node by the scheduler. A *shard* is one of the copies of the graph in a cluster.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol, cast

from streamweave_lab.config.tuning import tuning_of
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.engine.core.batch_size import FlatMapCost
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.columns.plan import ColumnPlan
from streamweave_lab.engine.core.event_time.lateness.wiring import follow_lags
from streamweave_lab.engine.core.event_time.set_time import SetTimeRunner
from streamweave_lab.engine.core.interfaces import NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.calls.runner import CallRunner
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.paced_source import PacedAsyncRunner
from streamweave_lab.engine.core.runners.selective import SelectiveRunner
from streamweave_lab.engine.core.runners.shard_ends import ReceivingEndRunner, SendingEndRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.runners.split_source import SplitsRunner
from streamweave_lab.engine.core.runners.streaming import StreamingRunner
from streamweave_lab.engine.core.runners.waiting_node import AsyncRetryRunner, WaitingRunner
from streamweave_lab.engine.core.snapshots.capture import Restorable, capture, restore
from streamweave_lab.engine.core.snapshots.marks.initials import initials_of
from streamweave_lab.engine.core.snapshots.own_state import own_state_of
from streamweave_lab.engine.core.snapshots.unread import UNREAD
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import DEFAULT_CAPACITY, Edge
from streamweave_lab.graph.source import AsyncSource, Source, TimeOrigin
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.operators.clocked.delay import WaitingStep
from streamweave_lab.operators.map import FlatMap, Map
from streamweave_lab.operators.replay.replay import PacedAsyncReplay


class Opened(Restorable, Turns, Protocol):
    """The members of the core that these functions use."""

    begun: bool
    """Whether `open_nodes` has been called."""
    opening: str | None
    """The name of the node that is being opened, and so is to blame for an error."""
    withheld: int
    """A bit mask of the nodes that get no turn, by their indexes."""
    runners: list[NodeRunner]
    sources: list[SourceRunner]
    by_name: dict[str, NodeRunner]
    columns: ColumnPlan


def create_runner(core: Turns, index: int, node: Node) -> NodeRunner:
    """Return the right kind of runner for a node."""
    # A node that this module cannot import, such as a Queue, makes its own runner.
    if make := getattr(type(node), "_engine_runner", None):
        return cast("NodeRunner", make(node, core, index))
    runner = runner_class(core, node)(core, index, node)
    has_ports_of_a_step = "in" in node.inputs and "out" in node.outputs
    if has_ports_of_a_step and runner.facts.multiplies and not runner.facts.depends_on_order:  # as a FlatMap
        runner.size_batches(FlatMapCost(runner.items_in, runner.items_out))  # also limits a turn by its output
    return runner


def runner_class(core: Turns, node: Node) -> type[NodeRunner]:
    """Return the class of the runner for a node that does not make its own."""
    if isinstance(node, PacedAsyncReplay):
        return PacedAsyncRunner
    if isinstance(node, AsyncSource):
        return AsyncSourceRunner
    if isinstance(node, InSplits):
        return SplitsRunner
    if isinstance(node, Source):  # `gives_marks`: it receives items and watermarks from other shards
        return ReceivingEndRunner if node.gives_marks else SourceRunner
    if isinstance(node, TimeOrigin):
        return SetTimeRunner
    if isinstance(node, DestinationSink):
        return DestinationRunner
    if node.hears_marks:  # it sends items and watermarks to other shards
        return SendingEndRunner
    if isinstance(node, Map) and node.workers and core.clock is SYSTEM_CLOCK:  # virtual time has no workers
        from streamweave_lab.engine.core.runners.pool_map import WorkersRunner  # processes are rare, and slow to import

        return WorkersRunner
    if core.clock is SYSTEM_CLOCK and facts_of(node).takes_tables:
        from streamweave_lab.engine.core.columns.map_batches import MapBatchesRunner  # as slow to import

        return MapBatchesRunner
    if isinstance(node, FlatMap) and node._streams:
        return StreamingRunner
    if node.awaits and facts_of(node).makes_calls:
        return CallRunner
    if isinstance(node, WaitingStep):
        return AsyncRetryRunner if node.awaits else WaitingRunner
    if node.choosy:  # it decides from which inputs it takes items
        return SelectiveRunner
    return AsyncRunner if node.awaits else NodeRunner  # `awaits`: it has a coroutine for each item


def create_channel(runners: Mapping[str, NodeRunner], edge: Edge, channel_class: type[Channel]) -> Channel:
    """Return the channel of an edge, connected to the nodes at its ends."""
    sender = runners[edge.source.node.name]
    receiver = runners[edge.target.node.name]
    capacity = edge.capacity or DEFAULT_CAPACITY
    channel = channel_class(
        repr(edge.source), repr(edge.target), capacity, sender.index, receiver.index, edge.target.name
    )
    channel.is_sized = edge.capacity is not None
    sender.outs[edge.source.name].append(channel)
    receiver.ins.append(channel)
    return channel


def open_nodes(core: Opened, config: Any, kept: Mapping[str, NodeSnapshot] | None = None) -> None:
    """Open every node, sinks first, restore its snapshot if `kept` has one, and configure it.

    No node takes a turn before `Core.open_sources`.
    """
    core.begun = True
    core.held_clock.go_on()  # the clock by which sources pace themselves; `open_early` may have stopped it
    _hold_turns(core)
    _tune(core, config)
    for runner in reversed(core.runners):
        _open(core, runner)
        if kept and runner.node.name in kept:
            restore(core, runner, kept[runner.node.name])
        if config is not None and runner.config is None:  # `open_early` may have configured it
            _configure(core, runner, config)
        own_state_of(runner).watch()
        if runner.is_complete:  # its snapshot says that it had ended
            runner.stay_ended()


def open_early(core: Opened, config: Any, *, configures: bool) -> None:
    """Open sources and steps while the run waits for another one to end, to find out whether they can be opened.

    Sinks stay closed, because the other run may still write their output. `open_nodes` opens the rest. Without
    `configures` the nodes get only the tuning of `config`, because their state has to be restored before the rest.
    """
    core.held_clock.hold()  # the wait must not count for sources that pace themselves
    _hold_turns(core)
    _tune(core, config)
    for runner in reversed(core.runners):
        if runner.index not in core.sinks:
            _open(core, runner)
            if configures and config is not None:
                _configure(core, runner, config)


def close_early(core: Opened) -> None:
    """Close what `open_early` has opened. `open_nodes` then opens everything again."""
    for runner in core.runners:
        runner.close_unused()


def take_first_snapshots(core: Opened) -> dict[str, NodeSnapshot]:
    """Return the snapshots of the nodes before the first item, by name.

    Sinks that write to a destination are left out, because they must prepare it first.
    """
    snapshots = {}
    for runner in reversed(core.runners):
        if not isinstance(runner, DestinationRunner):
            core.opening = runner.node.name
            snapshots[runner.node.name] = first_snapshot(core, runner)
    return snapshots


def first_snapshot(core: Opened, runner: NodeRunner) -> NodeSnapshot:
    """Return the snapshot of a node before its first turn.

    If the node was restored with items on their way to it, the snapshot still includes those.
    """
    snapshot = capture(runner)
    restored = core.newest_snapshots.get(runner.node.name)
    if restored is not None and UNREAD in restored.marks:  # `marks` is the engine's part of a snapshot
        snapshot.marks[UNREAD] = restored.marks[UNREAD]
    return snapshot


def take_apart(core: Opened) -> None:
    """Release the nodes and their items now, because nobody uses the run any more.

    Nodes, their runners and the core refer to each other. Without this they would stay until Python's garbage collector
    finds them, which can take long. A node that somebody still uses keeps its items. Nodes with tasks are left alone,
    because a task may be about to end.
    """
    for runner in core.runners:
        if not isinstance(runner, AsyncRunner | AsyncSourceRunner):
            # The node refers to its runner by `_outbox`, and by the runner's `send`, which was set on the instance.
            runner.node._outbox = None
            vars(runner.node).pop("send", None)
            vars(runner).clear()
    core.runners = []
    core.sources = []
    core.by_name = {}
    core.columns = ColumnPlan((), ())


def _hold_turns(core: Opened) -> None:
    """Keep all nodes waiting until `Core.open_sources` is called."""
    core.withheld = (1 << len(core.runners)) - 1


def _tune(core: Opened, config: Any) -> None:
    """Give the nodes their tuning before they open, because `opened` and `restore` may read the arguments."""
    tuning = tuning_of(config)
    follow_lags(core.runners, tuning)
    for name, runner in core.by_name.items():
        core.opening = name
        arguments = tuning.get(name, {})
        if runner.open and runner.changes_for(arguments):  # it was opened before the earlier run's values were known
            if runner.index not in core.sinks:  # a sink holds nothing yet, and might write its results as it closes
                runner.close()
            runner.count_as_closed()
        runner.take_tuning(arguments)


def _open(core: Opened, runner: NodeRunner) -> None:
    own_state_of(runner).begin()
    was_open = runner.open
    if not was_open:
        core.opening = runner.node.name
    runner.open_node()
    if not was_open:
        runner.note_initials(initials_of(runner))


def _configure(core: Opened, runner: NodeRunner, config: Any) -> None:
    core.opening = runner.node.name
    runner.take_config(config)
