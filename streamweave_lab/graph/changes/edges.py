"""What an edge knows of the changes that it carries, and the base class of the nodes that may take them.

A node declares that it sends changes in `Facts.changes`. When a graph is drawn, `drawing.py` gives each receiver of
changes a copy that knows of them. So the node that the user has made stays as it is, and can be in other graphs too.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple, cast

from streamweave_lab.graph.facts import declared_facts

if TYPE_CHECKING:
    from streamweave_lab.graph.changes.steps import ChangeStep
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Out

KeyFields = tuple[str, ...] | None
"""The fields that identify a row. A table of one row needs none, and None means that they are unknown."""

_NONE: Mapping[str, ChangeFeed] = MappingProxyType({})


class ChangeFeed(NamedTuple):
    """Describes the items of an edge, each of which is a RowChange."""

    origin: str
    """The name of the node whose rows change."""
    key: KeyFields = None
    """The key's fields, if they are known when the graph is drawn."""
    ask_key: Callable[[], KeyFields] | None = None
    """Otherwise: returns them, if a server knows them. The first call may block, and raise."""
    is_whole: bool = True
    """Whether both halves are whole rows, `before` is what was sent earlier, and each change has its `key`.

    If not, `before` has only the key's fields, and these may differ in `after`. Changes may be repeated, and an update
    may omit unchanged values. A change without both halves deletes all rows.
    """

    steps: tuple[ChangeStep, ...] = ()
    """For a receiver: the nodes that the changes have come through, the earliest first."""
    ask_types: Callable[[], Mapping[str, str]] = dict
    """Returns PostgreSQL's names for the types of fields, as far as a server declares them. It may block, and raise."""

    def key_fields(self) -> KeyFields:
        """Return the key's fields, however they are known."""
        return self.ask_key() if self.ask_key else self.key

    def with_key(self, convert: Callable[[tuple[str, ...]], KeyFields]) -> ChangeFeed:
        """Return these changes behind a node that may rename or lose fields. `convert` returns their new names."""
        feed = self._replace(ask_types=partial(_renamed, self.ask_types, convert))
        if self.ask_key:
            return feed._replace(ask_key=partial(_converted, self.ask_key, convert))
        return feed if self.key is None else feed._replace(key=convert(self.key))


def _renamed(
    ask_types: Callable[[], Mapping[str, str]], convert: Callable[[tuple[str, ...]], KeyFields]
) -> dict[str, str]:
    return {new[0]: kind for name, kind in ask_types().items() if (new := convert((name,)))}


def _converted(ask_key: Callable[[], KeyFields], convert: Callable[[tuple[str, ...]], KeyFields]) -> KeyFields:
    key = ask_key()
    return None if key is None else convert(key)


class TakesChanges:
    """A built-in node that can work on changes. Any other node is refused behind an edge that carries them."""

    _incoming_changes: Mapping[str, ChangeFeed] = _NONE
    """By input port. It is empty, except on the copy that a graph has made for changes."""
    _takes_partial_changes: ClassVar[bool] = False
    """Whether it can take changes that are not whole."""

    def _for_plain_items(self, senders: Sequence[Node]) -> Node:
        """Return this node or a changed copy of it, given that no changes come. Raises: GraphError if it needs them."""
        return cast("Node", self)

    def _for_changes(self) -> Node:
        """Return the node that works on the `_incoming_changes`. This is called on a new copy, which it may change.

        Raises: GraphError that names the node, why it cannot take them, and the remedy.
        """
        return cast("Node", self)


def changes_into(node: Node) -> Mapping[str, ChangeFeed]:
    """Return the changes that a node of a graph takes, by input port."""
    return node._incoming_changes if isinstance(node, TakesChanges) else _NONE


def changes_from(port: Out[Any]) -> ChangeFeed | None:
    """Return the changes that leave by a port of a graph's node; None for plain items."""
    return None if port.name in ("error", "late") else declared_facts(port.node).changes
