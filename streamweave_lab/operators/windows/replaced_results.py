"""Warn at the start of a run if later nodes would go wrong because a Window sends a result again.

With `early=` or `allowed_lateness=`, a window may send the count 3 and later the count 4, which replaces it. A table
with the key (sensor, start) handles that; a node that adds up the counts gets 7.

The check follows the edges from the Window through nodes without state, such as Map and Filter. Each path must end in a
sink that replaces rows by a suitable key. Anything else is named in the warning, and so is a filter on the way that may
pass the old version and drop the new one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge
from streamweave_lab.operators.combining.merge import Merge
from streamweave_lab.operators.map import Filter, FlatMap
from streamweave_lab.operators.route import Route
from streamweave_lab.operators.sinks import Collect, Latest
from streamweave_lab.operators.windows.sizes import Session
from streamweave_lab.operators.windows.window_state import WindowOptions

_BOUNDS = frozenset({"start", "end"})


def warning_about_replaced_results(window: Node, options: WindowOptions, edges: Sequence[Edge]) -> str | None:
    """Return a warning that names the nodes that would go wrong, and the remedy; None if there are none."""
    problems = list(dict.fromkeys(_ResultPaths(options, edges).problems_after(window)))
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

    def __init__(self, options: WindowOptions, edges: Sequence[Edge]) -> None:
        self._options = options
        self._edges = edges
        layout = options.layout  # the columns of flat rows; None if results have the fields key, start, end and value
        self._key_fields = frozenset(("key",) if layout is None else layout.keys)
        self._value_fields = frozenset(("value",) if layout is None else layout.names) - self._key_fields - _BOUNDS
        """The fields with the aggregates, which differ between versions."""
        self._has_sessions = isinstance(options.size, Session)
        """Sessions grow and merge, so a new version may have another start and end."""
        self._stable_fields = self._key_fields if self._has_sessions else self._key_fields | _BOUNDS
        """The fields that a result shares with those that it replaces."""

    def problems_after(self, window: Node) -> Iterator[str]:
        """Yield what goes wrong in the nodes after the window, as parts of a sentence."""
        # Each edge comes with the name of the last node before it that may drop a version; None if there is none.
        waiting: list[tuple[Edge, str | None]] = [(edge, None) for edge in self._edges_from(window)]
        visited = set()
        while waiting:
            edge, filter_name = waiting.pop(0)
            node = edge.target.node
            if (node.name, filter_name) in visited:
                continue
            visited.add((node.name, filter_name))
            if _only_passes_on(node):
                if self._may_drop_a_version(node):
                    filter_name = node.name
                waiting += [(later, filter_name) for later in self._edges_from(node)]
            elif problem := self._problem_of(node, filter_name):
                yield problem

    def _edges_from(self, node: Node) -> list[Edge]:
        """Return the edges by which results go on from a node; the ports for failed and late items do not count."""
        return [edge for edge in self._edges if edge.source.node is node and edge.source.name not in ("error", "late")]

    def _may_drop_a_version(self, node: Node) -> bool:
        """Return whether a node may pass a result on, but not the one that replaces it."""
        if isinstance(node, Filter):
            conditions = [node._f]  # its predicate
        elif isinstance(node, Route):
            conditions = list(node._predicates.values())
        else:
            return isinstance(node, FlatMap)
        # A condition is safe only if it is known to read nothing that differs between versions.
        return any(fields is None or not fields <= self._stable_fields for fields in map(_fields_of, conditions))

    def _problem_of(self, node: Node, filter_name: str | None) -> str | None:
        """Return what goes wrong in a sink or a node with state, as part of a sentence; None if nothing does."""
        if isinstance(node, Collect):
            return f"{node.name} keeps every version in its items and to_pandas()"
        # `key` becomes the fields by which the node replaces items; None if a function hides them.
        if isinstance(node, Latest):  # a sink that keeps the last item of each key, or without `_key` a single item
            key = frozenset() if node._key is None else _fields_of(node._key)
        elif (key := _key_of_table(node)) is None:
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
    return isinstance(node, Merge) or (is_stateless and not isinstance(node, Sink))


def _fields_of(pick: Callable[..., Any]) -> frozenset[str] | None:
    """Return the fields that a key or a condition reads; None for a function."""
    expression = expression_of(pick)
    return None if expression is None else frozenset(expression.fields)


def _key_of_table(node: Node) -> frozenset[str] | None:
    """Return the columns by which a table of a database replaces rows; None for other nodes, and without a key."""
    key = vars(node).get("key")  # such sinks keep the names of these columns as a tuple
    return frozenset(key) if isinstance(node, Sink) and isinstance(key, tuple) and key else None
