"""Calculate an expression such as `sw.col("temp") * 2 > 50` for all rows of a batch at once, with NumPy.

An Expression is a tree: its `symbol` is an operator, "field" or "value" (a constant), and `operands` are its arguments.
Each subtree gives a `Vector`: an array of one `kind`, with a mask of missing values. Texts and dates have the kind
"label": the array then holds indexes ("codes") into the list `labels`.

The result must be exactly what Python gives row by row. Where NumPy would differ, or a row would fail, the helpers
raise a bare TypeError or ArithmeticError. `values_of` turns that into `NeedsRows`, and the engine uses rows instead.
`of_one_value` and `of_two_values` give the Python function that an operator has on rows.
"""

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

_NUMBER_KINDS = ("bool", "int", "float")
_INT64_LIMIT = 2**63


def values_of(expression: Expression, columns: Columns) -> Vector:
    """Return the value of an expression for each row. Raises: NeedsRows, also if it would fail for some row."""
    symbol, operands = expression.symbol, expression.operands
    if symbol == "field":
        return _with_meaning(expression, columns.vector(operands[0]))
    if symbol == "value":
        return _constant(operands[0], len(columns))
    first, *others = (values_of(each, columns) for each in operands if isinstance(each, Expression))
    if symbol == "is_null":
        return Vector("bool", np.zeros(len(columns), bool) if first.missing is None else first.missing)
    try:
        with np.errstate(all="ignore"):
            return _apply_operator(expression, first, *others)
    except (ArithmeticError, TypeError, ValueError):
        missing = missing_in_any(first, *others)
        # A column without any value has an arbitrary kind, so the error means nothing: the result is missing too.
        # That does not hold for `fill_null`, `&` and `|`, which can give a value although an operand is missing.
        if missing is not None and missing.all() and symbol not in ("fill_null", *BITS):
            return Vector("float", np.zeros(len(columns)), missing)
        raise NeedsRows(f"{expression} must be calculated row by row for these values") from None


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


def rows_where(expression: Expression, columns: Columns) -> Array:
    """Return the indexes of the rows for which an expression is true. Raises: NeedsRows."""
    vector = values_of(expression, columns)
    truth = _truth(expression, vector)
    return np.flatnonzero(truth if vector.missing is None else truth & ~vector.missing)


def _apply_operator(expression: Expression, first: Vector, *others: Vector) -> Vector:
    """Return the result of the top operator of `expression`, given the values of its operands."""
    symbol = expression.symbol
    if symbol in COMPARISONS:
        return Vector("bool", _compare(expression, first, others[0]), missing_in_any(first, others[0]))
    if symbol in BITS:
        return _bits_or_logic(expression, first, others[0])
    if symbol == "fill_null":
        return _fill_null(first, others[0])
    if symbol == "round":
        return _round(first, expression.operands[1])
    if symbol == "cast" and first.kind in _NUMBER_KINDS and expression.operands[1] in _NUMBER_KINDS:
        return _cast_number(first, expression.operands[1])
    if symbol == "~" and first.kind == "bool":
        return Vector("bool", ~first.values, first.missing)
    if symbol in ("~", "is_in"):
        return Vector("bool", _test_each_distinct(of_one_value(expression), first), first.missing)
    if symbol == "cast":
        return _cast_each_distinct(of_one_value(expression), first)
    return _arithmetic(symbol, first, *others)


def _constant(value: Any, length: int) -> Vector:
    """Return a vector that has the same value in each row."""
    kind = type(value)
    if kind is bool or kind is float or (kind is int and abs(value) < _INT64_LIMIT):
        name: Any = kind.__name__
        return Vector(name, np.full(length, value))
    if isinstance(value, datetime):
        if getattr(value, "nanosecond", 0):
            raise NeedsRows("a time in the expression has nanoseconds")
        return Vector("local time" if value.tzinfo is None else "instant", np.full(length, microseconds_of(value)))
    return Vector("label", np.zeros(length, int), labels=[value])


def _truth(expression: Expression, vector: Vector) -> Array:
    """Return whether each value counts as true. The entries of missing values are arbitrary."""
    if vector.labels is not None:
        return _test_each_distinct(partial(truth_of, expression), vector)
    if vector.kind in _NUMBER_KINDS:
        return vector.values.astype(bool, copy=False)
    return np.ones(len(vector.values), bool)  # every time is true


