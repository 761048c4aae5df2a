"""WaitingColumns: batches of columns that wait for the frontier, and leave in the order of event time.

Each batch becomes a `RowsWithArrays`, in which only the indexes of its rows are sorted. So fields that no later node
needs are never read. A run keeps the block of its source alive; if there are many runs, some are copied into one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from math import inf, nextafter
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import copy_of
from streamweave_lab.columns.joined import Gatherer
from streamweave_lab.columns.listed import ListBlock, listed
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array, taken
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows

_LONG = 2048
"""A run of fewer rows is short, and leaves with others however many rows those have."""
_COPIED_TOGETHER = 8
"""So many short runs become one, and so do so many of about the same length. Thus a large state has few runs."""
_MOST_PARTS = 16
_FEWEST_IN_A_PART = 24
"""To gather fewer rows than this from each of more runs than that is slower than to sort them one by one."""
_PIECE = 8192
"""About so many rows of each run leave together."""
_FEWEST_MADE = 64
_MOST_MADE = 256
"""How many Python rows are made at once. That has a high fixed cost."""


class RowsWithArrays:
    """Rows, and `arrays` with a value for each: its event time, its arrival number, and what its node has read."""

    __slots__ = ("arrays", "columns", "index", "seconds")

    def __init__(self, columns: Columns, arrays: Sequence[Array]) -> None:
        self.columns = columns
        self.arrays = arrays
        self.seconds = arrays[0]
        self.index: Any = None
        """A join's index of the rows by key. It stays valid when the first rows are taken."""

    def __len__(self) -> int:
        return len(self.seconds)

    def at(self, rows: slice | Array) -> RowsWithArrays:
        """Return some of the rows."""
        return RowsWithArrays(self.columns.at(rows), [taken(each, rows) for each in self.arrays])

    def in_order(self) -> RowsWithArrays:
        """Return the rows sorted by event time and arrival."""
        run = self
        if np.count_nonzero(run.seconds[1:] < run.seconds[:-1]):
            run = run.at(run.seconds.argsort(kind="stable"))
        seconds, numbers, *_ = run.arrays
        if np.count_nonzero((seconds[1:] == seconds[:-1]) & (numbers[1:] < numbers[:-1])):
            return run.at(np.lexsort((numbers, seconds)))
        return run

    def times(self) -> Times | None:
        """Return the event times. Minus infinity stands for none."""
        return Times(self.seconds) if self.seconds[0] > -inf else None

    def entries(self) -> Iterator[tuple[Any, ...]]:
        """Yield the values of `arrays` for each row, followed by the row."""
        return zip(*(each.tolist() for each in self.arrays), self.columns, strict=True)


class WaitingColumns:
    """The runs of one node. Each is sorted by event time and arrival, and none is empty."""

    def __init__(self, *, may_leave_scattered: bool = True) -> None:
        self._may_leave_scattered = may_leave_scattered
        self.runs: list[RowsWithArrays] = []
        """Replaced as a whole, because other threads read it."""
        self._gatherer = Gatherer()

    def add(self, columns: Columns, times: Times | None, number: int, read: Sequence[Array]) -> None:
        """Keep a batch whose first row has this arrival number. Raises: NeedsRows, and has then changed nothing."""
        seconds = np.full(len(columns), -inf) if times is None else times.seconds
        new = RowsWithArrays(columns, [seconds, np.arange(number, number + len(columns)), *read])
        if not columns.block.has_dicts:
            raise AllNeedRows("its items are objects of a class")
        if len({_form_of(run) for run in (new, *self.runs[:1])}) > 1:
            raise AllNeedRows("its batches have different columns, or different kinds of event times")
        self.keep(new.in_order())

    def adopts(self, entries: Sequence[tuple[float, int, Any]]) -> bool:
        """Keep Python rows, each after its event time and arrival number. Return False if they are unlike the runs."""
        times, numbers, rows = zip(*entries, strict=True)
        with suppress(NeedsRows):
            new = RowsWithArrays(listed(rows), [np.array(times), np.array(numbers)])
            if len(set(map(type, times))) == 1 and _form_of(new) == _form_of(self.runs[0]):
                self.keep(new.in_order())
                return True
        return False

    def keep(self, new: RowsWithArrays) -> None:
        """Keep a sorted run that has the form of the others."""
        joined = [run for run in self.runs if run.columns.block is new.columns.block and len(run) < _PIECE][-1:]
        if joined:
            new = _sorted([*joined, new], self._gatherer.joined)
        elif joined := _worth_copying([run for run in self.runs if _is_listed(run.columns) == _is_listed(new.columns)]):
            self.runs = [*(run for run in self.runs if run not in joined), _sorted(joined, _copied)]
        self.runs = [*(run for run in self.runs if run not in joined), new]

    def end_of_piece(self, until: float) -> float:
        """Return a time, at most `until`, before which not too many rows wait to take them together."""
        ends = (run.seconds[:_PIECE].item(-1) for run in self.runs if len(run) >= _LONG)
        return min(until, nextafter(min(ends, default=inf), inf))

    def take(self, until: float) -> RowsWithArrays | None:
        """Remove and return the earliest rows before `until`, with all others of their times.

        Return None if there are none, or if a few are scattered over many runs and may be left.
        """
        if not self.runs:
            self._gatherer = Gatherer()  # it would keep blocks alive
        until = self.end_of_piece(until)
        due = {run: int(run.seconds.searchsorted(until)) for run in self.runs if run.seconds[0] < until}
        is_scattered = len(due) > _MOST_PARTS and sum(due.values()) < _FEWEST_IN_A_PART * len(due)
        if not due or (is_scattered and self._may_leave_scattered):
            return None
        parts = [self._cut(run, count) for run, count in due.items()]
        return parts[0] if len(parts) == 1 else _sorted(parts, self._gatherer.joined)

    def take_any(self, until: float) -> RowsWithArrays | None:
        """Remove and return a few rows that are to become Python rows; None if no row is before `until`."""
        for run in self.runs:
            if run.seconds[0] < until:
                return self._cut(run, max(_FEWEST_MADE, int(run.seconds[:_MOST_MADE].searchsorted(until))))
        return None

    def _cut(self, run: RowsWithArrays, count: int) -> RowsWithArrays:
        """Remove and return the first rows of a run."""
        rest = run.at(slice(count, None))
        rest.index = run.index
        self.runs = [rest if each is run else each for each in self.runs if each is not run or len(rest)]
        return run.at(slice(count))


