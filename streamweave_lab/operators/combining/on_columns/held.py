"""HeldColumns: what a join keeps of both inputs while it works on columns. Each join has a subclass.

Each input has its `WaitingColumns`, whose runs are sorted by time. Besides its time and its arrival number, a row has
three values in the `arrays` of its run: a code, which is equal for keys that match; the key; and whether it has had a
match. No Python object is made of a row, unless a checkpoint or a user asks for it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Generic, TypeVar

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.derived import DerivedBlock, Field, NewColumn, VectorBlock, fields_of
from streamweave_lab.columns.listed import listed
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import EXACT, Array, Vector, all_missing, largest
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.combining.holding import PAUSE
from streamweave_lab.operators.combining.matching.buffering import BufferingJoin, HeldItem
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows
from streamweave_lab.operators.combining.on_columns.entries import Entries
from streamweave_lab.operators.combining.on_columns.key_codes import KeyCodes, Keys
from streamweave_lab.operators.combining.on_columns.ranges import CODE, KEY, MATCHED, NUMBER
from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays, WaitingColumns
from streamweave_lab.operators.contents.slices import chunks_of
from streamweave_lab.operators.contents.state_views import StateView

N = TypeVar("N", bound=BufferingJoin)

_ENTRIES_AT_ONCE = 1024


class HeldColumns(Generic[N]):
    """The rows that wait in a join."""

    def __init__(self, node: N, flat: FlatRows) -> None:
        self.node = node
        self.flat = flat
        self.sides = {port: WaitingColumns(may_leave_scattered=False) for port in node._key_arguments}
        self._codes = KeyCodes(node._join_keys)

    # What each join defines

    def arrived(self, port: str, run: RowsWithArrays) -> None:
        """Act on rows that are on time, before they are kept."""

    def advancing(self, reached: float) -> Iterator[None]:
        """Send and forget what is due, now that nothing earlier than `reached` will be accepted."""
        raise NotImplementedError  # each join defines it

    def views(self) -> Iterable[StateView]:
        """Return what users see of the rows that wait."""
        return ()

    def sorted_by(self, seconds: Array) -> Array:
        """Return the times by which rows with these event times are kept. Raises: NeedsRows."""
        return seconds

    # Taking rows in

    def take(self, port: str, batch: Batch) -> None:
        """Do what the node does with a batch of columns or of rows. Raises: NeedsRows, and has then changed nothing."""
        node = self.node
        if node.holds + len(batch) > node._hold:
            raise NeedsRows("a batch does not fit into its hold=")
        columns, keys = self._with_keys(port, batch.items)
        times = Times(_seconds_of(batch.times))
        run = self._run_of(port, columns, self.sorted_by(times.seconds), keys)
        if (is_late := times.seconds < node._reached).any():
            (late,) = is_late.nonzero()
            self.take_late(port, columns.at(late), times.at(late))
            run = run.at((~is_late).nonzero()[0])
        if len(run):
            run.arrays[NUMBER][:] = np.arange(node._number, node._number + len(run))
            node._number += len(run)
            node.holds += len(run)
            run = run.in_order()
            self.arrived(port, run)
            self.sides[port].keep(run)
            self._forget_codes()

    def take_late(self, port: str, columns: Any, times: Any) -> None:
        """Deal with the rows of a batch that are before the time that the node has reached."""
        self.node._outbox_for("late").late(columns, times)

    def adopting(self, entries: Iterator[HeldItem]) -> Iterator[None]:
        """Keep what the node has held as rows, and yield for pauses meanwhile. Raises: NeedsRows."""
        for chunk in chunks_of(entries, _ENTRIES_AT_ONCE):
            for port, side in self.sides.items():
                if own := [entry for entry in chunk if entry.port == port]:
                    _, times, numbers, keys, items, matched = zip(*own, strict=True)
                    run = self._run_of(port, listed(items), _seconds_of(times), self._codes.of_keys(keys))
                    run.arrays[NUMBER][:] = numbers
                    run.arrays[MATCHED][:] = matched
                    side.keep(run.in_order())
            yield from PAUSE

    def entries(self) -> Entries:
        """Return all rows, as the node would hold them without columns."""
        return Entries([(port, run) for port, side in self.sides.items() for run in side.runs])

    def _with_keys(self, port: str, items: Any) -> tuple[Columns, Keys]:
        """Return a batch as columns, and its keys. Raises: NeedsRows."""
        key = expression_of(self.node._key_arguments[port].read)
        if isinstance(items, Columns) and key is not None:
            return items, self._codes.of_columns(port, key, items)
        return listed(items), self._codes.of_rows(port, items)

    def _run_of(self, port: str, columns: Columns, seconds: Array, keys: Keys) -> RowsWithArrays:
        """Return a run in the order of arrival, whose numbers the caller fills in. Raises: NeedsRows."""
        if not columns.block.has_dicts:
            raise NeedsRows("its items are objects of a class")
        if not self.flat.has_only(port, columns.names):
            raise NeedsRows(f"the items on {port} have different fields")
        if any(run.seconds.dtype != seconds.dtype for run in self.sides[port].runs[:1]):
            raise NeedsRows(f"the items on {port} have different kinds of event times")
        numbers, matched = np.empty(len(columns), int), np.zeros(len(columns), bool)
        return RowsWithArrays(columns, [seconds, numbers, *keys, matched])

    def _forget_codes(self) -> None:
        if self._codes.has_many_spare(self.node.holds):
            self._codes.keep_only(Keys(run.arrays[CODE], run.arrays[KEY]) for _, run in self.entries().runs)

    # Sending results

    def sending(self, port: str, parts: dict[str, Columns], seconds: Array) -> Iterator[None]:
        """Send flat rows. `parts` has their items by input, and lacks an input of which they have none."""
        fields = {side: fields_of(part) for side, part in parts.items()}
        nothing = Field(Columns(VectorBlock(len(seconds), {"": _missing_column(len(seconds))})), "")
        columns = dict.fromkeys(self.flat.due_columns(), nothing)
        for side in reversed(self.sides):  # a shared key gets the value of the first input
            for name, field in fields.get(side, {}).items():
                columns[self.flat.column_of(side, name)] = field
        rows: Any = Columns(DerivedBlock(len(seconds), columns))
        times: Any = Times(seconds)
        at_once = self.node._columns_at_once
        for start in range(0, len(rows), at_once):
            self.node.send(port, rows[start : start + at_once], times[start : start + at_once])
            yield from PAUSE


def _missing_column(length: int) -> NewColumn:
    def vector() -> Vector:
        return all_missing(length)

    return NewColumn(vector, lambda indexes: [None] * len(indexes))


def _seconds_of(times: Sequence[float] | None) -> Array:
    """Return event times as an array. Raises: NeedsRows if the node would refuse one, or a float would round it."""
    if isinstance(times, Times):
        return times.seconds
    seconds = np.array(times)
    if seconds.dtype.kind not in "if" or not np.isfinite(seconds).all() or largest(seconds) > EXACT:
        raise NeedsRows("an item has no valid event time")
    return seconds
