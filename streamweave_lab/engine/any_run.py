"""The private methods that consoles, servers and exporters may call on any run, without asking which kind it is.

A run is of this process, or attached from another process, or what remains of an ended run. The defaults here do
nothing, and each kind overrides those that it can serve.
"""

from __future__ import annotations

from collections.abc import Awaitable
from typing import TYPE_CHECKING

from streamweave_lab.actor import actor
from streamweave_lab.engine.questions.advising import Advising
from streamweave_lab.engine.questions.asking import Asking
from streamweave_lab.engine.resuming.describe_changes import say_under_the_cell
from streamweave_lab.recording.past import Past

if TYPE_CHECKING:
    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.engine.reports import Reloaded
    from streamweave_lab.status.document import Status


class AnyRun(Asking, Advising):
    """The base of every kind of run in this package. Its own bases add public methods, such as `state_of`."""

    name: str

    def _tell(self, event: str, message: str, level: str = "info") -> None:
        """Add an event, if this is a run of this process. Any thread may call this."""

    def _said_if_refused(self, report: Reloaded) -> Reloaded:
        """Return the report of a change. In a notebook also print a refusal, because a cell shows only its last value.

        The console, HTTP and the commands name themselves as authors, and show refusals in their own way.
        """
        if report.refused and not actor().named:
            say_under_the_cell(self.name, f"not changed: {'; '.join(report.refused)}", is_warning=True)
        return report

    def _keep_recent(self) -> None:
        """Keep the run's last ten minutes in memory from now on, because a console may attach later."""

    def _may_have_past(self) -> bool:
        """Return whether a console should ask for `_fetch_past`."""
        return False

    async def _fetch_past(self) -> Past:
        """Return the recorded history: earlier runs in the same store, and the last minutes of this one."""
        return Past()

    def _next_process(self, last: Status) -> Awaitable[Run | None] | None:
        """Return an awaitable for the next run at the same address; None unless this is an attached run.

        `last` is the Status with which this run has ended.
        """
        return None


def internals_of(run: object) -> AnyRun:
    """Return `run`, or a stand-in that does nothing if it is a user's own implementation of `sw.Run`."""
    return run if isinstance(run, AnyRun) else AnyRun()
