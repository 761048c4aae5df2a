"""Calculate an expression of `sw.col` for all rows at once, with the results that its function gives for each."""

from __future__ import annotations

from collections.abc import Callable
from datetime import date, datetime, time
from functools import partial, reduce
from typing import Any

import numpy as np
import pyarrow as pa

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import EXACT, Array, Vector, largest, microseconds_of, vector_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import (
    ARITHMETIC,
    BITS,
    COMPARISONS,
    is_condition,
    of_one_value,
    of_two_values,
)
from streamweave_lab.graph.items.event_time import from_iso
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.calculating import rounded
from streamweave_lab.graph.values.comparing import truth_of
from streamweave_lab.graph.values.equality import float32_of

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
    try:
        with np.errstate(all="ignore"):
            return _applied(expression, first, *others)
    except (ArithmeticError, TypeError, ValueError):
        missing = _either_missing(first, *others)
        if missing is not None and missing.all() and symbol not in ("fill_null", *BITS):  # an empty column has no type
            return Vector("float", np.zeros(len(columns)), missing)
        raise NeedsRows(f"{expression} must be calculated row by row for these values") from None


def rows_where(expression: Expression, columns: Columns) -> Array:
    """Return the indexes of the rows for which an expression is true. Raises: NeedsRows."""
    vector = values_of(expression, columns)
    truth = _truth(expression, vector)
    return np.flatnonzero(truth if vector.missing is None else truth & ~vector.missing)


def _applied(expression: Expression, first: Vector, *others: Vector) -> Vector:
    symbol = expression.symbol
    if symbol in COMPARISONS:
        return Vector("bool", _compared(expression, first, others[0]), _either_missing(first, others[0]))
    if symbol in BITS:
        return _bits_or_logic(expression, first, others[0])
    if symbol == "fill_null":
        return _filled(first, others[0])
    if symbol == "round":
        return _rounded(first, expression.operands[1])
    if symbol == "cast" and first.kind in _NUMBERS and expression.operands[1] in _NUMBERS:
        return _cast_number(first, expression.operands[1])
    if symbol == "~" and first.kind == "bool":
        return Vector("bool", ~first.values, first.missing)
    if symbol in ("~", "is_in"):
        return Vector("bool", _each_value(of_one_value(expression), first), first.missing)
    if symbol == "cast":
        return _cast_each(of_one_value(expression), first)
    return _calculated(symbol, first, *others)


def _constant(value: Any, length: int) -> Vector:
    kind = type(value)
    if kind is bool or kind is float or (kind is int and abs(value) < _INT64):
        name: Any = kind.__name__
        return Vector(name, np.full(length, value))
    if isinstance(value, datetime):
        if getattr(value, "nanosecond", 0):
            raise NeedsRows("a time in the expression has nanoseconds")
        return Vector("local time" if value.tzinfo is None else "instant", np.full(length, microseconds_of(value)))
    return Vector("label", np.zeros(length, int), labels=[value])


def _truth(expression: Expression, vector: Vector) -> Array:
    if vector.labels is not None:
        return _each_value(partial(truth_of, expression), vector)
    return vector.values.astype(bool, copy=False) if vector.kind in _NUMBERS else np.ones(len(vector.values), bool)


def _bits_or_logic(expression: Expression, one: Vector, other: Vector) -> Vector:
    if is_condition(expression) or one.kind == other.kind == "bool":
        return _logic(expression, one, other)
    missing = _either_missing(one, other)
    has_constant = any(each.symbol == "value" for each in expression.operands)
    if one.kind == other.kind == "int" and (missing is None or has_constant):
        return Vector("int", BITS[expression.symbol](one.values, other.values), missing)
    raise TypeError


def _logic(expression: Expression, one: Vector, other: Vector) -> Vector:
    """Return `&` or `|`. If one side has the truth `decides`, that is the result, even if the other is missing."""
    decides = expression.symbol == "|"
    is_decided = np.zeros(len(one.values), bool)
    for operand, vector in zip(expression.operands, (one, other), strict=True):
        deciding = _truth(operand, vector) == decides
        is_decided |= deciding if vector.missing is None else deciding & ~vector.missing
    missing = _either_missing(one, other)
    return Vector("bool", is_decided == decides, None if missing is None else missing & ~is_decided)


def _filled(vector: Vector, filling: Vector) -> Vector:
    """Return `fill_null`. A whole number among floats becomes one of them."""
    if vector.missing is None or not vector.missing.any():
        return vector
    if vector.missing.all():
        return filling
    missing = None if filling.missing is None else vector.missing & filling.missing
    if vector.labels is not None and filling.labels is not None:
        if len({type(label) for label in (*vector.labels[:1], *filling.labels[:1])}) > 1:
            raise TypeError
        codes = {label: code for code, label in enumerate(dict.fromkeys([*vector.labels, *filling.labels]))}
        recoded = np.array([codes[label] for label in filling.labels])[filling.values]
        return Vector("label", np.where(vector.missing, recoded, vector.values), missing, list(codes))
    if (vector.kind, filling.kind) == ("float", "int"):
        _check_exact(filling)
    elif vector.kind != filling.kind:
        raise TypeError
    values = np.where(vector.missing, filling.values, vector.values)
    return Vector(vector.kind, values, missing, is_cut=vector.is_cut or filling.is_cut)


