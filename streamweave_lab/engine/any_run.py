"""What all kinds of runs share: public members, and private ones that consoles, servers and exporters may call.

A run is of this process, or attached from another process, or what remains of an ended run. The public members here
need only its Status. Most private ones do nothing, and each kind overrides those that it can serve.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine, Mapping
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, cast

from streamweave_lab.config.strict import Strict
from streamweave_lab.engine.questions.advising import Advising
from streamweave_lab.engine.resuming.edits.describe_changes import say_under_the_cell
from streamweave_lab.errors import RemoteError, RunFailedError, StateError
from streamweave_lab.helpers.actor import actor
from streamweave_lab.helpers.durations import Duration, as_seconds
from streamweave_lab.helpers.tracebacks.debugger import debug
from streamweave_lab.recording.archive import Archive
from streamweave_lab.recording.past import PastRuns
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import ENDED, dropped_at_end, error_of, failure_of
from streamweave_lab.to_jupyter.display import write_report

if TYPE_CHECKING:
    from streamweave_lab.config.history import History
    from streamweave_lab.config.model import Config
    from streamweave_lab.engine.previewing.answer import Preview
    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.engine.repair.choice import Where
    from streamweave_lab.engine.repair.reports import Discarded, Reprocessed
    from streamweave_lab.engine.repair.set_aside import SetAside
    from streamweave_lab.engine.reports import Reloaded
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.state.savepoints import Savepoint
    from streamweave_lab.status.explain import Explained
    from streamweave_lab.status.incidents.incident import IncidentStatus


class SharedMembers(Advising, Protocol):
    """The members that type checkers see on `sw.Run` beyond those of `BasicRun`. Its bases add some, as `state_of`."""

    name: str

    @property
    def failure(self) -> RunFailedError | None:
        """Why the run has failed; None if it has not. Its error is known only as text."""
        status = self.status()
        return _failure(status) if status.state == "failed" else None

    @property
    def dropped(self) -> dict[str, int]:
        """Items dropped at the end of the run, by edge and by node."""
        return dropped_at_end(self.status())

    @property
    def events(self) -> tuple[EventStatus, ...]:
        """The last 200 events of the latest Status, newest first."""
        return self.status().events

    def explain(self) -> Explained:
        """Explain why event time (the frontier) does not move, what slows the run, and why it is not ready."""
        from streamweave_lab.status.explain import explain

        return explain(self.status())

    def report(self, path: str | PathLike[str]) -> Path:
        """Write the run as it is now, or as it ended, to one HTML file that needs no network. An old file is replaced.

        The report has the drawing, charts, the incidents and edits of the last week, the counts of every node and edge,
        the settings with their history, failures, refused items and the last 200 events, in about 1.3 MB. Secrets are
        masked, and the graph's `redact` decides what is shown of items. Charts need the extra `console`. Each has at
        most 6 lines or 15 bars, and they show rates over time if a console has shown the run.

        This blocks until the file is written; `await asyncio.to_thread(run.report, path)` keeps the graph running. An
        attached run writes on this machine, and waits up to 10 s for each of the settings, incidents and edits.

        Returns: the path. Raises: OSError if the file cannot be written.
        """
        return write_report(cast("Run", self), path)

    def debug(self) -> None:
        """After a failure, open the debugger in the failing call of your function, with its item and local variables.

        That is IPython's debugger in a notebook, and else pdb; `q` leaves it. The run cannot continue from there.

        - If the function ran in another process (`start(workers=…)`, `Map(workers=…)`, an attached run), call
          `graph.run_to_end()`, which uses no workers, and then `%debug`.
        - If a `sw.col`, a built-in aggregate or a function such as `int` has failed, look at `run.failure.item` and
          `run.failure.error`.
        - For an item that has left by an `error` port, call `pdb.post_mortem(failure.error.__traceback__)`.

        Raises: StreamweaveError if the run has not failed, or not in a Python function of yours in this process.
        """
        debug(self.name, self.failure)

    def raise_failure(self) -> None:
        """Raise RunFailedError if a node failed, or if the last checkpoint of the run was not written."""
        status = self.status()
        if status.state in ENDED and (failure := _failure(status)):
            raise failure

    # Each kind of run has its own. With empty bodies, type checkers would demand them of users' subclasses of Run.
    if TYPE_CHECKING:

        def __getitem__(self, name: str, /) -> Any:
            """Return the node `name` as it is in this run."""
            raise TypeError

        @property
        def history(self) -> Callable[[], Coroutine[Any, Any, History]]:
            """`await run.history()` returns the configuration versions, newest first."""
            raise AttributeError

        async def savepoint(self, name: str) -> Savepoint:
            """Save the state of the whole graph under a name, and keep it until it is deleted."""
            raise AttributeError

        async def tune(
            self, /, node: str | Mapping[str, Mapping[str, Any]], *, verify: Duration = 0.0, **arguments: Any
        ) -> Reloaded:
            """Change arguments of nodes while they run."""
            raise AttributeError

        async def preview(
            self,
            change: Mapping[str, Any] | Config | Graph,
            *,
            items: int = 2000,
            timeout: Duration = 10.0,
            calls: bool = False,
        ) -> Preview:
            """Show what a change would do to the next items, and change nothing."""
            raise AttributeError

        async def mute(
            self,
            incident: IncidentStatus | str,
            duration: Duration | None = None,
            *,
            reason: str = "",
            normal: bool = False,
        ) -> IncidentStatus:
            """Mute an incident for a while, or take its share or volume as the new normal."""
            raise AttributeError

        async def unmute(self, incident: IncidentStatus | str) -> IncidentStatus:
            """End the mute of an incident."""
            raise AttributeError

        async def reprocess(
            self,
            dead_letters: str,
            *,
            node: str | None = None,
            error: str | type[BaseException] | None = None,
            where: Where | None = None,
            fix: Callable[[Any], Any] | None = None,
            late: bool = False,
            timeout: Duration = 300.0,
        ) -> Reprocessed:
            """Give dead letters to the nodes that have refused them."""
            raise AttributeError

        async def discard(
            self,
            dead_letters: str,
            *,
            node: str | None = None,
            error: str | type[BaseException] | None = None,
            where: Where | None = None,
        ) -> Discarded:
            """Give up dead letters, and count them as dropped."""
            raise AttributeError

        async def set_aside(self, node: str) -> SetAside:
            """End the calls of a node that hang. Their items leave by its port `error`."""
            raise AttributeError


class AnyRun(SharedMembers):
    """The base of every kind of run in this package."""

    if not TYPE_CHECKING:  # type checkers shall refuse `await run` too

        def __await__(self) -> Any:
            raise TypeError(
                f"a run cannot be awaited itself: write `await run.done()` to wait until {self.name!r} has ended"
            )

    def _tell(self, event: str, message: str, level: str = "info") -> None:
        """Add an event, if this is a run of this process. Any thread may call this."""

    def _said_if_refused(self, report: Reloaded) -> Reloaded:
        """Return the report of a change. In a notebook also print a refusal, because a cell shows only its last value.

        The console, HTTP and the commands name themselves as authors, and show refusals in their own way.
        """
        if report.refused and not actor().named:
            from streamweave_lab.engine.registry import runs  # it imports this module

            is_replaced = runs().get(self.name, self) is not self and self.status().state == "stopped"
            newer = [f'sw.runs()["{self.name}"] is the run that has replaced it'] if is_replaced else []
            say_under_the_cell(self.name, f"not changed: {'; '.join([*report.refused, *newer])}", is_warning=True)
        return report

    def _keep_recent(self) -> None:
        """Record the run from now on, without a store in memory, because a console shows it or may attach later."""

    def _may_have_past(self) -> bool:
        """Return whether a console should ask for `_fetch_past`."""
        return False

    async def _fetch_past(self) -> PastRuns:
        """Return the recorded history: earlier runs in the same store, and the last minutes of this one."""
        return PastRuns()

    def _archive(self) -> Archive | None:
        """Return what answers a console's questions about the past; None if this run keeps no record."""
        return None

    def _next_process(self, last: Status) -> Awaitable[Run | None] | None:
        """Return an awaitable for the next run at the same address; None unless this is an attached run.

        `last` is the Status with which this run has ended.
        """
        return None


