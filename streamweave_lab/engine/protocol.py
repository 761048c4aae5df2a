"""What can be asked of a run, in this process or in another."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, Literal, Protocol, get_args, runtime_checkable

from streamweave_lab.config.diff import Plan
from streamweave_lab.durations import Duration
from streamweave_lab.engine.questions.tap import Tapped
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.step import Stepped
from streamweave_lab.status.document import EventStatus, Status

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config

Verb = Literal[
    "drain",
    "suspend",
    "stop",
    "reload",
    "configure",
    "plan",
    "checkpoint",
    "pause",
    "step",
    "resume",
    "tap",
    "rollback",
    "savepoint",
]
VERBS: tuple[Verb, ...] = get_args(Verb)
"""The methods of a run that act. They can be called from outside its event loop."""


def check_verb(verb: str) -> None:
    """Raises: ValueError for a word that is not a verb."""
    if verb not in VERBS:
        raise ValueError(f"{verb!r} is not a verb of a run; use one of {', '.join(VERBS)}")


@runtime_checkable
class Run(Protocol):
    """One execution of a graph. A LocalRun is in this process; a RemoteRun is reached over HTTP.

    `status()` describes the run. Methods that act are verbs: coroutines that return a frozen report. `ask(verb)` does
    the same from any thread, and returns a future of the report.
    """

    name: str

    @property
    def settled(self) -> bool:
        """Whether the run has ended, with its account made."""

    def status(self) -> Status:
        """Return the run as it is now, or as it was last heard of. Returns at once, from any thread."""

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each event from now on. Return a function that ends this."""

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` when the run ends."""

    def ask(self, verb: Verb, /, **kwargs: Any) -> Future[Any]:
        """Call a verb from any thread. Raises: ValueError for an unknown verb."""

    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """See LocalRun."""

    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """See LocalRun."""

    async def stop(self) -> Stopped:
        """See LocalRun."""

    async def configure(
        self, config: Config | Mapping[str, Any] | None = None, verify: Duration = 0.0, /, **changes: Any
    ) -> Reloaded:
        """See LocalRun."""

    async def reload(self, verify: Duration = 0.0) -> Reloaded:
        """See LocalRun."""

    async def rollback(self, version: int | None = None, *, verify: Duration = 0.0) -> Reloaded:
        """See LocalRun."""

    async def plan(self) -> Plan:
        """See LocalRun."""

    async def checkpoint(self) -> Checkpointed:
        """See LocalRun."""

    async def pause(self) -> None:
        """See LocalRun."""

    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """See LocalRun."""

    async def resume(self) -> None:
        """See LocalRun."""

    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """See LocalRun."""

    async def done(self) -> Status:
        """See LocalRun."""


__all__ = ["VERBS", "Run", "Verb", "check_verb"]
