"""The kernel's side of the console's button Report."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.panels.answering import Result, answer_in_thread
from streamweave_lab.jupyter.panels.settings_reader import reader_of
from streamweave_lab.jupyter.report.page import FEEDS, report_of

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable

    from streamweave_lab.engine.protocol import Run


class Reports:
    """Answers with the report of a run as a buffer. `feed` is the console's, and also serves `run.report()`."""

    verbs = frozenset({"report"})

    def __init__(
        self, run: Run, loop: AbstractEventLoop | None, send: Callable[..., None], feed: Feed | None = None
    ) -> None:
        self._reader, self._loop, self._send = reader_of(run), loop, send
        self._feed = FEEDS[run] = feed or Feed()

    def handle(self, message: dict[str, Any]) -> None:
        """Begin to make the report, without waiting for it."""
        answer_in_thread(str(message["id"]), self._report, self._loop, self._send)

    def news(self) -> dict[str, Any]:
        """Add nothing to frames."""
        return {}

    def end(self) -> None:
        """Keep what a report of the ended run needs."""
        self._reader.keep()

    def _report(self) -> Result:
        read = self._reader.read()
        graph, now = re.sub(r"\W+", "-", read.status.graph)[:60], datetime.fromtimestamp(SYSTEM_CLOCK.wall(), UTC)
        return {"name": f"{graph}-{now:%Y%m%d-%H%M%S}.html"}, [report_of(read, self._feed)]
