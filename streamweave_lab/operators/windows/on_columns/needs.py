"""Find out whether a Window or a Reduce can take its batches as columns, and whether NumPy can then do its work.

The engine asks when a run starts. Columns need built-in aggregates, and field names or `sw.col` expressions instead of
Python functions. For example, `sw.mean("temp")` with `key="sensor"` works on columns. Where no NumPy code (a *kernel*)
exists, as for `Counting`, the node makes rows of only the fields that it reads. `expression_of(f)` returns the
expression that a function was made from, or None for the user's own.

This module imports neither NumPy nor pyarrow, so that graphs without columns do not load them.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.reads import may_keep_items, reads_of

RUNNING_KERNELS = ("count", "first", "last", "max", "mean", "min", "std", "sum")
"""The names of the folds (aggregates) that have a kernel in Reduce."""
PACKED_KERNELS = ("count", "max", "mean", "min", "std", "sum")
"""Those whose accumulators can be packed into arrays. Only these have a kernel in sessions."""
_OF_PAIRS = ("first_by", "last_by")
"""`sw.first` and `sw.last` with `by=`. Their expression is a pair: the field `by=`, and the value."""
WINDOW_KERNELS = (*RUNNING_KERNELS, *_OF_PAIRS, "count_distinct", "max_by", "min_by", "quantiles", "top", "bottom")
"""Those that have one in tumbling and sliding windows."""


def why_rows(how: Fold[Any, Any], key: object, *, has_kernel: bool) -> str | None:
    """Return why a node with these arguments needs whole rows, as the end of a sentence; None if it does not."""
    if key is not None and expression_of(key) is None:
        return "key= is a function instead of a name"
    for part in _aggregates(how):
        if part.name not in WINDOW_KERNELS:
            return f"sw.{part.name or 'Fold'} takes only rows"
        if part.of is not None and expression_of(part.of) is None:  # sw.count() reads nothing
            return f"sw.{part.name} has a function instead of a name"
        if may_keep_items(part) and not has_kernel:
            return f"sw.{part.name} keeps whole items"
    return None


def has_kernels(how: object, kernels: Collection[str]) -> bool:
    """Return whether all aggregates in `how` are among `kernels`, and none was given a list of names."""
    return isinstance(how, Fold) and all(part.name in kernels and not _reads_a_list(part) for part in _aggregates(how))


def narrow_fields(how: object, key: object) -> frozenset[str] | None:
    """Return the fields that the rows of a node must have, if it takes columns; None for all."""
    if not isinstance(how, Fold) or may_keep_items(how):
        return None
    fields = frozenset(name for read in reads_of(how) for name in read.fields or ())
    return fields if (expression := expression_of(key)) is None else fields.union(expression.fields)


def _aggregates(how: Fold[Any, Any]) -> Collection[Fold[Any, Any]]:
    return [how] if how.parts is None else how.parts.values()


def _reads_a_list(part: Fold[Any, Any]) -> bool:
    """Return whether a fold was given a list of names, as in `sw.max(["a", "b"])`, which becomes a tuple expression."""
    if (expression := expression_of(part.of)) is None:
        return False
    arguments = expression.operands if part.name in _OF_PAIRS else (expression,)
    return any(argument._is_tuple for argument in arguments)
