"""The rows that a sink has taken and not yet written, and how many of them to write at a time.

A sink's driver gives each batch of items to `WaitingRows`. The destination's `row` method turns an item into a *row*,
which is plain data that can be saved and written. Rows are numbered from 0, in their order.

An item is *rejected*, which sends it to the sink's port `error`, in two cases: `row` raises an exception for it, or the
destination later *refuses* its row in a write. For the second case the item is kept until its row is written.
"""

from __future__ import annotations

from collections import UserList
from collections.abc import Mapping, Sequence
from itertools import zip_longest
from math import inf
from typing import Any, cast
from uuid import uuid4

from streamweave_lab.connector_base.destination import Destination, Pending, optional_method
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import each_item, item_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.status.diagnosis.call_times import CallTimes

_ITEM_UNKNOWN = object()
"""Stands for the item of a row that was restored from a checkpoint, which saves only rows."""


class WaitingRows:
    """Numbered rows, and their items as long as the destination may refuse them."""

    def __init__(self, destination: Destination, sink: Node) -> None:
        self._destination = destination
        self._sink = sink
        self.can_refuse: bool = getattr(destination, "can_refuse", True)
        """Whether the destination may refuse single rows in a write."""
        self.writer = uuid4().hex
        """The name under which the destination counts these rows. A resumed run keeps it."""
        self.is_begun = False
        """Whether a write of this writer is known to have succeeded."""
        self.first = 0
        """The number of `rows[0]`."""
        self.rows: list[Any] = []
        """Among restored rows, None stands for one that was refused before."""
        # The item and the event time of each row. Both lists stay empty unless `can_refuse`.
        self._items: list[Any] = []
        self._times: list[float | None] = []
        self.held: list[tuple[Any, float | None]] = []
        """Items and their times that cannot become rows yet, because `row` needs a server that is unreachable."""
        self._rows_of_batch = optional_method(destination, "rows")
        """The destination's faster way to convert a whole batch, if it has one."""
        self._tell_of_rows = optional_method(destination, "_rows_taken")
        """Files with partitions need the event times of their rows."""

    @property
    def end(self) -> int:
        """The number of the next row."""
        return self.first + len(self.rows)

    def add(self, batch: Batch) -> None:
        """Turn the items of a batch into rows, and reject those for which that fails.

        Raises: AwayError or ServerError if the server of `row` fails. The remaining items are then `held`.
        """
        items: object = batch.items
        if isinstance(items, InColumns):  # only file sinks take those, and their writes refuse no row
            self._keep(cast(Any, self._destination).rows_of_columns(items), batch.times or ())
        elif self.held:  # the new items must not overtake those
            self.held += zip_longest(batch.items, batch.times or ())
        elif batch.times:
            self._add(batch.items, batch.times)
        elif self.can_refuse:  # `_times` needs an entry for each row
            self._add(batch.items, (None,) * len(batch.items))
        else:
            self._add(batch.items, ())

    def add_held(self) -> None:
        """Try again to make rows of the items that are held. Raises: what `add` does."""
        held, self.held = self.held, []
        self._add([item for item, _ in held], [time for _, time in held])

    def _add(self, items: list[Any], times: Sequence[float | None]) -> None:
        """Append the rows of these items. `times` is empty if none are needed. Raises: what `add` does."""
        rows = self._rows_of_batch(items) if self._rows_of_batch else None
        server_error = None
        if rows is None:  # there is no faster way, or it has declined this batch
            rows, rejected, server_error = self._convert_one_by_one(items, times)
            done = len(rows) + len(rejected)
            if server_error is not None:
                self.held = list(zip_longest(items[done:], times[done:]))
            items, times = items[:done], times[:done]
            if rejected:
                items = [item for index, item in enumerate(items) if index not in rejected]
                times = [time for index, time in enumerate(times) if index not in rejected]
        self._keep(rows, times)
        if self.can_refuse:
            self._items += items
            self._times += times
        if server_error is not None:
            raise server_error

    def _keep(self, rows: Any, times: Sequence[float | None]) -> None:
        if self._tell_of_rows is not None:
            self._tell_of_rows(rows, times)
        if isinstance(rows, UserList) and not self.rows:  # it may make its rows only on demand
            self.rows = cast("list[Any]", rows)
        else:
            self.rows.extend(rows)  # `+=` would ask a UserList to make a new one of its class

    def _convert_one_by_one(
        self, items: list[Any], times: Sequence[float | None]
    ) -> tuple[list[Any], set[int], AwayError | ServerError | None]:
        """Return the rows, the indexes of the rejected items, and the server's error that ended the work, if any."""
        rows: list[Any] = []
        rejected: set[int] = set()
        row_for = self._destination.row
        for item in each_item(self._sink, items, times):
            try:
                if (row := row_for(item)) is None:
                    raise TypeError(f"{type(self._destination).__name__}.row must return the row, not None")
                rows.append(row)
            except (AwayError, ServerError) as error:  # not the fault of the item
                return rows, rejected, error
            except item_failure() as error:
                index = len(rows) + len(rejected)
                rejected.add(index)
                self._sink.reject(item, error, times[index] if times else None)
        return rows, rejected, None

    def pending(self, max_rows: int | None = None, *, with_layout: bool = True) -> Pending:
        """Return the oldest rows, by default all. `with_layout` adds data that some destinations need to write."""
        pending = Pending(self.writer, self.is_begun, self.first, self.rows[:max_rows], layout=None)
        layout = optional_method(self._destination, "layout") if with_layout else None
        return pending if layout is None else pending._replace(layout=layout(pending))

    def restore(self, pending: Pending) -> None:
        """Continue with the rows of a checkpoint."""
        self.writer = pending.writer
        self.is_begun = pending.begun
        self.first = pending.first
        self.rows = list(pending.rows)
        if self.can_refuse:
            self._items = [_ITEM_UNKNOWN] * len(self.rows)
            self._times = [None] * len(self.rows)
        if (restore := optional_method(self._destination, "restore")) is not None:
            restore(pending)

    def has(self, number: int) -> bool:
        """Return whether the row with this number is waiting, and has not left by the port `error`."""
        return self.first <= number < self.end and self.rows[number - self.first] is not None

    def written(self, end: int, refused: Mapping[int, Exception]) -> None:
        """Note a write: forget the rows before number `end`, and reject those that are `refused`, by number."""
        numbers = [number for number in sorted(refused) if self.has(number)]
        are_items_known = self.can_refuse and all(
            self._items[each - self.first] is not _ITEM_UNKNOWN for each in numbers
        )
        failures = [self._failure_of(number, refused[number]) for number in numbers]
        done = max(0, end - self.first)
        del self.rows[:done], self._items[:done], self._times[:done]
        self.first += done
        self.is_begun = True
        items = [item for item, _, _ in failures]
        # Only a real item can be given to the sink again after a resume.
        remaining = (
            each_item(self._sink, items, [time for _, _, time in failures]) if are_items_known and items else items
        )
        for item, (_, error, time) in zip(remaining, failures, strict=False):
            self._sink.reject(item, error, time)

    def drop_from(self, number: int) -> None:
        """Forget the newest rows, from this number on. Held items count as the rows that they would become."""
        index = max(0, number - self.first)
        del self.held[max(0, number - self.end) :]
        del self.rows[index:], self._items[index:], self._times[index:]

    def _failure_of(self, number: int, error: Exception) -> tuple[Any, Exception, float | None]:
        """Return the arguments with which to reject the item of a refused row."""
        index = number - self.first
        row = self.rows[index]
        item, time = (self._items[index], self._times[index]) if self.can_refuse else (_ITEM_UNKNOWN, None)
        if item is _ITEM_UNKNOWN:
            # Rebuild the item from its row if the destination can; otherwise reject the row itself.
            item_of_row = optional_method(self._destination, "item")
            item = row if item_of_row is None else item_of_row(row)
        return item, error, time


