"""Find out whether a Window can take columns, and which. This module imports neither NumPy nor pyarrow."""

from __future__ import annotations

from typing import Any

from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.sizes import Size, Sliding, Tumbling
from streamweave_lab.operators.windows.slices.merging import merges_slices
from streamweave_lab.operators.windows.sliding import MANY

_AGGREGATES = ("count", "count_distinct", "first", "last", "max", "max_by", "mean", "min", "min_by", "std", "sum")
_OF_PAIRS = ("first_by", "last_by")
"""The `of` of these aggregates has the field `by=` and the value."""


def fields_needed(size: Size, how: object, key: object) -> frozenset[str] | str:
    """Return the fields that a Window with these arguments reads, or else why it needs rows."""
    if not isinstance(size, Tumbling | Sliding):
        return f"{type(size).__name__} windows take only rows"
    if isinstance(size, Sliding) and size.overlap >= MANY and not merges_slices(how):
        return f"each item is in {size.overlap:,} windows"
    if not isinstance(how, Fold):
        return "its function is given the items of each pane"
    by_key = expression_of(key)
    if key is not None and by_key is None:
        return "key= is a function instead of a name"
    fields = set(() if by_key is None else by_key.fields)
    for part in [how] if how.parts is None else how.parts.values():
        if part.name not in (*_AGGREGATES, *_OF_PAIRS):
            return f"sw.{part.name or 'Fold'} takes only rows"
        if part.of is not None:
            expression = expression_of(part.of)
            values: Any = expression.operands if expression is not None and part.name in _OF_PAIRS else (expression,)
            if expression is None or any(each.symbol == "tuple" for each in values):
                return f"sw.{part.name} has a function or a list instead of one name"
            fields.update(expression.fields)
    return frozenset(fields)
