"""Check that a node has the methods that the engine calls on it, its *hooks*, and that calling them does something.

These checks catch the usual mistakes in a user's own node class: `on_item` is missing or misspelt, or a hook is `async`
or has `yield`, so that a plain call would run none of its code. `kind_of(method)` returns "coroutine", "generator" or
"async generator", and None for a plain method. Each check yields a sentence for each problem, and the caller raises
them together.
"""

from __future__ import annotations

from collections.abc import Iterator
from difflib import get_close_matches
from typing import Any

from streamweave_lab.graph.checks.user_functions import Kind, kind_of
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.later_names import FORMER_HOOKS
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import declares
from streamweave_lab.graph.source import AsyncSource, Source
from streamweave_lab.helpers.typehints import signature_of

_HOOKS = (
    "opened",
    "configure",
    "on_batch",
    "advanced",
    "frontier_out",
    "finished",
    "closed",
    "check_outside",
    "accepts",
    "ended",
    "snapshot",
    "make_durable",
    "restore",
    "brought_up",
    "migrate",
    "restart_from",
    "woken",
    "work",
    "poll",
    "seek",
    "stream",
    "on_timer",
    "on_timeout",
)
"""All hooks except those that take one item: `on_item` and `on_<port>`."""

_ALLOWED_KINDS: dict[str, Kind] = {"work": "coroutine", "stream": "async generator", "check_outside": "generator"}
"""The hooks that need not be plain methods, each with the kind that it may have."""


def uncallable_hooks(node: Node) -> Iterator[str]:
    """Yield a sentence for each hook that is async or a generator, so that calling it would do nothing."""
    # A class with its own `on_batch`, such as KeyedStep, may call `on_item`. For others, `missing_logic` checks it.
    has_own_on_batch = type(node).on_batch is not Node.on_batch
    names = (*_HOOKS, "on_item") if has_own_on_batch else _HOOKS
    for name in names:
        method = _find_hook(node, name)
        if method is not None and not is_package_module(str(getattr(method, "__module__", ""))):
            kind = kind_of(method)
            if kind is not None and kind != _ALLOWED_KINDS.get(name):
                yield _uncallable_message(node, name, kind)


def missing_logic(node: Node) -> Iterator[str]:
    """Yield a sentence for each method that a node must have for its items, and that is missing or cannot be called."""
    node_class: Any = type(node)
    if node._call_timeout is not None and not node._can_time_out:  # it has timeout=, but nothing to cancel
        yield (
            f"{node!r}: timeout= cannot end a call that runs on the event loop; use a coroutine function, "
            f'or Map(…, workers=1, on="threads", timeout=…)'
        )
    if isinstance(node, AsyncSource):
        if node_class.stream is AsyncSource.stream:
            yield f"{node!r} must define stream(), which yields lists of items{_misspelling_hint(node, 'stream')}"
    elif isinstance(node, Source):
        if node_class.poll is Source.poll:
            hint = _misspelling_hint(node, "poll")
            yield f"{node!r} must define poll(limit), which returns items, Wait(seconds) or END{hint}"
    elif node_class.on_batch is Node.on_batch and "on_batch" not in vars(node) and not node.awaits:
        # The default `on_batch` is in use, which calls one method for each input port. (A node that `awaits` gets its
        # items through `work` instead.)
        for port in node.inputs:
            yield from _problems_of_method(node, port, "on_item" if port == "in" else f"on_{port}")


def _problems_of_method(node: Node, port: str, name: str) -> Iterator[str]:
    """Yield what is wrong with the method that takes the items of a port."""
    method = _find_hook(node, name)
    if method is None or method is Node.on_item:
        hint = _misspelling_hint(node, name)
        # A node with other logic may keep the default `on_item`, unless it seems to have misspelt its own.
        if hint or method is None or not _acts_without_items(node):
            yield f"{node!r} must define {name}(item), which takes the items of its port {port}{hint}"
    elif (kind := kind_of(method)) is not None:
        yield _uncallable_message(node, name, kind)
    elif not _takes_an_item(getattr(node, name)):
        signature = signature_of(getattr(type(node), name, method))
        yield f"{node!r} has {name}{signature}, but it is called with one item: define {name}(self, item)"


def _find_hook(node: Node, name: str) -> Any:
    """Return the hook that is set on the node itself, or else that of its class; None if there is none."""
    # `declares` is False for an attribute that only happens to have the name of a hook.
    own_hook = vars(node)[name] if declares(node, name) else None
    return own_hook or getattr(type(node), name, None)


def _uncallable_message(node: Node, name: str, kind: Kind) -> str:
    """Return what is wrong with a hook that is not a plain method, and what to do."""
    written = getattr(_find_hook(node, name), "__name__", name)
    if FORMER_HOOKS.get(written) == name:  # the user has defined it under its older name, so the message uses that
        name = written
    if name == "stream":
        return f"{node!r} must define stream() as an async generator: async def stream(self), with yield [item, …]"
    if kind == "generator":
        remedy = "return a list of items" if name == "poll" else "send items with self.emit(self.out, …)"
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
        signature_of(method).bind(None)  # type: ignore[arg-type]  # if it is not callable, that is a TypeError too
    except TypeError:
        return False
    except ValueError:  # a method written in C has no signature
        return True
    return True


def _misspelling_hint(node: Node, name: str) -> str:
    """Return a hint if the node has a method whose name is nearly `name`."""
    own = [n for n in dir(type(node)) if callable(getattr(type(node), n)) and not hasattr(Node, n) and n != name]
    close = get_close_matches(name, own, n=1, cutoff=0.75)
    return f"; it defines {close[0]} instead" if close else ""
