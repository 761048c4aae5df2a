"""The rows that a sink has taken and not yet written, and how many of them to write at a time."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from itertools import zip_longest
from math import inf
from typing import Any
from uuid import uuid4

from streamweave_lab.connector_base.destination import Destination, Pending, optional_method
from streamweave_lab.errors import AwayError, ServerError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.status.diagnosis.call_times import CallTimes

Reject = Callable[[Any, BaseException, float | None], None]

_GONE = object()
"""Stands for an item that an earlier process has received."""


class WaitingRows:
    """Numbered rows, and their items as long as the destination may refuse them."""

    def __init__(self, destination: Destination, reject: Reject) -> None:
        self._destination, self._reject = destination, reject
        self.can_refuse: bool = getattr(destination, "can_refuse", True)
        self.writer, self.is_begun, self.first = uuid4().hex, False, 0
        self.rows: list[Any] = []
        self._items: list[Any] = []
        self._times: list[float | None] = []
        self.held: list[tuple[Any, float | None]] = []
        """Items and their times that cannot become rows yet, because `row` needs a server that is away."""
        self._all_rows = optional_method(destination, "rows")

    @property
    def end(self) -> int:
        """The number of the next row."""
        return self.first + len(self.rows)

    def add(self, batch: Batch) -> None:
        """Keep the items that can be rows, and reject the others. Raises: AwayError, and the rest is `held`."""
        if self.held:
            self.held += zip_longest(batch.items, batch.times or ())
        else:
            self._add(batch.items, batch.times or (None,) * (len(batch.items) * self.can_refuse))

    def add_held(self) -> None:
        """Try again to make rows of the items that are held. Raises: AwayError."""
        held, self.held = self.held, []
        self._add([item for item, _ in held], [time for _, time in held])

    def _add(self, items: list[Any], times: Sequence[float | None]) -> None:
        rows, away = self._all_rows(items) if self._all_rows else None, None
        if rows is None:
            rows, refused, away = self._rows_of(items, times)
            if away is not None:
                done = len(rows) + len(refused)
                self.held = list(zip_longest(items[done:], times[done:]))
                items, times = items[:done], times[:done]
            if refused:
                items = [item for place, item in enumerate(items) if place not in refused]
                times = [time for place, time in enumerate(times) if place not in refused]
        self.rows += rows
        if self.can_refuse:
            self._items += items
            self._times += times
        if away is not None:
            raise away

    def _rows_of(self, items: list[Any], times: Sequence[float | None]) -> tuple[list[Any], set[int], AwayError | None]:
        rows: list[Any] = []
        refused, row_for = set[int](), self._destination.row
        for item in items:
            try:
                if (row := row_for(item)) is None:
                    raise TypeError(f"{type(self._destination).__name__}.row must return the row, not None")
                rows.append(row)
            except AwayError as error:
                return rows, refused, error
            except ServerError:
                raise
            except user_failure() as error:
                refused.add(place := len(rows) + len(refused))
                self._reject(item, error, times[place] if times else None)
        return rows, refused, None

    def pending(self, most: int | None = None, *, with_layout: bool = True) -> Pending:
        """Return the oldest rows, by default all."""
        pending = Pending(self.writer, self.is_begun, self.first, self.rows[:most], None)
        layout = optional_method(self._destination, "layout") if with_layout else None
        return pending if layout is None else pending._replace(layout=layout(pending))

    def restore(self, pending: Pending) -> None:
        """Continue with the rows of a checkpoint."""
        self.writer, self.is_begun, self.first = pending.writer, pending.begun, pending.first
        self.rows = list(pending.rows)
        if self.can_refuse:
            self._items, self._times = [_GONE] * len(self.rows), [None] * len(self.rows)
        if (restore := optional_method(self._destination, "restore")) is not None:
            restore(pending)

    def has(self, number: int) -> bool:
        """Return whether a row is here, and has not left by the port `error`."""
        return self.first <= number < self.end and self.rows[number - self.first] is not None

    def written(self, end: int, refused: Mapping[int, Exception]) -> None:
        """Forget the rows before number `end`, and reject those that were refused."""
        failures = [self._failure(number, refused[number]) for number in sorted(refused) if self.has(number)]
        done = max(0, end - self.first)
        del self.rows[:done], self._items[:done], self._times[:done]
        self.first, self.is_begun = self.first + done, True
        for failure in failures:
            self._reject(*failure)

    def drop_from(self, number: int) -> None:
        """Forget the newest rows, from this number on."""
        place = max(0, number - self.first)
        del self.rows[place:], self._items[place:], self._times[place:]

    def _failure(self, number: int, error: Exception) -> tuple[Any, Exception, float | None]:
        place = number - self.first
        row, self.rows[place] = self.rows[place], None
        item, time = (self._items[place], self._times[place]) if self.can_refuse else (_GONE, None)
        if item is _GONE:
            item = row if (item_of := optional_method(self._destination, "item")) is None else item_of(row)
        return item, error, time


class WriteSize:
    """How many rows to write at a time, so that a write takes about `seconds`."""

    def __init__(self, first: int, most: int, seconds: float, growth: int) -> None:
        self.rows = first
        self._most, self._seconds, self._growth = most, seconds, growth
        self._shortest = inf
        self.calls = CallTimes()

    def note(self, rows: int, seconds: float) -> None:
        """Learn from a write."""
        self.calls.note(rows, seconds)
        self._shortest = min(self._shortest, seconds)
        # If even the shortest write is slow, the server is far away, and fewer rows would not make it quicker.
        target = max(self._seconds, 2 * self._shortest)
        fits = rows * target / seconds if seconds > 0 else inf
        if rows and seconds > target:
            self.rows = max(1, min(self.rows, int(fits)))
        elif 2 * rows >= self.rows:
            self.rows = int(min(self._most, self._growth * self.rows, max(self.rows, fits)))
