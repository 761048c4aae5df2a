"""Read from a record what a console's timeline draws, and the moment that a user has clicked on."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from pydantic import AfterValidator

from streamweave_lab.errors import StateError
from streamweave_lab.recording.past import PastRun
from streamweave_lab.recording.points import Point, merged
from streamweave_lab.recording.reading import Record, RecordedRun
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.findings import is_by_hand
from streamweave_lab.status.older import completed
from streamweave_lab.status.run_end import RunEnd

WEEK_SECONDS = 7 * 86_400
_WIDTHS = ((600, 2.5), (3600, 12.0), (2 * 86_400, 300.0), (WEEK_SECONDS, 600.0))
"""Up to each age, how many seconds a point covers at most. So every span of the timeline has some hundred points."""
_MOST_EDITS = 500
_NODES_BEFORE = 1500
"""Rates and sparklines need the moments before the chosen one. They may have so many nodes in all."""
_FEWEST_BEFORE, _MOST_BEFORE = 6, 120


@dataclass(frozen=True)
class Timeline:
    """The last week of a graph's runs, oldest first."""

    points: tuple[Point, ...] = ()
    edits: tuple[Annotated[EventStatus, AfterValidator(completed)], ...] = ()
    """The events that have changed settings or code, and those of repairs."""
    runs: tuple[Annotated[RunEnd, AfterValidator(completed)], ...] = ()


def timeline_of(record: Record) -> Timeline:
    """Return the week before the newest run's last sign of life.

    A release before 0.6 has recorded no points. A page draws its runs from the moments that it has of them.
    """
    now = max((run.end.heard_at or 0.0 for run in record.runs), default=0.0)
    since = now - WEEK_SECONDS
    runs = [run for run in record.runs if (run.end.heard_at or 0.0) > since]
    points: list[Point] = []
    for run in runs:
        recent = (each for each in run._points() if each.at > since)
        points += merged(recent, lambda point: next(width for age, width in _WIDTHS if now - point.at <= age))
    edits = [each for run in runs for each in run.events if each.at > since and is_by_hand(each)]
    return Timeline(tuple(points), tuple(edits[-_MOST_EDITS:]), tuple(run.end for run in runs))


def moment_in(record: Record, at: float, incident: str | None = None) -> PastRun:
    """Return a run up to its moment that is nearest to the wall time `at`. Raises: StateError if there is none.

    With the id of an incident that began at `at`, it is the first moment that shows the incident with its final root.
    """
    places = [(run, index, time) for run in record.runs for index, time in enumerate(run.times)]
    later = [(run, index) for run, index, time in places if time >= at] if incident else []
    nearest = ((run, index) for run, index, _ in sorted(places, key=lambda place: abs(place[2] - at)))
    for run, index in (*_showing(incident or "", later), *nearest):
        if last := run._status_at(index):
            count = min(max(_FEWEST_BEFORE, _NODES_BEFORE // max(1, len(last.nodes))), _MOST_BEFORE)
            before = filter(None, map(run.moment, range(max(0, index - count), index)))
            return PastRun(run.end, last, tuple(each for each in before if each.uptime < last.uptime))
    raise StateError("no moment of this run is recorded")


def _showing(incident: str, places: list[tuple[RecordedRun, int]]) -> list[tuple[RecordedRun, int]]:
    """Return the first of these moments that has the incident as the last one has it; nothing if none has it."""

    def form_at(run: RecordedRun, index: int) -> object:
        incidents = status.incidents if (status := run.moment(index)) else ()
        found = (each for each in incidents if each.id == incident)
        return next(((each.cause, each.node, each.severity) for each in found), None)

    mentions = [place for place in places if place[0]._mentions(place[1], incident)]  # far quicker than decoding
    final = next(filter(None, (form_at(*place) for place in reversed(mentions))), None)
    return [next(place for place in mentions if form_at(*place) == final)] if final else []
