"""Send rows to other shards as NumPy columns, with only the fields that the receiving node reads.

A row that the receiver may find late or refuse must stay whole, so it does not travel in this way.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from streamweave_lab.cluster.exchange.blocks import Entry
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.extract import Extract, array_from, stored_array
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Read
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.settings import bound, defaults_of, values_in
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.windows.on_columns.placing import intervals
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling

if TYPE_CHECKING:
    from streamweave_lab.cluster.plan.hot_shards import SamplingShardFinder


class ColumnPile:
    """A Pile of columns. They are divided only at the end, because each call of NumPy has a fixed cost."""

    def __init__(self) -> None:
        self.parts: list[tuple[Extract, Array | None, Array]] = []
        """For each batch: its fields, its event times, and the receiver of each row."""

    def entries(self) -> Iterator[tuple[int, Entry]]:
        """Yield each receiver that has rows, with their batch."""
        extracts, times, receivers = zip(*self.parts, strict=True)
        whole = Extract.joined(extracts)
        seconds = None if times[0] is None else np.concatenate(times)
        shards = np.concatenate(receivers)
        for shard, rows in enumerate(np.split(shards.argsort(kind="stable"), np.bincount(shards).cumsum())):
            if len(rows):
                yield shard, _batch(whole.at(rows), None if seconds is None else seconds.take(rows))


def extract_of(columns: Columns, reads: Sequence[Read], config: Any) -> Extract:
    """Return the fields that a node reads. Raises: NeedsRows if they cannot travel, or if it may refuse a row."""
    for read in reads:
        if (expression := expression_of(read.reader)) is None:
            continue
        if settings := expression._settings:
            expression = bound(expression, defaults_of(settings) if config is None else values_in(config, settings))
        parts = expression._members
        for part in parts:
            if values_of(part, columns).kind not in ("bool", "int", "float") and read.use & Use.CALCULATED:
                raise NeedsRows(f"{part} has values that are not numbers")
    return Extract.of(columns, sorted({name for read in reads for name in read.fields or ()}))


def shards_of_rows(columns: Columns, keys: SamplingShardFinder | None, only_receiver: int) -> Array:
    """Return the receiver of each row. Raises: NeedsRows."""
    if keys is None:
        return np.full(len(columns), only_receiver, np.uint8)
    groups, distinct = by_code_and_key(np.zeros(len(columns), int), 1, expression_of(keys.key), columns)
    keys.sample(len(columns), lambda row: distinct[groups.of_row.item(row)])
    return np.array(keys.shards_of_keys(distinct), np.uint8).take(groups.of_row)


def overdue_rows(times: Times | None, frontier: float, size: Tumbling | Sliding) -> Array:
    """Return for each row whether one of its windows had ended by the watermark before it. Raises: NeedsRows."""
    if times is None:
        raise NeedsRows("its items have no event time")
    watermarks = frontier if times.watermarks is None else np.maximum(times.watermarks, frontier)
    is_overdue: Array = times.seconds < watermarks
    if len(behind := np.flatnonzero(is_overdue)):
        bounds, interval_of_row = intervals(times.seconds[behind], size.ends_around)
        ends = np.array([end for _, end in bounds])[interval_of_row]
        is_overdue[behind] = ends <= np.broadcast_to(watermarks, len(times))[behind]
    return is_overdue


def stored_columns(columns: Any, times: Times | None) -> list[Any]:
    """Return a batch of a ColumnPile as plain data."""
    return [len(columns), columns.block.stored(), times and stored_array(times.seconds)]


def columns_from(length: int, fields: dict[str, list[Any]], times: list[Any] | None) -> Batch:
    """Return the batch that `stored_columns` was given."""
    return _batch(Extract.from_stored(length, fields), None if times is None else array_from(times, length))


def _batch(extract: Extract, seconds: Array | None) -> Batch:
    parts: Any = Columns(extract), None if seconds is None else Times(seconds)  # a Batch is declared to hold lists
    return Batch(*parts)
