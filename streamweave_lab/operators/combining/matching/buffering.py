"""BufferingJoin: the base class of the joins that keep their items either as rows or as columns.

A join begins with rows. It moves all that it holds into a `HeldColumns` once that pays, and back if a batch needs rows.
Moving costs time for each item, so it waits until the batches have gained or lost about as much. Snapshots always have
rows: the node makes a copy of the columns in its containers for rows, which it empties again before it goes on.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.on_columns import InColumns, NeedsRows, TakesColumns, as_rows
from streamweave_lab.operators.combining.holding import PAUSE, do_in_turns
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows
from streamweave_lab.operators.combining.matching.node import JoiningNode

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.on_columns.held import HeldColumns

FEWEST_ROWS = 96
"""A batch of columns costs about as much as so many rows, however short it is."""
_SHORT_BATCHES_BORNE = 8
"""Even a join that holds little keeps its columns through so many tiny batches."""
_PATIENCE = 4
"""Once a batch has needed rows, later ones may too. So columns must then promise so many times the cost of moving."""


class HeldItem(NamedTuple):
    """An item that a join holds, on its way between rows and columns."""

    port: str
    time: float
    """Its event time; in a WindowJoin, the start of its window."""
    number: int
    key: Any
    item: Any
    has_match: bool = False


class BufferingJoin(JoiningNode, TakesColumns):
    """IntervalJoin, WindowJoin or Enrich."""

    _stores_fields = True
    _number = 0
    """The arrival number for the next item."""
    _held_columns: HeldColumns[Any] | None = None
    """None while the node keeps rows."""
    _copied_runs: Sequence[Any] | None = None
    """The runs of `_held_columns` of which the containers for rows have a copy; None if those are empty."""
    _reason_to_move = 0
    """How much the latest batches would have gained if the items were held the other way, in the cost of rows."""
    _number_at_barrier = 0

    # What each join defines

    def _take_rows(self, port: str, batch: Batch) -> None:
        """Process a batch while the node keeps rows."""
        raise NotImplementedError  # each join defines it

    def _advance_rows(self, reached: float) -> None:
        """Do what `_advance_to` does, while the node keeps rows."""
        raise NotImplementedError  # each join defines it

    def _new_held_columns(self, flat: FlatRows) -> HeldColumns[Any]:
        raise NotImplementedError  # each join defines it

    def _entries(self) -> Iterator[HeldItem]:
        """Yield what the containers for rows have."""
        raise NotImplementedError  # each join defines it

    def _keep_entries(self, entries: list[HeldItem]) -> None:
        """Add entries to those containers. They come in the order of their arrival."""
        raise NotImplementedError  # each join defines it

    def _forget_rows(self) -> None:
        """Give the node empty containers for rows."""
        raise NotImplementedError  # each join defines it

    # Hooks

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._begin_with_rows()

    def _begin_with_rows(self) -> None:
        self._forget_rows()
        self._held_columns = self._copied_runs = None
        self._number = self._number_at_barrier = self._reason_to_move = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Match the items with those of the other input, now or when the frontier has passed them."""
        if self._held_columns is None:
            self._take_rows(port, batch)
        else:
            self._take_either(port, batch)

    def _take_columns_on(self, port: str, columns: Any, times: Any) -> None:
        self._take_either(port, Batch(columns, times))

    def _advance_to(self, reached: float) -> None:
        if self._held_columns is None:
            self._advance_rows(reached)
        else:
            self._forget_copy()
            do_in_turns(self, self._held_columns.advancing(reached))

    def prepare_snapshot(self) -> Iterator[None]:
        """Make rows of the columns that wait, a few at a time, so that `snapshot` is quick."""
        # Of rows, a checkpoint writes only what has changed. That pays if most items stay for several checkpoints.
        is_mostly_old = 2 * (self._number - self._number_at_barrier) < self.holds
        self._number_at_barrier = self._number
        return self._moving_to_rows() if is_mostly_old else self._copying_to_rows()

    def _fields_needed(self) -> frozenset[str] | str:
        return super()._fields_needed() if self._flat else "its results are made one by one, without flat=True"

    def _fields_needed_on(self, port: str) -> frozenset[str] | str:
        if isinstance(reason := self._fields_needed(), str):
            return reason
        return frozenset(name for read in facts_of(self).reads if read.port == port for name in read.fields or ())

    def _ports_with_columns(self) -> Collection[str]:
        return [port for port in ("out", "left_only", "right_only") if port in self.outputs]

    # Between rows and columns

    def _take_either(self, port: str, batch: Batch) -> None:
        """Process a batch of columns or of rows, after moving what the node holds if that pays."""
        self._forget_copy()
        if self._should_move(len(batch)):
            moving = self._moving_to_columns() if self._held_columns is None else self._moving_to_rows()
            do_in_turns(self, self._taking_after(moving, port, batch))
        elif not self._has_taken(port, batch):
            do_in_turns(self, self._taking_after(self._moving_to_rows(), port, batch))

    def _should_move(self, length: int) -> bool:
        """Count a batch of this length, and return whether the items should be held the other way."""
        gain = length - FEWEST_ROWS
        if self._held_columns is not None:
            self._reason_to_move = max(0, self._reason_to_move - gain)
            return self._reason_to_move > self.holds + _SHORT_BATCHES_BORNE * FEWEST_ROWS
        self._reason_to_move = max(0, self._reason_to_move + gain)
        return self._reason_to_move > self.holds * (_PATIENCE if self._columns_problem else 1)

    def _has_taken(self, port: str, batch: Batch) -> bool:
        """Process a batch as the items are held now. Return False, and change nothing, if it needs rows."""
        if self._held_columns is None:
            if self._columns_problem and isinstance(batch.items, InColumns):
                self._rows_instead += len(batch)
            self._take_rows(port, as_rows(batch))
            return True
        try:
            self._held_columns.take(port, batch)
        except NeedsRows as reason:
            self._columns_problem = str(reason)
            return False
        return True

    def _taking_after(self, moving: Iterator[None], port: str, batch: Batch) -> Iterator[None]:
        self.holds += len(batch)  # a run that is stopped meanwhile counts the batch as dropped
        yield from moving
        self.holds -= len(batch)
        if not self._has_taken(port, batch):
            yield from self._taking_after(self._moving_to_rows(), port, batch)

    def _moving_to_columns(self) -> Iterator[None]:
        self._reason_to_move = 0
        outbox: Any = self._outbox_for("on_batch")
        if outbox.watermark_before is not None or self._flat_rows is None:
            self._columns_problem = "a later node needs the watermark before each item"
            return
        held = self._new_held_columns(self._flat_rows)
        try:
            yield from held.adopting(self._entries())
        except NeedsRows as reason:
            self._columns_problem = str(reason)
        else:
            self._held_columns = held
            self._forget_rows()

    def _moving_to_rows(self) -> Iterator[None]:
        yield from self._copying_to_rows()
        self._held_columns = self._copied_runs = None
        self._reason_to_move = 0

    def _copying_to_rows(self) -> Iterator[None]:
        if self._held_columns is None or (entries := self._held_columns.entries()).runs == self._copied_runs:
            return
        self._forget_rows()
        unfinished: list[Any] = []
        self._copied_runs = unfinished
        for chunk in entries.chunks():
            self._keep_entries(chunk)
            yield from PAUSE
            if self._copied_runs is not unfinished:  # a snapshot in the pause has done all of it
                return
        self._copied_runs = entries.runs

    def _copy_to_rows(self) -> None:
        """Fill the containers for rows, for a snapshot. This has no effect on what the node sends."""
        deque(self._copying_to_rows(), maxlen=0)

    def _forget_copy(self) -> None:
        if self._copied_runs is not None:
            self._copied_runs = None
            self._forget_rows()
