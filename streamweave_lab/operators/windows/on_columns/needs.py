"""Find out whether a Window can take its batches as columns.

The engine asks when a run starts. Columns need tumbling or sliding windows, built-in aggregates, and field names or
`sw.col` expressions instead of Python functions. For example, `sw.mean("temp")` with `key="sensor"` works on
columns. `expression_of(f)` returns the expression that a function was made from, or None for the user's own.

This module imports neither NumPy nor pyarrow, so that graphs without columns do not load them.
"""

from __future__ import annotations

from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.sizes import Size, Sliding, Tumbling
from streamweave_lab.operators.windows.slices.merging import merges_slices
from streamweave_lab.operators.windows.sliding import MANY_WINDOWS

_AGGREGATES = ("count", "count_distinct", "first", "last", "max", "max_by", "mean", "min", "min_by", "std", "sum")
"""The names of the folds (aggregates) that work on columns and read at most one expression."""
_OF_PAIRS = ("first_by", "last_by")
"""`sw.first` and `sw.last` with `by=`. Their expression is a pair: the field `by=`, and the value."""


def why_rows(size: Size, how: object, key: object) -> str | None:
    """Return a text that says why a Window with these arguments needs rows; None if it can take columns.

    `how` is the Window's fold or function. The text is the end of a sentence for the user.
    """
    if not isinstance(size, Tumbling | Sliding):
        return f"{type(size).__name__} windows take only rows"
    # With `merges_slices`, an item is added only to one slice of time, and not to each window that contains it.
    if isinstance(size, Sliding) and size.overlap >= MANY_WINDOWS and not merges_slices(how):
        return f"each item is in {size.overlap:,} windows"
    if not isinstance(how, Fold):  # a pane is one window of one key
        return "its function is given the items of each pane"
    if key is not None and expression_of(key) is None:
        return "key= is a function instead of a name"
    aggregates = [how] if how.parts is None else list(how.parts.values())  # a dict of folds has them as `parts`
    for part in aggregates:
        if part.name not in (*_AGGREGATES, *_OF_PAIRS):
            return f"sw.{part.name or 'Fold'} takes only rows"
        if part.of is None:  # `of` gives the value of an item, and sw.count() needs none
            continue
        expression = expression_of(part.of)
        if expression is None or _reads_a_list(part.name, expression):
            return f"sw.{part.name} has a function or a list instead of one name"
    return None


def _reads_a_list(fold_name: str, expression: Expression) -> bool:
    """Return whether a fold was given a list of names, as in `sw.max(["a", "b"])`, which becomes a tuple expression."""
    arguments = expression.operands if fold_name in _OF_PAIRS else (expression,)
    return any(argument.symbol == "tuple" for argument in arguments)
