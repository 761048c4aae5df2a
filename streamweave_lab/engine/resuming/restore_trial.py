"""Restore state into throwaway copies of nodes, to learn whether a run could continue from it."""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import migrated, restore_logic, seek_source
from streamweave_lab.engine.core.snapshots.own_state import throwaway_copy
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.function_base import FunctionNode
from streamweave_lab.operators.sinks import Collect, Count, Latest
from streamweave_lab.state.committing import Committing

IN_MEMORY_SINKS = (Collect, Latest, Count)
"""Sinks that keep their items within the run, and touch nothing outside."""


def check_restorable(graph: Graph, kept: Mapping[str, NodeSnapshot]) -> None:
    """Raise what a run of `graph` would raise when it restores `kept`. Nothing outside changes.

    Sinks that write somewhere, and sources that talk to a server or cannot be read twice, are not opened.
    """
    for name, each in kept.items():
        drawn = graph[name]
        if each.state is None and not each.position:
            continue
        try:
            try_node(drawn, each)
        except StateError:
            raise
        except user_failure():  # it cannot be opened: the run reports that, or opens it when the earlier one has ended
            continue


def check_configurable(graph: Graph, config: Config | None) -> None:
    """Raise ConfigError if a function of `graph` takes a configuration, and `config` is not of its class."""
    for drawn in graph:
        if isinstance(drawn, FunctionNode):
            drawn._check_config(config)


def try_node(drawn: Node, kept: NodeSnapshot | None, config: Config | None = None) -> None:
    """Raise what a node would when it is opened, restored and configured, as far as a copy can be tried."""
    if _may_be_opened_twice(drawn):
        with opened_copy(drawn, SYSTEM_CLOCK.wall()) as node:
            if kept is not None and kept.state is not None:
                restore_logic(node, migrated(node, kept), kept)
            elif kept is not None and isinstance(node, Source):
                seek_source(node, kept)
            if config is not None:
                node.configure(config)
    elif kept is not None and kept.state is not None:
        migrated(drawn, kept)
    elif kept is not None and isinstance(drawn, Source) and not drawn._goes_back():
        seek_source(copy.copy(drawn), kept)


def _may_be_opened_twice(node: Node) -> bool:
    if isinstance(node, Committing):
        return False
    if isinstance(node, Source):
        return node._goes_back()
    return type(node) in IN_MEMORY_SINKS or not isinstance(node, Sink)


@contextmanager
def opened_copy(drawn: Node, at: float) -> Iterator[Node]:
    """Give an open copy of a node that sends nothing, and whose clock stands at `at` seconds."""
    node, clock = throwaway_copy(drawn), VirtualClock()
    clock.move_to(at)
    node._outbox, node._emitted, node.clock = _Nowhere(), {}, clock
    node.opened()
    try:
        yield node
    finally:
        node.closed()


class _Nowhere:
    """An Outbox that sends nothing."""

    def send(self, port: str, items: list[Any], times: list[float] | None) -> None:
        """Ignore the items."""

    def reject(self, item: Any, error: BaseException, time: float | None) -> None:
        """Ignore the rejected item."""

    rows_behind = False

    def late(self, items: list[Any], times: list[float]) -> None:
        """Ignore the late items."""

    def tell(self, event: str, message: str, level: str) -> None:
        """Ignore the event."""

    def left_in_pipe(self, items: int) -> None:
        """Count nothing, because only a run keeps an account of losses."""

    def wake_at(self, when: float) -> None:
        """Do not wake the node."""

    def stop_input(self) -> None:
        """Do nothing, because no input comes."""

    def release_frontier(self, time: float, send_before: Callable[[], None]) -> None:
        """Do nothing."""
