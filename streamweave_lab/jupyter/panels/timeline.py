"""Answer a page's questions about the past: what its timeline draws, and the run as it was at a moment.

This is one of the console's services. It reads the run's record only when a page asks, and never on the event loop.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.any_run import internals_of
from streamweave_lab.errors import StateError
from streamweave_lab.jupyter import messages
from streamweave_lab.jupyter.earlier_runs import visit_to
from streamweave_lab.jupyter.frames import events
from streamweave_lab.jupyter.opened_record import OpenedRecord
from streamweave_lab.jupyter.panels.answering import Result, answer_in_thread
from streamweave_lab.recording.points import Point

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.recording.archive import Archive
    from streamweave_lab.recording.timeline import Timeline
    from streamweave_lab.status.document import Status

_TIMES = ("at", "peak_at", "seconds")


class TimelineService:
    """Answers "timeline" and "moment". `status` returns the Status that the pages show."""

    verbs = frozenset({"timeline", "moment"})

    def __init__(
        self, run: Run, loop: AbstractEventLoop | None, send: Callable[..., None], status: Callable[[], Status]
    ) -> None:
        self.archive: Callable[[], Archive | None] = (
            run._archive if isinstance(run, OpenedRecord) else internals_of(run)._archive
        )
        """A run on workers has its record only after its start."""
        self._loop = loop
        self._send = send
        self._status = status

    def handle(self, message: dict[str, Any]) -> None:
        """Begin to read, and answer when that is done."""
        if (archive := self.archive()) is None:
            raise StateError("this run keeps no record")
        if message["do"] == "timeline":
            work = partial(_timeline, archive)
        else:
            work = partial(_moment, archive, float(message["at"]), message.get("incident"), self._status())
        answer_in_thread(str(message.get("id")), work, self._loop, self._send)

    def updates(self) -> dict[str, Any]:
        """Return nothing, because pages ask."""
        return {}

    def end(self) -> None:
        """Keep the archive, and drop the reference to the run."""
        archive = self.archive()
        self.archive = lambda: archive


def _moment(archive: Archive, at: float, incident: str | None, present: Status) -> Result:
    visit, frames = visit_to(archive.moment(at, incident).result(), present)
    return {"visit": visit}, [frames]


def _timeline(archive: Archive) -> Result:
    return {"timeline": timeline_message(archive.timeline().result())}, []


def timeline_message(timeline: Timeline) -> messages.TimelineAnswer:
    """Return a timeline for a page. Its numbers have only the digits that can be seen."""
    return {
        "points": {
            name: [round(each[i], 2) if name in _TIMES else float(f"{each[i]:.4g}") for each in timeline.points]
            for i, name in enumerate(Point._fields)
        },
        "edits": events(reversed(timeline.edits)),
        "runs": [
            {
                "number": end.number,
                "started_at": end.started_at,
                "at": None if end.how == "running" else end.heard_at,
                "outcome": end.sentence,
                "is_bad": end.is_bad,
            }
            for end in timeline.runs
        ],
    }
