"""Warn of windows that do not begin where their user probably expects: at local midnight, or on Monday.

Windows without `zone=` and `offset=` are counted from 1970-01-01 00:00 UTC, which was a Thursday. So weeks begin on
Thursday, and days at midnight in UTC even if the items have local times. Each source has a `CalendarWarnings` for the
windows downstream of it, and shows it every batch. The source is watched and not the window, because only its items are
sure to show their zone. A Rolling without `zone=` has days of 24 hours, so a clock change moves its edge.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta, tzinfo
from math import inf
from typing import Any, NamedTuple

from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.fields.times import changing_zone_of, named_time_of
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.graph.values.time_parser import parse_time
from streamweave_lab.graph.walks import edges_with_times_of
from streamweave_lab.helpers.durations import DAY, HOUR
from streamweave_lab.operators.windows.calendar import WEEK, Calendar
from streamweave_lab.operators.windows.late_rule import late_rule_of
from streamweave_lab.operators.windows.sizes import ZONE_GRAIN, Sliding, Tumbling

_SEASON = 30 * DAY
"""Seconds of event time after which an item is checked for its zone again. An offset in a text changes with the season.
"""


class _WindowsWithoutOffset(NamedTuple):
    """A node with windows for which the user has chosen no offset."""

    name: str
    size: Tumbling | Sliding
    starts: Tumbling
    """Tumbling windows with the same starts: `size` itself, or for sliding windows one of the length `every`."""
    zone_before: tzinfo | None
    """The zone of a window node upstream, whose results this node gets."""


class CalendarWarnings:
    """The windows after one source that may still need a warning. The object is false once none are left."""

    def __init__(self, source: TimeOrigin, edges: Sequence[Edge]) -> None:
        downstream = list(_windows_after(source.name, edges))
        self._from_thursday = [each for each in downstream if _begins_on_thursday(each)]
        self._in_utc = [each for each in downstream if _depends_on_zone(each)]
        nodes = (edge.target.node for edge in edges_with_times_of(edges, source.name))
        self._rolling = sorted({node.name for node in nodes if facts_of(node).has_unzoned_days})
        self._offsets: set[float] = set()
        # The source's `time` is the name of a field, perhaps with a zone, or else a function. For a function, the
        # source's `zone=` is known only if that zone changes its clocks.
        named = named_time_of(source.time)
        self._zone = changing_zone_of(source.time) if named is None else named.zone
        self._reads_zone_from_items = self._zone is None
        """Whether the source names no zone, so that it must be read from the items."""
        self._zone_read_at = inf
        """The event time of the item from which the zone was last read; infinity before the first."""

    def __bool__(self) -> bool:
        return bool(self._from_thursday or self._in_utc or self._rolling)

    def warnings(self, items: Sequence[Any], times: Sequence[float]) -> Iterator[tuple[str, str, str]]:
        """Yield node, event name and message for each warning that these items call for. Each comes only once."""
        while self._from_thursday:
            windows = self._from_thursday.pop(0)
            yield windows.name, "data.week_start", _thursday_message(windows)
        if self and self._reads_zone_from_items and abs(times[0] - self._zone_read_at) > _SEASON:
            self._zone_read_at = times[0]
            self._zone = _zone_in(items[0], times[0])
        for windows in self._in_utc.copy():
            zone = windows.zone_before or self._zone
            if zone is not None and (offset := _offset_that_matters(windows.starts, zone, times)):
                self._in_utc.remove(windows)
                yield windows.name, "data.window_zone", _zone_message(windows, zone, offset)
        if self._rolling and self._zone not in (None, UTC) and self._have_clocks_changed(self._zone, times):
            while self._rolling:
                name = self._rolling.pop(0)
                yield name, "data.window_zone", _rolling_message(name, self._zone)

    def _have_clocks_changed(self, zone: Any, times: Sequence[float]) -> bool:
        with suppress(ValueError, OverflowError, OSError):  # a time that no datetime can hold
            first, last = int(times[0]), int(times[-1])
            months = range(first, last, int(_SEASON))[:12]
            self._offsets.update(_offset(zone, time) for time in (first, *months, last))
        return len(self._offsets) > 1


def _windows_after(source: str, edges: Sequence[Edge]) -> Iterator[_WindowsWithoutOffset]:
    """Yield the window nodes downstream of a source for which the user has chosen no offset."""
    zones: dict[str, tzinfo | None] = {source: None}
    for edge in edges_with_times_of(edges, source):
        node, zone_before = edge.target.node, zones[edge.source.node.name]
        if node.name not in zones:
            size = _size_of(node)
            zones[node.name] = _zone_of(size) or zone_before
            if size is not None and not size.has_chosen_offset:
                starts = Tumbling(seconds=size.every) if isinstance(size, Sliding) else size
                yield _WindowsWithoutOffset(node.name, size, starts, zone_before)


def _size_of(node: Node) -> Tumbling | Sliding | None:
    """Return the size of a Window or a WindowJoin. Other nodes have intervals too, but their results show none."""
    # `cut_short_at_end` marks nodes with open results, such as windows. A node's rule for late items has its size.
    rule = late_rule_of(node) if node.cut_short_at_end else None
    return rule.size if rule is not None and isinstance(rule.size, Tumbling | Sliding) else None


def _zone_of(size: Tumbling | Sliding | None) -> tzinfo | None:
    if not isinstance(size, Tumbling) or size.zone is None:
        return None
    # Imported here, because few programs need zoneinfo, whose import takes milliseconds.
    from streamweave_lab.graph.checks.zones import find_zone

    return find_zone(size.zone)


def _begins_on_thursday(windows: _WindowsWithoutOffset) -> bool:
    return not isinstance(windows.size, Calendar) and windows.starts.seconds % WEEK == 0


def _depends_on_zone(windows: _WindowsWithoutOffset) -> bool:
    """Return whether windows lack a zone, line up with days, and are long enough for a zone to move them."""
    step = windows.starts.seconds
    lines_up = step % DAY == 0 or DAY % step == 0
    # Zones differ by multiples of ZONE_GRAIN, 15 minutes. So they cannot move windows whose step divides that.
    return windows.starts.zone is None and lines_up and ZONE_GRAIN % step != 0


def _zone_in(item: Any, time: float) -> tzinfo | None:
    """Return the zone of the value in an item that stands for its event time; None if there is no such value.

    The function `time=` is not asked, because it may count on being called once for each item.
    """
    fields = fields_or_none(item)
    values: Iterable[Any]
    if fields is not None:
        values = fields.values()
    elif isinstance(item, tuple | list):
        values = item
    else:
        values = [item]
    for value in values:
        with suppress(ValueError, OverflowError):
            moment = parse_time(value) if isinstance(value, str) else value
            if isinstance(moment, datetime) and moment.tzinfo and abs(moment.timestamp() - time) < 1:
                return moment.tzinfo
    return None


def _offset_that_matters(starts: Tumbling, zone: tzinfo, times: Sequence[float]) -> float:
    """Return the zone's offset from UTC in seconds, if it moves one of `times` into another window; else 0."""
    with suppress(ValueError, OverflowError, OSError):  # a time that no datetime can hold
        offsets_line_up = all(_offset(zone, time) % starts.seconds == 0 for time in (times[0], times[-1]))
        no_clock_change_matters = zone is UTC or starts.seconds <= HOUR or abs(times[-1] - times[0]) < _SEASON
        if offsets_line_up and no_clock_change_matters:
            return 0
        # Check only the first and the last time of each window, because an offset moves those out first.
        ordered, index = _in_order(times), 0
        while index < len(ordered):
            first = float(ordered[index])
            start, end = starts.bounds(first)
            index = max(index + 1, bisect_left(ordered, end, index))
            for time in (first, float(ordered[index - 1])):
                offset = _offset(zone, time)
                if offset % starts.seconds and not start <= time + offset < end:
                    return offset
    return 0


