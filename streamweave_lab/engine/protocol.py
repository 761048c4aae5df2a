"""The interface that every run of a graph has, wherever its nodes are. Consoles, servers and commands use only this.

The methods that act on a run are called its *verbs*. LocalRun documents their arguments and errors in full.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

from streamweave_lab.config.diff import Plan
from streamweave_lab.engine.questions.tap import Tapped
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.step import Stepped
from streamweave_lab.engine.verbs.table import Verb
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.status.document import EventStatus, Status

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.any_run import SharedMembers
else:

    class SharedMembers(Protocol):
        """Empty at run time, so that a user's own Run neither needs these members nor collides with them."""


class BasicRun(Protocol):
    """What a class of your own needs in order to be a `Run`, and to be given to a console or a server."""

    name: str

    @property
    def settled(self) -> bool:
        """Whether the run has ended, and its losses are counted."""

    def status(self) -> Status:
        """Return the run as it is now, or as its process last reported it. Returns at once, from any thread."""

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each event from now on. Return a function that ends this."""

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` when the run ends."""

    def ask(self, verb: Verb, /, **kwargs: Any) -> Future[Any]:
        """Call a verb from any thread. Raises: ValueError for an unknown verb."""

    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """Take in nothing new, finish everything in flight, close windows, and end."""

    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """Finish what is in flight, save everything else in a checkpoint, and end."""

    async def stop(self) -> Stopped:
        """End now. Items in flight are lost, and counted."""

    async def configure(
        self, config: Config | Mapping[str, Any] | None = None, verify: Duration = 0.0, /, **changes: Any
    ) -> Reloaded:
        """Apply a new configuration, or some changes of the present one."""

    async def reload(self, verify: Duration = 0.0) -> Reloaded:
        """Read the configuration's file and environment again, and apply all changes or none."""

    async def rollback(self, version: int | None = None, *, verify: Duration = 0.0) -> Reloaded:
        """Restore the values of an earlier configuration version."""

    async def plan(self) -> Plan:
        """Return what `reload` would change now, and change nothing."""

    async def checkpoint(self) -> Checkpointed:
        """Save the state of the whole graph in the run's store."""

    async def pause(self) -> None:
        """Hold all items where they are, until `resume`."""

    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """While the run is paused, bring in one batch or some items, and process them completely."""

    async def resume(self) -> None:
        """Continue after `pause`."""

    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """Return the next `n` items at each port whose name matches `pattern`."""

    async def done(self) -> Status:
        """Wait until the run has ended, and return its last Status."""


@runtime_checkable
class Run(BasicRun, SharedMembers, Protocol):
    """One execution of a graph. A LocalRun is in this process; a RemoteRun is reached over HTTP.

    `status()` describes the run. Methods that act are verbs: coroutines that return a frozen report. `ask(verb)` does
    the same from any thread, and returns a future of the report.

    Every run of this package also has `advice`, `dead_letters`, `debug`, `describe`, `discard`, `dropped`, `events`,
    `explain`, `failure`, `go_back`, `history`, `hot_keys`, `incidents`, `lateness`, `mute`, `places`,
    `plan_going_back`, `preview`, `profile`, `raise_failure`, `report`, `reprocess`, `savepoint`, `set_aside`,
    `state_of`, `try_advice`, `tune`, `unmute` and `run["node"]`, as `LocalRun` describes them. Type checkers see these
    here, but a class of your own needs none of them.
    """


__all__ = ["BasicRun", "Run", "Verb"]
