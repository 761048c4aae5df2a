"""Part: a named group of nodes and edges, which `>>` connects as it connects a node.

A path through a part has all edges of the part, and remembers the part. `Graph(…)` takes the edges, and notes the names
of each node's parts for drawings and for the Status. A part never changes its nodes.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.structure import check_drawing, is_optional
from streamweave_lab.graph.drawing.shape import plain_text, shape_of, size_text
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.parts.membership import Membership, membership_in, outermost_parts, supervision_in
from streamweave_lab.graph.parts.ports import GATHERED, PartIn, PartOut, ends_by_name
from streamweave_lab.graph.port import ClosedPath, Edge, I_contra, In, Inlet, O_co, Outlet, PathSide, Port
from streamweave_lab.graph.supervision import Policy, Supervision, as_supervisions
from streamweave_lab.helpers.showing import did_you_mean

if TYPE_CHECKING:
    from streamweave_lab.graph.drawing.mermaid.export import Style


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

    A part can contain sources and sinks. A notebook draws it, and Mermaid shows it as a `subgraph`. If your paths use
    only single nodes, such as `part["parse"]`, pass the part itself to `Graph` too. A chain without a name needs no
    part: `a >> (b >> c)` is the same as `a >> b >> c`.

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
        check_name(name)
        owner = f"part {name!r}"
        if not paths:
            raise GraphError(f"{owner} is empty: give it at least one node or path, such as parse >> check")
        drawn = as_paths(paths)
        self.name = name
        self.nodes, self.edges = check_drawing(owner, drawn, may_be_open=True)
        self._inner = outermost_parts(drawn)
        self._membership: Membership = membership_in(owner, self._inner, {})
        self.supervise: dict[str, Supervision] = supervision_in(self._inner)
        self.supervise |= as_supervisions("part", name, self.nodes, supervise or {})
        self._by_name: dict[str, Node | Part] = {**{part.name: part for part in self._inner}, **self.nodes}
        self.inputs = {port: PartIn(self, port, ends) for port, ends in ends_by_name(self, "inputs", inputs).items()}
        self.outputs = {
            port: PartOut(self, port, ends) for port, ends in ends_by_name(self, "outputs", outputs).items()
        }
        self._gathered = {*GATHERED}.difference(outputs or ())

    def copy(
        self, name: str, *, replace: Mapping[str, Node] | None = None, share: Sequence[object] = ()
    ) -> Part[I_contra, O_co]:
        """Return a second part called `name`, with nodes and state of its own.

        In `eu = part.copy("eu")`, the node "parse" is called "eu.parse", and `eu["parse"]` finds it too. Groups of
        supervision get the same prefix. Ports, inner parts, capacities and policies stay as they are. Both parts follow
        the same `sw.setting`.

        A step gets copies of its attributes, of callable objects and of the variables of closures. Constructors are not
        called again, so a node of your own should read `self.name` in `opened`. Both parts share:

        - global variables and functions, and classes;
        - connections, open files, locks and the table of a `Lookup`;
        - what a source or sink was given, such as the list in `sw.ForEach("keep", rows.append)`, or a path;
        - the objects in `share`, such as a large model, or a dict that your program updates.

        `replace` has nodes to use instead of copies, as in `replace={"file": CSVFile("eu.file", "eu.csv")}`. They keep
        their own names.

        Raises: GraphError for a node that needs a replacement: a connector that writes, a source that reads a live
        stream, a pipe or an iterator, and a node with a value that cannot be copied, such as a generator.
        """
        from streamweave_lab.graph.copying.node_copies import copy_nodes

        check_name(name)
        owner = f"part {self.name!r}"
        if not isinstance(share, list | tuple):
            raise GraphError(f"{owner}: share= takes a list of objects, such as share=[model]")
        nodes = copy_nodes(owner, self, f"{name}.", self._replacements({} if replace is None else replace), share)
        edges = {
            edge: Edge(_same_port(edge.source, nodes), _same_port(edge.target, nodes), edge.capacity)
            for edge in self.edges
        }
        return self._redrawn(name, f"{name}.", nodes, edges)

    def _replacements(self, given: Mapping[str, Node]) -> dict[Node, Node]:
        """Check `replace=`, and return the new nodes by the old ones."""
        if not isinstance(given, Mapping) or not all(isinstance(node, Node) for node in given.values()):
            raise GraphError(f'part {self.name!r}: replace= takes nodes by name, such as {{"out": sw.Count("eu.out")}}')
        nodes = {name: node for name, node in self._by_name.items() if isinstance(node, Node)}
        for name in given:
            if name not in nodes:
                raise GraphError(self._no_such_node(name, nodes))
        return {nodes[name]: node for name, node in given.items()}

    def _redrawn(self, name: str, prefix: str, nodes: Mapping[Node, Node], edges: Mapping[Edge, Edge]) -> Part:
        """Return a part like this one, in which each node and edge is exchanged for its counterpart."""
        inner = {part: part._redrawn(part.name, prefix, nodes, edges) for part in self._inner}
        # The new part gathers `error` and `late` itself, because a replacement may have other such ports.
        outputs = [port for port in self.outputs.values() if port.name not in self._gathered]
        part: Part = Part(
            name,
            ClosedPath(tuple(edges[edge] for edge in self.edges), (*inner.values(),)),
            *(nodes[node] for node in self),
            inputs={port.name: [_same_port(end, nodes) for end in port.ends] for port in self.inputs.values()},
            outputs={port.name: [_same_port(end, nodes) for end in port.ends] for port in outputs},
            supervise={
                nodes[self.nodes[node]].name: dataclasses.replace(how, group=how.group and prefix + how.group)
                for node, how in self.supervise.items()
            },
        )
        for former, member in self._by_name.items():
            part._by_name.setdefault(former, inner[member] if isinstance(member, Part) else nodes[member])
        return part

    def __iter__(self) -> Iterator[Node]:
        return iter(self.nodes.values())

    def __getitem__(self, name: str) -> Any:
        if name not in self._by_name:
            raise KeyError(self._no_such_node(name, self._by_name))
        return self._by_name[name]

    def _no_such_node(self, name: object, known: Mapping[str, object]) -> str:
        hint = did_you_mean(str(name), known, f"its nodes are {', '.join(self.nodes)}")
        return f"part {self.name!r} has no node {name!r}; {hint}"

    def __getattr__(self, name: str) -> Any:
        """Return the port of that name."""
        if "outputs" not in vars(self):  # pickle asks for attributes before it has set any
            raise AttributeError(name)
        ports = {**self.outputs, **self.inputs}
        if port := ports.get("in" if name == "in_" else name):
            return port
        if name in self._by_name:
            hint = f'did you mean {self.name}["{name}"]?'
        else:
            hint = did_you_mean(name, ports, f"its ports are {', '.join(ports) or 'all connected'}")
        raise AttributeError(f"part {self.name!r} has no port {name!r}; {hint}")

    def __repr__(self) -> str:
        return f"<Part {self.name!r}: {size_text(self.nodes, self.edges)}>"

    def __str__(self) -> str:
        return plain_text(shape_of(self), "Part")

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict[str, str]:
        from streamweave_lab.graph.drawing.notebook import mimebundle_of

        return mimebundle_of(self)

    def svg(self) -> str:
        """Return a drawing of the part in its frame, as `Graph.svg` does."""
        from streamweave_lab.graph.drawing import svg

        return svg.draw_svg(shape_of(self, (self.name,)))

    def mermaid(self, style: Style = "edges") -> str:
        """Return a flowchart of what is inside the part, as `Graph.mermaid` does."""
        from streamweave_lab.graph.drawing.mermaid.export import mermaid_of

        return mermaid_of(self, style)

    def _head(self) -> PathSide:
        ports = [self.inputs["in"]] if "in" in self.inputs else [*self.inputs.values()]
        if not ports:
            raise GraphError(f"part {self.name!r} has no open input; begin a path with it, or give it inputs=")
        if len(ports) > 1:
            raise GraphError(f"part {self.name!r} has several inputs; draw to {' or '.join(map(repr, ports))}")
        return ports[0]._head()

    def _tail(self) -> PathSide:
        needed = [
            port
            for name, port in self.outputs.items()
            if not is_optional(port.ends[0].node, name.rpartition(".")[2], self.edges)
        ]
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


def _same_port(port: Port, nodes: Mapping[Node, Node]) -> Any:
    """Return the port of this name on the counterpart of its node. Raises: GraphError if a replacement lacks it."""
    node = nodes[port.node]
    ports = node.inputs if isinstance(port, In) else node.outputs
    if port.name not in ports:
        raise GraphError(f"{node!r} cannot replace {port.node!r}; give a node that has the port {port.name!r}")
    return ports[port.name]


def check_name(name: object, kind: str = "Part", example: str = "a >> b") -> None:
    """Raise GraphError unless this is a name for a Part or a Graph. The message has an `example` of a path."""
    if isinstance(name, ClosedPath | Node | Part):
        raise GraphError(f'the name of a {kind.lower()} comes first, before its paths: {kind}("name", {example})')
    if not isinstance(name, str) or not re.fullmatch(r"[A-Za-z0-9_.-]+", name):
        raise GraphError(
            f"{name!r} is not a valid {kind.lower()} name: use only A to Z, a to z, digits, '_', '.' and '-'"
        )
