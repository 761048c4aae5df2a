"""Keep the last ten minutes of a run, for pages that open later and for the report."""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

HISTORY_SECONDS = 600
HISTORY_BYTES = 4_000_000
"""The frames of about 40 nodes fit. Of a larger graph, frames are left out evenly."""
_NEWEST = 6
"""So many of the newest frames are never left out, because a page takes the present rates from them."""
_EVENTS = 500
_FREQUENT = frozenset({"checkpoint.committed", "node.item_refused", "node.item_skipped"})
"""Events that may come every second. They are kept apart, so that they push out no others."""
_FREQUENT_SECONDS = 10.0

Entry = dict[str, Any]


class Moment(NamedTuple):
    """A frame, with its time and the summary of that time."""

    at: float
    frame: bytes
    summary: Entry


class History:
    """Frames, oldest first, with the summary and events of their time. One thread writes; any thread may read."""

    def __init__(self) -> None:
        self._moments: list[Moment] = []
        self._rare: deque[tuple[float, Entry]] = deque(maxlen=_EVENTS)
        self._frequent: deque[tuple[float, Entry]] = deque(maxlen=_EVENTS)
        self._due: dict[tuple[str, str | None], float] = {}

    def __len__(self) -> int:
        return len(self._moments)

    def __iter__(self) -> Iterator[bytes]:
        return (moment.frame for moment in self._moments)

    def prepend(self, moments: Iterable[Moment], events: Iterable[tuple[float, Entry]]) -> None:
        """Add what is older than the first frame, oldest first. The events that came with that frame are replaced."""
        first = self._moments[0].at if self._moments else inf
        later = sorted((kept for kept in (*self._rare, *self._frequent) if kept[0] > first), key=lambda kept: kept[0])
        self._moments = [*(moment for moment in moments if moment.at < first - 0.9), *self._moments]
        self._rare, self._frequent, self._due = deque(maxlen=_EVENTS), deque(maxlen=_EVENTS), {}
        for at, event in (*(each for each in events if each[0] <= first), *later):
            self._note(at, event)

    def add(self, now: float, frame: bytes, summary: Entry, events: Iterable[Entry]) -> None:
        """Keep a frame, and the events since the one before, oldest first."""
        first = bisect_left(self._moments, now - HISTORY_SECONDS, key=lambda moment: moment.at)
        kept = [*self._moments[first:], Moment(now, frame, summary)]
        if len(kept) > max(HISTORY_BYTES // len(frame), 2 * _NEWEST):
            del kept[min(range(1, len(kept) - _NEWEST), key=lambda i: kept[i + 1].at - kept[i - 1].at)]
        self._moments = kept
        for event in events:
            self._note(now, event)

    def _note(self, now: float, event: Entry) -> None:
        if event["event"] not in _FREQUENT:
            self._rare.append((now, event))
        elif now >= self._due.get(kind := (event["event"], event["node"]), now):
            self._due[kind] = now + _FREQUENT_SECONDS
            self._frequent.append((now, event))

    def replay(self) -> tuple[list[bytes], dict[str, Entry]]:
        """Return the frames, and by the index of a frame what changed with it: fields of the summary, and events."""
        moments = self._moments
        past: dict[str, Entry] = {}
        before: Entry = {}
        for i, (_, _, summary) in enumerate(moments):
            if summary != before:
                changed = {name: value for name, value in summary.items() if not i or before[name] != value}
                past[str(i)], before = {"summary": changed}, summary
        for at, event in sorted([*self._rare, *self._frequent], key=lambda kept: (kept[0], kept[1]["at"])):
            index = bisect_left(moments, at, key=lambda moment: moment.at)
            past.setdefault(str(index), {}).setdefault("events", []).insert(0, event)
        return [moment.frame for moment in moments], past
