"""What a node declares of items that replace earlier ones, and how a user says that a node should take them all."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NamedTuple, TypeVar

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import show

N = TypeVar("N", bound=Node)

KEEP_THE_NEWEST = "keep the newest results in a sw.Latest with their key, and calculate with its to_pandas()"
_AS_EVENTS = "__streamweave_as_events__"


class Versions(NamedTuple):
    """Describes a stream of plain items, in which a later item may replace an earlier one."""

    key: tuple[str, ...] | None
    """The fields that the versions of a row share, if they are known."""
    values: Collection[str] = ()
    """Fields that are known to differ between versions."""
    of_windows: bool = False
    """Whether the rows are windows. Their `start` and `end` then complete the key."""
    window_options: tuple[str, ...] = ()
    """The options, "early" and "allowed_lateness", that make a window send a result again."""
    merges: bool = False
    """Whether a version may replace several rows with other bounds, as a session does."""
    is_meant: bool = False
    """Whether the user has said, with `final=False`, that later nodes should take every version."""


class SendsVersions:
    """A base of the built-in nodes whose results may replace earlier ones."""

    def _versions(self) -> Versions:
        """Describe the results."""
        raise NotImplementedError  # each subclass defines it


def as_events(node: N) -> N:
    """Say that a node should take each item as an event of its own, also one that replaces or deletes an earlier row.

        changes >> sw.as_events(sw.Window("traffic", sw.count(), sw.Tumbling("1min")))

    A run warns at its start if a node would count outdated rows, or keep a deletion from its table. It knows of such
    items from a `delete=` on the same stream, and from nodes that send results again. This turns the warning off for
    the node, and for what gets its items only through it. It changes no result, and returns the same node.

    Raises: GraphError if `node` is not a node.
    """
    given: Any = node
    if not isinstance(given, Node):
        raise GraphError(f'sw.as_events() needs one node, such as sw.Filter("eu", …), not {show(given, 80)}')
    setattr(node, _AS_EVENTS, True)
    return node


def takes_events(node: Node) -> bool:
    """Return whether the user has given this node to `as_events`."""
    return _AS_EVENTS in vars(node)
