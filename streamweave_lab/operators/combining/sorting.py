"""SortingNode, the base class of Merge and Rolling, whose items wait for the frontier as rows or as columns.

The subclass keeps the rows, and this class the columns. Both share one series of arrival numbers. Columns leave as
columns unless a row is due together with them; then they become rows first. Snapshots have only rows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.batch import Batch, watermarks_of
from streamweave_lab.graph.on_columns import AllNeedRows, TakesColumns, as_rows
from streamweave_lab.operators.combining.holding import PAUSE, HoldingNode

if TYPE_CHECKING:
    from streamweave_lab.operators.combining.waiting_columns import RowsWithArrays, WaitingColumns

_FEWEST_ROWS = 48
"""Smaller batches are quicker as rows."""


class SortingNode(HoldingNode, TakesColumns):
    """A node that sends one item for each that it takes, in the order of event time."""

    _waiting_columns: WaitingColumns | None = None
    """None until columns come, because it needs NumPy."""

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._waiting_columns = None

    def prepare_snapshot(self) -> Iterator[None]:
        """Turn the columns that wait into rows, a few at a time, so that `snapshot` is quick."""
        return self._making_rows(inf)

    def _hold_columns(self, waiting: WaitingColumns, columns: Any, times: Any) -> None:
        """Add rows that are on time to `waiting`. Raises: NeedsRows."""
        raise NotImplementedError  # each subclass defines it

    def _hold_as_rows(self, run: RowsWithArrays) -> None:
        """Put rows that have waited as columns among the other rows."""
        raise NotImplementedError  # each subclass defines it

    def _has_row_before(self, time: float) -> bool:
        """Return whether an item before this event time waits as a row."""
        raise NotImplementedError  # each subclass defines it

    def _rows_on_time(self, batch: Batch) -> tuple[list[Any], list[float]]:
        """Return what `_sort_out_late` does, by the watermarks that the times may carry."""
        watermarks = watermarks_of(batch.times or ()) if self._outbox_for("on_batch").rows_behind else ()
        return self._sort_out_late(batch, watermarks)

    def _take_columns(self, columns: Any, times: Any) -> None:
        from streamweave_lab.operators.combining.waiting_columns import WaitingColumns, late_rows  # it imports NumPy

        outbox: Any = self._outbox_for("on_batch")
        if outbox.watermark_before is not None:
            raise AllNeedRows("a later node needs the watermark before each item")
        if self.holds + len(columns) > self._hold:
            raise AllNeedRows("a batch does not fit into its hold=")
        if len(columns) < _FEWEST_ROWS and not self._waiting_runs():
            self.on_batch("in", as_rows(Batch(columns, times)))
            return
        late = None
        if times is not None:
            is_late = late_rows(times, self._reached, self._floor if outbox.rows_behind else None)
            if is_late.any():
                late = _chosen(columns, times, is_late)
                columns, times = _chosen(columns, times, ~is_late)
        if len(columns):
            self._waiting_columns = self._waiting_columns or WaitingColumns()
            self._hold_columns(self._waiting_columns, columns, times)
            self.holds += len(columns)
        if late:
            outbox.late(*late)

    def _waiting_runs(self) -> Sequence[RowsWithArrays]:
        return self._waiting_columns.runs if self._waiting_columns else ()

    def _releasing_columns(self, until: float) -> Iterator[None]:
        """Send the columns before the event time `until`, or turn them into rows, which the caller then sends."""
        waiting = self._waiting_columns
        while waiting and not self._has_row_before(until) and (run := waiting.take(until)):
            yield from self._sending_run(run)
        yield from self._making_rows(until)

    def _making_rows(self, until: float) -> Iterator[None]:
        while self._waiting_columns and (run := self._waiting_columns.take_any(until)):
            self._hold_as_rows(run)
            yield from PAUSE

    def _sending_run(self, run: RowsWithArrays) -> Iterator[None]:
        """Send the results of these rows."""
        return self._sending_columns(run.columns, run.times())

    def _sending_columns(self, columns: Any, times: Any) -> Iterator[None]:
        for start in range(0, len(columns), self._columns_at_once):
            rows = slice(start, start + self._columns_at_once)
            self.send("out", part := columns[rows], times and times[rows])
            self.holds -= len(part)
            yield from PAUSE[: 1 + len(PAUSE) * len(part) // self._columns_at_once]


def _chosen(columns: Any, times: Any, is_chosen: Any) -> tuple[Any, Any]:
    (rows,) = is_chosen.nonzero()
    return columns.at(rows), times.at(rows)
