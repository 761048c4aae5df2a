"""Check a graph when it is drawn, and its logic before it runs. Each check reports everything that is wrong at once."""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from difflib import get_close_matches
from itertools import pairwise
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.edge_types import type_problem
from streamweave_lab.graph.checks.user_functions import Kind, kind_of
from streamweave_lab.graph.code.edits import warn_of_old_code
from streamweave_lab.graph.fields.times import not_plain_error
from streamweave_lab.graph.later_names import FORMER_HOOKS
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.graph.own_names import declares, keep_attributes_apart
from streamweave_lab.graph.port import ClosedPath, Edge
from streamweave_lab.graph.source import AsyncSource, Source, written_options
from streamweave_lab.typehints import signature_of

_MAY_BE_OPEN = {"error", "late", "left_only", "right_only", "excess"}
"""Output ports that need no edge. Items that leave there are failures, or are dropped on purpose and counted."""


class JudgesItsGraph:
    """A built-in node that may see from the graph alone that the nodes after it will go wrong."""

    def _doubt_about(self, edges: Sequence[Edge]) -> str | None:
        """Return a warning, or None."""
        raise NotImplementedError


def check_drawing(graph: str, paths: tuple[Any, ...]) -> tuple[dict[str, Node], tuple[Edge, ...]]:
    """Return the nodes of `paths` by name, in topological order, and their edges in the order of drawing.

    Raises: GraphError that names everything that is wrong.
    """
    drawn, problems = _unique_edges(paths)
    edges = tuple(drawn)
    connected = [node for edge in edges for node in (edge.source.node, edge.target.node)]
    nodes = list(dict.fromkeys([*connected, *(path for path in paths if isinstance(path, Node))]))
    for node in nodes:
        keep_attributes_apart(node)
    ordered, stuck = _topological_order(nodes, edges)
    problems += _repeated_names(nodes)
    problems += _open_ports(nodes, edges)
    problems += [problem for edge in edges if (problem := type_problem(edge))]
    problems += _unusable_times(nodes)
    problems += [problem for node in nodes for problem in _uncallable_hooks(node)]
    if stuck:
        problems.append(
            f"it has a cycle: {_find_cycle(stuck, edges)}; a graph must flow one way. To process an item repeatedly, "
            f"use sw.Iterate(name, f, until=…, limit=…)"
        )
    if problems:
        raise GraphError(_message(graph, problems))
    return {node.name: node for node in ordered}, edges


def check_start(graph: str, nodes: Iterable[Node], config: object) -> None:
    """Check that all nodes have their logic and can run together, and that `config` is a configuration.

    In a notebook, warn if the nodes were made before their code was edited.

    Raises: GraphError that names all methods that are missing or cannot be called; TypeError for the configuration.
    """
    nodes = list(nodes)
    problems = [problem for node in nodes for problem in (*_missing_logic(node), *_uncallable_hooks(node))]
    problems += [problem for node in nodes for problem in node._conflicts_with(nodes)]
    if problems:
        raise GraphError(_message(graph, problems))
    from streamweave_lab.config.model import Config

    if isinstance(config, type) and issubclass(config, Config):
        name = config.__name__
        raise TypeError(f"graph {graph!r} needs an instance of {name}, not the class; pass {name}() or {name}.load()")
    if config is not None and not isinstance(config, Config):
        raise TypeError(
            f"graph {graph!r} needs an instance of a class derived from sw.Config, such as Settings(speed=60), "
            f"not {config!r:.80}"
        )
    warn_of_old_code(graph, nodes)


def warn_of_doubts(graph: str, nodes: Iterable[Node], edges: Sequence[Edge]) -> None:
    """Show the warnings of the nodes that judge their graph."""
    for node in nodes:
        if isinstance(node, JudgesItsGraph) and (doubt := node._doubt_about(edges)):
            with suppress(RuntimeWarning):  # where warnings are errors, the graph still starts
                # Without a registry, it is shown at each start.
                warnings.warn_explicit(f"graph {graph!r}: {doubt}", RuntimeWarning, "streamweave_lab", 0)


def _message(graph: str, problems: list[str]) -> str:
    if len(problems) == 1:
        return f"graph {graph!r}: {problems[0]}"
    return f"graph {graph!r} has {len(problems)} problems:" + "".join(f"\n- {problem}" for problem in problems)


