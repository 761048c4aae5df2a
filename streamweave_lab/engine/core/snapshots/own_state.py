"""Handle state that a user's node keeps in plain attributes, such as a `self.seen = set()` from its `__init__`.

The "drawn" node is the object that the user has put into the graph. Each run works on a shallow copy of it, and so
shares that set with it. Two things could go wrong:

- A second run would begin with what the first has left in the set. So `note_first_values` copies such values before the
  first run, and `renew` gives each later run a fresh copy.
- A resume would silently lose the set if the node has no `snapshot()`. So `unsaved_attributes` lists such attributes in
  the checkpoint, and the resume warns of them.

Which attributes a node changes is found by inspecting the code of its class. Nodes of this package are left out.
"""

from __future__ import annotations

from copy import copy, deepcopy
from dataclasses import dataclass
from numbers import Number
from random import Random
from sys import getrefcount
from typing import Any, TypeVar

from streamweave_lab.graph.code.changed_attributes import changed_attributes
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.copying import CONTAINER_TYPES
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.source import Source
from streamweave_lab.installation import PACKAGE

N = TypeVar("N", bound=Node)

_PACKAGE_PREFIX = f"{PACKAGE}."
_FIRST_VALUES = "_streamweave_first_values"
"""The attribute of a drawn node that has its `_FirstValue`s, by name."""
_ENGINE_ATTRIBUTES = frozenset(("position", "holds", "backlog", "total", "detected_format"))
"""Attributes by which a node informs the engine. They are not state of its own."""


# --- Fresh values for each run ---


@dataclass
class _FirstValue:
    """The value that `__init__` gave an attribute."""

    untouched: Any
    """A copy from before the first run."""
    in_use: Any
    """The object that the drawn node and its newest run have."""


def note_first_values(drawn: Node) -> list[str]:
    """Copy the values that a node has made for itself and will change. Call this before a run copies the node.

    A value that the program also refers to elsewhere, such as a list that it has passed in, is shared on purpose, and
    is left alone.

    Returns: the attributes whose values an earlier run has used, and that therefore need `renew`.
    """
    if type(drawn).__module__.startswith(_PACKAGE_PREFIX):
        return []
    attributes = vars(drawn)
    before: dict[str, _FirstValue] = attributes.get(_FIRST_VALUES, {})
    # Forget the attributes to which the program has assigned another object since.
    noted = {name: first for name, first in before.items() if attributes.get(name) is first.in_use}
    used_before = list(noted)
    for name in attributes.keys() - noted.keys():
        if _will_change(drawn, name) and _reference_count(attributes, name) <= _ONLY_THE_NODE:
            try:
                noted[name] = _FirstValue(deepcopy(attributes[name]), attributes[name])
            except Exception:  # noqa: S112 - a lock or a connection cannot be copied, so the runs share it
                continue
    if noted or before:
        attributes[_FIRST_VALUES] = noted
    return used_before


def renew(drawn: Node, node: Node, names: list[str]) -> None:
    """Give the `node` of a run these attributes as `__init__` had made them. The drawn node shows them too."""
    for name in names:
        first = vars(drawn)[_FIRST_VALUES][name]
        first.in_use = vars(drawn)[name] = vars(node)[name] = deepcopy(first.untouched)


def renew_for_shards(graph: Graph) -> None:
    """Renew the drawn nodes themselves, because a cluster makes its copies of the graph from them."""
    for drawn in graph:
        renew(drawn, drawn, note_first_values(drawn))


def throwaway_copy(drawn: N) -> N:
    """Return a copy of a node that can work without changing what `__init__` has made for the real runs."""
    node = copy(drawn)
    noted = vars(drawn).get(_FIRST_VALUES, {})
    for name, value in vars(drawn).items():
        if name in noted:
            vars(node)[name] = deepcopy(noted[name].untouched)
        elif type(value) in CONTAINER_TYPES and _will_change(drawn, name):
            vars(node)[name] = copy(value)
    return node


def _reference_count(attributes: dict[str, Any], name: str) -> int:
    return getrefcount(attributes[name])


_ONLY_THE_NODE = _reference_count({"new": []}, "new")
"""What `_reference_count` returns for a value to which nothing but its attribute refers."""


def _will_change(node: Node, name: str) -> bool:
    """Return whether the node's code changes the value of this attribute in place."""
    value = vars(node)[name]
    changed = changed_attributes(type(node))
    if type(value) in CONTAINER_TYPES:
        return name in changed.by_any_method and name not in Node._internal_attributes
    is_used_for_items = name in changed.used  # a method that processes items mentions it
    return is_used_for_items and _changes_itself(value, node)


def _changes_itself(value: object, node: Node) -> bool:
    """Return whether `value` is a random generator, or a helper from the node's own module that keeps state."""
    kind = type(value)
    if kind is Random:
        return True
    return kind.__module__ == type(node).__module__ and bool(changed_attributes(kind).by_any_method)


# --- Attributes that no snapshot has ---


def unsaved_attributes(drawn: Node, node: Node) -> list[str]:
    """Return the attributes in which the `node` of a run has gathered something that its snapshot leaves out."""
    # A user who has defined one of these hooks has taken care of the state.
    hooks = ("snapshot", "seek") if isinstance(node, Source) else ("snapshot",)
    if type(node).__module__.startswith(_PACKAGE_PREFIX) or users_hook(node, hooks) is not None:
        return []
    changed = changed_attributes(type(node))
    noted = vars(drawn).get(_FIRST_VALUES, {})
    unsaved = []
    for name, value in vars(node).items():
        is_shared = name in vars(drawn) and vars(drawn)[name] is value and name not in noted
        is_for_engine = name in Node._internal_attributes or (name in _ENGINE_ATTRIBUTES and hasattr(type(node), name))
        if is_shared or is_for_engine:
            continue
        # The methods that process items change the attributes in `by_items`, and mention those in `used`.
        has_gathered = name in changed.by_items and _has_data(value)
        if has_gathered or (name in changed.used and _changes_itself(value, node)):
            unsaved.append(name)
    return unsaved


def _has_data(value: Any) -> bool:
    """Return whether a value is data, and neither empty nor something like a file or a connection."""
    if type(value) in CONTAINER_TYPES or isinstance(value, str | bytes | tuple | frozenset):
        return len(value) > 0
    if isinstance(value, Number):
        return bool(value)
    return value is not None and not hasattr(value, "close") and not callable(value)


def lost_state_warning(node: Node, unsaved: list[str], still_shared: list[str]) -> str:
    """Return the warning for a resumed node that has forgotten its `unsaved` attributes; "" if it has not.

    Those in `still_shared` have survived in the drawn node.
    """
    lost = [name for name in unsaved if name not in still_shared]
    if not lost:
        return ""
    return (
        f"{node.name} has forgotten {', '.join(f'self.{name}' for name in lost)}, because {node.kind} had no "
        f"snapshot(); define snapshot() and restore(state), or a snapshot() that returns None if it may forget"
    )
