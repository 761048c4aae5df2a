"""Find the nodes that would go wrong because a Window sends a result again, by `early=` or `allowed_lateness=`.

The rule: every such result must reach a sink that replaces the earlier one by a key. All other nodes are doubted.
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


def doubt_about_replaced_results(window: Node, options: WindowOptions, edges: Sequence[Edge]) -> str | None:
    """Return a warning that names the nodes that would go wrong, and the remedy; None if there are none."""
    problems = list(dict.fromkeys(_Results(options, edges).problems_after(window)))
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


class _Results:
    """The results of one Window on their way through a graph."""

    def __init__(self, options: WindowOptions, edges: Sequence[Edge]) -> None:
        self._options, self._edges = options, edges
        layout = options.layout
        self._keys = frozenset(("key",) if layout is None else layout.keys)
        self._values = frozenset(("value",) if layout is None else layout.names) - self._keys - _BOUNDS
        self._merges = isinstance(options.size, Session)
        self._lasting = self._keys if self._merges else self._keys | _BOUNDS
        """The fields that a result shares with those that it replaces."""

    def problems_after(self, window: Node) -> Iterator[str]:
        """Yield what goes wrong in the nodes after the window, as parts of a sentence."""
        waiting = [(edge, "") for edge in self._leaving(window)]
        seen = set()
        while waiting:
            edge, dropper = waiting.pop(0)
            node = edge.target.node
            if (node.name, dropper) in seen:
                continue
            seen.add((node.name, dropper))
            if _keeps_nothing(node):
                dropper = node.name if self._may_drop_a_version(node) else dropper
                waiting += [(later, dropper) for later in self._leaving(node)]
            elif problem := self._problem_of(node, dropper):
                yield problem

    def _leaving(self, node: Node) -> list[Edge]:
        return [edge for edge in self._edges if edge.source.node is node and edge.source.name not in ("error", "late")]

    def _may_drop_a_version(self, node: Node) -> bool:
        """Return whether a node may pass a result on, but not the one that replaces it."""
        if isinstance(node, Filter):
            conditions = [node._f]
        elif isinstance(node, Route):
            conditions = list(node._predicates.values())
        else:
            return isinstance(node, FlatMap)
        return any(fields is None or not fields <= self._lasting for fields in map(_fields_of, conditions))

    def _problem_of(self, node: Node, dropper: str) -> str | None:
        if isinstance(node, Collect):
            return f"{node.name} keeps every version in its items and to_pandas()"
        if isinstance(node, Latest):
            key = frozenset() if node._key is None else _fields_of(node._key)
        elif (key := _key_of_table(node)) is None:
            return f"{node.name} takes each version for a new item"
        if key is not None and key & self._values:
            return f"{node.name} keeps every version, because its key has the value of a result"
        if dropper:
            return f"{node.name} keeps an old version if {dropper} leaves the new one out"
        if key is not None and key <= self._keys:
            is_at_risk = self._options.allowed_lateness > 0
            return f"{node.name} lets a correction overwrite the result of a later window" if is_at_risk else None
        return f"{node.name} keeps a session that has become part of another" if self._merges else None


def _keeps_nothing(node: Node) -> bool:
    """Return whether a node handles each item by itself and sends it on, as Map, Filter and Lookup do."""
    return isinstance(node, Merge) or (node.spread == "anywhere" and not isinstance(node, Sink))


def _fields_of(pick: Callable[..., Any]) -> frozenset[str] | None:
    """Return the fields that a key or a condition reads; None for a function."""
    expression = expression_of(pick)
    return None if expression is None else frozenset(expression.fields)


def _key_of_table(node: Node) -> frozenset[str] | None:
    """Return the columns by which a table of a database replaces rows; None for other nodes, and without a key."""
    key = vars(node).get("key")
    return frozenset(key) if isinstance(node, Sink) and isinstance(key, tuple) and key else None
