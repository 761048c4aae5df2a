"""Show the sources of a run that does not resume what they have saved in earlier runs."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.source import Source
from streamweave_lab.state.committing import Committing
from streamweave_lab.state.outages import is_locked_or_away

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.state.store import Store

_OF_A_SHARD = re.compile(r"\.shard-\d+$")


def show_earlier_runs(store: Store, graph: str, nodes: Iterable[Node]) -> None:
    """Call this in a thread, before the first checkpoint. Raises: an error of a store that is locked or away."""
    for node in nodes:
        if isinstance(node, Source) and isinstance(node, Committing):
            node._follow_earlier_runs(_states_of(store, _OF_A_SHARD.sub("", graph), node.name))


def _states_of(store: Store, graph: str, node: str) -> Iterator[dict[str, Any]]:
    """Yield the states of a node on one loop and on all shards, the newest first."""
    saved: list[tuple[int, str]] = []
    with _unless_unreadable():
        graphs = getattr(store, "graphs", lambda: [graph])()  # a store of the user's need not list them
        names = [name for name in graphs if _OF_A_SHARD.sub("", name) == graph]
        saved = sorted(((info.id, name) for name in names for info in store.list(name)), reverse=True)
    for number, name in saved:
        state = None
        with _unless_unreadable():
            state = store.read(name, number).nodes[node].value()["state"]
        if isinstance(state, dict):
            yield state


@contextmanager
def _unless_unreadable() -> Iterator[None]:
    """Pass over what is damaged, was pruned meanwhile, or lacks the node: starting anew is the remedy for these."""
    try:
        yield
    except user_failure() as error:
        if is_locked_or_away(error):
            raise
