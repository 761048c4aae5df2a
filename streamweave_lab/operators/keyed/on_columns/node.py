"""KeyedOnColumns: the base of nodes that work once for each key of a batch of columns, and not once for each row."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import NeedsRows, TakesColumns
from streamweave_lab.operators.keyed.expiry import ExpiringNode
from streamweave_lab.operators.windows.on_columns import few_rows

if TYPE_CHECKING:
    from streamweave_lab.columns.batch import Columns
    from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch


class KeyedOnColumns(ExpiringNode, TakesColumns):
    """Gives each batch of columns to `_take_keyed`, or else as rows to `on_batch`."""

    _takes_keyed = True
    """False if `_take_keyed` cannot do the work of this node for any batch."""
    _needed_rows: few_rows.NeededRows | None = None
    """None until a batch of columns becomes rows."""

    def _narrow_fields(self) -> Collection[str] | None:
        """Return the fields that `on_batch` needs in its rows; None for all."""
        return None

    def _take_keyed(self, batch: KeyedBatch) -> None:
        """Do what `on_batch` does, except for `expire_after`. Raises: NeedsRows, before anything has changed."""
        raise NotImplementedError  # each subclass defines it

    def _take_columns(self, columns: Any, times: Any) -> None:
        if self._takes_keyed and len(columns) >= 2 * few_rows.FEWEST_ROWS:  # later nodes pay a fixed cost too
            try:
                return self._take_by_key(columns, times)
            except NeedsRows as reason:  # it lies in a type or in the state, so smaller parts would seldom help
                self._note_own_rows(len(columns), reason)
        if self._needed_rows is None:
            self._needed_rows = few_rows.NeededRows(self._narrow_fields())
        return self._needed_rows.give(self, columns, times)

    def _take_by_key(self, columns: Columns, times: Any) -> None:
        from streamweave_lab.operators.keyed.on_columns.batch import KeyedBatch  # it imports NumPy

        batch = KeyedBatch(columns, times, expression_of(self.key_for("in")))
        self._take_keyed(batch)
        if expiry := self._key_expiry:
            now = expiry.begin_touching()
            for key in batch.keys_by_last_row():
                expiry.touch(key, now)
