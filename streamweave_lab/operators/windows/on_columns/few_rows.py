"""Turn batches of columns into rows cheaply, for a node that has to loop over them.

That is so if no NumPy code does the node's work, or if a batch is so small that NumPy's fixed cost for a call is more
than that of its rows. Batches may be cut at each step of a window, which can leave a row or two in each.

A `Columns` is a selection of rows (its `places`) from a larger `Block` that the source has read. Asking the Block for
rows has a high fixed cost too. So `NeededRows` converts the next few hundred rows at once, for the small batches that
follow. This module imports neither NumPy nor pyarrow.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.dict_rows import as_dicts
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.on_columns import NeedsRows

if TYPE_CHECKING:
    from streamweave_lab.columns.batch import Columns
    from streamweave_lab.columns.times import Times

FEWEST_ROWS = 100
"""With fewer rows than this, the fixed cost of working on columns is more than the cost of the rows."""
FEWEST_COPIES = 2048
"""The same limit in rows times windows, for aggregates that take each row once for each of its windows."""

_CACHED_ROWS = 512
"""How many rows of a Block are converted at once."""
_WHOLE_CONVERSIONS = 8
"""After whole rows were needed, so many conversions make them at once. Late and refused items seldom come alone."""


class NeededRows:
    """Makes the rows for one node. With `fields`, they may be *narrow*: dicts of only those fields.

    The node must keep no narrow row, and must call `make_whole` before one leaves it, as a late or refused item.
    """

    def __init__(self, fields: Collection[str] | None = None) -> None:
        self._fields = fields
        self._block: object = None
        self._first = 0
        self._cached: list[Any] = []
        """The rows of `_block` from the index `_first` on."""
        self._narrow: tuple[Columns, list[Any]] | None = None
        """The latest conversion and its rows, while they are narrow."""
        self._whole_conversions_left = 0

    def give(self, node: Node, columns: Columns, times: Times | None) -> None:
        """Have the node's `on_batch` take a batch."""
        node.on_batch("in", Batch(self.of(columns), times_for(node, times)))
        if not self._cached:
            self._narrow = None

    def of(self, columns: Columns) -> list[Any]:
        """Return the rows of a batch; those of a small one come from the cache."""
        if 0 < len(columns) < _CACHED_ROWS // 2:  # with more, the cache would not serve a second batch
            chosen = columns.places
            places = range(chosen.start, chosen.stop) if isinstance(chosen, slice) else chosen.tolist()
            if self._has_cached(columns, places):
                cached, first = self._cached, self._first
                return [cached[place - first] for place in places]
        self._cached = []
        return self._converted(columns)

    def make_whole(self) -> None:
        """Give the rows of the present batch all their fields, in place."""
        self._whole_conversions_left = _WHOLE_CONVERSIONS
        if self._narrow is not None:
            columns, rows = self._narrow
            self._narrow = None
            for row, whole in zip(rows, _readable_rows(columns), strict=True):
                if whole is not None:
                    row.clear()  # for the order of the fields
                    row.update(whole)

    def _has_cached(self, columns: Columns, places: Sequence[int]) -> bool:
        """Put the rows with these indexes into the cache if that pays, and return whether they are there."""
        low, high = min(places), max(places)
        is_ahead = columns.block is self._block and self._first <= low
        end = self._first + len(self._cached)
        if is_ahead and high < end:
            return True
        self._block = columns.block
        self._first = low
        if not is_ahead or high >= min(low, end) + _CACHED_ROWS:  # as after a Filter that keeps few rows
            return False
        try:
            self._cached = self._converted(type(columns)(columns.block)[low : low + _CACHED_ROWS])
        except user_failure():  # a cell that Python cannot hold must not fail here, as a Filter may drop its row
            return False
        return True

    def _converted(self, columns: Columns) -> list[Any]:
        self._narrow = None
        self._whole_conversions_left -= 1
        if self._fields is None or self._whole_conversions_left >= 0 or not columns.block.has_dicts:
            return columns.tolist()
        if not set(self._fields).issubset(columns.block.names or ()):  # the error lists the fields that there are
            return columns.tolist()
        rows = as_dicts(_cells(columns, self._fields), len(columns))
        self._narrow = columns, rows
        return rows


def times_for(node: Node, times: Times | None) -> list[float] | None:
    """Return event times as a list. They carry their watermarks only if the node reads those or passes them on."""
    if times is None:
        return None
    return times.tolist() if node.keeps_times or node._outbox_for("take").rows_behind else times.seconds.tolist()


def _cells(columns: Columns, names: Collection[str]) -> dict[str, list[Any]]:
    """Return the values of some fields. Vectors are quickest: the source has made them, and equal texts are shared."""
    cells = {}
    for name in names:
        with suppress(NeedsRows):
            if (vector := columns.vector(name)).kind in ("bool", "int", "float", "label"):
                cells[name] = vector.tolist()
    others = [name for name in names if name not in cells]
    return cells | columns.cells(others) if others else cells


def _readable_rows(columns: Columns) -> list[Any]:
    """Return whole rows, and None for each that has a cell which Python cannot hold."""
    try:
        return columns.tolist()
    except user_failure():
        half = len(columns) // 2
        return _readable_rows(columns[:half]) + _readable_rows(columns[half:]) if half else [None]
