"""The kernel's side of the console's button Report: make the HTML report in a thread, and send it to the browser.

This is one of the console's services. The console passes it the requests named in `verbs`, asks it for `updates` to
send with each refresh, and calls `end` when the run has ended.
"""

from __future__ import annotations

import re
from asyncio import AbstractEventLoop
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from streamweave_lab.engine.protocol import Run
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.panels.answering import Result, answer_in_thread
from streamweave_lab.jupyter.panels.settings_reader import reader_of
from streamweave_lab.jupyter.report.page import FEEDS, report_of


class Reports:
    """Answers with the report as a binary buffer. `feed` has the console's history, for the charts over time."""

    verbs = frozenset({"report"})

    def __init__(
        self, run: Run, loop: AbstractEventLoop | None, send: Callable[..., None], feed: Feed | None = None
    ) -> None:
        self._reader = reader_of(run)  # reads the Status and the settings
        self._loop = loop
        self._send = send
        self._feed = feed or Feed()
        FEEDS[run] = self._feed  # `run.report()` looks the feed up there, so that it has the history too

    def handle(self, message: dict[str, Any]) -> None:
        """Begin to make the report, without waiting for it."""
        answer_in_thread(str(message["id"]), self._report, self._loop, self._send)

    def updates(self) -> dict[str, Any]:
        """Return nothing: a report is sent only when it is asked for."""
        return {}

    def end(self) -> None:
        """Keep what a report of the ended run needs."""
        self._reader.remember()

    def _report(self) -> Result:
        """Return the message with a name for the file, and the report as its one buffer."""
        reading = self._reader.read_for_report()
        graph = re.sub(r"\W+", "-", reading.status.graph)[:60]
        now = datetime.fromtimestamp(SYSTEM_CLOCK.wall(), UTC)
        return {"name": f"{graph}-{now:%Y%m%d-%H%M%S}.html"}, [report_of(reading, self._feed)]
