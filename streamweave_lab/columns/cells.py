"""Read a column of texts as numbers with Arrow, for the rules of an Expect."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.derived import NewColumn, with_columns
from streamweave_lab.columns.vector import vector_of

_FORMS = (
    (r"^-?\d{1,15}$", pa.int64(), {"-007": -7}),
    (r"^-?\d{1,15}(\.\d{1,20})?$", pa.float64(), {"-007": -7.0, "1.250": 1.25}),
)
"""Each has the pattern of the texts, their type, and examples which show that a reader agrees with Arrow."""


def plain_numbers(columns: Columns, name: str, read: Callable[[list[Any]], Sequence[Any]]) -> Columns | None:
    """Return a batch in which a column has the numbers that `read` would give; None unless that is sure."""
    texts = columns.array(name)
    for pattern, kind, examples in _FORMS:
        agrees = texts.type == pa.string() and repr([*read([*examples])]) == repr([*examples.values()])
        if agrees and pc.all(pc.match_substring_regex(texts, pattern)).as_py():
            return with_columns(columns, {name: NewColumn.of(vector_of(name, texts.cast(kind)))})
    return None
