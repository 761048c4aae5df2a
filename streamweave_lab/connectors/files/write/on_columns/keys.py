"""Find the partition of each row of a batch of columns."""

from __future__ import annotations

import numpy as np

from streamweave_lab.columns.arrays import is_plain
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import distinct_of, numbers_of
from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows


def keys_of(columns: Columns, partitioning: Partitioning) -> list[str]:
    """Return the key of each row. Each is made once, from the Python values of one row. Raises: NeedsRows."""
    names = partitioning.names
    groups = np.zeros(len(columns), np.int64)
    for name, array in zip(names, columns.table(names).columns, strict=True):
        if not is_plain(array.type):
            raise AllNeedRows(f"{name!r} has the type {array.type}")
        if array.null_count < len(array):
            coded = array.dictionary_encode(null_encoding="encode")
            _, groups = distinct_of(groups * len(coded.dictionary) + numbers_of(coded.indices, np.int32))
    examples = np.empty(groups.max() + 1, np.int64)
    examples[groups] = np.arange(len(groups))
    cells = columns.at(examples).cells(names)
    try:
        keys = np.array([*map(partitioning.key_of, *(cells[name] for name in names))], object)
    except ValueError:
        raise NeedsRows("a value of partition_by= cannot be a part of a path") from None
    return list(keys[groups].tolist())
