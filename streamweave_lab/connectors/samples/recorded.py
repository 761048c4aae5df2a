"""Recorded: the base of the sample sources that replay a table of recorded data at a chosen speed.

A subclass yields the rows in the order of their times. `ReplayPace` maps the run's clock to the time of the replay, and
a row is *due* once the replay has reached its time. The engine calls `poll` again and again, which returns the due
rows, or says how long to wait for the next.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator, Mapping
from copy import copy
from datetime import date
from math import inf
from pathlib import Path
from typing import Any, ClassVar

from streamweave_lab.connector_base.checks import check_limit
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.user_functions import check_callback
from streamweave_lab.graph.port import O_co
from streamweave_lab.graph.source import END, Poll, Source, Wait, lag_and_idle_after
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.replay.pace import ReplayPace

Speed = float | None
"""Seconds of recorded time per second of the clock; None for as fast as possible."""
Timed = tuple[list[float], list[O_co]]
"""A part of the table, as two parallel lists: the times at which rows are due, and those rows."""

_MAX_READS_PER_POLL = 16
"""A poll reads at most this many parts of the table, so that it does not block the event loop for long."""


class Recorded(Source[O_co]):
    """Replays rows in the order of their times, at a chosen speed. A subclass says where they come from.

    No event time passes while the run is paused.

    - `speed` may be a function of the run's configuration, so that it can change while the graph runs.
    - `start`, such as "2013-06-13", skips the days before it, and `limit` ends the replay after this many rows.
    - `lag` is how many seconds the rows may be out of order. After `idle_after` seconds without a row, the graph no
      longer waits for this source.

    Raises: GraphError for an argument out of range; MissingExtraError if the table is not installed.
    """

    pauses = True  # `clock` stands still while the run is paused
    makes_lists = True  # `poll` returns a new list each time, so the engine need not copy it

    rows_there: ClassVar[int]
    """How many rows the whole table has."""

    def __init__(
        self,
        name: str,
        *,
        speed: Speed | Callable[[Any], Speed] = None,
        lag: Duration = 0.0,
        limit: int | None = None,
        start: str | None = None,
        idle_after: Duration | None = None,
    ) -> None:
        super().__init__(name)
        self.lag, self.idle_after = lag_and_idle_after(self, lag, idle_after)
        check_limit(self, limit)
        check_callback(self, "speed", speed)
        self.speed = speed if callable(speed) else self._checked_speed(speed)
        self.limit = limit
        self.start = None if start is None else self._parse_start_day(start)
        self.total = self.rows_there if start is None else None  # for the progress bar; None if unknown
        if limit is not None:
            self.total = limit if self.total is None else min(limit, self.total)
        self._path = self._find()

    def _is_known_to_end(self) -> bool:
        return True

    def _tunable_arguments(self) -> dict[str, float | None]:
        return super()._tunable_arguments() | self._plain_arguments("speed")

    def _how_to_change(self, argument: str) -> str | None:
        if argument == "speed" and callable(self.speed):
            return "its speed is a function of the configuration, so change that setting with run.configure"
        return super()._how_to_change(argument)

    def _tune(self, changes: Mapping[str, float | None]) -> None:
        super()._tune(changes)
        if "speed" in changes and hasattr(self, "_rows"):  # else `opened` takes it
            next_row = self._times[min(self._next, len(self._times) - 1)] if self._times else inf
            self._pace.change(changes["speed"], self.clock.now(), next_row)

    # --- For subclasses ---

    def _find(self) -> Path:
        """Return where the table is. Raises: MissingExtraError."""
        raise NotImplementedError

    def _in_order(self) -> Iterator[Timed[O_co]]:
        """Yield the rows from the day `start` on, earliest first.

        Do a limited piece of work in each step, and yield empty lists if that was not enough for a row.
        """
        raise NotImplementedError

    def _beginning(self, first: float) -> float:
        """Return the event time at which the replay begins. `first` is the time of the first row."""
        return first

    # --- The replay ---

    def on_epoch(self, shard: int, epoch: int) -> Recorded[O_co]:
        """Return this source as it runs on a worker, where the table may be installed in another folder."""
        # The engine calls this for each start of a shard, a worker's part of the graph. `epoch` rises with each start.
        own = copy(self)
        own._path = self._find()
        return own

    def opened(self) -> None:
        """Begin at the first row."""
        self._pace = ReplayPace(None if callable(self.speed) else self.speed)
        self._configured = not callable(self.speed)
        """Whether the speed is known."""
        self.seek(0)

    def configure(self, config: Any) -> None:
        """Take the speed from the configuration, if it is a function. Event time does not jump."""
        if callable(self.speed):
            self._pace.change(self._checked_speed(self.speed(config)), self.clock.now())
            self._configured = True

    def seek(self, position: int) -> None:
        """Continue after the first `position` rows. Those are read, but not sent."""
        self.position = position
        self._skip = position
        """How many more rows must be read and dropped."""
        self._pace = ReplayPace(self._pace.speed)  # the replay's time begins anew with the next row
        self._table: Iterator[Timed[O_co]] | None = self._in_order()
        """The parts of the table that were not read yet; None at its end."""
        # The buffer of rows that were read. `_next` is the index of the first that was not sent.
        self._times: list[float] = []
        self._rows: list[O_co] = []
        self._next = 0

    def poll(self, limit: int) -> Poll[O_co]:
        """Return the rows that are due, at most `limit`."""
        if not self._configured:
            raise GraphError(f"{self!r}: its speed is a function of the configuration; start the graph with one")
        if self.limit is not None:
            limit = min(limit, self.limit - self.position)
            if limit <= 0:
                return END
        self._read_ahead(limit)
        if self._next == len(self._rows):
            return END if self._table is None else Wait(0.0)  # ask again at once, to read more
        return self._take_due_rows(limit)

    @property
    def backlog(self) -> int:  # type: ignore[override]  # a plain attribute in Source, but computed here
        """How many rows are due and not sent yet, as far as this source has read ahead."""
        if not hasattr(self, "_rows"):  # not opened yet
            return 0
        due_until = self._pace.due(self.clock.now())  # the time that the replay has reached
        due_rows = bisect_right(self._times, due_until, lo=self._next) - self._next
        return due_rows if self.limit is None else min(due_rows, self.limit - self.position)

    def closed(self) -> None:
        """Close the table."""
        self._table = None
        self._times = []
        self._rows = []
        self._next = 0

    def _take_due_rows(self, limit: int) -> Poll[O_co]:
        """Return the buffered rows that are due, or else how long to wait for the first."""
        now, first = self.clock.now(), self._times[self._next]
        if not self._pace.begun:
            self._pace.begin(self._beginning(first), now)
        furthest = min(self._next + limit, len(self._times))
        end = bisect_right(self._times, self._pace.due(now), lo=self._next, hi=furthest)
        if end == self._next:
            return Wait(self._pace.wait(first, now))
        rows = self._rows[self._next : end]
        self._pace.sent(self._times[end - 1], now)  # without a speed, this is what advances the replay's time
        self._next = end
        self.position += len(rows)
        return rows

    def _read_ahead(self, wanted: int) -> None:
        """Read until there are `wanted` rows, or one that is not due yet, up to a limit on the work."""
        due_until = self._pace.due(self.clock.now())  # the time that the replay has reached
        for _ in range(_MAX_READS_PER_POLL):
            if self._table is None or len(self._rows) - self._next >= wanted:
                return
            if self._next < len(self._times) and self._times[-1] > due_until:
                return
            more = next(self._table, None)
            if more is None:
                self._table = None
            else:
                self._add_to_buffer(*more)

    def _add_to_buffer(self, times: list[float], rows: list[O_co]) -> None:
        """Append rows to the buffer, except those that `seek` skips. Remove the sent rows from the buffer."""
        if self._skip >= len(rows):
            self._skip -= len(rows)
            return
        del self._times[: self._next], self._rows[: self._next]
        self._times += times[self._skip :]
        self._rows += rows[self._skip :]
        self._next = self._skip = 0

    def _checked_speed(self, speed: Speed) -> Speed:
        if speed is not None and not speed > 0:
            raise GraphError(f"{self!r}: speed must be more than 0 seconds of event time a second, not {speed!r}")
        return speed

    def _parse_start_day(self, start: str) -> date:
        try:
            return date.fromisoformat(start)
        except ValueError:
            raise GraphError(f'{self!r}: start must be a day such as "2013-06-13", not {start!r}') from None
