"""Ports, the edges between them, and the operator `>>` that draws edges.

`a >> b >> c` changes no node. It returns a path, which is a tuple of edges that `Graph(…)` collects. The left side of
`>>` is an `Outlet`, whose `_tail()` is the port at which the edge starts. The right side is an `Inlet`, whose `_head()`
is the port at which it ends. Methods under `if not TYPE_CHECKING` exist only to explain a wrong use at run time; type
checkers must not see them, or they would accept that use.
"""

from __future__ import annotations

from dataclasses import dataclass
from inspect import isfunction
from typing import TYPE_CHECKING, Any, Generic, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node, Step

# With this bound, pyright and mypy accept a lambda without annotations: `Map("twice", lambda n: 2 * n)`.
I_contra = TypeVar("I_contra", contravariant=True, bound=Any, default=Any)
O_co = TypeVar("O_co", covariant=True, bound=Any, default=Any)
T = TypeVar("T", bound=Any, default=Any)

DEFAULT_CAPACITY = 8192
"""The most items that an edge without a capacity of its own holds.

In front of a slow node it holds far fewer, because the engine makes the sources wait.
"""


class Inlet(Generic[I_contra]):
    """The right side of `>>`: an input port, a Step or a Sink."""

    def _head(self) -> In[Any]:
        """Return the port to which an edge leads. For a node, that is `in_`."""
        return self.in_  # type: ignore[attr-defined, no-any-return]  # ports override this

    if not TYPE_CHECKING:

        def __rrshift__(self, sources: object) -> object:
            """Explain why nothing can be drawn from `sources`. Python calls this if the left side is no Outlet."""
            each = ", ".join(f"{name} >> {_as_code(self)}" for name in _ends_as_code(sources))
            hint = f"draw one edge from each of them: {each}" if each else "an edge leads from a node or an output port"
            raise GraphError(f"{sources!r} >> {self!r}: {hint}")


class Outlet(Generic[O_co]):
    """The left side of `>>`: an output port, a Source, a Step, or a path that ends in a Step."""

    def _tail(self) -> Out[O_co]:
        """Return the port from which an edge leads. For a node, that is `out`."""
        return self.out  # type: ignore[attr-defined, no-any-return]  # ports and paths override this

    def _edges_before(self) -> tuple[Edge, ...]:
        """Return the edges of the path so far."""
        return ()

    @overload
    def __rshift__(self, target: Step[O_co, T]) -> Path[T]: ...
    @overload
    def __rshift__(self, target: Inlet[O_co]) -> ClosedPath: ...
    def __rshift__(self, target: Any) -> Any:
        """Draw an edge to `target`. The result is a path, which continues from the `out` of `target` if it has one."""
        if not isinstance(target, Inlet):
            raise GraphError(f"{self!r} >> {target!r}: {_hint_for_wrong_target(target, _as_code(self))}")
        edges = (*self._edges_before(), Edge(self._tail(), target._head()))
        return Path(edges, target._tail()) if isinstance(target, Outlet) else ClosedPath(edges)


@dataclass(frozen=True, eq=False, repr=False)
class Port:
    """A place where items enter or leave a node."""

    node: Node
    name: str

    def __repr__(self) -> str:
        return f"{self.node.name}.{self.name}"


class In(Port, Inlet[I_contra]):
    """An input port. Draw to it with `a >> b.left`; several edges into one port are merged in arrival order."""

    def _head(self) -> In[Any]:
        return self


class Out(Port, Outlet[T]):  # invariant, so that type checkers find a wrong item in `emit(port, item)`
    """An output port. Draw from it with `a.error >> b`; of several edges from one port each gets every item."""

    def _tail(self) -> Out[T]:
        return self


