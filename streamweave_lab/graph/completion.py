"""Complete `run["out"].` in IPython with what that very node offers.

Jedi reads only the source of `__getitem__`, so it cannot know which kind of node has which name.
"""

from __future__ import annotations

import re
import sys
from functools import cache
from typing import Any

from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink, Step
from streamweave_lab.graph.source import AsyncSource, Source
from streamweave_lab.tracebacks.debugger import running_shell

_NODE_AND_DOT = re.compile(r"""(?<![\w.])(?P<variable>\w+)\[(["'])(?P<node>[^"']+)\2\]\.(?P<begun>\w*)$""")
_FOR_USERS = frozenset({"name", "holds"})
"""The names of `Node` that completion offers. The others are hooks."""


@cache  # `%reload_ext` runs the package's __init__ again
def complete_nodes() -> None:
    """Add the completion to IPython, if that is running."""
    if (shell := running_shell()) is None or (completer := sys.modules.get("IPython.core.completer")) is None:
        return

    def match(context: Any) -> dict[str, Any]:
        begun, names = completions(context.text_until_cursor, shell.user_ns)
        found = [completer.SimpleCompletion(name, type="property") for name in names]
        return {"completions": found, "matched_fragment": begun, "suppress": bool(found)}

    shell.Completer.custom_matchers.append(completer.context_matcher(identifier="sw.nodes")(match))


def completions(line: str, variables: dict[str, Any]) -> tuple[str, list[str]]:
    """Return the begun word at the end of `line`, and the attributes that it may become; none if no node is before it.

    Hooks, such as `on_batch`, are offered only if nothing else fits.
    """
    found = _NODE_AND_DOT.search(line)
    if found is None or (node := _node(variables.get(found["variable"]), found["node"])) is None:
        return "", []
    begun = found["begun"]
    fitting = [name for name in dir(node) if name.startswith(begun) and (begun or not name.startswith("_"))]
    hooks = {name for base in (Node, Step, Sink, Source, AsyncSource) for name in dir(base)} - _FOR_USERS
    return begun, [name for name in fitting if name not in hooks] or fitting


def _node(holder: object, name: str) -> object:
    """Return the node of a graph or a run, or an object with its attributes, without asking a store or a server."""
    if not type(holder).__module__.startswith(f"{__name__.partition('.')[0]}."):
        return None
    if (ask := getattr(holder, "_node_to_complete", None)) is not None:
        return ask(name)
    graph = holder if isinstance(holder, Graph) else getattr(holder, "graph", None)
    return graph.nodes.get(name) if isinstance(graph, Graph) else None
