"""Ports, the edges between them, and the operator `>>` that draws edges.

`a >> b >> c` changes no node. It returns a path, which is a tuple of edges that `Graph(…)` collects. The left side of
`>>` is an `Outlet`, whose `_tail()` says where the edge starts. The right side is an `Inlet` or a path, whose `_head()`
says where it ends. Methods under `if not TYPE_CHECKING` exist only to explain a wrong use at run time; type checkers
must not see them, or they would accept that use.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from inspect import isfunction
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, Self, overload

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node, Step
    from streamweave_lab.graph.parts.part import Part

# With this bound, pyright and mypy accept a lambda without annotations: `Map("twice", lambda n: 2 * n)`.
I_contra = TypeVar("I_contra", contravariant=True, bound=Any, default=Any)
O_co = TypeVar("O_co", covariant=True, bound=Any, default=Any)
T = TypeVar("T", bound=Any, default=Any)

DEFAULT_CAPACITY = 8192
"""The most items that an edge without a capacity of its own holds.

In front of a slow node it holds far fewer, because the engine makes the sources wait.
"""


class PathSide(NamedTuple):
    """One side of `>>`: the ports to connect, and the edges and parts that come with them."""

    ports: tuple[Any, ...]
    """Only a port of a part can stand for more than one."""
    edges: tuple[Edge, ...] = ()
    parts: tuple[Part, ...] = ()


class Inlet(Generic[I_contra]):
    """The right side of `>>`: an input port, a Step, a Sink or a Part."""

    def _head(self) -> PathSide:
        """Return where an edge ends. For a node, that is `in_`."""
        return PathSide((self.in_,))  # type: ignore[attr-defined]  # ports and parts override this

    if not TYPE_CHECKING:

        def __rrshift__(self, sources: object) -> object:
            """Explain why nothing can be drawn from `sources`. Python calls this if the left side is no Outlet."""
            each = ", ".join(f"{name} >> {_as_code(self)}" for name in _ends_as_code(sources))
            hint = f"draw one edge from each of them: {each}" if each else "an edge leads from a node or an output port"
            raise GraphError(f"{sources!r} >> {self!r}: {hint}")


class Outlet(Generic[O_co]):
    """The left side of `>>`: an output port, a Source, a Step, a Part, or a path that ends in one of these."""

    def _tail(self) -> PathSide:
        """Return where an edge starts. For a node, that is `out`."""
        return PathSide((self.out,))  # type: ignore[attr-defined]  # ports, parts and paths override this

    @overload
    def __rshift__(self, target: Step[O_co, T]) -> Path[T]: ...
    @overload
    def __rshift__(self, target: Part[O_co, T] | Passage[O_co, T] | Path[T]) -> Path[T]: ...
    @overload
    def __rshift__(self, target: Inlet[O_co] | ClosedPath) -> ClosedPath: ...
    def __rshift__(self, target: Any) -> Any:
        """Draw an edge to `target`. The result is a path, which continues from the `out` of `target` if it has one."""
        receiver = _start_of(target)
        if not isinstance(receiver, Inlet):
            raise GraphError(f"{self!r} >> {target!r}: {_hint_for_wrong_target(target, _as_code(self))}")
        tail, head = self._tail(), target._head()
        drawn = tuple(Edge(source, into) for source in tail.ports for into in head.ports)
        edges = (*tail.edges, *drawn, *head.edges)
        last = target._last if isinstance(target, ClosedPath) else drawn
        kind = Path if isinstance(target, Outlet) else ClosedPath
        return kind(edges, (*tail.parts, *head.parts), _start_of(self), target, last)


class Passage(Inlet[I_contra], Outlet[O_co]):
    """A node through which a path goes on, as through a Step, but which has no port `error`."""


@dataclass(frozen=True, eq=False, repr=False)
class Port:
    """A place where items enter or leave a node."""

    node: Node
    name: str

    def __repr__(self) -> str:
        return f"{self.node.name}.{self.name}"


class In(Port, Inlet[I_contra]):
    """An input port. Draw to it with `a >> b.left`; several edges into one port are merged in arrival order."""

    def _head(self) -> PathSide:
        return PathSide((self,))


class Out(Port, Outlet[T]):  # invariant, so that type checkers find a wrong item in `emit(port, item)`
    """An output port. Draw from it with `a.error >> b`; of several edges from one port each gets every item."""

    def _tail(self) -> PathSide:
        return PathSide((self,))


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


@dataclass(eq=False, repr=False)
class ClosedPath:
    """Edges that end in a sink or in a named input port, so that the path cannot continue."""

    edges: tuple[Edge, ...]
    parts: tuple[Part, ...] = ()
    """The parts that it uses. `edges` has their edges too."""
    _start: Any = None
    """The node, port or part before its first `>>`."""
    _end: Any = None
    """The node, port or part after its last `>>`."""
    _last: tuple[Edge, ...] = ()
    """The edges that its last `>>` has drawn."""

    def capacity(self, items: int) -> Self:
        """Return the same path with room for at most `items` items on its last edge.

        In front of a slow node, such an edge really fills up. An edge without a capacity of its own holds only a
        fraction of a second of that node's work. If the path ends in a part, this is about the edge into the part.

        Raises: GraphError if `items` is less than 1.
        """
        last = self._last or self.edges[-1:]
        if items < 1:
            raise GraphError(f"{last[-1]!r}: a channel must hold at least 1 item, not {items}")
        bounded = {edge: replace(edge, capacity=items) for edge in last}
        return replace(self, edges=tuple(bounded.get(edge, edge) for edge in self.edges), _last=(*bounded.values(),))

    def _head(self) -> PathSide:
        return PathSide(self._start._head().ports, self.edges, self.parts)

    def __repr__(self) -> str:
        return ", ".join(map(repr, self.edges))

    if not TYPE_CHECKING:

        def __rshift__(self, target: object) -> object:
            node = self.edges[-1].target.node
            if part := next((part for part in self.parts if node.name in part.nodes), None):
                hint = f"this path ends in the part {part.name}; begin another path at that part or one of its outputs"
            elif [*node.outputs] == ["error"]:  # a sink has no other output
                hint = f"{node.name} is a sink, where a path ends; draw {target!r} from a node before it"
            else:
                hint = f"this path ends here; {named_outputs(node)}"
            raise GraphError(f"{self!r} >> {target!r}: {hint}")


class Path(Outlet[O_co], ClosedPath):
    """Edges that end in a node with the port `out`, or in a part. `>>` continues from there."""

    def _tail(self) -> PathSide:
        return PathSide(self._end._tail().ports, self.edges, self.parts)


def _start_of(drawn: object) -> object:
    """Return the node, port or part with which a path begins. Anything else is its own start."""
    return drawn._start if isinstance(drawn, ClosedPath) else drawn


# --- Hints: what to draw instead ---


def named_outputs(node: Node) -> str:
    """Return a hint that names the output ports of a node that has no port `out`."""
    ports = [f'{node.name}["{port}"]' if not hasattr(node, port) else f"{node.name}.{port}" for port in node.outputs]
    return f"draw from {', '.join(ports)}" if ports else f"{node.name} has no output port"


def _hint_for_wrong_target(target: Any, source: str) -> str:
    """Return what to draw from `source` instead of `target`, to which no edge can lead."""
    if isinstance(target, ClosedPath):
        start = target._start
        if isinstance(start, Port):
            return f"the path on the right begins at the output {start!r}; draw to {start.node.name} in another path"
        return f"the path on the right begins at {start!r}; {_hint_for_wrong_target(start, source)}"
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