# --- Edges and names ---


def _unique_edges(paths: tuple[Any, ...]) -> tuple[list[Edge], list[str]]:
    """Return the edges of all paths, and what is wrong with the paths."""
    edges: dict[tuple[int, str, int, str], Edge] = {}
    problems: list[str] = []
    for path in paths:
        if not isinstance(path, ClosedPath | Node):
            problems.append(f"{path!r} is not a path; draw one with >>")
            continue
        for edge in path.edges if isinstance(path, ClosedPath) else ():
            ends = (id(edge.source.node), edge.source.name, id(edge.target.node), edge.target.name)
            if edges.setdefault(ends, edge) is not edge:
                problems.append(f"the edge {edge!r} is drawn twice")
    return list(edges.values()), problems


def _repeated_names(nodes: list[Node]) -> Iterator[str]:
    for name, count in Counter(node.name for node in nodes).items():
        if count > 1:
            kinds = ", ".join(node.kind for node in nodes if node.name == name)
            yield f"{count} nodes are named {name!r} ({kinds}); give each its own name"


def _open_ports(nodes: list[Node], edges: tuple[Edge, ...]) -> Iterator[str]:
    fed = {(edge.target.node, edge.target.name) for edge in edges}
    drained = {(edge.source.node, edge.source.name) for edge in edges}
    for node in nodes:
        for port in node.inputs:
            if (node, port) not in fed:
                unneeded = port == "in" and len(node.inputs) > 1 and isinstance(node, Step)
                hint = ", or derive its class from sw.Node, because a Step always has `in`" if unneeded else ""
                yield f"nothing leads to {node.name}.{port}; draw an edge to it{hint}"
        for port in node.outputs:
            if port not in _MAY_BE_OPEN and (node, port) not in drained:
                yield (
                    f"{node.name}.{port} leads nowhere, so its items would be lost; "
                    f"draw an edge from it to a step or a sink"
                )


def _unusable_times(nodes: list[Node]) -> Iterator[str]:
    """Check `time`, `lag` and `idle_after` of all sources, which cannot check plain attributes when they are set."""
    for source in nodes:
        if isinstance(source, Source) and kind_of(source.time) is not None:
            yield str(not_plain_error(source, source.time))
        elif isinstance(source, Source):
            try:
                written_options(source)
            except GraphError as error:
                yield str(error)


def _topological_order(nodes: list[Node], edges: tuple[Edge, ...]) -> tuple[list[Node], dict[Node, set[Node]]]:
    """Return the nodes in topological order; ties keep the order of drawing. This is Kahn's algorithm.

    If there is a cycle, also return the nodes that it holds up, each with the nodes before it.
    """
    waiting = {node: {e.source.node for e in edges if e.target.node is node} for node in nodes}
    ordered: list[Node] = []
    while (free := next((node for node, before in waiting.items() if not before), None)) is not None:
        ordered.append(free)
        del waiting[free]
        for before in waiting.values():
            before.discard(free)
    return ordered, waiting


def _find_cycle(waiting: dict[Node, set[Node]], edges: tuple[Edge, ...]) -> str:
    """Walk upstream from any waiting node until a node appears again, and return the edges between."""
    node = next(iter(waiting))
    seen: list[Node] = []
    while node not in seen:
        seen.append(node)
        node = next(before for before in waiting[node] if before in waiting)
    ring = [*seen[seen.index(node) :], node][::-1]
    steps = [next(e for e in edges if e.source.node is a and e.target.node is b) for a, b in pairwise(ring)]
    return ", ".join(map(repr, steps))


# --- The methods that the engine calls ---

_HOOKS = (
    "opened", "configure", "on_batch", "advanced", "frontier_out", "finished", "closed", "check_outside", "accepts",
    "ended", "snapshot", "make_durable", "restore", "brought_up", "migrate", "restart_from", "woken", "work", "poll",
    "seek", "stream", "on_timer", "on_timeout",
)  # fmt: skip
"""All of them except `on_item` and its like."""

_ALLOWED_KINDS: dict[str, Kind] = {"work": "coroutine", "stream": "async generator", "check_outside": "generator"}
"""Hooks that need not be plain methods."""

_THIS_PACKAGE = __name__.partition(".")[0] + "."