def _bits_or_logic(expression: Expression, left: Vector, right: Vector) -> Vector:
    """Return `&` or `|`: logical for conditions (such as `a > 1`) and bools, and bitwise for whole numbers."""
    if is_condition(expression) or left.kind == right.kind == "bool":
        return _logic(expression, left, right)
    missing = missing_in_any(left, right)
    has_constant = any(each.symbol == "value" for each in expression.operands)
    # Between two fields, a row with a missing value does not show whether bits or truth values are meant.
    if left.kind == right.kind == "int" and (missing is None or has_constant):
        return Vector("int", BITS[expression.symbol](left.values, right.values), missing)
    raise TypeError


def _logic(expression: Expression, left: Vector, right: Vector) -> Vector:
    """Return `&` or `|` as in SQL: one true side decides `|`, and one false side `&`, even if the other is missing."""
    deciding_truth = expression.symbol == "|"
    is_decided = np.zeros(len(left.values), bool)
    for operand, vector in zip(expression.operands, (left, right), strict=True):
        deciding = _truth(operand, vector) == deciding_truth
        is_decided |= deciding if vector.missing is None else deciding & ~vector.missing
    missing = missing_in_any(left, right)
    # A decided row has the deciding truth value, and any other row the opposite.
    return Vector("bool", is_decided == deciding_truth, None if missing is None else missing & ~is_decided)


def _fill_null(vector: Vector, filling: Vector) -> Vector:
    """Replace the missing values of `vector` by those of `filling`. Whole numbers that fill floats become floats."""
    if vector.missing is None or not vector.missing.any():
        return vector
    if vector.missing.all():
        return filling
    missing = None if filling.missing is None else vector.missing & filling.missing
    if vector.labels is not None and filling.labels is not None:
        if len({type(label) for label in (*vector.labels[:1], *filling.labels[:1])}) > 1:
            raise TypeError  # one vector cannot mix types, such as texts and dates
        # Append the labels of the filling to those of the vector, and translate its codes.
        codes = {label: code for code, label in enumerate(dict.fromkeys([*vector.labels, *filling.labels]))}
        recoded = np.array([codes[label] for label in filling.labels])[filling.values]
        return Vector("label", np.where(vector.missing, recoded, vector.values), missing, list(codes))
    if (vector.kind, filling.kind) == ("float", "int"):
        _check_exact(filling)
    elif vector.kind != filling.kind:
        raise TypeError
    values = np.where(vector.missing, filling.values, vector.values)
    zone = vector.zone if vector.zone == filling.zone else None
    return Vector(vector.kind, values, missing, is_cut=vector.is_cut or filling.is_cut, zone=zone)


def _round(vector: Vector, digits: int) -> Vector:
    """Return each value as `rounded` gives it, which is the function that rounds on rows."""
    if vector.kind == "int" and digits >= 0:
        return vector
    if vector.kind == "int":
        return _cast_each_distinct(partial(rounded, digits=digits), vector)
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


def _cast_number(vector: Vector, target_kind: Any) -> Vector:
    values = vector.values
    if vector.kind == "float" and target_kind == "int":
        values = np.rint(values)
        if not (np.abs(values) < _INT64_LIMIT).all():
            raise OverflowError
    return Vector(target_kind, values.astype(target_kind, copy=False), vector.missing)


def _cast_each_distinct(cast: Callable[[Any], Any], vector: Vector) -> Vector:
    """Call `cast` once for each distinct value. Floats are refused, because `np.unique` takes 0.0 and -0.0 for one."""
    if vector.kind == "float":
        raise TypeError
    distinct, codes = _distinct(vector)
    answers = [None if value is None else cast(value) for value in distinct]
    if not {type(None), bool, int, float, str, date}.issuperset(map(type, answers)):
        raise TypeError
    return vector_of("the result", pa.array(answers)).at(codes)  # `at` picks each row's answer


def missing_in_any(*vectors: Vector) -> Array | None:
    """Return the mask of the rows that lack a value in any of the vectors; None if none has a mask."""
    masks = [each.missing for each in vectors if each.missing is not None]
    return reduce(np.logical_or, masks) if masks else None


