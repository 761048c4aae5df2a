"""Committing: the mixin for a source or sink that must act once a checkpoint is durable.

A checkpoint is the saved state of all nodes, from which a run can resume. Some actions are safe only after it has been
stored, such as acknowledging messages to a broker. The run calls `committed` for those. When the run starts, it gives
each such node a `CommitLink`, through which the package's own connectors talk back to it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from streamweave_lab.state.outages import Outage, may_pass


class ShardedStart(NamedTuple):
    """One start of a graph on shards. By its `name`, which no other start has, the shards know each other's work."""

    name: str
    continues: bool = False
    """Whether it resumes an earlier run, even though some shards may have no state."""


@dataclass
class CommitLink:
    """The services of a run for one committing node. `ask` and `wake` work from any thread."""

    ask: Callable[[], None]
    """Requests a checkpoint."""
    wake: Callable[[], None]
    """Makes the run call the node's method `woken` soon, on the event loop."""
    outage: Outage
    """Paces and reports the node's retries while its server is unavailable."""
    has_store: bool
    longest_wait: float
    """Seconds after which a node should ask for a checkpoint that is not urgent."""
    at_end: Callable[[Callable[[], object]], None]
    """Registers a function to be called when the run has ended, after the last call of `committed`."""
    has_savepoints: Callable[[], bool] = lambda: False
    """Whether the graph may have a savepoint, a named checkpoint that a later run can go back to.

    A sink must then keep what it needs to undo the rows that it has written since.
    """
    is_temporary: bool = False
    """Whether the store is deleted when the run ends. A run on worker processes makes such a store if it has none."""
    start: ShardedStart | None = None
    """None on one event loop."""
    loop_goes_on: Callable[[], bool] = lambda: False
    """Whether the caller is on an event loop that can wait for a thread. At the end of a program it is not."""


class Committing:
    """Derive a source or sink from this too, if it must know when a checkpoint is durable.

    ```python
    class Orders(sw.Source[dict], sw.Committing):
        def snapshot(self) -> int:
            return self.position

        def committed(self, state: int) -> None:
            self.broker.acknowledge(up_to=state)
    ```

    It works the same in one process, in virtual time and on workers. A run without a store takes snapshots and
    calls `committed` too, but saves nothing.
    """

    _acts_on_commits = True
    """Read by `Part.copy`, which lies below this package."""
    _link: CommitLink | None = None
    """Set by the run; None outside a run."""

    def committed(self, state: Any) -> None:
        """Act on a durable checkpoint. `state` is what `snapshot` returned for it; do not change it.

        This is called in another thread, in the order of the checkpoints, and after a resume. The last call comes after
        `closed`. A call may be repeated or left out, so each must cover all earlier ones.

        After a ConnectionError, a TimeoutError, or an error of a database that is locked or away, the call is repeated
        until it succeeds. The run takes no other checkpoint meanwhile, and shows why. Any other error fails the run.
        The checkpoint stays in both cases.
        """

    def ask_for_checkpoint(self) -> None:
        """Ask the run to take a checkpoint as soon as it can. Works from any thread, and does nothing outside a run."""
        if self._link is not None:
            self._link.ask()

    def _follow_earlier_runs(self, states: Iterator[Any]) -> None:
        """Learn what earlier runs have left in a server, from this source's states in the store, the newest first.

        A run that does not resume calls this in a thread, before the first item. A state is read only if needed.
        """

    def _has_savepoints(self) -> bool:
        """Return whether a later run may go back to a savepoint, however old. From any thread."""
        return self._link is not None and self._link.has_savepoints()

    def _needs_commits(self, *, has_store: bool) -> bool:
        """Return whether the node cannot do its work without calls of `committed`."""
        return True

    def _may_pass(self, error: BaseException) -> bool:
        """Return whether this error of `committed` may be temporary, so that the call should be repeated."""
        return may_pass(error)
