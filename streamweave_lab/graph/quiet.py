"""Decide how long a source may bring no item before the run reports that as trouble.

The user sets this with `Graph(quiet=…)`: a duration, "always", or a `Quiet` with hours and days in which silence is
normal and does not count. The engine compares the silence of each source with `quiet_limit`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import date, datetime, time, timedelta, tzinfo

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.zones import find_zone
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.durations import Duration, seconds_above_zero
from streamweave_lab.helpers.showing import show

LONGEST_SECONDS = 30 * 60.0
"""How long a source may bring nothing, unless its graph says otherwise."""

_MISSED_POLLS = 3
"""A source that polls at long intervals may by default be silent for so many of these intervals."""
_DAYS_BACK = 400
"""How many days are searched for quiet times; a little more than a year."""
_DAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_MIDNIGHT = timedelta()
_WHOLE_DAY = timedelta(days=1)
_HOURS = re.compile(r"\s*(\d\d?):(\d\d)\s*(?:-|\N{EN DASH}|to)\s*(\d\d?):(\d\d)\s*")


@dataclass(frozen=True)
class Quiet:
    """The times at which a source may bring no item, without an alert.

    ```python
    at_night = sw.Quiet("22:00-06:00", days=["Sun"], zone="Europe/Berlin")
    graph = sw.Graph("shop", sw.Queue("sales") >> sw.Count("all"), quiet={"sales": at_night})
    ```

    `hours` are of every day, and `days` are whole days; both are local to `zone`. Silence counts only at other times,
    and may add up to `longest` there. So a source that fell silent in the afternoon is reported all through the night.

    Raises: GraphError if an argument cannot be read, or if `zone` is missing.
    """

    hours: str | None = None
    _: KW_ONLY
    days: str | Sequence[str] = ()
    zone: str | tzinfo | None = None
    longest: Duration = LONGEST_SECONDS

    def __post_init__(self) -> None:
        seconds_above_zero("Quiet", "longest", self.longest)
        self._daily_spans()  # these methods raise if their argument cannot be read
        if len(self._weekdays()) == len(_DAYS):
            raise GraphError('Quiet: days= has all days; for a source that may always be quiet, write "always"')
        if self.hours is not None or self.days:
            self._zone()

    def seconds_at(self, now: float) -> float:
        """Return how long a silence that lasts until `now` (seconds since 1970) may be, with its quiet times."""
        # Walk back from `now`. The gaps between the quiet times use up `longest`; the quiet times themselves are free.
        remaining = seconds_above_zero("Quiet", "longest", self.longest)
        earliest = now
        for start, end in self._spans_before(now):
            gap = max(0.0, earliest - end)
            if gap >= remaining:
                break
            remaining -= gap
            earliest = min(earliest, start)
        return now - earliest + remaining

    def _spans_before(self, now: float) -> Iterator[tuple[float, float]]:
        """Yield the quiet times that begin before the end of today, as (start, end), the latest first."""
        if self.hours is None and not self.days:
            return
        zone, weekdays, daily_spans = self._zone(), self._weekdays(), self._daily_spans()
        today = datetime.fromtimestamp(now, zone).date()
        for back in range(_DAYS_BACK):
            day = today - timedelta(days=back)
            spans = [(_MIDNIGHT, _WHOLE_DAY)] if day.weekday() in weekdays else daily_spans
            for start, end in spans:
                yield _instant(day, start, zone), _instant(day, end, zone)

    def _daily_spans(self) -> list[tuple[timedelta, timedelta]]:
        """Return the quiet hours of one day as (start, end) on the clock, the latest first.

        Hours across midnight are two spans.
        """
        if self.hours is None:
            return []
        span = _parse_hours(self.hours)
        if span is None:
            raise GraphError(
                f'Quiet: hours must be two different times of day, such as "22:00-06:00", not {show(self.hours, 80)}'
            )
        start, end = span
        return [(start, end)] if start < end else [(start, _WHOLE_DAY), (_MIDNIGHT, end)]

    def _weekdays(self) -> set[int]:
        days = self.days if isinstance(self.days, list | tuple | set | frozenset) else [self.days]
        return {_weekday(day) for day in days}

    def _zone(self) -> tzinfo:
        if self.zone is None:
            raise GraphError('Quiet: hours and days need a time zone; add one, such as zone="Europe/Berlin" or "UTC"')
        try:
            return find_zone(self.zone)
        except ValueError as error:
            raise GraphError(f"Quiet: {error}") from None


def as_quiet(graph: str, nodes: Mapping[str, Node], given: Mapping[str, Quiet | Duration]) -> dict[str, Quiet | None]:
    """Return a Quiet for each source that is named; None if it may always be quiet. Raises: GraphError."""
    if not isinstance(given, Mapping):
        raise GraphError(f'graph {graph!r}: quiet= needs the names of sources, as in {{"orders": "2h"}}')
    sources = [name for name, node in nodes.items() if isinstance(node, Source)]
    if unknown := [str(name) for name in given if name not in sources]:
        raise GraphError(
            f"graph {graph!r}: quiet= names {', '.join(unknown)}, but its sources are {', '.join(sources)}"
        )
    return {name: _parse_setting(graph, name, each) for name, each in given.items()}


def quiet_limit(source: Source[object], settings: Mapping[str, Quiet | None], now: float) -> float | None:
    """Return how long a silence of a source that lasts until `now` may be; None if there is no limit."""
    if source.name not in settings:
        poll_interval = source._seconds_between_turns()  # 0 for a source that does not poll
        return max(LONGEST_SECONDS, _MISSED_POLLS * poll_interval)
    quiet = settings[source.name]
    return None if quiet is None else quiet.seconds_at(now)


def _parse_setting(graph: str, name: str, given: Quiet | Duration) -> Quiet | None:
    if isinstance(given, Quiet):
        return given
    if given == "always":
        return None
    try:
        return Quiet(longest=given)
    except GraphError:
        raise GraphError(
            f'graph {graph!r}: quiet= has {show(given, 80)} for {name}; give a duration such as "2h", "always", or '
            f'sw.Quiet("22:00-06:00", zone="Europe/Berlin")'
        ) from None


def _parse_hours(text: object) -> tuple[timedelta, timedelta] | None:
    """Return the start and end in "22:00-06:00"; None unless the text has two different times of day."""
    match = _HOURS.fullmatch(text) if isinstance(text, str) else None
    if match is None:
        return None
    start_hour, start_minute, end_hour, end_minute = map(int, match.groups())
    start = timedelta(hours=start_hour, minutes=start_minute)
    end = timedelta(hours=end_hour, minutes=end_minute)
    if max(start, end) > _WHOLE_DAY or max(start_minute, end_minute) >= 60:
        return None
    is_same_time = start % _WHOLE_DAY == end % _WHOLE_DAY  # 24:00 is 00:00
    return None if is_same_time else (start, end)


def _weekday(name: object) -> int:
    for number, day in enumerate(_DAYS):
        if isinstance(name, str) and name.lower() in (day, day[:3]):
            return number
    raise GraphError(f'Quiet: days= needs names such as ["Sat", "Sun"], not {show(name, 80)}')


def _instant(day: date, clock_time: timedelta, zone: tzinfo) -> float:
    """Return the seconds since 1970 at which the clocks of a zone show `clock_time` on a day."""
    return (datetime.combine(day, time(), zone) + clock_time).timestamp()