@dataclass(frozen=True, eq=False)
class Edge:
    """A connection from an output port to an input port.

    `capacity` is how many items its channel holds before the sender waits; None means `DEFAULT_CAPACITY`, or
    more after a node that works on columns.
    """

    source: Out[Any]
    target: In[Any]
    capacity: int | None = None

    def __repr__(self) -> str:
        return f"{self.source!r} -> {self.target!r}"


class ClosedPath:
    """Edges that end in a sink or in a named input port, so that the path cannot continue."""

    def __init__(self, edges: tuple[Edge, ...]) -> None:
        self.edges = edges

    def capacity(self, items: int) -> ClosedPath:
        """Return the same path with room for at most `items` items on its last edge.

        In front of a slow node, such an edge really fills up. An edge without a capacity of its own holds only a
        fraction of a second of that node's work.

        Raises: GraphError if `items` is less than 1.
        """
        return ClosedPath(_with_capacity(self.edges, items))

    def __repr__(self) -> str:
        return ", ".join(map(repr, self.edges))

    if not TYPE_CHECKING:

        def __rshift__(self, target: object) -> object:
            node = self.edges[-1].target.node
            if [*node.outputs] == ["error"]:  # a sink has no other output
                hint = f"{node.name} is a sink, where a path ends; draw {target!r} from a node before it"
            else:
                hint = f"this path ends here; {named_outputs(node)}"
            raise GraphError(f"{self!r} >> {target!r}: {hint}")


class Path(Outlet[O_co], ClosedPath):
    """Edges that end in a node with the port `out`. `>>` continues from there."""

    def __init__(self, edges: tuple[Edge, ...], tail: Out[O_co]) -> None:
        ClosedPath.__init__(self, edges)
        self._end = tail

    def capacity(self, items: int) -> Path[O_co]:
        """Return the same path with room for at most `items` items on its last edge.

        In front of a slow node, such an edge really fills up. An edge without a capacity of its own holds only a
        fraction of a second of that node's work.

        Raises: GraphError if `items` is less than 1.
        """
        return Path(_with_capacity(self.edges, items), self._end)

    def _tail(self) -> Out[O_co]:
        return self._end

    def _edges_before(self) -> tuple[Edge, ...]:
        return self.edges


def _with_capacity(edges: tuple[Edge, ...], items: int) -> tuple[Edge, ...]:
    *before, last = edges
    if items < 1:
        raise GraphError(f"{last!r}: a channel must hold at least 1 item, not {items}")
    return (*before, Edge(last.source, last.target, items))


# --- Hints: what to draw instead ---


def named_outputs(node: Node) -> str:
    """Return a hint that names the output ports of a node that has no port `out`."""
    ports = [f'{node.name}["{port}"]' if not hasattr(node, port) else f"{node.name}.{port}" for port in node.outputs]
    return f"draw from {', '.join(ports)}" if ports else f"{node.name} has no output port"


def _hint_for_wrong_target(target: Any, source: str) -> str:
    """Return what to draw from `source` instead of `target`, to which no edge can lead."""
    if names := _ends_as_code(target):
        return "draw one edge to each of them: " + ", ".join(f"{source} >> {name}" for name in names)
    if isfunction(target):
        name = target.__name__ if target.__name__.isidentifier() else "f"
        return f'a function is not a node; draw to sw.Map("{name}", {name})'
    inputs = getattr(target, "inputs", {})
    if not inputs:
        return "an edge must lead to a node with an input, or to an input port"
    ports = [f"{target.name}.{'in_' if port == 'in' else port}" for port in inputs]
    return f"say which of its inputs: draw to {' or '.join(ports)}"


def _ends_as_code(several: object) -> list[str]:
    """Return the nodes and ports in a list, tuple or set as a user's code would name them."""
    ends = several if isinstance(several, list | tuple | set) else ()
    return [_as_code(end) for end in ends if isinstance(end, Inlet | Outlet)]


def _as_code(end: object) -> str:
    """Return a node or port as a user's code would name it."""
    return repr(end) if isinstance(end, Port) else getattr(end, "name", "…")
