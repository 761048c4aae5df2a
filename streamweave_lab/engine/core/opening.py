"""Create the nodes and channels of a run, open and close them, and release them at the end."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Protocol, cast

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.engine.core.batch_size import FlatMapCost
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.columns.plan import ColumnPlan
from streamweave_lab.engine.core.interfaces import NodeSnapshot, Turns
from streamweave_lab.engine.core.runners.async_node import AsyncRunner, SelectiveRunner
from streamweave_lab.engine.core.runners.async_source import AsyncSourceRunner
from streamweave_lab.engine.core.runners.destination_sink import DestinationRunner
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.paced_source import PacedAsyncRunner
from streamweave_lab.engine.core.runners.shard_ends import ReceivingEndRunner, SendingEndRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.core.runners.split_source import SplitsRunner
from streamweave_lab.engine.core.runners.waiting_node import AsyncRetryRunner, WaitingRunner
from streamweave_lab.engine.core.snapshots.capture import UNREAD, Restorable, capture, restore
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import DEFAULT_CAPACITY
from streamweave_lab.graph.source import AsyncSource, Source
from streamweave_lab.operators.clocked.delay import WaitingStep
from streamweave_lab.operators.map import FlatMap, Map
from streamweave_lab.operators.replay.replay import PacedAsyncReplay

if TYPE_CHECKING:
    from streamweave_lab.graph.port import Edge


class Opened(Restorable, Turns, Protocol):
    """What these functions need of the core."""

    begun: bool
    opening: str | None
    withheld: int
    runners: list[NodeRunner]
    sources: list[SourceRunner]
    by_name: dict[str, NodeRunner]
    columns: ColumnPlan


def create_runner(core: Turns, index: int, node: Node) -> NodeRunner:
    """Return the runner for a node."""
    if make := getattr(type(node), "_engine_runner", None):  # a node that is defined above the core, such as a Queue
        return cast("NodeRunner", make(node, core, index))
    if isinstance(node, PacedAsyncReplay):
        return PacedAsyncRunner(core, index, node)
    if isinstance(node, AsyncSource):
        return AsyncSourceRunner(core, index, node)
    if isinstance(node, InSplits):
        return SplitsRunner(core, index, node)
    if isinstance(node, Source):
        return ReceivingEndRunner(core, index, node) if node.gives_marks else SourceRunner(core, index, node)
    if isinstance(node, DestinationSink):
        return DestinationRunner(core, index, node)
    if node.hears_marks:
        return SendingEndRunner(core, index, node)
    if isinstance(node, Map) and node.workers and core.clock is SYSTEM_CLOCK:  # virtual time has no workers
        from streamweave_lab.engine.core.runners.pool_map import WorkersRunner  # processes are rare, and slow to import

        return WorkersRunner(core, index, node)
    if isinstance(node, WaitingStep):
        return AsyncRetryRunner(core, index, node) if node.awaits else WaitingRunner(core, index, node)
    if node.choosy:
        return SelectiveRunner(core, index, node)
    if node.awaits:
        return AsyncRunner(core, index, node)
    runner = NodeRunner(core, index, node)
    if type(node) is FlatMap:
        runner.cost = FlatMapCost(runner.items_in, runner.items_out)
    return runner


def create_channel(states: Mapping[str, NodeRunner], edge: Edge, kind: type[Channel]) -> Channel:
    """Return the channel of an edge, connected to the nodes at its ends."""
    sender, receiver = states[edge.source.node.name], states[edge.target.node.name]
    capacity = edge.capacity or DEFAULT_CAPACITY
    channel = kind(repr(edge.source), repr(edge.target), capacity, sender.index, receiver.index, edge.target.name)
    channel.is_sized = edge.capacity is not None
    sender.outs[edge.source.name].append(channel)
    receiver.ins.append(channel)
    return channel


def open_nodes(core: Opened, config: Any, kept: Mapping[str, NodeSnapshot] | None = None) -> None:
    """Open every node, sinks first, and restore its snapshot if there is one.

    No node takes a turn before `open_sources`.
    """
    core.begun = True
    core.held_clock.go_on()
    _hold_turns(core)
    for state in reversed(core.runners):
        _open(core, state)
        if kept and state.node.name in kept:
            restore(core, state, kept[state.node.name])
        if config is not None and state.config is None:
            _configure(core, state, config)
        if state.is_complete:
            state.stay_ended()


def open_early(core: Opened, config: Any) -> None:
    """Open sources and steps while the run waits for another one to end, to find out whether they can be opened.

    Sinks stay closed, because the other run may still be writing there. `open_nodes` opens the rest. Pass None as
    `config` if the state has to be restored before the nodes are configured.
    """
    core.held_clock.hold()
    _hold_turns(core)
    for state in reversed(core.runners):
        if state.index not in core.sinks:
            _open(core, state)
            if config is not None:
                _configure(core, state, config)


def close_early(core: Opened) -> None:
    """Close what `open_early` has opened. `open_nodes` then opens everything again."""
    for state in core.runners:
        state.close()
        state.config = None


def take_first_snapshots(core: Opened) -> dict[str, NodeSnapshot]:
    """Return the snapshots before the first item, except those of sinks that must begin first."""
    beginning = {}
    for state in reversed(core.runners):
        if not isinstance(state, DestinationRunner):
            core.opening = state.node.name
            beginning[state.node.name] = first_snapshot(core, state)
    return beginning


def first_snapshot(core: Opened, state: NodeRunner) -> NodeSnapshot:
    """Return the snapshot of a node before its first turn. The items that a move has left for it still wait."""
    snapshot, kept = capture(state), core.newest_snapshots.get(state.node.name)
    if kept is not None and UNREAD in kept.marks:
        snapshot.marks[UNREAD] = kept.marks[UNREAD]
    return snapshot


def take_apart(core: Opened) -> None:
    """Release the nodes and their items now, because nobody uses the run any more.

    Nodes, their runners and the core refer to each other. Without this they would stay until Python's garbage collector
    finds them, which can take long. A node that somebody still uses keeps its items. Nodes with tasks are left alone,
    because a task may be about to end.
    """
    for state in core.runners:
        if not isinstance(state, AsyncRunner | AsyncSourceRunner):
            state.node._outbox = None
            vars(state.node).pop("send", None)
            vars(state).clear()
    core.runners, core.sources, core.by_name, core.columns = [], [], {}, ColumnPlan((), ())


def _hold_turns(core: Opened) -> None:
    now = core.clock.now()
    for state in core.runners:
        state.since = now
    core.withheld = (1 << len(core.runners)) - 1


def _open(core: Opened, state: NodeRunner) -> None:
    if not state.open:
        core.opening = state.node.name
        state.node.opened()
        state.open = True


def _configure(core: Opened, state: NodeRunner, config: Any) -> None:
    core.opening = state.node.name
    state.config = config
    state.node.configure(config)