def _rounded(vector: Vector, digits: int) -> Vector:
    if vector.kind == "int" and digits >= 0:
        return vector
    if vector.kind == "int":
        return _cast_each(partial(rounded, digits=digits), vector)
    if vector.kind != "float":
        raise TypeError
    scale = float(10 ** abs(digits))
    scaled = vector.values * scale if digits >= 0 else vector.values / scale
    nearest = np.rint(scaled)
    values = nearest / scale if digits >= 0 else nearest * scale
    # Scaling rounds too, so only the exact value shows on which side of a half it lies.
    is_clear = 0.5 - np.abs(scaled - nearest) > np.spacing(np.abs(scaled))
    unclear, codes = np.unique(vector.values[~is_clear], return_inverse=True)
    values[~is_clear] = np.array([rounded(value, digits) for value in unclear.tolist()], float)[codes]
    return Vector("float", values, vector.missing)


def _cast_number(vector: Vector, to: Any) -> Vector:
    values = vector.values
    if vector.kind == "float" and to == "int":
        values = np.rint(values)
        if not (np.abs(values) < _INT64).all():
            raise OverflowError
    return Vector(to, values.astype(to, copy=False), vector.missing)


def _cast_each(cast: Callable[[Any], Any], vector: Vector) -> Vector:
    """Ask Python once for each distinct value. Floats are left to the rows, which tell 0.0 from -0.0."""
    if vector.kind == "float":
        raise TypeError
    distinct, codes = _distinct(vector)
    answers = [None if value is None else cast(value) for value in distinct]
    if not {type(None), bool, int, float, str, date}.issuperset(map(type, answers)):
        raise TypeError
    return vector_of("the result", pa.array(answers)).at(codes)


def _either_missing(*vectors: Vector) -> Array | None:
    masks = [each.missing for each in vectors if each.missing is not None]
    return reduce(np.logical_or, masks) if masks else None


def _distinct(vector: Vector) -> tuple[list[Any], Array]:
    """Return the values that the rows have, with None if some are missing, and the index of each row's value."""
    if vector.labels is None and vector.kind not in _NUMBERS:
        raise TypeError
    if vector.labels is not None and len(vector.labels) <= len(vector.values):
        distinct, codes = [*vector.labels, None], vector.values
    else:
        found, codes = np.unique(vector.values, return_inverse=True)
        distinct = [*Vector(vector.kind, found, None, vector.labels).tolist(), None]
    if vector.missing is not None:
        codes = np.where(vector.missing, len(distinct) - 1, codes)
    # A value that no row has must not cause a warning or an error.
    is_used = np.bincount(codes, minlength=len(distinct)).tolist()
    return [value if used else None for value, used in zip(distinct, is_used, strict=True)], codes


def _each_value(test: Callable[[Any], Any], vector: Vector) -> Array:
    """Ask Python once for each distinct value."""
    distinct, codes = _distinct(vector)
    answers = [value is not None and test(value) for value in distinct]
    if any(type(each) is not bool for each in answers):
        raise TypeError
    answered: Array = np.array(answers, bool)[codes]
    return answered


def _compared(expression: Expression, one: Vector, other: Vector) -> Array:
    compare, last = COMPARISONS[expression.symbol], expression.operands[1]
    constant = last.operands[0] if last.symbol == "value" else None
    if one.labels is not None and other.labels is not None and constant is None:
        carefully, pairs = of_two_values(expression), zip(one.tolist(), other.tolist(), strict=True)
        return np.array([a is not None and b is not None and carefully(a, b) for a, b in pairs], bool)
    is_time = one.kind in ("instant", "local time")
    if constant is not None and not is_time and (one.labels is not None or other.kind not in _NUMBERS):
        carefully = of_two_values(expression)
        return _each_value(lambda value: carefully(value, constant), one)
    if isinstance(constant, str):
        other = _constant(from_iso(constant), len(one.values))
    elif type(constant) is date:
        other = _constant(datetime.combine(constant, time()), len(one.values))
    values = one.values
    if one.kind in _NUMBERS and other.kind in _NUMBERS:
        if "float" in (one.kind, other.kind):
            _check_exact(one, other)
        if one.kind == "float" and (float32 := float32_of(constant)) is not None:
            values = np.where(values == float32, other.values, values)
    elif one.kind != other.kind or one.is_cut or other.is_cut:
        raise TypeError
    compared: Array = compare(values, other.values)
    return compared


def _calculated(symbol: str, *vectors: Vector) -> Vector:
    # NumPy's powers may differ from Python's in the last digit.
    if symbol in ("**", "tuple", "part") or any(each.kind not in _NUMBERS for each in vectors):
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
