"""KeyedBatch: a batch of columns whose rows are grouped by key."""

from __future__ import annotations

from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.columns.times import Times
from streamweave_lab.columns.vector import Array
from streamweave_lab.graph.fields.expressions import Expression


class KeyedBatch:
    """`groups` has the group of each row, and `keys` the key of each group. Raises: NeedsRows."""

    def __init__(self, columns: Columns, times: Times | None, key: Expression | None) -> None:
        self.columns = columns
        self.times: Any = times
        self.key = key
        self.groups, self.keys = by_code_and_key(np.zeros(len(columns), int), 1, key, columns)

    def at(self, rows: Array) -> tuple[Any, Any]:
        """Return some rows and their event times, to be sent."""
        return self.columns.at(rows), None if self.times is None else self.times.at(rows)

    def keys_by_last_row(self) -> list[Any]:
        """Return the keys in the order in which they were last used."""
        return [self.keys[group] for group in self.groups.last_rows.argsort().tolist()]
