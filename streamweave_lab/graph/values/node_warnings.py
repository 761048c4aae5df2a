"""Let an expression or an aggregate report a warning through the node that is calling it.

They are plain functions of an item, and have no reference to a node. So the engine puts its run into the thread-local
`CURRENT_RUN` while it runs nodes, and the run knows which node is being called at the moment. Outside a run, warnings
are dropped. The engine implements the two protocols below.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

from streamweave_lab.graph.items.redaction import show_item


class NodeWarnings(Protocol):
    """The part of a run that reports ambiguous or absent values for one node."""

    def warn(self, event: str, sentence: str) -> None:
        """Report a warning, unless the node has reported this one already."""

    def warn_of_tie(self) -> None:
        """Report the node's warning in `Graph._tie_warnings`, if it has one."""

    def warn_of_zone(self, text: str) -> None:
        """Report that an expression takes times for UTC, if a source before the node was given another zone."""

    def excuses(self, name: str, row: Any, was_found: Callable[[], bool], *, is_nested: bool) -> bool:
        """Return whether the field `name`, which `row` lacks, counts as a missing value instead of an error.

        `was_found()` says whether some other row has had it. `is_nested` is True for a field inside another field.
        """


class CallingRun(Protocol):
    """A run, which calls its nodes one at a time."""

    graph: Any

    def _current_node_warnings(self) -> NodeWarnings | None:
        """Return the NodeWarnings of the node that is being called; None if there is none."""


class _CurrentRun(threading.local):
    run: CallingRun | None = None


CURRENT_RUN = _CurrentRun()
"""`CURRENT_RUN.run` is the run that is calling its nodes in this thread, or None."""


def current_node_warnings() -> NodeWarnings | None:
    """Return the NodeWarnings of the node that is being called in this thread; None outside a run."""
    run = CURRENT_RUN.run
    return None if run is None else run._current_node_warnings()


def quoted(text: str, *, instead: str) -> str:
    """Return `text`, which quotes a value for a warning; or `instead` if the graph has its own `redact`.

    Outside a node's turn the graph is not known, and the answer is `instead`.
    """
    run = CURRENT_RUN.run
    return text if run is not None and run.graph.redact is show_item else instead


def wants_ties() -> bool:
    """Return whether `note_tie` may warn. If not, a node need not search for ties."""
    run = CURRENT_RUN.run
    return run is not None and bool(run.graph._tie_warnings)


def note_tie(*tied: object) -> None:
    """Say that the order of arrival decides between items of equal rank. This warns only if shards mix that order.

    If the two items are given as `tied` and are equal, nothing happens.
    """
    if not wants_ties():
        return
    with suppress(Exception):  # arrays cannot be compared like this
        if tied and (tied[0] is tied[1] or tied[0] == tied[1]):
            return
    if (node_warnings := current_node_warnings()) is not None:
        node_warnings.warn_of_tie()


def warn_once(event: str, sentence: str) -> None:
    """Report a warning through the node that is being called, once. `event` is a name such as "data.never_equal".

    The sentence may have a value of an item only through `quoted`, because nothing else redacts this text.
    """
    if (node_warnings := current_node_warnings()) is not None:
        node_warnings.warn(event, sentence)
