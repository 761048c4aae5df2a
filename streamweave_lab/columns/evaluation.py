"""Calculate an expression such as `sw.col("temp") * 2 > 50` for all rows of a batch at once, with NumPy.

An Expression is a tree: its `symbol` is an operator, "field" or "value" (a constant), and `operands` are its arguments.
Each subtree gives a `Vector`: an array of one `kind`, with a mask of missing values. Texts and dates have the kind
"label": the array then holds indexes ("codes") into the list `labels`.

The result must be exactly what Python gives row by row. The table of operations names the function in `operations/`
that does the work for each. If that cannot, `values_of` raises `NeedsRows`, and the engine uses rows instead.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, reduce
from importlib import import_module

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import Array, Vector, all_missing
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows

Work = Callable[[Expression, Columns], Vector]

_REFUSALS = (ArithmeticError, TypeError, ValueError)


def values_of(expression: Expression, columns: Columns) -> Vector:
    """Return the value of an expression for each row. Raises: NeedsRows, also if it would fail for some row."""
    try:
        return work_of(expression._operation.on_columns)(expression, columns)
    except _REFUSALS:
        raise NeedsRows(f"{expression} must be calculated row by row for these values") from None


def rows_where(expression: Expression, columns: Columns) -> Array:
    """Return the indexes of the rows for which an expression is true. Raises: NeedsRows."""
    return np.flatnonzero(work_of("logic.condition")(expression, columns).values)


def rows_unless(expression: Expression, columns: Columns) -> Array:
    """Return the indexes of the rows for which an expression is false or missing. Raises: NeedsRows."""
    return np.flatnonzero(~work_of("logic.condition")(expression, columns).values)


@cache
def work_of(name: str) -> Work:
    """Return a function of `operations/` by a name such as "logic.comparison". Those files import this one."""
    module, function = name.split(".")
    work: Work = getattr(import_module(f"streamweave_lab.columns.operations.{module}"), function)
    return work


def of_inputs(calculate: Callable[..., Vector]) -> Work:
    """Wrap a function of an expression and the Vectors of its operands, whose result is missing if one of them is."""

    def work(expression: Expression, columns: Columns) -> Vector:
        vectors = [values_of(each, columns) for each in expression._inputs]
        try:
            with np.errstate(all="ignore"):
                return calculate(expression, *vectors)
        except _REFUSALS:
            # A column without any value has an arbitrary kind, so the error means nothing.
            if (missing := missing_in_any(*vectors)) is not None and missing.all():
                return all_missing(len(columns))
            raise

    return work


def missing_in_any(*vectors: Vector) -> Array | None:
    """Return the mask of the rows that lack a value in any of the vectors; None if none has a mask."""
    masks = [each.missing for each in vectors if each.missing is not None]
    return reduce(np.logical_or, masks) if masks else None