def _uncallable_hooks(node: Node) -> Iterator[str]:
    """Yield a sentence for each hook that is async or a generator, so that calling it would do nothing."""
    calls_on_item = type(node).on_batch is not Node.on_batch  # as a KeyedStep does; otherwise see `_missing_logic`
    for name in (*_HOOKS, "on_item") if calls_on_item else _HOOKS:
        method = _method(node, name)
        if method is not None and not str(getattr(method, "__module__", "")).startswith(_THIS_PACKAGE):
            kind = kind_of(method)
            if kind is not None and kind != _ALLOWED_KINDS.get(name):
                yield _uncallable(node, name, kind)


def _missing_logic(node: Node) -> Iterator[str]:
    """Yield a sentence for each method that a node must have for its items, and that is missing or cannot be called."""
    kind: Any = type(node)
    if node._call_timeout is not None and not node._can_time_out:
        yield (
            f"{node!r}: timeout= cannot end a call that runs on the event loop; use a coroutine function, "
            f'or Map(…, workers=1, on="threads", timeout=…)'
        )
    if isinstance(node, AsyncSource):
        if kind.stream is AsyncSource.stream:
            yield f"{node!r} must define stream(), which yields lists of items{_misspelt(node, 'stream')}"
    elif isinstance(node, Source):
        if kind.poll is Source.poll:
            misspelt = _misspelt(node, "poll")
            yield f"{node!r} must define poll(limit), which returns items, Wait(seconds) or END{misspelt}"
    elif kind.on_batch is Node.on_batch and "on_batch" not in vars(node) and not node.awaits:
        for port in node.inputs:
            yield from _problems_of_method(node, port, "on_item" if port == "in" else f"on_{port}")


def _problems_of_method(node: Node, port: str, name: str) -> Iterator[str]:
    """Yield what is wrong with the method that takes the items of a port."""
    method = _method(node, name)
    if method is None or method is Node.on_item:
        misspelt = _misspelt(node, name)
        if misspelt or method is None or not _acts_without_items(node):
            yield f"{node!r} must define {name}(item), which takes the items of its port {port}{misspelt}"
    elif (kind := kind_of(method)) is not None:
        yield _uncallable(node, name, kind)
    elif not _takes_an_item(getattr(node, name)):
        signature = signature_of(getattr(type(node), name, method))
        yield f"{node!r} has {name}{signature}, but it is called with one item: define {name}(self, item)"


def _method(node: Node, name: str) -> Any:
    return (declares(node, name) and vars(node)[name]) or getattr(type(node), name, None)


def _uncallable(node: Node, name: str, kind: Kind) -> str:
    """Return what is wrong with a hook that is not a plain method, and what to do."""
    written = getattr(_method(node, name), "__name__", name)
    if FORMER_HOOKS.get(written) == name:
        name = written
    if name == "stream":
        return f"{node!r} must define stream() as an async generator: async def stream(self), with yield [item, …]"
    if kind == "generator":
        remedy = {"poll": "return a list of items"}.get(name, "send items with self.emit(self.out, …)")
        return f"{node!r} has yield in {name}, so that calling it does nothing; {remedy}"
    if name == "poll":
        return f"{node!r} has an async poll, which is not awaited; derive it from sw.AsyncSource and define stream()"
    return (
        f"{node!r} has an async {name}, which is not awaited; use sw.MapAsync or sw.ForEach with an async function for "
        f"what must be awaited, or make {name} a plain method"
    )


def _acts_without_items(node: Node) -> bool:
    """Return whether a node has other logic, so that it may be meant for an input on which nothing comes."""
    hooks = ("opened", "woken", "advanced", "finished", "closed")
    return any(getattr(type(node), hook) is not getattr(Node, hook) for hook in hooks)


def _takes_an_item(method: object) -> bool:
    try:
        signature_of(method).bind(None)  # type: ignore[arg-type]
    except TypeError:
        return False
    except ValueError:  # a method written in C has no signature
        return True
    return True


def _misspelt(node: Node, name: str) -> str:
    """Return a hint if the node has a method whose name is nearly `name`."""
    own = [n for n in dir(type(node)) if callable(getattr(type(node), n)) and not hasattr(Node, n) and n != name]
    close = get_close_matches(name, own, n=1, cutoff=0.75)
    return f"; it defines {close[0]} instead" if close else ""


__all__ = ["JudgesItsGraph", "check_drawing", "check_start", "warn_of_doubts"]
