"""The flat results of many panes as one batch of columns, in the place of a dict for each.

The batch holds the keys and the accumulators, which never change. A column is made of them when a later node asks for
it, and a row when it iterates. Both have exactly the values that `RowMaker.make` gives.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import cache, partial
from operator import itemgetter
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import from_numpy
from streamweave_lab.columns.batch import Block, Cells, Columns
from streamweave_lab.columns.listed import array_of_cells
from streamweave_lab.columns.times import Times
from streamweave_lab.operators.windows.folds.result_rows import LATEST_QUICK_TIME, RowMaker, as_datetime
from streamweave_lab.operators.windows.on_columns.packing import Packed
from streamweave_lab.operators.windows.window_state import DuePanes, WindowOptions

_BOUNDS = ("start", "end")


class _Column(NamedTuple):
    """Values, or a function that returns them, each of which goes through the `steps` that are not None."""

    values: Sequence[Any] | Callable[[], list[Any]]
    steps: Sequence[Callable[[Any], Any] | None] = ()

    def at(self, indexes: Sequence[int] | None = None) -> list[Any]:
        values = self.values() if callable(self.values) else self.values
        cells: Iterable[Any] = values
        if indexes is not None and len(indexes) < len(values):
            cells = map(values.__getitem__, indexes)
        for step in filter(None, self.steps):
            cells = map(step, cells)
        return list(cells)


def result_columns(options: WindowOptions, maker: RowMaker, panes: DuePanes) -> tuple[Columns, Times] | None:
    """Return the results of these panes and their event times; None if a datetime may not hold a start or an end."""
    ends = np.fromiter(panes.ends, float, len(panes.ends))
    if min(panes.starts) < 0 or ends.max() >= LATEST_QUICK_TIME:
        return None
    layout: Any = options.layout
    columns = {
        name: _Column(panes.keys, [itemgetter(index)] if layout.splits_key else [])
        for index, name in enumerate(layout.keys)
    }
    columns |= {"start": _Column(panes.starts), "end": _Column(panes.ends)}
    for index, (name, part) in enumerate(options.how.parts.items()):
        members = partial(_members, index, panes.accumulators)
        columns[name] = _Column(cache(members), [part.result])
        if result := maker.learning_result(name):  # it must see the panes now, in their order
            columns[name] = _Column(list(map(result, members())))
    block = Block(len(ends), partial(_array, columns), names=tuple(columns), cells=partial(_cells, columns))
    return Columns(block), Times(np.nextafter(ends, -np.inf))


def _members(index: int, accumulators: Sequence[Any]) -> list[Any]:
    """Return the accumulators of one of the aggregates."""
    if isinstance(accumulators, Packed):
        return accumulators.packing.member(index, accumulators.matrix)
    return list(map(itemgetter(index), accumulators))


def _cells(columns: dict[str, _Column], names: Collection[str], indexes: Sequence[int]) -> Cells:
    cells = {name: columns[name].at(indexes) for name in names}
    for name in cells.keys() & _BOUNDS:
        moments = {seconds: as_datetime(seconds) for seconds in set(cells[name])}
        cells[name] = list(map(moments.__getitem__, cells[name]))
    return cells


def _array(columns: dict[str, _Column], name: str) -> Any | None:
    """Return a column as an Arrow array; None if there is no such column. Raises: NeedsRows."""
    if name not in columns:
        return None
    values = columns[name].at()
    if name in _BOUNDS:
        fractions, seconds = np.modf(np.array(values, float))  # rounded as `datetime.fromtimestamp` does it
        microseconds = seconds.astype(np.int64) * 10**6 + np.rint(fractions * 1e6).astype(np.int64)
        return from_numpy(microseconds, kind=pa.timestamp("us", "UTC"))
    return array_of_cells(name, values)
