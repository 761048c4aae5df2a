"""When a run starts afresh instead of resuming, show its sources the states that they saved in earlier runs.

A `Committing` source leaves traces in its server, such as the offsets of a Kafka consumer group. With its old states it
can tell its own traces from those of another reader. The earlier runs may have been on one event loop, or on workers,
where each shard (a copy of the graph) saves its checkpoints under a name such as "graph.shard-2".
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.source import Source
from streamweave_lab.state.committing import Committing
from streamweave_lab.state.outages import is_locked_or_away
from streamweave_lab.state.store import Store

_SHARD_SUFFIX = re.compile(r"\.shard-\d+$")


def show_earlier_runs(store: Store, graph: str, nodes: Iterable[Node]) -> None:
    """Give each Committing source an iterator over its old states. Call this in a thread, before the first checkpoint.

    Raises: an error of a store that is locked or unreachable.
    """
    whole_graph = _SHARD_SUFFIX.sub("", graph)  # `graph` may be the name of a shard
    for node in nodes:
        if isinstance(node, Source) and isinstance(node, Committing):
            node._follow_earlier_runs(_states_of(store, whole_graph, node.name))


def _states_of(store: Store, graph: str, node: str) -> Iterator[dict[str, Any]]:
    """Yield the states of a node on one loop and on all shards, the newest first. Each is read only when needed."""
    checkpoints: list[tuple[int, str]] = []  # the id, and the name under which it is stored
    with _unless_unreadable():
        # A store of the user's need not be able to list its graphs.
        stored_names = store.graphs() if hasattr(store, "graphs") else [graph]
        own_names = [name for name in stored_names if _SHARD_SUFFIX.sub("", name) == graph]
        checkpoints = [(info.id, name) for name in own_names for info in store.list(name)]
    for checkpoint_id, name in sorted(checkpoints, reverse=True):
        state = None
        with _unless_unreadable():
            # `value()` decodes the node's snapshot.
            state = store.read(name, checkpoint_id).nodes[node].value()["state"]
        if isinstance(state, dict):
            yield state


@contextmanager
def _unless_unreadable() -> Iterator[None]:
    """Skip a checkpoint that is damaged, was deleted meanwhile, or lacks the node. A fresh start must still work."""
    try:
        yield
    except user_failure() as error:
        if is_locked_or_away(error):
            raise
