"""Arithmetic, casts and mathematical functions.

NumPy's own powers and logarithms differ from Python's in the last digit. Arrow calls the C library, as Python does.
"""

from __future__ import annotations

import math
import operator
from collections.abc import Callable
from functools import partial, reduce
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import from_numpy
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import Work, missing_in_any, of_inputs, values_of
from streamweave_lab.columns.operations.dates import days_of, with_zone
from streamweave_lab.columns.operations.distinct import (
    each_distinct,
    each_distinct_pair,
    method_of_vectors,
)
from streamweave_lab.columns.vector import (
    INT64_LIMIT,
    NUMBER_KINDS,
    TIME_KINDS,
    Array,
    Vector,
    check_exact,
    largest,
    numbers_of,
    vector_of,
)
from streamweave_lab.graph.fields import on_rows
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import is_meant_as_text, of_two_values
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.operations.methods import constant_arguments
from streamweave_lab.graph.values.calculating import rounded
from streamweave_lab.graph.values.kinds import is_numeral


def _arithmetic(expression: Expression, *vectors: Vector) -> Vector:
    """Return the result of an arithmetic operator with one or two operands."""
    apply, arrays, missing = expression._operation.python, _numbers(*vectors), missing_in_any(*vectors)
    if expression._gives == "fraction" or any(each.kind == "float" for each in vectors):
        check_exact(*vectors)
        return Vector.of_floats(apply(*arrays), missing)
    # NumPy's whole numbers wrap around. No result exceeds the product, or else the sum, of the largest operands.
    if reduce(apply if apply is operator.mul else operator.add, map(largest, arrays)) >= INT64_LIMIT:
        raise OverflowError
    return Vector("int", apply(*arrays), missing)


arithmetic = of_inputs(_arithmetic)


def _numbers(*vectors: Vector) -> list[Array]:
    if any(each.kind not in NUMBER_KINDS for each in vectors):
        raise TypeError
    return [each.values.astype(int) if each.kind == "bool" else each.values for each in vectors]


def _one_where(missing: Array | None, vector: Vector) -> Vector:
    """Return a Vector whose missing rows cannot look like a division by zero."""
    return vector if missing is None else vector._replace(values=np.where(missing, 1, vector.values))


@of_inputs
def plus(expression: Expression, left: Vector, right: Vector) -> Vector:
    """Add numbers, or join texts."""
    if not left.labels or not right.labels:
        return _arithmetic(expression, left, right)
    are_texts = type(left.labels[0]) is type(right.labels[0]) is str
    fewer = min(left.labels, right.labels, key=len)
    may_warn = not is_meant_as_text(expression) and (len(fewer) > len(left.values) or any(map(is_numeral, fewer)))
    return each_distinct_pair(operator.add if are_texts and not may_warn else of_two_values(expression), left, right)


@of_inputs
def division(expression: Expression, left: Vector, right: Vector) -> Vector:
    """Return `/`, `//` or `%`."""
    right = _one_where(missing_in_any(left, right), right)
    if not right.values.all():
        raise ZeroDivisionError
    return _arithmetic(expression, left, right)


@of_inputs
def power(_expression: Expression, left: Vector, right: Vector) -> Vector:
    """Return `**`. As in Python, that of whole numbers is whole unless the exponent is negative."""
    missing = missing_in_any(left, right)
    base, exponent = _numbers(_one_where(missing, left), right)
    if "float" not in (left.kind, right.kind) and (exponent >= 0).any():
        if largest(base) ** min(largest(exponent), 64) >= INT64_LIMIT:
            raise OverflowError
        return Vector("int", base**exponent, missing)  # NumPy refuses negative exponents among the others
    check_exact(left, right)
    values = _by_arrow("power", base, exponent)
    if np.isinf(values).any():
        raise OverflowError
    return Vector.of_floats(values, missing)


def _by_arrow(function: str, *arrays: Array) -> Array:
    floats = [from_numpy(each.astype(float, copy=False)) for each in arrays]
    return numbers_of(pc.call_function(function, floats), float)


def _function(calculate: Callable[..., Array]) -> Work:
    """Return the work of a method, given its function of an array and the arguments."""

    @of_inputs
    def work(expression: Expression, vector: Vector, *others: Vector) -> Vector:
        if (arguments := constant_arguments(expression)) is None or vector.kind not in ("int", "float"):
            return method_of_vectors(expression, vector, *others)
        if vector.kind == "int" and expression._gives == "number":  # it rounds
            return vector
        check_exact(vector)
        return Vector.of_floats(calculate(vector.values, *arguments), vector.missing)

    return work


floor, ceil, sqrt = map(_function, (np.floor, np.ceil, np.sqrt))
exp, log10, log1p = (_function(partial(_by_arrow, name)) for name in ("exp", "log10", "log1p"))
log = _function(lambda values, base: _by_arrow("ln", values) / math.log(base))


@of_inputs
def nearest(expression: Expression, vector: Vector) -> Vector:
    """Return each value as `rounded` gives it, which is the function that rounds on rows."""
    digits = expression.operands[1]
    if vector.kind == "int" and digits >= 0:
        return vector
    if vector.kind == "int":
        return each_distinct(partial(rounded, digits=digits), vector)
    if vector.kind != "float":
        raise TypeError
    scale = float(10 ** abs(digits))
    scaled = vector.values * scale if digits >= 0 else vector.values / scale
    nearest = np.rint(scaled)
    values = nearest / scale if digits >= 0 else nearest * scale
    # Scaling has a rounding error too. For values within that error of a half, such as 2.675, Python must decide.
    is_clear = 0.5 - np.abs(scaled - nearest) > np.spacing(np.abs(scaled))
    unclear, codes = np.unique(vector.values[~is_clear], return_inverse=True)
    values[~is_clear] = np.array([rounded(value, digits) for value in unclear.tolist()], float)[codes]
    return Vector("float", values, vector.missing)


def cast(expression: Expression, columns: Columns) -> Vector:
    """Return the values in another type."""
    inner, to = expression.operands
    try:
        vector = values_of(inner, columns)
    except NeedsRows:  # decimals have no Vector
        array = columns.array(inner.operands[0]) if to == "float" and inner._is_field else None
        if array is None or not pa.types.is_decimal(array.type):
            raise
        # Arrow's direct cast may miss the nearest float, which Python gives.
        return vector_of(repr(expression), array.cast(pa.string()).cast(pa.float64()))
    if vector.kind in NUMBER_KINDS and to in NUMBER_KINDS:
        return _cast_number(vector, to)
    if vector.kind in TIME_KINDS and to == "datetime":
        return vector
    if vector.kind in TIME_KINDS and to == "date" and not vector.is_all_missing:
        return days_of(with_zone(vector, inner, columns))
    return each_distinct(on_rows.cast(expression), vector)


def _cast_number(vector: Vector, target_kind: Any) -> Vector:
    values = vector.values
    if vector.kind == "float" and target_kind == "int":
        values = np.rint(values)
        if not (np.abs(values) < INT64_LIMIT).all():
            raise OverflowError
    return Vector(target_kind, values.astype(target_kind, copy=False), vector.missing)
