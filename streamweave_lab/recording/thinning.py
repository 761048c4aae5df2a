"""Halve the entries of a record, and keep what an operator will look for: incidents, edits and peaks."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from statistics import median_high

from streamweave_lab.recording.entries import EVENT, MOMENT, PIN, POINT, RecordEntry
from streamweave_lab.recording.points import merged, points_in

_POINTS_IN_SEGMENT = 0.05
"""Points are merged only if they take more than this share of a segment."""
_POINT_BYTES = 81
_PINNED_SEGMENTS = 3
"""Pinned entries may take the room of so many segments. An incident that flaps for days would take more."""
_RATE_SECONDS = 8.0
"""A slow stream needs so long for a rate. An incident that is found has usually lasted longer."""
_MERGED_WIDTH = 2.5
"""A merged point covers up to so many usual ones. So a long idle time does not swallow the busy time beside it."""


def thin_by_half(entries: Sequence[RecordEntry], segment_bytes: int) -> list[RecordEntry]:
    """Return every second entry of each kind, and always the last. The entries are those of one run.

    Pinned entries stay, and so does the moment of the highest rate. All events stay, unless they fill half a segment.
    """
    points = points_in(entries)
    pins = [each.at for each in entries if each.kind == PIN]
    while _bytes_of(entries, _kept_for(entries, pins)) > _PINNED_SEGMENTS * segment_bytes:
        pins = pins[::2] if len(pins) > 1 else []
    peaks = [max(points, key=lambda each: each.peak_rate).peak_at] if points else []
    dropped: set[int] = set()
    for kind in {entry.kind for entry in entries}:
        indices = [i for i, entry in enumerate(entries) if entry.kind == kind]
        if kind in (PIN, POINT):
            dropped.update(indices)
        elif kind != EVENT:
            dropped.update(indices[-2::-2])  # every second one, counted back from the last but one
        elif _bytes_of(entries, set(indices)) > segment_bytes // 2:
            # Drop the middle half, because the first and the last events tell most. Keep at least 1 first and 2 last.
            quarter = len(indices) // 4
            dropped.update(indices[max(1, quarter) : len(indices) - max(2, quarter)])
    dropped -= _kept_for(entries, [*pins, *peaks])
    if len(points) * _POINT_BYTES > _POINTS_IN_SEGMENT * segment_bytes:
        width = _MERGED_WIDTH * median_high(each.seconds for each in points)
        points = merged(points, lambda _: width)
    kept = (entry for i, entry in enumerate(entries) if i not in dropped)
    return [*(each.entry() for each in points), *(RecordEntry(PIN, at, b"") for at in pins), *kept]


def _kept_for(entries: Sequence[RecordEntry], times: Sequence[float]) -> set[int]:
    """Return the indices of the events and moments at these times, and of the moments that give each its rates."""
    wanted = set(times)
    kept = {i for i, entry in enumerate(entries) if entry.kind in (EVENT, MOMENT) and entry.at in wanted}
    moments = [i for i, entry in enumerate(entries) if entry.kind == MOMENT]
    moment_times = [entries[i].at for i in moments]
    for place in [place for place, i in enumerate(moments) if place and i in kept]:
        earlier = bisect_right(moment_times, moment_times[place] - _RATE_SECONDS, hi=place) - 1
        kept |= {moments[place - 1], moments[max(0, earlier)]}
    return kept


def _bytes_of(entries: Sequence[RecordEntry], indices: set[int]) -> int:
    return sum(len(entries[i].content) for i in indices)
