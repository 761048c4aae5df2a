"""Choose an operand for each row. Each is calculated only for the rows that choose it, so it refuses no others."""

from __future__ import annotations

from decimal import Decimal
from functools import partial
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import missing_in_any, values_of
from streamweave_lab.columns.operations import logic
from streamweave_lab.columns.operations.distinct import each_distinct_pair
from streamweave_lab.columns.vector import (
    NUMBER_KINDS,
    Array,
    Vector,
    all_missing,
    check_exact,
    distinct_of,
)
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import Operator
from streamweave_lab.graph.operations.choices import (
    BEYOND_BOUNDS,
    branches_of,
    is_beyond,
    leaves_by_result,
)

_Piece = tuple[Array, Vector]
"""The indexes of some rows, and their values; or one value for them all."""


def when(expression: Expression, columns: Columns) -> Vector:
    """Return the result of the first true condition."""
    pieces = []
    left, rest = np.arange(len(columns)), columns
    for condition, result in branches_of(expression):
        chosen = left
        if condition is not None:
            is_true = logic.condition(condition, rest).values
            chosen, left = left.compress(is_true), left.compress(~is_true)
            rest = columns.at(left)
        if len(chosen):
            pieces.append((chosen, values_of(result, columns.at(chosen[:1] if result._is_constant else chosen))))
        if not len(left):
            break
    return _merged(_widened(pieces, expression, columns), len(columns))


def clip(expression: Expression, columns: Columns) -> Vector:
    """Return the values between two bounds."""
    vector, *bounds = (values_of(each, columns) for each in expression.operands)
    if vector.is_all_missing:
        return vector
    pieces = [(np.arange(len(columns)), vector)]
    for compare, bound in zip(BEYOND_BOUNDS, bounds, strict=True):
        if not bound.is_all_missing and len(rows := _rows_beyond(expression, compare, vector, bound)):
            pieces.insert(1, (rows, bound.at(rows)))  # if the bounds cross, the lower one counts
    return _merged(_widened(pieces, expression, columns), len(columns))


def _rows_beyond(expression: Expression, compare: Operator, vector: Vector, bound: Vector) -> Array:
    kinds = {vector.kind, bound.kind}
    if "label" in kinds:
        truth = each_distinct_pair(partial(is_beyond, expression, compare), vector, bound).values.astype(bool)
    elif (len(kinds) == 1 or kinds == {"int", "float"}) and not (vector.is_cut or bound.is_cut):
        check_exact(vector, bound)
        truth = compare(vector.values, bound.values)
    else:
        raise TypeError
    missing = missing_in_any(vector, bound)
    return np.flatnonzero(truth if missing is None else truth & ~missing)


def coalesce(expression: Expression, columns: Columns) -> Vector:
    """Return the first operand that is not missing."""
    return _merged(_widened(_first_values(expression, columns), expression, columns), len(columns))


def fill_null(expression: Expression, columns: Columns) -> Vector:
    """Like `coalesce`, but whole numbers become floats only if they fill floats."""
    (rows, first), *fillings = _first_values(expression, columns)
    if first.kind == "float" and not first.is_all_missing:
        fillings = _as_floats(fillings)
    return _merged([(rows, first), *fillings], len(columns))


def _first_values(expression: Expression, columns: Columns) -> list[_Piece]:
    pieces = []
    left, rest = np.arange(len(columns)), columns
    for operand in expression.operands:
        vector = values_of(operand, rest)
        pieces.append((left, vector))
        if vector.missing is None or not vector.missing.any():
            break
        left = left.compress(vector.missing)
        rest = columns.at(left)
    return pieces


def _widened(pieces: list[_Piece], expression: Expression, columns: Columns) -> list[_Piece]:
    """Turn whole numbers into floats if some result is a float, also one that no row of this batch has chosen."""
    if not any(vector.kind in ("int", "float") for _, vector in pieces):
        return pieces
    has_floats = False
    for leaves in leaves_by_result(expression):
        vectors = [values_of(leaf, columns[:1] if leaf._is_constant else columns) for leaf in leaves]
        if any(each.labels and isinstance(each.labels[0], Decimal) for each in vectors):
            raise TypeError
        if all(each.kind in NUMBER_KINDS and not each.is_all_missing for each in vectors):
            has_floats |= any(each.kind == "float" for each in vectors)
    return _as_floats(pieces) if has_floats else pieces


def _as_floats(pieces: list[_Piece]) -> list[_Piece]:
    check_exact(*(vector for _, vector in pieces))
    return [
        (rows, Vector("float", each.values.astype(float), each.missing) if each.kind == "int" else each)
        for rows, each in pieces
    ]


def _merged(pieces: list[_Piece], length: int) -> Vector:
    """Return one Vector. A later piece replaces an earlier one, and a row that is in none is missing."""
    pieces = [(rows, vector) for rows, vector in pieces if not vector.is_all_missing]
    if not pieces:
        return all_missing(length)
    vectors = [vector for _, vector in pieces]
    first = vectors[0]
    sorts = {type(each.labels[0]) if each.labels else each.kind for each in vectors}
    if len(vectors) == 1 and len(first.values) == length:
        return first
    if len(sorts) > 1:  # one vector cannot mix types, such as texts and dates
        raise TypeError
    values, missing = np.zeros(length, first.values.dtype), np.ones(length, bool)
    codes: dict[Any, int] = {}
    for rows, vector in pieces:
        values[rows] = vector.values if vector.labels is None else _recoded(vector.values, vector.labels, codes)
        missing[rows] = False if vector.missing is None else vector.missing
    zone = first.zone if all(each.zone == first.zone for each in vectors) else None
    is_cut = any(each.is_cut for each in vectors)
    return Vector(first.kind, values, missing if missing.any() else None, list(codes) or None, is_cut, zone)


def _recoded(values: Array, labels: list[Any], codes: dict[Any, int]) -> Array:
    """Return the codes that some labels have in `codes`, to which the new ones are added."""
    if len(labels) > len(values):
        used, values = distinct_of(values)
        labels = [labels[code] for code in used.tolist()]
    return np.array([codes.setdefault(label, len(codes)) for label in labels]).take(values)
