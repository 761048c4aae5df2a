"""Calculate an expression of `sw.col` for all rows at once, with the results that Python gives for each."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from functools import reduce
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import EXACT, Array, Vector, largest, microseconds_of
from streamweave_lab.graph.event_time import from_iso
from streamweave_lab.graph.names.comparing import comparer
from streamweave_lab.graph.names.expressions import ARITHMETIC, COMPARISONS, Expression
from streamweave_lab.graph.on_columns import NeedsRows

_NUMBERS = ("bool", "int", "float")
_INT64 = 2**63


def values_of(expression: Expression, columns: Columns) -> Vector:
    """Return the value of an expression for each row. Raises: NeedsRows, also if it would fail for some row."""
    symbol, operands = expression.symbol, expression.operands
    if symbol == "field":
        return columns.vector(operands[0])
    if symbol == "value":
        return _constant(operands[0], len(columns))
    first, *others = (values_of(each, columns) for each in operands if isinstance(each, Expression))
    if symbol == "is_null":
        return Vector("bool", np.zeros(len(columns), bool) if first.missing is None else first.missing)
    if symbol == "~":
        return Vector("bool", ~_truth(first), first.missing)
    if symbol in ("&", "|"):
        return _logic(first, others[0], decides=symbol == "|")
    try:
        with np.errstate(all="ignore"):
            if symbol == "is_in":
                return Vector("bool", _each_value(expression._is_member, first), first.missing)
            if symbol in COMPARISONS:
                return Vector("bool", _compared(expression, first, others[0]), _either_missing(first, others[0]))
            return _calculated(symbol, first, *others)
    except (ArithmeticError, TypeError, ValueError):
        if (missing := _either_missing(first, *others)) is not None and missing.all():  # an empty column has no type
            return Vector("float", np.zeros(len(columns)), missing)
        raise NeedsRows(f"{expression} must be calculated row by row for these values") from None


def rows_where(expression: Expression, columns: Columns) -> Array:
    """Return the indexes of the rows for which an expression is true. Raises: NeedsRows."""
    vector = values_of(expression, columns)
    truth = _truth(vector)
    return np.flatnonzero(truth if vector.missing is None else truth & ~vector.missing)


def _constant(value: Any, length: int) -> Vector:
    kind = type(value)
    if kind is bool or kind is float or (kind is int and abs(value) < _INT64):
        name: Any = kind.__name__
        return Vector(name, np.full(length, value))
    if isinstance(value, datetime):
        # In an hour that the clocks repeat, Python compares two times of one zone by the clock, not as instants.
        if getattr(value, "nanosecond", 0) or value.replace(fold=0).utcoffset() != value.replace(fold=1).utcoffset():
            raise NeedsRows("a time in the expression has nanoseconds, or is in an hour when the clocks change")
        return Vector("local time" if value.tzinfo is None else "instant", np.full(length, microseconds_of(value)))
    return Vector("label", np.zeros(length, int), labels=[value])


def _truth(vector: Vector) -> Array:
    if vector.labels is not None:
        return _each_value(bool, vector)
    return vector.values.astype(bool, copy=False) if vector.kind in _NUMBERS else np.ones(len(vector.values), bool)


def _logic(one: Vector, other: Vector, *, decides: bool) -> Vector:
    """Return `&` or `|`. If one side has the truth `decides`, that is the result, even if the other is missing."""
    one_decides, other_decides = (
        (_truth(each) == decides) if each.missing is None else (_truth(each) == decides) & ~each.missing
        for each in (one, other)
    )
    is_decided, missing = one_decides | other_decides, _either_missing(one, other)
    return Vector("bool", is_decided == decides, None if missing is None else missing & ~is_decided)


def _either_missing(*vectors: Vector) -> Array | None:
    masks = [each.missing for each in vectors if each.missing is not None]
    return reduce(np.logical_or, masks) if masks else None


def _each_value(test: Callable[[Any], Any], vector: Vector) -> Array:
    """Ask Python once for each distinct value."""
    if vector.labels is None and vector.kind not in _NUMBERS:
        raise TypeError
    is_coded = vector.labels is not None and len(vector.labels) <= len(vector.values)
    if is_coded:
        distinct, codes = vector.labels or [], vector.values
    else:
        found, codes = np.unique(vector.values, return_inverse=True)
        distinct = Vector(vector.kind, found, None, vector.labels).tolist()
    answers = [test(each) for each in distinct]
    if any(type(each) is not bool for each in answers):
        raise TypeError
    answered: Array = np.array(answers, bool)[codes]
    return answered


def _compared(expression: Expression, one: Vector, other: Vector) -> Array:
    compare, last = COMPARISONS[expression.symbol], expression.operands[1]
    if last.symbol == "value" and one.labels is not None:
        return _each_value(comparer(compare, last.operands[0]), one)
    if one.labels is not None and other.labels is not None:
        return np.array(list(map(compare, one.tolist(), other.tolist())), bool)
    if last.symbol == "value" and isinstance(text := last.operands[0], str) and one.kind not in _NUMBERS:
        other = _constant(from_iso(text), len(one.values))
    if one.kind in _NUMBERS and other.kind in _NUMBERS:
        if "float" in (one.kind, other.kind):
            _check_exact(one, other)
    elif one.kind != other.kind or one.is_cut or other.is_cut:
        raise TypeError
    compared: Array = compare(one.values, other.values)
    return compared


def _calculated(symbol: str, *vectors: Vector) -> Vector:
    # NumPy's powers may differ from Python's in the last digit.
    if symbol in ("**", "tuple") or any(each.kind not in _NUMBERS for each in vectors):
        raise TypeError
    missing = _either_missing(*vectors)
    arrays = [each.values.astype(int) if each.kind == "bool" else each.values for each in vectors]
    if symbol in ("/", "//", "%"):
        arrays[1] = arrays[1] if missing is None else np.where(missing, 1, arrays[1])
        if not arrays[1].all():
            raise ZeroDivisionError
    is_float = symbol == "/" or any(each.kind == "float" for each in vectors)
    if is_float:
        _check_exact(*vectors)
    elif reduce(ARITHMETIC["*" if symbol == "*" else "+"], map(largest, arrays)) >= _INT64:
        raise OverflowError
    unary: dict[str, Callable[..., Any]] = {"negative": np.negative, "abs": np.abs}
    values = (unary.get(symbol) or ARITHMETIC[symbol])(*arrays)
    return Vector.of_floats(values, missing) if is_float else Vector("int", values, missing)


def _check_exact(*vectors: Vector) -> None:
    """NumPy turns whole numbers into floats first, and Python does not."""
    if any(each.kind == "int" and largest(each.values) > EXACT for each in vectors):
        raise OverflowError
