"""Watcher: the interface by which a feature attaches to the runner of one node.

A watcher may read its runner and call its methods, but writes only to itself. Other code finds it with
`runner.watcher(ItsClass)`. The run calls the hooks on its event loop, and each does nothing unless it is overridden.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from streamweave_lab.graph.batch import Batch, Failure

Process = Callable[[str, Batch], None]
"""Takes a batch, with the name of its input port."""


class Watcher:
    """Looks at one node of a run."""

    def pass_on(self, process: Process, port: str, batch: Batch) -> None:
        """See a batch before the node does, and give it to `process`. A node with such a watcher is never fused."""
        process(port, batch)

    def late(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Note items that the node has found late."""

    def partly_late(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Note items that the node has used, but too late for some results."""

    def read(self, items: Sequence[Any]) -> None:
        """Note items that a source has read, before they get their event times. They may be columns."""

    def unreadable(self, failure: Failure[Any]) -> None:
        """Note input that a source could not read as an item."""

    def time_passed(self, newest: float) -> None:
        """Note that the event time of a source or a SetTime has come to `newest` without an item."""

    def at_barrier(self) -> Iterator[None] | None:
        """Return work to do, in several turns, before a step or sink passes on a barrier that is not the last."""
        return None

    def configuring(self) -> AbstractContextManager[None]:
        """Return a context in which the node takes a configuration."""
        return nullcontext()

    def signals(self, now: float) -> Mapping[str, Any]:
        """Return its figures, by their fields in `NodeStatus`. Any thread may call this."""
        return {}

    def input_ended(self) -> None:
        """Note that the node gets no more items in this run."""

    def closed(self) -> None:
        """Note that the node was closed, or could not be opened. This may come more than once."""
