"""What remains of an ended run that nobody uses any more: its last Status, and an answer to every verb."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from os import PathLike
from pathlib import Path
from typing import Any, NoReturn, cast

from streamweave_lab.durations import Duration
from streamweave_lab.engine.lifecycle import Lifecycle
from streamweave_lab.engine.protocol import Run, Verb, check_verb
from streamweave_lab.engine.questions.asking import Asking
from streamweave_lab.engine.reports import Drained, Stopped
from streamweave_lab.errors import IllegalMoveError, RunFailedError, StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.views.display import write_report


class EndedRun(Asking):
    """A run that has ended, without its nodes and their items."""

    settled = True
    config = checkpoints = waits_for = None

    def __init__(self, run: Any) -> None:
        self.working: Any = run
        """The run itself, until it has ended and has recorded here how."""
        self.name: str = run.name
        self.graph: Graph = run.graph
        self.lifecycle: Lifecycle = run.lifecycle
        self.dropped: dict[str, int] = {}
        self.replaced_by = ""
        self.failure: RunFailedError | None = None
        self.last_status: Status

    def __repr__(self) -> str:
        return f"<Run of {self.name!r}: {self.last_status.state}>"

    def __getitem__(self, node: str) -> NoReturn:
        """Raises: StreamweaveError, because the nodes are gone."""
        raise StreamweaveError(
            f"run {self.name!r} has ended, and {node!r} was released because nothing referred to the run any more; "
            f"keep it in a variable, as in run = graph.start()"
        )

    @property
    def events(self) -> tuple[EventStatus, ...]:
        """What happened, newest first."""
        return self.last_status.events

    def status(self) -> Status:
        """The run as it was when it had ended."""
        return self.last_status

    def report(self, path: str | PathLike[str]) -> Path:
        """See LocalRun. The history of the settings is not kept."""
        return write_report(cast("Run", self), path)

    def explain(self) -> Any:
        """See LocalRun."""
        from streamweave_lab.status.explain import explain

        return explain(self.last_status)

    def debug(self) -> NoReturn:
        """Raises: StreamweaveError, because the failing call is gone."""
        raise StreamweaveError(
            f"run {self.name!r} cannot be debugged: it was released because nothing referred to it any more; "
            f"keep it in a variable, as in run = graph.start()"
        )

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Do nothing, because no event will follow."""
        return lambda: None

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` now."""
        callback()

    async def done(self) -> Status:
        """See LocalRun."""
        if self.failure is not None:
            raise self.failure.with_traceback(None)
        return self.last_status

    async def drain(self, timeout: Duration = 0.0) -> Drained:
        """Return how it ended."""
        complete = not self.dropped and self.failure is None
        return Drained(complete, 0.0, {}, self.dropped, replaced_by=self.replaced_by, losses=self.last_status.losses)

    async def stop(self) -> Stopped:
        """Return how it ended."""
        return Stopped(0.0, self.dropped, self.replaced_by, self.last_status.losses)

    def ask(self, verb: Verb, /, **_: Any) -> Future[Any]:
        """Answer at once. Raises: ValueError for a word that is not a verb."""
        check_verb(verb)
        answer: Future[Any] = Future()
        if verb == "stop":
            answer.set_result(Stopped(0.0, self.dropped, self.replaced_by, self.last_status.losses))
        elif verb == "drain":
            complete = not self.dropped and self.failure is None
            answer.set_result(
                Drained(complete, 0.0, {}, self.dropped, replaced_by=self.replaced_by, losses=self.last_status.losses)
            )
        else:
            answer.set_exception(IllegalMoveError(self.name, verb, self.last_status.state))
        return answer


def without_frames(failure: RunFailedError, shown: str) -> RunFailedError:
    """Return the failure without its item and error. The error's traceback would keep all its frames alive."""
    return RunFailedError(failure.graph, failure.node, None, StreamweaveError(shown), error_shown=shown)
