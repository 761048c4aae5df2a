"""Call the function that an operation has on rows, once for each distinct value. That works for any method."""

from __future__ import annotations

from collections.abc import Callable
from datetime import date, datetime
from itertools import count, repeat
from types import NoneType
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.arrays import from_numpy
from streamweave_lab.columns.evaluation import missing_in_any, of_inputs
from streamweave_lab.columns.vector import (
    NUMBER_KINDS,
    TIME_KINDS,
    Array,
    Vector,
    all_missing,
    distinct_of,
    microseconds_of,
    vector_of,
)
from streamweave_lab.graph.checks.zones import zone_name
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.operations.methods import constant_arguments, of_values


def method_of_vectors(expression: Expression, first: Vector, *others: Vector) -> Vector:
    """Return the result of a method. If an argument differs from row to row, it is called for each row."""
    apply = of_values(expression)
    if (arguments := constant_arguments(expression)) is not None:
        return each_distinct(lambda value: apply(value, *arguments), first)
    if any(each.kind in TIME_KINDS for each in (first, *others)):
        raise TypeError
    missing = missing_in_any(first, *others)
    lists = (each.tolist() for each in (first, *others))
    operands = [next(lists) if isinstance(each, Expression) else repeat(each) for each in expression.operands]
    rows = zip(repeat(False) if missing is None else missing.tolist(), *operands, strict=False)
    return vector_of_values([None if is_missing else apply(*values) for is_missing, *values in rows])


method = of_inputs(method_of_vectors)


def each_distinct(function: Callable[[Any], Any], vector: Vector) -> Vector:
    """Return the result of a function for each row. Floats are refused, as `np.unique` takes 0.0 and -0.0 for one."""
    if vector.is_all_missing:
        return all_missing(len(vector.values))
    if vector.kind == "float":
        raise TypeError
    distinct, codes = _distinct(vector)
    result = vector_of_values([None if value is None else function(value) for value in distinct]).at(codes)
    return result if result.missing is not None and result.missing.any() else result._replace(missing=None)


def each_distinct_pair(function: Callable[[Any, Any], Any], left: Vector, right: Vector) -> Vector:
    """Return the result of a function of two labels for each row."""
    ones, others = left.labels, right.labels
    if ones is None or others is None:
        raise TypeError
    base = len(others)
    pairs = Vector("int", left.values * base + right.values, missing_in_any(left, right))
    return each_distinct(lambda pair: function(ones[pair // base], others[pair % base]), pairs)


def truth_of_each(test: Callable[[Any], Any], vector: Vector) -> Array:
    """Return the result of `test` for each row, calling it once for each distinct value. Missing values give False."""
    distinct, codes = _distinct(vector)
    answers = [value is not None and test(value) for value in distinct]
    if any(type(each) is not bool for each in answers):
        raise TypeError
    answered: Array = np.array(answers, bool)[codes]
    return answered


def vector_of_values(values: list[Any]) -> Vector:
    """Return Python values of one type as a Vector. `pa.array` would import pandas."""
    kinds = set(map(type, values))
    if kinds <= {NoneType}:
        return all_missing(len(values))
    (kind,) = kinds - {NoneType}
    missing = None
    if NoneType in kinds:
        missing = np.array([each is None for each in values])
        filling = values[missing.argmin()]
        values = [filling if each is None else each for each in values]
    if kind in (bool, int, float):
        name: Any = kind.__name__
        return Vector(name, np.array(values, kind), missing)
    if kind is datetime:
        return _vector_of_times(values, missing)
    if kind not in (str, date):
        raise TypeError
    codes = dict(zip(dict.fromkeys(values), count()))
    return Vector("label", np.fromiter(map(codes.__getitem__, values), int, len(values)), missing, list(codes))


def _vector_of_times(values: list[datetime], missing: Array | None) -> Vector:
    zones = {each.tzinfo for each in values}
    if None in zones and len(zones) > 1:
        raise TypeError
    microseconds = np.fromiter(map(microseconds_of, values), int, len(values))
    kind = pa.timestamp("us", None if None in zones else zone_name(values[0].tzinfo))
    vector = vector_of("the result", from_numpy(microseconds, missing, kind))  # it checks the years
    return vector if len(zones) == 1 else vector._replace(zone=None)


def _distinct(vector: Vector) -> tuple[list[Any], Array]:
    """Return a list of distinct values that ends in None, and each row's index in it. Missing rows point at the end."""
    if vector.labels is None and vector.kind not in NUMBER_KINDS:
        raise TypeError
    # A slice of a batch keeps all labels. If they outnumber its rows, it is cheaper to find those that occur.
    if vector.labels is not None and len(vector.labels) <= len(vector.values):
        distinct, codes = [*vector.labels, None], vector.values
    else:
        present, codes = distinct_of(vector.values)
        distinct = [*Vector(vector.kind, present, None, vector.labels).tolist(), None]
    if vector.missing is not None:
        codes = np.where(vector.missing, len(distinct) - 1, codes)
    # Replace the values that no row has by None, so that they cause no warning or error.
    row_counts = np.bincount(codes, minlength=len(distinct)).tolist()
    return [value if count else None for value, count in zip(distinct, row_counts, strict=True)], codes
