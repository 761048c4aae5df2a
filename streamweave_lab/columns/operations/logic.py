"""Comparisons, and the operations on their results."""

from __future__ import annotations

import operator
from datetime import date, datetime, time
from functools import partial
from typing import Any

import numpy as np

from streamweave_lab.columns.arrays import array_of_labels
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.evaluation import missing_in_any, of_inputs, values_of
from streamweave_lab.columns.operations.distinct import (
    truth_of_each,
)
from streamweave_lab.columns.operations.fields import repeated
from streamweave_lab.columns.vector import (
    NUMBER_KINDS,
    TIME_KINDS,
    Array,
    Vector,
    check_exact,
    null_mask,
    vector_of,
)
from streamweave_lab.graph.fields import on_rows
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import is_condition, of_two_values
from streamweave_lab.graph.operations.text_tests import FEW_TEXTS, sought_texts
from streamweave_lab.graph.values.comparing import truth_of
from streamweave_lab.graph.values.equality import float32_of
from streamweave_lab.graph.values.time_parser import parse_time


def condition(expression: Expression, columns: Columns) -> Vector:
    """Return whether any expression counts as true. A missing value does not."""
    vector = values_of(expression, columns)
    truth = _truth(expression, vector)
    return Vector("bool", truth if vector.missing is None else truth & ~vector.missing)


def comparison(expression: Expression, columns: Columns) -> Vector:
    """Return `<`, `==` and the like."""
    if found := _among_texts(expression, columns):
        return found if expression._operation.python is operator.eq else found._replace(values=~found.values)
    return _comparison_of_vectors(expression, columns)


@of_inputs
def _comparison_of_vectors(expression: Expression, left: Vector, right: Vector) -> Vector:
    return Vector("bool", _compare(expression, left, right), missing_in_any(left, right))


def _coded_texts(operand: Expression, columns: Columns) -> tuple[Any, Any | None] | None:
    """Return `Block.coded_texts` if Arrow holds the operand. Labels for many texts would cost far more than a test."""
    if operand._is_field and operand._meaning is None and columns.block.has_texts(operand.operands[0]):
        return columns.block.coded_texts(operand.operands[0], columns.places)
    return None


def _among_texts(expression: Expression, columns: Columns) -> Vector | None:
    """Return which rows have one of the `sought_texts`; None if the expression must be applied to each value."""
    operand, choices = expression.operands[0], sought_texts(expression)
    if not choices:
        return None
    # The labels of a few texts are cheap, and later nodes reuse them.
    if not columns.block.has_more_texts(operand.operands[0], FEW_TEXTS):
        return _among_labels(values_of(operand, columns), choices)
    if (coded := _coded_texts(operand, columns)) is None:
        return None
    import pyarrow.compute as pc  # it is slow to import

    texts, codes = coded
    if codes is not None and len(texts) > 4 * len(codes):  # decoding these few rows is cheaper
        texts, codes = texts.take(codes), None
    wanted = array_of_labels(repr(operand), choices)
    found = pc.equal(texts, wanted[0]) if len(wanted) == 1 else pc.is_in(texts, wanted)
    values = vector_of("the result", found).values
    if codes is None:
        return Vector("bool", values, null_mask(texts) if texts.null_count else None)
    rows = vector_of("the codes", codes)
    return Vector("bool", values.take(rows.values), rows.missing)


def _among_labels(vector: Vector, choices: list[str]) -> Vector | None:
    labels = vector.labels
    if labels is None or len(labels) > len(vector.values) or set(map(type, labels)) != {str}:
        return None
    answers = np.array([*map(set(choices).__contains__, labels)])
    return Vector("bool", answers.take(vector.values), vector.missing)


def is_null(expression: Expression, columns: Columns) -> Vector:
    """Return which values are missing."""
    (operand,) = expression.operands
    if coded := _coded_texts(operand, columns):
        texts, codes = coded
        return Vector("bool", null_mask(texts if codes is None else codes))
    missing = values_of(operand, columns).missing
    return Vector("bool", np.zeros(len(columns), bool) if missing is None else missing)


