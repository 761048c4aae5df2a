"""Check the functions that users give to nodes: each must return a value, not a coroutine or a generator.

Calling an `async def` or a function with `yield` runs none of its code, so such a mistake would go unnoticed. Nodes
check their arguments when they are made. The errors for mistakes that only a call can show are built here too.
"""

from __future__ import annotations

import inspect
from functools import _lru_cache_wrapper, partial
from types import CodeType, CoroutineType
from typing import Any, Literal

from streamweave_lab.errors import GraphError, NotAwaitedError
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.fields.no_values import refuse_aggregate
from streamweave_lab.helpers.showing import show

Kind = Literal["coroutine", "async generator", "generator"]
"""The kinds of object that a function may return in the place of a plain value."""

_RUNNING_WORDS = frozenset(
    ("await", "block", "call", "future", "result", "run", "send", "soon", "submit", "sync", "task")
)
"""Words in names such as `asyncio.run`: a decorator that uses one runs the coroutine of the function it wraps."""


def check_function(owner: object, argument: str, f: Any, *, needed: bool = False) -> None:
    """Check an argument of a node that takes a function: `f` must return a plain value. It may be None unless `needed`.

    `owner` is the node, or something else that takes a function, such as "sw.sum()".

    Raises: GraphError that names the owner, the argument and the remedy.
    """
    if f is None and not needed:
        return
    refuse_aggregate(owner, f)
    if not callable(f):
        raise GraphError(f"{owner}: {argument}= needs a function, not {f!r}")
    if (kind := kind_of(f)) is not None:
        raise wrong_kind_error(owner, argument, f, kind)


def check_callback(owner: object, argument: str, f: object) -> None:
    """Check an argument that may be a function, but is not part of a node's logic, such as `redact`.

    Raises: GraphError if calling it would only make a coroutine or a generator.
    """
    if callable(f) and (kind := kind_of(f)) is not None:
        raise GraphError(f"{owner}: {argument}= needs a plain function, and {function_name(f)!r} is a {kind} function")


def wrong_kind_error(owner: object, argument: str, f: Any, kind: Kind) -> GraphError:
    """Return the error for a function of the wrong kind."""
    name = function_name(f)
    is_main_function = argument == "f"  # as in Map(name, f), and unlike key= or time=
    if kind == "coroutine":
        where = "" if is_main_function else ", drawn before this node, and take the result from its items"
        problem = f"cannot await {name!r}, a coroutine function; use Call or MapAsync for it{where}"
    elif kind == "async generator":
        problem = (
            f"cannot iterate {name!r}, an async generator function; collect its items in an async function that "
            f"returns a list, and use MapAsync for that"
        )
    else:
        also = ", or use FlatMap to send each item that it yields" if is_main_function else ""
        problem = f"needs a value, and {name!r} is a generator function; return the value instead of yielding it{also}"
    return GraphError(f"{owner}: {argument}= {problem}")


def ignored_result_error(kind: str, hook: Any, answer: object) -> Exception:
    """Return the error for a method of a node, such as `on_item`, that has returned a value instead of sending it.

    `kind` is the name of the node's class.
    """
    if type(answer) is CoroutineType:
        return not_awaited_error(kind, answer)
    return TypeError(f"{function_name(hook)} returned {show(answer)}; send it with self.emit(self.out, …) instead")


def not_awaited_error(kind: str, coroutine: CoroutineType[Any, Any, Any]) -> NotAwaitedError:
    """Close a coroutine that a node does not await, and return the error for it. `kind` names the class of the node."""
    coroutine.close()
    return NotAwaitedError(kind, coroutine.__qualname__.rpartition("<locals>.")[2])


def kind_of(f: Any) -> Kind | None:
    """Return what calling `f` makes, or None for a plain value and for what only a call can show.

    This looks through `functools.partial`, methods, objects with a `__call__`, and decorators that set `__wrapped__`.
    """
    if isinstance(f, partial):
        return kind_of(f.func)
    if isinstance(f, _lru_cache_wrapper):
        return kind_of(f.__wrapped__)
    if isinstance(f, type):  # calling a class makes an instance
        return None
    f = getattr(f, "__func__", f) if inspect.ismethod(f) else f
    called = f if inspect.isroutine(f) else getattr(type(f), "__call__", None)  # noqa: B004 - we want the method
    return _declared_kind(f) or _declared_kind(called) or _wrapped_kind(f, called)


def function_name(f: Any) -> str:
    """Return the name of a function as in its `def`."""
    while isinstance(f, partial):
        f = f.func
    return getattr(f, "__name__", None) or repr(f)


def _declared_kind(f: Any) -> Kind | None:
    """Return the kind that a function's own definition shows, by `async` and `yield`; None if it is plain."""
    if inspect.isasyncgenfunction(f):
        return "async generator"
    # asyncio marks objects such as an AsyncMock, which have no `async def`, with a plain object.
    if inspect.iscoroutinefunction(f) or type(getattr(f, "_is_coroutine", None)) is object:
        return "coroutine"
    return "generator" if inspect.isgeneratorfunction(f) else None


def _wrapped_kind(f: Any, called: Any) -> Kind | None:
    """Return the kind of the function that the decorator `f` has wrapped, if it seems to return its result unchanged.

    `called` is the function that a call of `f` runs. A decorator may instead run the coroutine, which the names in its
    code show. It may also turn a generator into a list, which nothing shows; so wrapped generators count as plain.
    """
    inner = inspect.getattr_static(f, "__wrapped__", None)
    code = getattr(called, "__code__", None)
    if inner is None or inner is f or (code is not None and _runs_coroutines(code)):
        return None
    kind = kind_of(inner)
    return None if kind == "generator" else kind


def _runs_coroutines(code: CodeType) -> bool:
    """Return whether code mentions a name, such as `asyncio.run`, by which it probably runs a coroutine."""
    words = {word for part in with_inner(code) for name in part.co_names for word in name.lower().split("_")}
    return bool(words & _RUNNING_WORDS)
