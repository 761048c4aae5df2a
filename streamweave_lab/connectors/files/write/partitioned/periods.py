"""Periods: find out when event time has passed the day, hour, month or year that a partition stands for.

The key of a partition tells when its *period* starts, but neither its zone nor its length: 2024-04-01 may be a day in
Tokyo, or a quarter. So the event times of the rows decide. A period is over when the frontier has reached

- the first row of the next period, if that is later than all its own rows; or
- its end in UTC. If rows have come after that, the end is that of the next longer kind of period, in any zone.

A wrong guess loses nothing: further rows go to a further file.
"""

from __future__ import annotations

import re
from calendar import monthrange
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import astuple, dataclass
from datetime import UTC, datetime, time
from functools import lru_cache
from itertools import pairwise
from math import inf
from typing import Any
from urllib.parse import unquote

from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.helpers.durations import DAY, HOUR

_ZONES = 14 * HOUR
"""No zone is further from UTC."""
_LONGER = tuple(days * DAY + _ZONES for days in (1, 7, 31, 92, 366))
_CALENDAR = re.compile(r"\d{4}-\d\d(-\d\d([ T]\d\d.*)?)?")


@dataclass
class _Period:
    length: float
    """The seconds that its key suggests."""
    first: float
    """The earliest event time of its rows."""
    last: float
    not_before: float = -inf
    """Set if its rows are late. They are gathered until this frontier, or each would get a file of its own."""


class Periods:
    """The periods that have rows in unfinished files. `saved` is an earlier result of `state`."""

    def __init__(self, partitioning: Partitioning | None, saved: Any = ((), 0.0, -inf)) -> None:
        periods, reach, passed = saved
        self._partitioning = partitioning
        self._by_start: dict[float, _Period] = {start: _Period(*fields) for start, *fields in periods}
        self._reach: float = reach
        """The most seconds by which a row of a finished period was after its start."""
        self._passed: float = passed
        """The start of the newest period that is over."""
        self._next_end = -inf if periods else inf
        """No period ends before this frontier."""
        self.frontier = -inf

    def state(self) -> Any:
        """Return plain data for a checkpoint."""
        return [(start, *astuple(period)) for start, period in self._by_start.items()], self._reach, self._passed

    def note(self, spans: Iterable[tuple[str, float, float]]) -> None:
        """Note some keys, each with the earliest and the latest event time of its new rows."""
        for key, first, last in spans:
            start, length = _period_of(self._partitioning, key)
            if not abs(first - start) < _LONGER[-1]:  # it has no period, or one such as a birthday
                continue
            if (period := self._by_start.get(start)) is None:
                period = self._by_start[start] = _Period(length, inf, last)
                if start <= self._passed or start + length + _ZONES <= first:
                    period.not_before = max(first, self.frontier) + min(length, DAY)
            period.last = max(period.last, last)
            if first < period.first:
                period.first = first
                self._next_end = min(self._next_end, first)

    @property
    def may_have_ended(self) -> bool:
        """Whether `take_ended` may find something."""
        return self.frontier >= self._next_end

    def take_ended(self, keys: Iterable[str]) -> list[str]:
        """Forget the periods that are over, and return those of `keys` that belong to them."""
        if not self.may_have_ended:
            return []
        ends = {start: self._end_of(start, following) for start, following in pairwise([*sorted(self._by_start), inf])}
        ended = {start for start, end in ends.items() if end <= self.frontier}
        self._next_end = min((end for end in ends.values() if end > self.frontier), default=inf)
        for start in ended:
            self._reach = max(self._reach, self._by_start.pop(start).last - start)
            self._passed = max(self._passed, start)
        return [key for key in keys if _period_of(self._partitioning, key)[0] in ended] if ended else []

    def _end_of(self, start: float, next_start: float) -> float:
        period = self._by_start[start]
        reach = max(self._reach, period.last - start)
        end = start + next((length for length in (period.length, *_LONGER) if length > reach), inf)
        following = self._by_start.get(next_start)
        if following is not None and following.first > max(period.last, next_start - _ZONES):
            end = min(end, following.first)
        return max(end, period.not_before)


@lru_cache(maxsize=16_384)
def _period_of(partitioning: Partitioning, key: str) -> tuple[float, float]:
    """Return the start and the length of the shortest period in a key, in seconds; infinity for both if it has none."""
    periods = [(inf, inf)]
    for text in _calendar_texts({name.lower(): unquote(text) for name, text in partitioning.texts_in(key).items()}):
        with suppress(ValueError, OverflowError):
            start = datetime.fromisoformat(text + "YYYY-01-01"[len(text) :])
            days = {len("YYYY"): 366, len("YYYY-MM"): monthrange(start.year, start.month)[1]}.get(len(text), 1)
            is_hour = start.time() != time() or len(text) == len("YYYY-MM-DD hh")
            periods.append((start.replace(tzinfo=start.tzinfo or UTC).timestamp(), HOUR if is_hour else days * DAY))
    return min(periods, key=lambda period: period[1])


def _calendar_texts(texts: Mapping[str, str]) -> list[str]:
    """Return the values that are dates or times, and what the fields year, month, day and hour say together."""
    found = [text for text in texts.values() if _CALENDAR.fullmatch(text)]
    if "year" in texts:
        found.append(texts["year"])
    for name, before, separator in (("month", "YYYY", "-"), ("day", "YYYY-MM", "-"), ("hour", "YYYY-MM-DD", " ")):
        if name in texts:
            found += [text + separator + texts[name].zfill(2) for text in found if len(text) == len(before)]
    return found
