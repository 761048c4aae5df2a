"""Refuse what cannot be traced, and name the way out."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from streamweave_lab.engine.tracing.copies import is_sink
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.source import AsyncSource, Source
from streamweave_lab.helpers.showing import show

MOST_ITEMS = 10_000


def check_traceable(graph: Graph, items: int, inputs: Mapping[str, Any]) -> None:
    """Raise an error that has the way out, if this cannot be traced."""
    sources = [node.name for node in graph if isinstance(node, Source)]
    if type(items) is not int or not 1 <= items <= MOST_ITEMS:
        given = f"{items:,}" if type(items) is int else f"a {type(items).__name__}"  # items must not be shown
        raise ValueError(
            f"graph {graph.name!r}: items= must be a whole number from 1 to {MOST_ITEMS:,}, not {given}; "
            f"to trace other items than the first, give them as in inputs={{{sources[0]!r}: [...]}}"
        )
    if not isinstance(inputs, Mapping) or any(name not in sources for name in inputs):
        given = show(list(inputs), 80) if isinstance(inputs, Mapping) else f"a {type(inputs).__name__}"
        raise ValueError(
            f"graph {graph.name!r}: inputs= needs items by the names of sources ({', '.join(sources)}), as in "
            f"inputs={{{sources[0]!r}: [...]}}, not {given}"
        )
    for name, each in inputs.items():
        if isinstance(each, str | bytes | Mapping) or not (isinstance(each, Iterable) or hasattr(each, "num_rows")):
            raise ValueError(
                f"graph {graph.name!r}: inputs= needs a list or a table of items for {name!r}, not a "
                f"{type(each).__name__}"
            )
    problems = [problem for node in graph if node.name not in inputs and (problem := _why_not(node))]
    if problems:
        raise GraphError(f"graph {graph.name!r} cannot be traced:\n" + "\n".join(f"- {each}" for each in problems))


def _why_not(node: Node) -> str:
    """Return why a node cannot be traced, and the way out; "" if it can."""
    if isinstance(node, Source):
        way_out = f"give some items for it: inputs={{{node.name!r}: [...]}}"
        # Reading a broker or a server would take items from a run, or throw it out.
        if isinstance(node, AsyncSource) or facts_of(node).is_live or not node._goes_back() or _has_empty_seek(node):
            return f"{node!r} is live or can be read only once; {way_out}"
        if not getattr(getattr(node, "_files", None), "is_local", True):  # its thread would race with virtual time
            return f"{node!r} reads a URL; read a local copy, or {way_out}"
    elif node.awaits and not is_sink(node) and not facts_of(node).makes_calls:
        return (
            f"{node!r} is async, so it may change something outside; for the trace, draw a plain function in its "
            f"place, as in sw.Map({node.name!r}, lambda item: item), or use sw.Call, which a trace really calls"
        )
    return ""


def _has_empty_seek(source: Source[Any]) -> bool:
    """Return whether the user's `seek` does nothing, which is how a source of theirs says that it is live."""
    code = getattr(type(source).seek, "__code__", None)
    return code is not None and not code.co_names
