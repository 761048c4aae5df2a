"""Warn at the start of a run if later nodes would go wrong because a Window sends a result again.

With `early=` or `allowed_lateness=`, a window may send the count 3 and later the count 4, which replaces it. A table
with the key (sensor, start) handles that; a node that adds up the counts gets 7.

The check follows the edges from the Window through nodes without state, such as Map and Filter. Each path must end in a
node that replaces rows by a suitable key. Anything else is named in the warning, and so is a filter on the way that may
pass the old version and drop the new one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from streamweave_lab.graph.facts import Read, facts_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.walks import STOP, edges_after
from streamweave_lab.operators.windows.sizes import Session
from streamweave_lab.operators.windows.window_state import WindowOptions

_BOUNDS = frozenset({"start", "end"})


def warning_about_replaced_results(window: Node, options: WindowOptions, edges: Sequence[Edge]) -> str | None:
    """Return a warning that names the nodes that would go wrong, and the remedy; None if there are none."""
    problems = list(dict.fromkeys(_ResultPaths(window, options).problems_on(edges)))
    if not problems:
        return None
    causes, remedies = [], []
    if options.early:
        causes.append("early=")
        remedies.append("leave out early=")
    if options.allowed_lateness:
        causes.append("allowed_lateness=")
        remedies.append("add final=True")
    return (
        f"{window.name} sends results again because of {' and '.join(causes)}, and each replaces an earlier one; but "
        f"{', and '.join(problems)}. To send each result once, {' and '.join(remedies)} in {window.name}. If you want "
        f"every version, say so with final=False"
    )


class _ResultPaths:
    """The results of one Window on their way through a graph."""

    def __init__(self, window: Node, options: WindowOptions) -> None:
        self._options = options
        self._window = window
        layout = options.layout  # the columns of flat rows; None if results have the fields key, start, end and value
        self._key_fields = frozenset(("key",) if layout is None else layout.keys)
        self._value_fields = frozenset(("value",) if layout is None else layout.names) - self._key_fields - _BOUNDS
        """The fields with the aggregates, which differ between versions."""
        self._has_sessions = isinstance(options.size, Session)
        """Sessions grow and merge, so a new version may have another start and end."""
        self._stable_fields = self._key_fields if self._has_sessions else self._key_fields | _BOUNDS
        """The fields that a result shares with those that it replaces."""

    def problems_on(self, edges: Sequence[Edge]) -> Iterator[str]:
        """Yield what goes wrong in the nodes after the window, as parts of a sentence."""
        for edge, filter_name in edges_after(edges, self._window.name, None, self._filter_before):
            if not _only_passes_on(edge.target.node) and (problem := self._problem_of(edge.target.node, filter_name)):
                yield problem

    def _filter_before(self, edge: Edge, filter_name: str | None) -> Any:
        """Return the name of the last node before an edge that may drop a version, or None; STOP if none gets there."""
        sender = edge.source.node
        if edge.source.name in ("error", "late") or not (sender is self._window or _only_passes_on(sender)):
            return STOP
        facts = facts_of(sender)
        # A condition is safe only if it is known to read nothing that differs between versions.
        is_safe = all(read.fields is not None and read.fields <= self._stable_fields for read in facts.reads)
        return sender.name if facts.drops and not is_safe else filter_name

    def _problem_of(self, node: Node, filter_name: str | None) -> str | None:
        """Return what goes wrong in a sink or a node with state, as part of a sentence; None if nothing does."""
        facts = facts_of(node)
        if facts.keeps == "all":
            return f"{node.name} keeps every version in its items and to_pandas()"
        # `key` becomes the fields by which the node replaces items; None if a function hides them.
        if facts.keeps == "latest":  # without a key, it keeps a single item
            key = Read(node.key_for("in")).fields
        elif facts.unique is not None:
            outer, inner = Read(node.key_for("in")).fields, Read(facts.unique).fields
            key = None if outer is None or inner is None else outer | inner
        elif not (key := frozenset(facts.replaces_by)):
            return f"{node.name} takes each version for a new item"
        if key is not None and key & self._value_fields:
            return f"{node.name} keeps every version, because its key has the value of a result"
        if filter_name:
            return f"{node.name} keeps an old version if {filter_name} leaves the new one out"
        if key is not None and key <= self._key_fields:  # it has no start or end, so all windows of a key share a row
            # Only a late item can make an earlier window be sent after a later one.
            is_at_risk = self._options.allowed_lateness > 0
            return f"{node.name} lets a correction overwrite the result of a later window" if is_at_risk else None
        return f"{node.name} keeps a session that has become part of another" if self._has_sessions else None


def _only_passes_on(node: Node) -> bool:
    """Return whether a node handles each item by itself and sends it on, as Map, Filter and Lookup do."""
    is_stateless = node.spread == "anywhere"  # only such a node may run on any shard
    return not isinstance(node, Sink) and (is_stateless or not facts_of(node).depends_on_order)
