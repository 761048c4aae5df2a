"""Keep the last ten minutes of a run, for browser pages that open its console later, and for its report.

About once a second the console adds a *frame*, all counters of that moment as bytes, with the *summary*, a dict of slow
facts such as the run's state. Events are kept beside the frames. Readers take no lock, so the list of frames is never
changed in place, only replaced.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from math import inf
from operator import itemgetter
from typing import NamedTuple

from streamweave_lab.jupyter.messages import FrameChange, RunEvent, RunSummary
from streamweave_lab.status.document import ROUTINE_EVENTS

HISTORY_SECONDS = 600
HISTORY_BYTES = 4_000_000
"""The frames of about 30 nodes fit. Of a larger graph, frames are left out evenly."""
_NEWEST_KEPT = 6
"""So many of the newest frames are never left out, because a page takes the present rates from them."""
_MAX_EVENTS = 500
"""The limit for each of the two queues of events: the rare and the frequent."""
_FREQUENT_SECONDS = 10.0
"""Of each frequent event of a node, one in so many seconds is kept."""
_MIN_GAP_SECONDS = 0.9
"""`prepend` leaves out frames that are closer than this to the first one that is there."""


class Moment(NamedTuple):
    """A frame, with its time and the summary of that time."""

    at: float
    frame: bytes
    summary: RunSummary


class FrameHistory:
    """Frames, oldest first, with the summary and events of their time. One thread writes; any thread may read."""

    def __init__(self) -> None:
        self._moments: list[Moment] = []
        self._rare: deque[tuple[float, RunEvent]] = deque(maxlen=_MAX_EVENTS)
        self._frequent: deque[tuple[float, RunEvent]] = deque(maxlen=_MAX_EVENTS)
        self._next_kept_at: dict[tuple[str, str | None], float] = {}
        """By event and node: when the next such frequent event will be kept."""

    def __len__(self) -> int:
        return len(self._moments)

    def __iter__(self) -> Iterator[bytes]:
        return (moment.frame for moment in self._moments)

    def prepend(self, moments: Iterable[Moment], events: Iterable[tuple[float, RunEvent]]) -> None:
        """Put earlier frames and events, oldest first, before those that are there.

        Up to and including the time of the present first frame, `events` replace the kept ones; later ones are ignored.
        """
        first = self._moments[0].at if self._moments else inf
        later = [(at, event) for at, event in (*self._rare, *self._frequent) if at > first]
        later.sort(key=itemgetter(0))
        self._moments = [*(moment for moment in moments if moment.at < first - _MIN_GAP_SECONDS), *self._moments]
        self._rare = deque(maxlen=_MAX_EVENTS)
        self._frequent = deque(maxlen=_MAX_EVENTS)
        self._next_kept_at = {}
        earlier = [(at, event) for at, event in events if at <= first]
        for at, event in (*earlier, *later):
            self._add_event(at, event)

    def add(self, now: float, frame: bytes, summary: RunSummary, events: Iterable[RunEvent]) -> None:
        """Keep a frame, and the events since the previous frame, which are given oldest first."""
        first = bisect_left(self._moments, now - HISTORY_SECONDS, key=lambda moment: moment.at)
        kept = [*self._moments[first:], Moment(now, frame, summary)]
        max_frames = max(HISTORY_BYTES // len(frame), 2 * _NEWEST_KEPT)
        if len(kept) > max_frames:
            # Drop the frame that leaves the smallest gap, but neither the oldest nor one of the newest.
            del kept[min(range(1, len(kept) - _NEWEST_KEPT), key=lambda i: kept[i + 1].at - kept[i - 1].at)]
        self._moments = kept
        for event in events:
            self._add_event(now, event)

    def _add_event(self, now: float, event: RunEvent) -> None:
        if event["event"] not in ROUTINE_EVENTS:  # those are kept apart, so that they push out no others
            self._rare.append((now, event))
            return
        kind = event["event"], event["node"]
        if now >= self._next_kept_at.get(kind, now):
            self._next_kept_at[kind] = now + _FREQUENT_SECONDS
            self._frequent.append((now, event))

    def replay(self) -> tuple[list[bytes], dict[str, FrameChange]]:
        """Return the frames, and by the index of a frame what changed with it: fields of the summary, and events.

        The indexes are text, because they are keys in JSON. The events of a frame are newest first.
        """
        moments = self._moments
        changes: dict[str, FrameChange] = {}
        before: Mapping[str, object] = {}
        for i, (_, _, summary) in enumerate(moments):
            if summary != before:
                changed = {name: value for name, value in summary.items() if i == 0 or before[name] != value}
                changes[str(i)] = {"summary": changed}
                before = summary
        # Sort by the time of adding, then by the event's own time. Each goes to the first frame that is not earlier.
        for at, event in sorted([*self._rare, *self._frequent], key=lambda added: (added[0], added[1]["at"])):
            index = bisect_left(moments, at, key=lambda moment: moment.at)
            changes.setdefault(str(index), {}).setdefault("events", []).insert(0, event)
        return [moment.frame for moment in moments], changes
