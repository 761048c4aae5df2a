"""Find the rows of a batch that a `Latest` keeps."""

from __future__ import annotations

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import by_code_and_key
from streamweave_lab.graph.fields.expressions import Expression


def last_of_each_key(key: Expression | None, columns: Columns) -> Columns:
    """Return the last row of each key, in the order in which the keys first come. Raises: NeedsRows."""
    groups, _ = by_code_and_key(np.zeros(len(columns), int), 1, key, columns)
    last_rows = groups.first_rows.copy()
    np.maximum.at(last_rows, groups.of_row, np.arange(len(columns)))
    return columns.at(last_rows)
