"""Read a count that a node reports in an attribute, such as a source's `position`, `backlog` or `total`.

The attribute may be a property of the user's, which can raise or return anything. The Status must be made in any case.
"""

from __future__ import annotations

from streamweave_lab.engine.events.event_log import warn_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import show

_LARGEST_COUNT = 2**63 - 1
"""The largest number that JSON readers, databases and metrics accept."""


def read_count(node: Node, name: str) -> int | None:
    """Return the attribute `name` of a node if it is a whole number; None if there is none or it cannot be read.

    If a property raises or returns something else, a warning says so once. From any thread.
    """
    try:
        value = getattr(node, name)
        if value is None or (type(value) is int and abs(value) <= _LARGEST_COUNT):
            return value
        if isinstance(value, int):  # too large, or of a subclass such as bool
            return int(value) if abs(value) <= _LARGEST_COUNT else None
        raise TypeError(f"it must be a whole number or None, not {show(value)}")
    except user_failure() as error:
        warned: set[str] = node.__dict__.setdefault("_unreadable", set())  # the attributes that were warned of
        if name not in warned:
            warned.add(name)
            warn_of(f"{node.name}.{name}", error)
        return None
