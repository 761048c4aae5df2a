"""Give each run the values that a user's node had at first, such as the `self.seen = set()` of its `__init__`.

The "drawn" node is the object that the user has put into the graph. Each run works on a shallow copy of it, and so
shares that set with it. A run therefore records such values before it opens the node. When it closes the node, it
forgets the records of those that have not changed. The next run gets the others as they were.

A value that the program also refers to, such as a list that it has passed in, is shared on purpose and left alone.
"""

from __future__ import annotations

from collections import Counter
from copy import copy
from dataclasses import dataclass, field
from sys import getsizeof
from typing import Any, TypeVar

from streamweave_lab.graph.copying.containers import CONTAINER_TYPES
from streamweave_lab.graph.copying.imprints import MAX_COPIED_BYTES, FlatCopy, Imprint, whole_imprint
from streamweave_lab.graph.copying.ownership import held_elsewhere, parts_of, users_attributes
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node

N = TypeVar("N", bound=Node)

_FIRST_VALUES = "_streamweave_first_values"
"""The attribute of a drawn node, and of its copies, that has its list of `FirstValue`s."""
_IS_THROWAWAY = "_streamweave_is_throwaway"


@dataclass(eq=False)
class FirstValue:
    """One attribute that only its node refers to; or several with parts in common, which must be copied together."""

    in_use: dict[str, Any]
    """By name: the objects that the drawn node and its newest run have."""
    shared: dict[int, Any]
    """By id: their parts that the program holds too."""
    imprint: Imprint | FlatCopy | None = None
    """How they were at first. None while no run has changed them, and none is open."""
    open_nodes: int = 0
    left_by_a_run: list[str] = field(default_factory=list)
    """The attributes that still have what the last run had gathered when it ended."""

    def begin(self) -> None:
        """Record the values, because a run is about to open a node that has them."""
        self.imprint = self._recorded()
        self.open_nodes += 1

    def end(self, node: Node) -> None:
        """Forget the record if the values are as they were, now that `node` is closed."""
        self.open_nodes -= 1
        if not self._recorded().matches(self.in_use):
            self.left_by_a_run = self.names_in(node)
        elif not self.open_nodes:
            self.imprint = None

    def names_in(self, node: Node) -> list[str]:
        """Return the attributes of `node` that still have these objects."""
        return [name for name, value in self.in_use.items() if users_attributes(node).get(name) is value]

    def fresh(self, *nodes: Node) -> FirstValue:
        """Give the nodes one new copy of the first values, and return its record; this one if they cannot be copied."""
        values = self._recorded().copy(otherwise=self.in_use)
        for node in nodes:
            for name in self.names_in(node):
                _assign(node, name, values[name])
        return self if values is self.in_use else FirstValue(values, self.shared)

    def _recorded(self) -> Imprint | FlatCopy:
        return self.imprint or whole_imprint(self.in_use, self.shared, for_copies=True)

    def __reduce__(self) -> tuple[Any, ...]:
        return FirstValue, (self.in_use, {})  # ids mean nothing on a worker


def first_values(node: Node) -> list[FirstValue]:
    """Return what `note_first_values` has found in this node, or in the one from which it was copied."""
    return [*vars(node).get(_FIRST_VALUES, ())]


def note_first_values(drawn: Node) -> None:
    """Find the values that only this node refers to. Call this before a run copies the node."""
    if _IS_THROWAWAY in vars(drawn) or not users_attributes(drawn):
        return
    noted = [first for first in first_values(drawn) if first.names_in(drawn)]  # the program may have replaced some
    new_names = users_attributes(drawn).keys() - {name for first in noted for name in first.names_in(drawn)}
    shared = held_elsewhere(drawn, new_names)  # no variable here may have one of the values yet
    values = {name: value for name, value in users_attributes(drawn).items() if name in new_names}
    parts = {name: parts_of([value]).keys() for name, value in values.items() if id(value) not in shared}
    holders = Counter(key for keys in parts.values() for key in keys if key not in shared)
    together = [name for name in parts if any(holders[key] > 1 for key in parts[name])]
    alone = [[name] for name in parts if parts[name] and name not in together]
    for names in filter(None, [together, *alone]):
        shared_parts = {key: shared[key] for name in names for key in parts[name] if key in shared}
        noted.append(FirstValue({name: values[name] for name in names}, shared_parts))
    vars(drawn)[_FIRST_VALUES] = noted


def renew(drawn: Node, node: Node) -> None:
    """Undo what other runs have changed, for the `node` of a run that begins anew. The drawn node shows that too."""
    if first_values(node) and _IS_THROWAWAY not in vars(node):
        renewed = [first.fresh(drawn, node) if first.imprint else first for first in first_values(node)]
        vars(drawn)[_FIRST_VALUES] = vars(node)[_FIRST_VALUES] = renewed


def renew_for_shards(graph: Graph) -> None:
    """Renew the drawn nodes themselves, because a cluster makes its copies of the graph from them."""
    for drawn in graph:
        note_first_values(drawn)
        renew(drawn, drawn)


def throwaway_copy(drawn: N) -> N:
    """Return a copy of a node that can work without changing what `__init__` has made for the real runs."""
    note_first_values(drawn)
    node = copy(drawn)
    vars(node)[_IS_THROWAWAY] = True
    owned = {name for first in first_values(node) for name in first.fresh(node).in_use}
    for name, value in users_attributes(node).items():
        if name not in owned and type(value) in CONTAINER_TYPES and getsizeof(value) <= MAX_COPIED_BYTES:
            _assign(node, name, copy(value))  # a trial adds nothing to a list in which the program collects results
    return node


def with_first_values(drawn: N) -> N:
    """Return a shallow copy of a node as it was before any run, and without the records of its runs."""
    node = copy(drawn)
    for first in vars(node).pop(_FIRST_VALUES, ()):
        if first.imprint:
            first.fresh(node)
    return node


def _assign(node: Node, name: str, value: Any) -> None:
    if name in vars(node):
        vars(node)[name] = value  # `setattr` might reach the package's attribute of that name
    else:
        object.__setattr__(node, name, value)  # a slot
