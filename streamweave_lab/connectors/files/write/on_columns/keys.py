"""Find the partition of each row of a batch of columns."""

from __future__ import annotations

from itertools import pairwise
from typing import Any

import numpy as np

from streamweave_lab.columns.arrays import is_plain
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import Array, distinct_of, numbers_of
from streamweave_lab.connectors.files.write.partitioned.open_parts import ByKey, KeyMaker
from streamweave_lab.connectors.files.write.spooled.joined_rows import JoinedRows
from streamweave_lab.connectors.files.write.spooled.spools import RowFormat
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows


def keyed_rows(columns: Columns, naming: KeyMaker, row_format: RowFormat) -> JoinedRows[ByKey]:
    """Return the key and the bytes of each row. Raises: NeedsRows."""
    keys, codes = keys_of(columns, naming)
    rows = row_format.rows_of_columns(columns)
    order = codes.argsort(kind="stable")
    by_key: ByKey = {keys[0]: (order, rows)}
    if len(keys) > 1:
        in_order = np.fromiter(rows, object, len(rows))[order].tolist()
        spans = pairwise([0, *np.bincount(codes).cumsum().tolist()])
        by_key = {key: (order[start:end], in_order[start:end]) for key, (start, end) in zip(keys, spans, strict=True)}
    return JoinedRows(by_key, len(rows), lambda: list(zip(map(keys.__getitem__, codes.tolist()), rows, strict=True)))


def spans_by_key(by_key: ByKey, times: Any) -> list[tuple[str, float, float]]:
    """Return each key with the least and the greatest of its rows' `times`, a list or `Times`."""
    indexes = [own for own, _ in by_key.values()]
    seconds = np.asarray(getattr(times, "seconds", times), np.float64)[np.concatenate(indexes)]
    starts = np.cumsum([0, *map(len, indexes[:-1])])
    firsts, lasts = np.minimum.reduceat(seconds, starts), np.maximum.reduceat(seconds, starts)
    return list(zip(by_key, firsts.tolist(), lasts.tolist(), strict=True))


def keys_of(columns: Columns, naming: KeyMaker) -> tuple[list[str], Array]:
    """Return the distinct keys, and for each row the index of its own. Each is made from the values of one row."""
    names = naming.names
    groups = np.zeros(len(columns), np.int64)
    for name, array in zip(names, columns.table(names).columns, strict=True):
        if not is_plain(array.type):
            raise AllNeedRows(f"{name!r} has the type {array.type}")
        if array.null_count < len(array):
            coded = naming.coarsened(name, array).dictionary_encode(null_encoding="encode")
            _, groups = distinct_of(groups * len(coded.dictionary) + numbers_of(coded.indices, np.int32))
    examples = np.full(groups.max() + 1, len(groups))
    np.minimum.at(examples, groups, np.arange(len(groups)))
    examples.sort()
    cells = columns.at(examples).cells(names)
    try:
        keys = [*map(naming.key_of, *(cells[name] for name in names))]
    except ValueError:
        raise NeedsRows("a value of partition_by= cannot be a part of a path") from None
    indexes: dict[str, int] = {}  # values may share a key, as NaN and None do
    codes = np.empty(len(keys), np.min_scalar_type(len(keys)))  # short integers are sorted most quickly
    codes[groups[examples]] = [indexes.setdefault(key, len(indexes)) for key in keys]
    return list(indexes), codes[groups]