class WriteSize:
    """Adapts how many rows to write at a time, so that a write takes about `target_seconds`.

    After one write, the number grows at most by the factor `max_growth`.
    """

    def __init__(self, first_rows: int, max_rows: int, target_seconds: float, max_growth: int) -> None:
        self.rows = first_rows
        """The size of the next write."""
        self._max_rows = max_rows
        self._target_seconds = target_seconds
        self._max_growth = max_growth
        self._shortest_seconds = inf
        self.calls = CallTimes()
        """The sizes and times of the last writes, from which the run estimates the sink's speed."""

    def note(self, rows: int, seconds: float) -> None:
        """Adapt the size after a write of `rows` rows that took `seconds`."""
        self.calls.note(rows, seconds)
        self._shortest_seconds = min(self._shortest_seconds, seconds)
        # If even the shortest write is slow, the server is far away, and fewer rows would not make it quicker.
        target = max(self._target_seconds, 2 * self._shortest_seconds)
        rows_that_fit = rows * target / seconds if seconds > 0 else inf
        if seconds > target:
            self.rows = max(1, min(self.rows, int(rows_that_fit)))
        elif 2 * rows >= self.rows:  # a write that was less than half full says little about larger ones
            self.rows = int(min(self._max_rows, self._max_growth * self.rows, max(self.rows, rows_that_fit)))
