"""Part: a named group of nodes and edges, which `>>` connects as it connects a node.

A path through a part has all edges of the part, and remembers the part. `Graph(…)` takes the edges, and notes the names
of each node's parts for drawings and for the Status. A part never changes its nodes.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.structure import OPTIONAL_OUTPUTS, check_drawing
from streamweave_lab.graph.drawing.shape import size_text
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.parts.membership import Membership, combined_membership, outermost_parts, supervision_in
from streamweave_lab.graph.parts.ports import PartIn, PartOut, ends_by_name
from streamweave_lab.graph.port import ClosedPath, I_contra, Inlet, O_co, Outlet, Side
from streamweave_lab.graph.supervision import Policy, Supervision, as_supervisions
from streamweave_lab.showing import did_you_mean


class Part(Inlet[I_contra], Outlet[O_co]):
    """A named, reusable group of nodes. Connect it with `>>`, as you connect a node.

    ```python
    clean = sw.Part("clean", sw.Map("parse", int) >> sw.Filter("positive", lambda n: n > 0))
    lines = sw.Replay("lines", ["1", "-2", "three"])
    graph = sw.Graph("numbers", lines >> clean >> sw.Collect("good"), clean.error >> sw.Count("bad"))
    assert graph.run_to_end()["good"].items == [1]
    ```

    `paths` are paths, nodes and other parts. The nodes keep their names, and so their stored state and their metrics.
    `part["parse"]` is a node or an inner part. A graph has a part if one of its paths uses the part or a port of the
    part, or if it is given the part itself. Parts with the same name are drawn as one.

    Each port at which the part has no edge is a port of the part. `part.inputs` and `part.outputs` have them by name,
    and they are attributes too.

    - `part.error` and `part.late` stand for all such ports of that name.
    - Another port keeps its name, as in `part.left`. If several are called `in` or `out`, each has its node's name, as
      in `part.parse`. Other ports with equal names have their full names, as in `part.inputs["join.left"]`.
    - `inputs` and `outputs` give names of your own: `inputs={"orders": parse, "payments": join.right}`. With a list of
      nodes or ports, an input sends every item to each, and an output merges their items.
    - `>>` uses the ports `in` and `out`, or else the only input and the only output that needs an edge.

    `supervise` is as for a `Graph`. The policy of an outer part or of the graph takes precedence.

    Raises: GraphError as for a graph, except that ports may be open; and if a node is in two parts.
    """

    def __init__(
        self,
        name: str,
        *paths: ClosedPath | Node | Part,
        inputs: Mapping[str, Inlet[Any] | Sequence[Inlet[Any]]] | None = None,
        outputs: Mapping[str, Outlet[Any] | Sequence[Outlet[Any]]] | None = None,
        supervise: Mapping[str, Supervision | Policy] | None = None,
    ) -> None:
        _check_name(name)
        owner = f"part {name!r}"
        if not paths:
            raise GraphError(f"{owner} is empty: give it at least one node or path, such as parse >> check")
        drawn = as_paths(paths)
        self.name = name
        self.nodes, self.edges = check_drawing(owner, drawn, may_be_open=True)
        self._inner = outermost_parts(drawn)
        inside = combined_membership(owner, (part._membership for part in self._inner))
        self._membership: Membership = {node: (name, *inside.get(node, ())) for node in self.nodes}
        self._supervise: dict[str, Supervision] = supervision_in(self._inner)
        self._supervise |= as_supervisions("part", name, self.nodes, supervise or {})
        self._by_name: dict[str, Node | Part] = {**{part.name: part for part in self._inner}, **self.nodes}
        self.inputs = {port: PartIn(self, port, ends) for port, ends in ends_by_name(self, "inputs", inputs).items()}
        self.outputs = {
            port: PartOut(self, port, ends) for port, ends in ends_by_name(self, "outputs", outputs).items()
        }

    def __iter__(self) -> Iterator[Node]:
        return iter(self.nodes.values())

    def __getitem__(self, name: str) -> Any:
        if name not in self._by_name:
            hint = did_you_mean(str(name), self._by_name, f"its nodes are {', '.join(self.nodes)}")
            raise KeyError(f"part {self.name!r} has no node {name!r}; {hint}")
        return self._by_name[name]

    def __getattr__(self, name: str) -> Any:
        """Return the port of that name."""
        if "outputs" not in vars(self):  # pickle asks for attributes before it has set any
            raise AttributeError(name)
        ports = {**self.outputs, **self.inputs}
        if port := ports.get("in" if name == "in_" else name):
            return port
        if name in self._by_name:
            hint = f'write {self.name}["{name}"] for what it has of that name'
        else:
            hint = did_you_mean(name, ports, f"its ports are {', '.join(ports) or 'all connected'}")
        raise AttributeError(f"part {self.name!r} has no port {name!r}; {hint}")

    def __repr__(self) -> str:
        return f"<Part {self.name!r}: {size_text(self.nodes, self.edges)}>"

    def _head(self) -> Side:
        ports = [self.inputs["in"]] if "in" in self.inputs else [*self.inputs.values()]
        if not ports:
            raise GraphError(f"part {self.name!r} has no open input; begin a path with it, or give it inputs=")
        if len(ports) > 1:
            raise GraphError(f"part {self.name!r} has several inputs; draw to {' or '.join(map(repr, ports))}")
        return ports[0]._head()

    def _tail(self) -> Side:
        needed = [port for name, port in self.outputs.items() if name.rpartition(".")[2] not in OPTIONAL_OUTPUTS]
        ports = [self.outputs["out"]] if "out" in self.outputs else needed
        if not ports:
            raise GraphError(f"part {self.name!r} has no open output; end the path with it, or give it outputs=")
        if len(ports) > 1:
            raise GraphError(f"part {self.name!r} has several outputs; draw from {' or '.join(map(repr, ports))}")
        return ports[0]._tail()


def as_paths(given: Iterable[Any]) -> tuple[Any, ...]:
    """Return the arguments of a graph or a part, with each part as a path, and then the nodes of all parts."""
    paths = [ClosedPath(each.edges, (each,)) if isinstance(each, Part) else each for each in given]
    return (*paths, *(node for part in outermost_parts(paths) for node in part))


def _check_name(name: object) -> None:
    if isinstance(name, ClosedPath | Node | Part):
        raise GraphError('the name of a part comes first, before its paths: Part("name", a >> b)')
    if not isinstance(name, str) or not re.fullmatch(r"[A-Za-z0-9_.-]+", name):
        raise GraphError(f"{name!r} is not a valid part name: use only A to Z, a to z, digits, '_', '.' and '-'")