def _in_order(times: Any) -> Sequence[float]:
    """Return the times sorted. They are a list, or the array-backed times of columns."""
    if isinstance(times, list):
        return sorted(times)
    ordered = times.seconds.copy()
    ordered.sort()
    return ordered  # type: ignore[no-any-return]  # an array, but this module does not import NumPy


def _offset(zone: tzinfo, time: float) -> float:
    return (datetime.fromtimestamp(time, UTC).astimezone(zone).utcoffset() or timedelta()).total_seconds()


def _thursday_message(windows: _WindowsWithoutOffset) -> str:
    remedy = 'offset="4d"'
    if isinstance(windows.size, Tumbling) and windows.size.seconds == WEEK:
        remedy = f"the size {_calendar_code('week', windows.size.zone)}"
    return (
        f"{windows.name}: its windows begin on Thursday, as 1970 did. For Monday, use {remedy}; to keep Thursday, give "
        f"its size offset=0"
    )


def _zone_message(windows: _WindowsWithoutOffset, zone: tzinfo, offset: float) -> str:
    size = windows.size
    name = _name_of(zone)
    if isinstance(size, Sliding):
        minutes = -offset % size.every / 60
        remedy = f'give its size offset="{minutes:g}min", which ignores clock changes; to keep UTC, offset=0'
    elif not isinstance(size, Calendar) and size.seconds == DAY and name:
        remedy = f'use the size {_calendar_code("day", name)}; to keep UTC, give it zone="UTC"'
    else:
        remedy = f'give its size {_zone_argument(zone)}; to keep UTC, zone="UTC"'
    return (
        f"{windows.name}: its windows follow UTC, but its items have the time zone {name or zone}, in which some "
        f"belong to another window. For local windows, {remedy}"
    )


def _rolling_message(node: str, zone: object) -> str:
    return (
        f"{node}: the clocks of its items have changed, which moves the edge of its windows to another time of day. "
        f'For local days, pass {_zone_argument(zone)}; to keep days of 24 hours, zone="UTC"'
    )


def _name_of(zone: object) -> str | None:
    return getattr(zone, "key", None) or getattr(zone, "zone", None)  # zoneinfo, or pytz


def _zone_argument(zone: object) -> str:
    name = _name_of(zone)
    return f'zone="{name}"' if name else 'a zone such as zone="Europe/Berlin"'


def _calendar_code(unit: str, zone: object) -> str:
    return f'sw.Calendar("{unit}", zone="{zone}")' if zone else f'sw.Calendar("{unit}")'
