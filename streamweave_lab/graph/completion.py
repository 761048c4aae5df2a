"""Tab completion in IPython: after `run["out"].`, offer the attributes of that very node.

Jedi, IPython's own completer, reads only the source of `__getitem__`, so it cannot know which class the node has.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from typing import Any

from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink, Step
from streamweave_lab.graph.source import AsyncSource, Source
from streamweave_lab.helpers.extras import optional
from streamweave_lab.helpers.platforms.hosts import running_shell

_NODE_AND_DOT = re.compile(r"""(?<![\w.])(?P<variable>\w+)\[(["'])(?P<node>[^"']+)\2\]\.(?P<prefix>\w*)$""")
_OFFERED_NODE_NAMES = frozenset({"name", "holds"})
"""The names of `Node` that completion offers. The others are hooks."""


def complete_nodes() -> None:
    """Add the completion to IPython, if that is running. Safe to call twice."""
    if (shell := running_shell()) is not None:
        add_completion(shell, "sw.nodes", "property", lambda line: completions(line, shell.user_ns))


def add_completion(shell: Any, identifier: str, kind: str, find: Callable[[str], tuple[str, list[str]]]) -> None:
    """Add a completion to `shell`. `find` returns a line's unfinished word, and the words that it could become.

    This replaces an earlier completion with the same `identifier`. Before IPython 8.6 it does nothing.
    """
    completer: Any = sys.modules.get("IPython.core.completer")
    if not hasattr(completer, "context_matcher"):
        return

    def match(context: Any) -> dict[str, Any]:
        prefix, words = find(context.text_until_cursor)
        found = [completer.SimpleCompletion(word, type=kind) for word in words]
        return {"completions": found, "matched_fragment": prefix, "suppress": bool(found)}

    remove_completion(shell, identifier)
    with optional("tab completion"):
        shell.Completer.custom_matchers.append(completer.context_matcher(identifier=identifier)(match))


def remove_completion(shell: Any, identifier: str) -> None:
    """Undo `add_completion`, if it has added one."""
    with optional("tab completion"):
        matchers = shell.Completer.custom_matchers
        matchers[:] = [each for each in matchers if getattr(each, "matcher_identifier", None) != identifier]


def completions(line: str, variables: dict[str, Any]) -> tuple[str, list[str]]:
    """Return the unfinished word at the end of `line`, and the node's attributes that begin with it.

    Return no attributes unless the line ends like `run["out"].ite`, where `run` is one of the notebook's `variables`.
    Hooks, which are the methods that the engine calls, such as `on_batch`, are offered only if nothing else fits.
    """
    found = _NODE_AND_DOT.search(line)
    if found is None:
        return "", []
    node = _find_node(variables.get(found["variable"]), found["node"])
    if node is None:
        return "", []
    prefix = found["prefix"]
    matching = [name for name in dir(node) if name.startswith(prefix) and (prefix or not name.startswith("_"))]
    hooks = {name for base in (Node, Step, Sink, Source, AsyncSource) for name in dir(base)} - _OFFERED_NODE_NAMES
    without_hooks = [name for name in matching if name not in hooks]
    return prefix, without_hooks if without_hooks else matching


def _find_node(holder: object, name: str) -> object:
    """Return the node of a graph or a run, or an object with its attributes, without asking a store or a server."""
    if not is_package_module(type(holder).__module__):
        return None
    if (ask := getattr(holder, "_node_to_complete", None)) is not None:  # a run may answer this itself
        return ask(name)
    graph = holder if isinstance(holder, Graph) else getattr(holder, "graph", None)
    return graph.nodes.get(name) if isinstance(graph, Graph) else None
