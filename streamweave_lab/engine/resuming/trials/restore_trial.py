"""Restore state into throwaway copies of nodes, to learn whether a run could continue from it.

A start that replaces a live run does this first, so that a mistake in the new graph does not cost the old run.
Rehearsals use the same copies. The graph's own nodes are never touched, and a copy is opened only if that cannot
disturb the outside or the run that still works. For the others, only the migration of their state is tried.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import migrated, restore_logic, seek_source
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.copying.first_values import throwaway_copy
from streamweave_lab.graph.facts import facts_of, has_own_code
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink, configure_node
from streamweave_lab.graph.outbox import Outbox
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.operators.function_base import FunctionNode
from streamweave_lab.state.committing import Committing


def check_restorable(graph: Graph, snapshots: Mapping[str, NodeSnapshot]) -> None:
    """Raise the StateError that a run of `graph` would raise when it restores `snapshots`. Nothing outside changes."""
    for name, snapshot in snapshots.items():
        node = graph[name]
        if snapshot.state is None and not snapshot.position:  # no state, and no position of a source
            continue
        try:
            try_node(node, snapshot)
        except StateError:
            raise
        except user_failure():  # it cannot be opened: the run reports that, or opens it when the earlier one has ended
            continue


def check_configurable(graph: Graph, config: Config | None) -> None:
    """Raise ConfigError if a function of `graph` takes a configuration, and `config` is not of its class."""
    for node in graph:
        if isinstance(node, FunctionNode):
            node._check_config(config)


def try_node(node: Node, snapshot: NodeSnapshot | None, config: Config | None = None) -> None:
    """Open, restore and configure a copy of a node, as far as that is safe, and let its errors through."""
    if may_be_opened_twice(node):
        with opened_copy(node, SYSTEM_CLOCK.wall()) as trial:
            if snapshot is not None:
                _restore(trial, snapshot)
            configure_node(trial, config)
        return
    if snapshot is None:
        return
    if snapshot.state is not None:
        migrated(node, snapshot)  # converts state of an older version; called only for its errors
    elif isinstance(node, Source) and not node._goes_back():
        seek_source(copy.copy(node), snapshot)  # a source that cannot be replayed may refuse its position


def _restore(trial: Node, snapshot: NodeSnapshot) -> None:
    """Give an open copy its migrated state. A source without state seeks its saved position instead."""
    if snapshot.state is not None:
        restore_logic(trial, migrated(trial, snapshot), snapshot)
    elif isinstance(trial, Source):
        seek_source(trial, snapshot)


def may_be_opened_twice(node: Node) -> bool:
    """Return whether a copy of the node can be opened while the earlier run has the node open too."""
    if isinstance(node, Committing):  # it talks to a server
        return False
    if isinstance(node, Source):
        return node._goes_back()  # whether it can send its items again, unlike a pipe or a queue
    return not writes_outside(node)


def writes_outside(node: Node) -> bool:
    """Return whether a node is a sink that may do more than keep its items within the run."""
    return isinstance(node, Sink) and (facts_of(node).keeps is None or has_own_code(node))


@contextmanager
def opened_copy(node: Node, clock_time: float) -> Iterator[Node]:
    """Give an open copy of a node that sends nothing, and whose clock stands still at `clock_time` seconds."""
    trial = throwaway_copy(node)
    clock = VirtualClock()
    clock.move_to(clock_time)
    trial.clock = clock
    trial._outbox = _Nowhere()  # type: ignore[abstract]  # its empty methods are meant
    trial._emitted = {}  # where `emit` collects items for the outbox
    trial.opened()
    try:
        yield trial
    finally:
        trial.closed()


class _Nowhere(Outbox):
    """The outbox of a node without a run. It ignores everything, because the methods of the interface are empty."""

    rows_behind = False
