"""Find the nodes whose results change if a run is drained, and the next run continues with more input.

A drain ends a run by finishing everything: open windows send what they have so far. That result is *cut short*, because
the next run sends a second one for the same window. Deployments and restarts use this to warn.
"""

from __future__ import annotations

from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source

_END_HOOKS = ("finished", "on_timer", "on_timeout")
"""A user's node that defines one of these methods may send results when its inputs end."""


def cut_short_by_drain(graph: Graph) -> tuple[str, ...]:
    """Return the names of the nodes that send results early when their inputs end, as windows and timers do."""
    return tuple(node.name for node in graph if _is_cut_short(node))


def is_known_to_end(graph: Graph) -> bool:
    """Return whether each source of the graph is sure to end by itself."""
    return all(node._is_known_to_end() for node in graph if isinstance(node, Source))


def _is_cut_short(node: Node) -> bool:
    if isinstance(node, Sink):
        return False
    user_classes = [kind for kind in type(node).__mro__ if not is_package_module(kind.__module__)]
    has_end_hook = any(hook in vars(kind) for kind in user_classes for hook in _END_HOOKS)
    return node.cut_short_at_end or has_end_hook  # built-in nodes declare it with this flag
