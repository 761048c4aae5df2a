"""Keep the console's list of ended incidents up to date. A Status has only the open ones, so the run is asked.

This is one of the console's services. It asks only while a page watches, and only after the incidents have changed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.questions.incidents import IncidentsQuestion
from streamweave_lab.engine.questions.routing import ask_run
from streamweave_lab.jupyter.incidents import ended_rows
from streamweave_lab.jupyter.panels.answering import when_done
from streamweave_lab.recording.timeline import WEEK_SECONDS
from streamweave_lab.status.incidents.ledger import KEPT
from streamweave_lab.status.incidents.memory import newest_first

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable
    from concurrent.futures import Future

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.jupyter.feed import Feed
    from streamweave_lab.status.incidents.texts import Incidents


class EndedIncidents:
    """Puts the incidents of the last week into the `Feed` for new pages, and sends them to the others."""

    verbs: frozenset[str] = frozenset()

    def __init__(self, run: Run, loop: AbstractEventLoop | None, send: Callable[..., None], feed: Feed) -> None:
        self._run = None if feed.recorded else run  # a record has filled its feed
        self._loop = loop
        self._send = send
        self._feed = feed
        self._asked_for: object = None
        """The feed's `incidents_seen` at the last question."""

    def handle(self, message: dict[str, Any]) -> None:
        """Do nothing, because pages never ask for the list."""

    def updates(self) -> dict[str, Any]:
        """Ask the run if its incidents have changed. Return nothing: the answer is sent when it is there."""
        if self._asked_for != self._feed.incidents_seen:
            self._asked_for = self._feed.incidents_seen
            self._ask()
        return {}

    def end(self) -> None:
        """Ask a last time, and drop the reference to the run."""
        self._ask()
        self._run = None

    def _ask(self) -> None:
        if self._run is not None:
            when_done(ask_run(self._run, IncidentsQuestion(WEEK_SECONDS)), self._loop, self._take)

    def _take(self, answer: Future[Incidents]) -> None:
        if answer.cancelled() or answer.exception():  # its process is gone, or has an older release
            return
        before = self._feed.incidents
        # Without a store, a run does not know the incidents of the runs before it.
        by_id = {each.id: each for each in (*self._feed.earlier_incidents, *answer.result())}
        self._feed.incidents = newest_first(by_id.values())[:KEPT]
        if (rows := ended_rows(self._feed.incidents)) != ended_rows(before):
            self._send({"ended_incidents": rows})
