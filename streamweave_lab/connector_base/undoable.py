"""Undoable: how the sinks of this package show their rows at once on one loop, and take them back at a resume."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack

Mark = dict[str, Any]
"""Says how much a run has written. It has no key "first", by which the state of a sink on a shard is known."""


class Undoable(ABC):
    """A destination with a journal. Making one opens nothing.

    The driver calls `check`, then `begin` or `go_back`, and then the others. After an error for which `may_pass` is
    true it repeats the call, so such an error must leave nothing half done.
    """

    is_quick = True
    """Whether no call waits for another program. Then all but `sync` and chores are made on the event loop.

    Otherwise all but `mark` and `may_pass` are made in the sink's thread.
    """

    due: float | None = None
    """When to call `look`, on the sink's clock."""

    @abstractmethod
    def check(self, mark: Mark | None) -> None:
        """Raise an exception if `go_back(mark)`, or with None `begin`, would be refused. This changes nothing."""

    @abstractmethod
    def begin(self) -> None:
        """Begin a run that is not resumed, as `mode` says."""

    @abstractmethod
    def go_back(self, mark: Mark, *, keep: bool) -> int:
        """Remove the rows that were written after `mark`, or `keep` them and continue after them. Return their number.

        A crash at any step leaves enough to do it again.
        """

    @abstractmethod
    def take_back(self, given_up: GivenUp) -> TakenBack:
        """Remove the rows from after a state, also those of shards, and let their writers add no more.

        Each shard calls this instead of all others but `close`, before it writes. Others may be writing already. A
        crash at any step leaves enough to do it again, and a second call changes nothing.
        """

    def check_taking_back(self, mark: Mark) -> None:
        """Raise an exception if `take_back` could not return to this mark. This changes nothing."""
        self.check(mark)

    @abstractmethod
    def append(self, pending: Pending, is_wanted: Callable[[], bool]) -> Written:
        """Write rows. Their numbers count from 0 at `begin` and at `go_back`, and there is no layout.

        Unless it is quick, it calls `is_wanted` just before its commit, and writes nothing if that is false: the run
        was stopped, and has counted the rows as dropped.
        """

    @abstractmethod
    def mark(self) -> Mark:
        """Return how much is written, without waiting. No other call is under way but perhaps `sync`.

        If it is quick, this may also be called after `close`.
        """

    @abstractmethod
    def sync(self) -> None:
        """Make everything up to the last mark durable. This may be called after `close`, or during it."""

    @abstractmethod
    def close(self) -> None:
        """Release everything. What was appended stays. This is also called if the run never began, and twice."""

    def finish(self) -> None:  # noqa: B027 - optional
        """Note that no more rows will come."""

    def look(self) -> None:  # noqa: B027 - optional
        """Do what is `due`, and notice a file that was moved. The sink's `reopen` leads here too."""

    def next_chore(self) -> Callable[[], None] | None:
        """Hand over slow work for the sink's thread, if there is some. Rows and marks wait until it is done."""
        return None

    def may_pass(self, error: BaseException) -> bool:
        """Return whether to repeat the call that has raised `error`."""
        return False
