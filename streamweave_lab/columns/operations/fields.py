"""The leaves of an expression: fields and constants."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import of_inputs
from streamweave_lab.columns.vector import (
    INT64_LIMIT,
    Vector,
    all_missing,
    microseconds_of,
)
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows


def field(expression: Expression, columns: Columns) -> Vector:
    """Return a column."""
    return _with_meaning(expression, columns.vector(expression.operands[0]))


def constant(expression: Expression, columns: Columns) -> Vector:
    """Return a constant for each row."""
    return repeated(expression.operands[0], len(columns))


@of_inputs
def only_on_rows(_expression: Expression, *_vectors: Vector) -> Vector:
    """Refuse an operation whose values no Vector holds."""
    raise TypeError


def repeated(value: Any, length: int) -> Vector:
    """Return a vector that has the same value in each row."""
    if value is None:
        return all_missing(length)
    kind = type(value)
    if kind is bool or kind is float or (kind is int and abs(value) < INT64_LIMIT):
        name: Any = kind.__name__
        return Vector(name, np.full(length, value))
    if isinstance(value, datetime):
        if getattr(value, "nanosecond", 0):
            raise NeedsRows("a time in the expression has nanoseconds")
        return Vector("local time" if value.tzinfo is None else "instant", np.full(length, microseconds_of(value)))
    return Vector("label", np.zeros(length, int), labels=[value])


def _with_meaning(field: Expression, vector: Vector) -> Vector:
    """Return the column of a field with the meaning that the empty cells of a CSV file have for it."""
    meaning, labels, missing = field._meaning, vector.labels, vector.missing
    if meaning is None:
        return vector
    if meaning(None) == "" and missing is not None:
        if labels is None:
            raise NeedsRows(f"{field} is compared with an empty text")
        return Vector("label", np.where(missing, len(labels), vector.values), labels=[*labels, ""])
    if labels is None or "" not in labels or meaning("") == "":
        return vector
    is_empty = vector.values == labels.index("")
    return vector._replace(missing=is_empty if missing is None else is_empty | missing)
