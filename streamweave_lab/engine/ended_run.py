"""The small object that `sw.runs()` returns in place of an ended run that nobody refers to any more.

A run holds its nodes and their items, so it must not be kept for ever. The registry makes an EndedRun for each run
that starts, and the run fills it in when it ends. It has the last Status, and answers the way an ended run does.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, NoReturn

from streamweave_lab.config.history import History
from streamweave_lab.engine.any_run import AnyRun
from streamweave_lab.engine.lifecycle import Lifecycle
from streamweave_lab.engine.reports import Drained, Stopped, drained_after_end
from streamweave_lab.engine.verbs.decorators import run_without_loop
from streamweave_lab.engine.verbs.table import Verb, row_of
from streamweave_lab.errors import IllegalMoveError, RunFailedError, StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.incidents.incident import IncidentStatus


class EndedRun(AnyRun):
    """A run that has ended, without its nodes and their items."""

    # Views read these of any run. This one has ended, keeps no configuration or store, and waits for no earlier run.
    settled = True
    config = None
    checkpoints = None
    waits_for = None
    # The run replaces these when it ends.
    dropped: dict[str, int] = {}  # noqa: RUF012 - never changed in place
    failure: RunFailedError | None = None
    history: History = History()
    kept_incidents: tuple[IncidentStatus, ...] = ()

    def __init__(self, run: Any) -> None:
        self.active_run: Any = run
        """Keeps the run alive until it has ended, even if its user drops it; None afterwards."""
        self.name: str = run.name
        self.graph: Graph = run.graph
        self.lifecycle: Lifecycle = run.lifecycle
        self.replaced_by = ""
        """The text "replaced by a newer run of …" if that is why the run ended."""
        self.last_status: Status
        """Set when the run ends. Nobody gets this object before."""

    def __repr__(self) -> str:
        return f"<Run of {self.name!r}: {self.last_status.state}>"

    def __getitem__(self, node: str) -> NoReturn:
        """Raises: StreamweaveError, because the nodes are gone."""
        raise StreamweaveError(
            f"run {self.name!r} has ended, and {node!r} was released because nothing referred to the run any more; "
            f"keep it in a variable, as in run = graph.start()"
        )

    def status(self) -> Status:
        """Return the run as it was at its end."""
        return self.last_status

    def debug(self) -> NoReturn:
        """Raises: StreamweaveError, because the failing call is gone."""
        raise StreamweaveError(
            f"run {self.name!r} cannot be debugged: it was released because nothing referred to it any more; "
            f"keep it in a variable, as in run = graph.start()"
        )

    def trace(self, **_: Any) -> NoReturn:
        """Raises: StreamweaveError, because the configuration is gone."""
        raise StreamweaveError(
            f"run {self.name!r} cannot be traced: its settings were released because nothing referred to it any more; "
            f"keep it in a variable, as in run = graph.start()"
        )

    async def preview(self, *_: Any, **__: Any) -> NoReturn:
        """Raises: IllegalMoveError, because no more items come."""
        raise IllegalMoveError(self.name, "preview", self.last_status.state)

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Do nothing, because no event will follow."""
        return lambda: None

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` now."""
        callback()

    async def done(self) -> Status:
        """Return the last Status. Raises: RunFailedError if the run has failed."""
        if self.failure is not None:
            raise self.failure.with_traceback(None)
        return self.last_status

    async def drain(self, timeout: Duration = 0.0) -> Drained:
        """Return what the run dropped at its end, as the report of a drain."""
        return drained_after_end(self.dropped, self.last_status.own_losses, self.replaced_by, self.failure)

    async def stop(self) -> Stopped:
        """Return what the run dropped at its end, as the report of a stop."""
        return Stopped(0.0, self.dropped, self.replaced_by, self.last_status.own_losses)

    def ask(self, verb: Verb, /, *_args: Any, **_kwargs: Any) -> Future[Any]:
        """Return a finished future: the report for "drain" and "stop", and an IllegalMoveError for other verbs.

        Raises: ValueError for a word that is not a verb.
        """
        if row_of(verb).name in ("drain", "stop"):
            return run_without_loop(getattr(self, verb)())
        answer: Future[Any] = Future()
        answer.set_exception(IllegalMoveError(self.name, verb, self.last_status.state))
        return answer