def _distinct(vector: Vector) -> tuple[list[Any], Array]:
    """Return a list of distinct values that ends in None, and each row's index in it. Missing rows point at the end."""
    if vector.labels is None and vector.kind not in _NUMBER_KINDS:
        raise TypeError
    # A slice of a batch keeps all labels. If they outnumber its rows, it is cheaper to find those that occur.
    if vector.labels is not None and len(vector.labels) <= len(vector.values):
        distinct, codes = [*vector.labels, None], vector.values
    else:
        present, codes = np.unique(vector.values, return_inverse=True)
        distinct = [*Vector(vector.kind, present, None, vector.labels).tolist(), None]
    if vector.missing is not None:
        codes = np.where(vector.missing, len(distinct) - 1, codes)
    # Replace the values that no row has by None, so that they cause no warning or error.
    row_counts = np.bincount(codes, minlength=len(distinct)).tolist()
    return [value if count else None for value, count in zip(distinct, row_counts, strict=True)], codes


def _test_each_distinct(test: Callable[[Any], Any], vector: Vector) -> Array:
    """Return the result of `test` for each row, calling it once for each distinct value. Missing values give False."""
    distinct, codes = _distinct(vector)
    answers = [value is not None and test(value) for value in distinct]
    if any(type(each) is not bool for each in answers):
        raise TypeError
    answered: Array = np.array(answers, bool)[codes]
    return answered


def _compare(expression: Expression, left: Vector, right: Vector) -> Array:
    """Return the result of a comparison for each row. The entries of rows with a missing value are arbitrary."""
    compare = COMPARISONS[expression.symbol]
    right_operand = expression.operands[1]
    constant = right_operand.operands[0] if right_operand.symbol == "value" else None
    # Python compares two columns of labels row by row.
    if left.labels is not None and right.labels is not None and constant is None:
        compare_as_rows = of_two_values(expression)
        pairs = zip(left.tolist(), right.tolist(), strict=True)
        return np.array([a is not None and b is not None and compare_as_rows(a, b) for a, b in pairs], bool)
    is_time = left.kind in ("instant", "local time")
    # Python also compares with a constant, unless both sides are numbers or the column has times.
    if constant is not None and not is_time and (left.labels is not None or right.kind not in _NUMBER_KINDS):
        compare_as_rows = of_two_values(expression)
        return _test_each_distinct(lambda value: compare_as_rows(value, constant), left)
    # NumPy does the rest. A time may be compared with "2024-03-01" or with a date.
    if isinstance(constant, str):
        right = _constant(from_iso(constant), len(left.values))
    elif type(constant) is date:
        right = _constant(datetime.combine(constant, time()), len(left.values))
    values = left.values
    if left.kind in _NUMBER_KINDS and right.kind in _NUMBER_KINDS:
        if "float" in (left.kind, right.kind):
            _check_exact(left, right)
        # A file with 32-bit floats has 0.1 as 0.10000000149…, which must still equal the constant 0.1.
        if left.kind == "float" and (float32 := float32_of(constant)) is not None:
            values = np.where(values == float32, right.values, values)
    elif left.kind != right.kind or left.is_cut or right.is_cut:  # `is_cut`: the times have lost their nanoseconds
        raise TypeError
    compared: Array = compare(values, right.values)
    return compared


def _arithmetic(symbol: str, *vectors: Vector) -> Vector:
    """Return the result of an arithmetic operator with one or two operands."""
    # NumPy's powers may differ from Python's in the last digit. "tuple" and "part" (a nested field) need rows.
    if symbol in ("**", "tuple", "part") or any(each.kind not in _NUMBER_KINDS for each in vectors):
        raise TypeError
    missing = missing_in_any(*vectors)
    arrays = [each.values.astype(int) if each.kind == "bool" else each.values for each in vectors]
    if symbol in ("/", "//", "%"):
        if missing is not None:
            arrays[1] = np.where(missing, 1, arrays[1])  # a missing row must not look like a division by zero
        if not arrays[1].all():
            raise ZeroDivisionError
    is_float = symbol == "/" or any(each.kind == "float" for each in vectors)
    if is_float:
        _check_exact(*vectors)
    else:
        # NumPy's whole numbers wrap around. No result exceeds the product, or else the sum, of the largest operands.
        bound = reduce(ARITHMETIC["*" if symbol == "*" else "+"], map(largest, arrays))
        if bound >= _INT64_LIMIT:
            raise OverflowError
    unary: dict[str, Callable[..., Any]] = {"negative": np.negative, "abs": np.abs}
    values = (unary.get(symbol) or ARITHMETIC[symbol])(*arrays)
    return Vector.of_floats(values, missing) if is_float else Vector("int", values, missing)


def _check_exact(*vectors: Vector) -> None:
    """Refuse whole numbers that a float cannot hold. NumPy would round them before it calculates or compares."""
    if any(each.kind == "int" and largest(each.values) > EXACT for each in vectors):
        raise OverflowError
