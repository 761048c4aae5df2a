"""Add rows that have waited as columns to the frames of a Rolling, and send the results as new columns.

The frames stay the only state. Usually the values go through them one by one, and what is saved is to make, sort and
copy each row. But if a key has far more rows than its frame holds, only the first and the last ones do: the first need
the frame, and the last make it anew. The results for all but the first come from `scans.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import count, repeat
from types import NoneType
from typing import TYPE_CHECKING, Any

import numpy as np

from streamweave_lab.columns.batch import places_of
from streamweave_lab.columns.derived import NewColumn, with_columns
from streamweave_lab.columns.listed import vector_of_cells
from streamweave_lab.columns.vector import EXACT, Array, Vector
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.combining.holding import PAUSE
from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays
from streamweave_lab.operators.reshaping.base import Row, row_of
from streamweave_lab.operators.rolling.min_rows import counter_name
from streamweave_lab.operators.rolling.reading import as_objects, values_for_frames
from streamweave_lab.operators.rolling.recent_rows import RollingRows, Values
from streamweave_lab.operators.rolling.scans import Spans, can_scan, scanned

if TYPE_CHECKING:
    from streamweave_lab.operators.rolling.rolling import Entry, Rolling

_ROWS_AT_ONCE = 256
_FEWEST_SCANNED = 128
"""A scan takes as long as so many rows that go through a frame."""
_MOST_CELLS_PER_ROW = 32
"""Limits the grid of a scan, which is mostly empty if rows come in bursts."""


def entries_of(node: Rolling, run: RowsWithArrays) -> list[Entry]:
    """Return rows that wait as columns in the form of those that wait as rows."""
    values = values_for_frames(node._frame_folds.values(), run.arrays[3:])
    return list(zip(*(each.tolist() for each in run.arrays[:3]), map(row_of, run.columns), values, strict=True))


class RollingRun:
    """The work on one sorted run of rows, which has all peers of its last row."""

    def __init__(self, node: Rolling, run: RowsWithArrays) -> None:
        self._node = node
        self._run = run
        self._seconds, _, self._keys, *self._values = run.arrays
        with np.errstate(over="ignore"):  # the frames refuse such a time
            self._microseconds = np.floor(self._seconds * 1e6 + 0.5)
        self._results = {name: np.empty(len(run), object) for name in node._layout.names}
        self._filled = 0
        """How many rows the latest `_adding` has given their results."""
        self._peers: list[tuple[Values, RollingRows]] = []
        """The rows that were added, and wait for others of their time."""

    def sending(self) -> Iterator[None]:
        """Send the rows with their results. From the first that a frame refuses, they wait as rows instead."""
        node, run = self._node, self._run
        yield from PAUSE[: len(run) // 128]  # it has just been sorted
        numbers = dict(zip(dict.fromkeys(keys := self._keys.tolist()), count(), strict=False))
        node._key_table.touch(numbers)
        if len(numbers) * _FEWEST_SCANNED <= len(run) and self._can_scan(list(map(node._frames.get, numbers))):
            codes = np.fromiter(map(numbers.__getitem__, keys), np.min_scalar_type(len(numbers)), len(run))
            for rows in np.split(codes.argsort(kind="stable"), np.bincount(codes).cumsum()[:-1]):
                yield from self._scanning(rows)
        else:
            try:
                yield from self._adding(np.arange(len(run)), node._frames)
            except (ArithmeticError, TypeError, ValueError):  # such as a text after numbers; as a row, it fails again
                left = entries_of(node, run.at(slice(self._filled, None)))
                node._added.extend((entry, seen) for entry, (seen, _) in zip(left, self._peers, strict=False))
                node._line_up(left[len(self._peers) :], are_sorted=True)
                run = run.at(slice(self._filled))
        if run:
            new = {name: _new_column(name, results[: len(run)]) for name, results in self._results.items()}
            yield from node._sending_columns(with_columns(run.columns, new), run.times())

    def _adding(self, rows: Array, frames: dict[Any, RollingRows]) -> Iterator[None]:
        """Put these rows through their frames one by one, and note their results."""
        node, peers = self._node, self._peers
        functions, reach, is_by_time = node._functions, node._reach, node._is_by_time
        add, fill, local_start = functions.add, node._row_maker.make, node._local_start
        places: Any = repeat(0)
        have_peers: Any = repeat(False)
        if is_by_time:
            places = map(int, self._microseconds[rows].tolist())
            have_peers = iter([*(self._seconds[rows[1:]] == self._seconds[rows[:-1]]).tolist(), False])
        self._filled = 0
        for start in range(0, len(rows), _ROWS_AT_ONCE):
            some = rows[start : start + _ROWS_AT_ONCE]
            read = values_for_frames(node._frame_folds.values(), [each[some] for each in self._values])
            results: list[Row] = []
            try:
                for key, values, time, has_peer in zip(self._keys[some], read, places, have_peers, strict=False):
                    if (frame := frames.get(key)) is None:
                        frame = frames[key] = RollingRows(functions.nothing_seen(), [], [])
                    place = time if is_by_time else frame.place + 1
                    first = place - reach if local_start is None else local_start(place)
                    while not (seen := add(frame, first, place, values, _ROWS_AT_ONCE)):
                        functions.turn_over(frame, _ROWS_AT_ONCE)
                        yield
                    if has_peer:
                        peers.append((seen, frame))
                        continue
                    if peers:
                        yield from self._filling_peers(results)
                    row: Row = {}
                    fill(row, seen)
                    results.append(row)
            finally:
                self._note(rows[self._filled : self._filled + len(results)], results)
            yield from PAUSE[: len(some) // 4]

    def _filling_peers(self, results: list[Row]) -> Iterator[None]:
        for seen, frame in self._peers:
            results.append({})
            self._node._row_maker.make(results[-1], self._node._with_peers(seen, frame))
            yield
        self._peers.clear()

    def _note(self, rows: Array, results: list[Row]) -> None:
        self._filled += len(rows)
        for name, column in self._results.items():
            column[rows] = np.fromiter([row[name] for row in results], object, len(rows))

    def _can_scan(self, frames: list[RollingRows | None]) -> bool:
        """Return whether scans are exact, and the keys may be taken one by one: no frame will refuse a row."""
        node = self._node
        zeros = node._row_maker.snapshot() or {}  # a sum of 0 gets the type of the sum before it, of whichever key
        for n, ((name, fold), values) in enumerate(zip(node._frame_folds.items(), self._values, strict=True)):
            if fold.name == "previous":
                continue
            kind = type(values.item(0))
            if not can_scan(fold.name, values) or (name in zeros and type(zeros[name]) is not kind):
                return False
            kept = [frame.seen[n] for frame in frames if frame]
            if node._extent.omits_own_time:  # then `seen` lacks the newest rows
                kept += [frame.back[node._functions.merging.index(name)] for frame in frames if frame and frame.back]
            kinds = {type(each) for each in kept if each != fold.initial}
            if fold.name not in ("count", "std") and not kinds <= {complex if fold.name == "mean" else kind}:
                return False
        return node._reach < EXACT and (not node._is_by_time or abs(self._microseconds).max() < EXACT)

    def _scanning(self, rows: Array) -> Iterator[None]:
        """Find the results for the rows of one key, and bring its frame up to date."""
        node, key = self._node, self._keys[rows[0]]
        frames, steps_back = node._frames, max(node._steps_back)
        ends = np.arange(1, len(rows) + 1)
        if node._is_by_time:
            places = self._microseconds[rows].astype(int)
            ends = self._seconds[rows].searchsorted(self._seconds[rows], "right")
        else:
            places = ends + (frames[key].place if key in frames else 0)
        starts = places - node._reach
        if node._local_start is not None:  # a row that has left a frame does not come back when the clocks change
            starts = np.maximum.accumulate(np.fromiter(map(node._local_start, places.tolist()), int, len(rows)))
        # The head goes up to the first row that needs none from before this run.
        head = int(ends.take(max(steps_back, starts.searchsorted(places[0], "right")), mode="clip"))
        yield from self._adding(rows[:head], frames)
        stacks = self._stacks(frames[key], places, starts, head)
        # A new frame that gets the last two stacks has all that later rows need.
        tail = stacks[:-2][stacks[:-2] < len(rows) - steps_back].max(initial=0)
        if tail - head < _FEWEST_SCANNED or len(stacks) * np.diff(stacks).max() > _MOST_CELLS_PER_ROW * len(rows):
            yield from self._adding(rows[head:], frames)
            return
        frames_after = {key: RollingRows(node._functions.nothing_seen(), [], [], place=int(places[tail]) - 1)}
        yield from self._adding(rows[tail:], frames_after)
        frames.update(frames_after)
        middles = stacks[:-1].repeat(np.diff(stacks))
        if node._extent.omits_own_time:
            ends = places.searchsorted(places)
        spans = Spans(stacks, places.searchsorted(starts[head:]), middles[head:], ends[head:])
        if node._functions.watches_edge and not node._functions.has_met_edge:
            node._functions.has_met_edge = bool((places[spans.start] == starts[head:]).any())
        values = {name: each[rows] for name, each in zip(node._frame_folds, self._values, strict=True)}
        for (name, fold), n in zip(node._folds.items(), node._steps_back, strict=False):
            results = as_objects(values[name][head - n : -n]) if n else scanned(fold.name, values[name], spans)
            self._results[name][rows[head:]] = results
            if (counted := values.get(counter_name(name))) is not None:
                self._results[name][rows[head:][scanned("count", counted, spans) < node._min_rows]] = None
            yield from PAUSE[: len(rows) // 64]

    def _stacks(self, frame: RollingRows, places: Array, starts: Array, head: int) -> Array:
        """Return `Spans.stacks` for rows of which `head` were added to a frame; none if that still has earlier rows."""
        functions = self._node._functions
        if functions.size(frame) >= head:
            return np.zeros(0, int)
        next_stack = starts.searchsorted(places, "right").item
        stacks = [0, head - functions.size(frame, newer_only=True)]
        while stacks[-1] < len(places):
            stacks.append(next_stack(stacks[-1]))
        return np.array(stacks)


def _new_column(name: str, results: Array) -> NewColumn:
    return NewColumn(partial(_vector, name, results), lambda indexes: results[places_of(indexes)].tolist())


def _vector(name: str, results: Array) -> Vector:
    """Return one of the new columns. Raises: NeedsRows unless a Vector has exactly its values."""
    cells = results.tolist()
    if not set(map(type, cells)) <= {float, NoneType}:
        return vector_of_cells(name, cells)
    vector = Vector.of_floats(results.astype(float), None)
    if vector.missing is not None and results[vector.missing].any():  # NaN is true, and None is not
        raise NeedsRows(f"{name!r} has NaN")
    return vector
