"""Show the sources of a run that does not resume what they have saved in earlier runs."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import StateError, user_failure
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
    try:
        names = [name for name in store.graphs() if _OF_A_SHARD.sub("", name) == graph]
        saved = sorted(((info.id, name) for name in names for info in store.list(name)), reverse=True)
    except user_failure() as error:
        if is_locked_or_away(error):
            raise
        return  # starting anew is the remedy for a damaged store
    for number, name in saved:
        with suppress(StateError, KeyError):  # it is damaged, was pruned meanwhile, or has no such node
            if isinstance(state := store.read(name, number).nodes[node].value()["state"], dict):
                yield state