def internals_of(run: object) -> AnyRun:
    """Return `run`, or a stand-in that does nothing if it is a user's own implementation of `sw.Run`."""
    return run if isinstance(run, AnyRun) else AnyRun()  # type: ignore[abstract]  # it is not asked for a Status


def take_verify(changes: dict[str, Any], by_position: Duration) -> float:
    """Remove `verify` from the keywords of `configure`, and return its seconds. Raises: TypeError if it comes twice."""
    if by_position:
        raise TypeError("configure got verify both by position and as a keyword; give it once")
    given = changes.pop("verify") or 0.0
    return given if isinstance(given, Strict) else as_seconds("configure", "verify", given)


def _failure(status: Status) -> RunFailedError | None:
    """Return the failure as an error made from the Status; None if the run ended well."""
    if status.state != "failed":
        stopped = any(event.cause == "stopped" for event in status.events)
        # A run that was stopped was not meant to write a last checkpoint.
        if stopped or status.checkpoint is None or not status.checkpoint.problem:
            return None
        problem = f"everything was finished, but its last checkpoint was not written: {status.checkpoint.problem}"
        return RunFailedError(status.graph, node="", item=None, error=StateError(problem), error_shown=problem)
    failure_event = failure_of(status)
    node_of_event = None if failure_event is None else failure_event.node
    node = next((node.name for node in status.nodes if node.state == "failed"), node_of_event)
    return RunFailedError(status.graph, node=node or "unknown", item=None, error=RemoteError(error_of(status)))