@of_inputs
def opposite(expression: Expression, vector: Vector) -> Vector:
    """Return `~`."""
    values = ~vector.values if vector.kind == "bool" else truth_of_each(on_rows.opposite(expression), vector)
    return Vector("bool", values, vector.missing)


def membership(expression: Expression, columns: Columns) -> Vector:
    """Return `is_in`."""
    return _among_texts(expression, columns) or _membership_of_vector(expression, columns)


@of_inputs
def _membership_of_vector(expression: Expression, vector: Vector, *_setting: Vector) -> Vector:
    return Vector("bool", truth_of_each(on_rows.membership(expression), vector), vector.missing)


def and_or(expression: Expression, columns: Columns) -> Vector:
    """Return `&` or `|`: logical for conditions (such as `a > 1`) and bools, and bitwise for whole numbers."""
    left, right = (values_of(each, columns) for each in expression.operands)
    if is_condition(expression) or left.kind == right.kind == "bool":
        return _logic(expression, left, right)
    missing = missing_in_any(left, right)
    has_constant = any(each._is_constant for each in expression.operands)
    # Between two fields, a row with a missing value does not show whether bits or truth values are meant.
    if left.kind == right.kind == "int" and (missing is None or has_constant):
        return Vector("int", expression._operation.python(left.values, right.values), missing)
    raise TypeError


def _logic(expression: Expression, left: Vector, right: Vector) -> Vector:
    """Return `&` or `|` as in SQL: one true side decides `|`, and one false side `&`, even if the other is missing."""
    deciding_truth = expression._operation.python is operator.or_
    is_decided = np.zeros(len(left.values), bool)
    for operand, vector in zip(expression.operands, (left, right), strict=True):
        deciding = _truth(operand, vector) == deciding_truth
        is_decided |= deciding if vector.missing is None else deciding & ~vector.missing
    missing = missing_in_any(left, right)
    # A decided row has the deciding truth value, and any other row the opposite.
    return Vector("bool", is_decided == deciding_truth, None if missing is None else missing & ~is_decided)


def _truth(expression: Expression, vector: Vector) -> Array:
    """Return whether each value counts as true. The entries of missing values are arbitrary."""
    if vector.labels is not None:
        return truth_of_each(partial(truth_of, expression), vector)
    if vector.kind in NUMBER_KINDS:
        return vector.values.astype(bool, copy=False)
    return np.ones(len(vector.values), bool)  # every time is true


def _compare(expression: Expression, left: Vector, right: Vector) -> Array:
    """Return the result of a comparison for each row. The entries of rows with a missing value are arbitrary."""
    compare = expression._operation.python
    right_operand = expression.operands[1]
    constant = right_operand.operands[0] if right_operand._is_constant else None
    # Python compares two columns of labels row by row.
    if left.labels is not None and right.labels is not None and constant is None:
        compare_as_rows = of_two_values(expression)
        pairs = zip(left.tolist(), right.tolist(), strict=True)
        return np.array([a is not None and b is not None and compare_as_rows(a, b) for a, b in pairs], bool)
    is_time = left.kind in TIME_KINDS
    # Python also compares with a constant, unless both sides are numbers or the column has times.
    if constant is not None and not is_time and (left.labels is not None or right.kind not in NUMBER_KINDS):
        compare_as_rows = of_two_values(expression)
        return truth_of_each(lambda value: compare_as_rows(value, constant), left)
    # NumPy does the rest. A time may be compared with "2024-03-01" or with a date.
    if isinstance(constant, str):
        right = repeated(parse_time(constant), len(left.values))
    elif type(constant) is date:
        right = repeated(datetime.combine(constant, time()), len(left.values))
    values = left.values
    if left.kind in NUMBER_KINDS and right.kind in NUMBER_KINDS:
        if "float" in (left.kind, right.kind):
            check_exact(left, right)
        # A file with 32-bit floats has 0.1 as 0.10000000149…, which must still equal the constant 0.1.
        if left.kind == "float" and (float32 := float32_of(constant)) is not None:
            values = np.where(values == float32, right.values, values)
    elif left.kind != right.kind or left.is_cut or right.is_cut:  # `is_cut`: the times have lost their nanoseconds
        raise TypeError
    compared: Array = compare(values, right.values)
    return compared