def taken_together(
    one: WaitingColumns, other: WaitingColumns, until: float
) -> Iterator[tuple[RowsWithArrays | None, RowsWithArrays | None]]:
    """Remove and yield the rows of both before `until`, in pieces of the same times. None stands for no rows."""
    while True:
        end = one.end_of_piece(other.end_of_piece(until))
        pieces = one.take(end), other.take(end)
        if not any(pieces):
            return
        yield pieces


def _worth_copying(runs: Sequence[RowsWithArrays]) -> list[RowsWithArrays]:
    """Return the runs that should become one, if any."""
    by_length = sorted(runs, key=len)
    for first, (shortest, longest) in enumerate(zip(by_length, by_length[_COPIED_TOGETHER - 1 :], strict=False)):
        if len(longest) < max(_LONG, _COPIED_TOGETHER * len(shortest)):
            return by_length[first : first + _COPIED_TOGETHER]
    return []


def _is_listed(columns: Columns) -> bool:
    return isinstance(columns.block, ListBlock)


def _copied(*parts: Columns) -> Columns:
    """Return the rows of all parts in a block of their own: as Arrow arrays if these give the same rows again."""
    if not _is_listed(parts[0]):
        with suppress(NeedsRows):
            return copy_of(*parts)
    return Columns(ListBlock([row for part in parts for row in part], parts[0].names))


def late_rows(times: Times, reached: float, floor: Callable[[float], float] | None) -> Array:
    """Return which rows are late. With `floor`, which rounds a watermark down, those that the times carry count too."""
    is_late: Array = times.seconds < reached
    if floor is not None and times.watermarks is not None:
        behind = np.flatnonzero(times.seconds < times.watermarks)
        watermarks, codes = np.unique(times.watermarks[behind], return_inverse=True)
        is_late[behind] |= times.seconds[behind] < np.fromiter(map(floor, watermarks.tolist()), float)[codes]
    return is_late


def _form_of(run: RowsWithArrays) -> tuple[object, ...]:
    """Return what must be equal in runs that are joined. Raises: NeedsRows."""
    return run.columns.names, run.seconds.dtype


def _sorted(runs: Sequence[RowsWithArrays], join: Callable[..., Columns]) -> RowsWithArrays:
    """Return one sorted run with the rows of all."""
    arrays = list(map(_concatenated, zip(*(run.arrays for run in runs), strict=True)))
    return RowsWithArrays(join(*(run.columns for run in runs)), arrays).in_order()


def _concatenated(arrays: Sequence[Array]) -> Array:
    """Join arrays without turning ints into floats."""
    return np.concatenate(arrays, dtype=None if len({each.dtype for each in arrays}) == 1 else object)
