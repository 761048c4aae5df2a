"""The ports of a part. Each stands for one or more ports of its nodes, which are its *ends*.

The *members* of a part are its inner parts, and its nodes outside these. A member's port is *open* if the part draws no
edge there. Each open port becomes a port of the part.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from keyword import iskeyword
from typing import TYPE_CHECKING, Any, Literal

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.structure import is_optional
from streamweave_lab.graph.declared_ports import attribute_of
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Inlet, Outlet, PathSide, Port

if TYPE_CHECKING:
    from streamweave_lab.graph.parts.part import Part

Direction = Literal["inputs", "outputs"]
Ends = tuple[Any, ...]

GATHERED = ("error", "late")
"""All open outputs with one of these names form one port of the part."""


@dataclass(frozen=True, eq=False, repr=False)
class PartPort:
    """A place where items enter or leave a part."""

    part: Part
    name: str
    ends: Ends

    def __repr__(self) -> str:
        attribute = attribute_of(self.name)
        if attribute.isidentifier() and not iskeyword(attribute) and getattr(self.part, attribute) is self:
            return f"{self.part.name}.{attribute}"
        return f'{self.part.name}.{"inputs" if isinstance(self, Inlet) else "outputs"}["{self.name}"]'


class PartIn(PartPort, Inlet[Any]):
    """An input of a part. Each of its ends gets every item."""

    def _head(self) -> PathSide:
        return PathSide(self.ends, self.part.edges, (self.part,))


class PartOut(PartPort, Outlet[Any]):
    """An output of a part. The items of its ends are merged."""

    def _tail(self) -> PathSide:
        return PathSide(self.ends, self.part.edges, (self.part,))


def ends_by_name(part: Part, direction: Direction, declared: Mapping[str, Any] | None) -> dict[str, Ends]:
    """Return the inputs or the outputs of a part: first the declared ones, and then the other open ports.

    Raises: GraphError if a declared port is not a port of the part's nodes in that direction.
    """
    if not isinstance(declared, Mapping | None):
        raise GraphError(f'part {part.name!r}: {direction}= takes a dict, such as {{"orders": node}}, not {declared!r}')
    ports = {name: _declared_ends(part, direction, name, given) for name, given in (declared or {}).items()}
    open_ports = _open_ports(part, direction, taken=[end for ends in ports.values() for end in ends])
    uses = Counter([*ports, *(name for _, name, ends in open_ports if not _is_spare(part, name, ends[0]))])
    for member, name, ends in open_ports:
        if _is_spare(part, name, ends[0]):
            is_free = name != "out" and sum(name == each for _, each, _ in open_ports) == 1 and name not in ports
            ports[name if is_free else repr(ends[0])] = ends
        elif direction == "outputs" and name in GATHERED:
            if name not in (declared or {}):
                ports[name] = (*ports.get(name, ()), *ends)
        elif uses[name] == 1:
            ports[name] = ends
        elif name in ("in", "out") and member not in (*uses, *ports):
            ports[member] = ends
        else:
            ports[repr(ends[0])] = ends
    return ports


def _is_spare(part: Part, name: str, end: Port) -> bool:
    """Return whether an open port is a gate, or the `out` beside a gate in use. These take no other port's name."""
    is_own = name in (end.name, repr(end)) and end.name in ("out", declared_facts(end.node).gate)
    return is_own and is_optional(end.node, end.name, part.edges)


def _open_ports(part: Part, direction: Direction, taken: Iterable[Port]) -> list[tuple[str, str, Ends]]:
    """Return the name of the member, the name of the port and the ends of each open port that is not `taken`."""
    own_edges = set(part.edges).difference(*(inner.edges for inner in part._inner))
    closed = {*taken, *(edge.source for edge in own_edges), *(edge.target for edge in own_edges)}
    inner_by_node = {name: inner for inner in part._inner for name in inner.nodes}
    members: list[Part | Node] = [inner_by_node.get(name, node) for name, node in part.nodes.items()]
    found = []
    for member in dict.fromkeys(members):
        for name, port in getattr(member, direction).items():
            ends = port.ends if isinstance(port, PartPort) else (port,)
            if open_ends := tuple(end for end in ends if end not in closed):
                found.append((member.name, name, open_ends))
    return found


def _declared_ends(part: Part, direction: Direction, name: str, given: Any) -> Ends:
    """Return the ends of a declared port. `given` is a node, a port, an inner part, or a list of these."""
    place = f"part {part.name!r}: {direction}[{name!r}]"
    if not isinstance(name, str):
        raise GraphError(f"{place}: the name of a port is a string, and comes before its node")
    several = given if isinstance(given, list | tuple) and given else [given]
    ends: list[Port] = []
    for each in several:
        if direction == "inputs" and isinstance(each, Inlet):
            ends += each._head().ports
        elif direction == "outputs" and isinstance(each, Outlet):
            ends += each._tail().ports
        else:
            example = "join.left" if direction == "inputs" else "route.rest"
            raise GraphError(f"{place} is {each!r}; give a step, or one of a node's {direction}, such as {example}")
    for end in ends:
        if part.nodes.get(end.node.name) is not end.node:
            raise GraphError(f"{place} is {end!r}, which is outside the part; add its node to the part's paths")
    return tuple(dict.fromkeys(ends))
