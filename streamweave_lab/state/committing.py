"""Committing: a source or sink that acts when a checkpoint has become durable."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from streamweave_lab.state.outages import may_pass

if TYPE_CHECKING:
    from streamweave_lab.state.outages import Outage


@dataclass
class Link:
    """Connects a committing node to its run. `ask` and `wake` work from any thread."""

    ask: Callable[[], None]
    wake: Callable[[], None]
    """Has the node's `woken` called soon."""
    outage: Outage
    has_store: bool
    longest_wait: float
    """Seconds after which a node should ask for a checkpoint that is not urgent."""
    at_end: Callable[[Callable[[], object]], None]
    """Has a function called when the run has ended, after the last call of `committed`."""
    has_savepoints: Callable[[], bool] = bool
    """Whether the graph may have a savepoint. A sink then forgets nothing that it needs to take rows back."""
    is_temporary: bool = False
    """Whether the store ends with the run, as that of workers that were given none. Only a shard can resume from it."""


class Committing:
    """Derive a source or sink from this too, if it must know when a checkpoint is durable.

    ```python
    class Orders(sw.Source[dict], sw.Committing):
        def snapshot(self) -> int:
            return self.position

        def committed(self, state: int) -> None:
            self.broker.acknowledge(up_to=state)
    ```

    It works the same on one loop, in virtual time and on workers. A run without a store takes snapshots and calls
    `committed` too, but saves nothing.
    """

    _link: Link | None = None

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
        """Return whether to try again after this error."""
        return may_pass(error)


__all__ = ["Committing"]
