"""The operations that choose one of their operands for each row: `when`, `coalesce`, `fill_null` and `clip`.

Only the chosen operand is calculated, so the others refuse no row. Yet the result should have one type:
`when(…).then(col("price") * 2).otherwise(0)` must give 0.0 if prices are floats. A row has no schema, so the types of
the other operands are worked out from the fields and constants in them, which are called their *leaves*.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import NoSuchFieldError
from streamweave_lab.graph.fields.on_rows import Function, Operator, condition_of, function_of
from streamweave_lab.graph.values.comparing import compared
from streamweave_lab.graph.values.kinds import GIVE_TYPES, decimal_as_written

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression

BEYOND_BOUNDS = (operator.lt, operator.gt)
"""The comparisons of a value with the two bounds of `clip`."""
_SAMPLES = {"bool": 1, "int": 1, "float": 1.0, "Decimal": Decimal(1)}
_TYPED_BY_OPERANDS = ("choice", "number", "fraction")
_NUMBERS = frozenset((bool, int, float, Decimal))


def branches_of(expression: Expression) -> list[tuple[Expression | None, Expression]]:
    """Return each condition of a `when` with its result. They take turns in its operands. None stands for otherwise."""
    operands = expression.operands
    otherwise = [(None, operands[-1])] if len(operands) % 2 else []
    return [*zip(operands[::2], operands[1::2], strict=False), *otherwise]


def results_of(expression: Expression) -> list[Expression]:
    """Return the operands among which an operation chooses."""
    if expression._operation.on_rows is when:
        return [result for _, result in branches_of(expression)]
    return [*expression.operands]


def gives(expression: Expression) -> str:
    """Return the type of a choice."""
    return "str" if any(each._gives == "str" for each in results_of(expression)) else "choice"


def leaves_by_result(expression: Expression) -> list[list[Expression]]:
    """Return the leaves of each result that a choice may have."""
    return list(map(_leaves, _final_results(expression)))


def _final_results(expression: Expression) -> list[Expression]:
    if expression._gives != "choice":
        return [expression]
    return [final for result in results_of(expression) for final in _final_results(result)]


def _leaves(expression: Expression) -> list[Expression]:
    """Return fields and constants whose widest type is that of the expression, if they all are numbers."""
    kind, make = expression._gives, type(expression)
    if kind == "any":
        return [] if _is_none(expression) else [expression]
    if kind not in _TYPED_BY_OPERANDS:
        return [make("value", _SAMPLES.get(kind, "no number"))]
    inputs = results_of(expression) if kind == "choice" else expression._inputs
    leaves = [leaf for each in inputs for leaf in _leaves(each)]
    return [*leaves, make("value", 1.0)] if kind == "fraction" else leaves


def _is_none(expression: Expression) -> bool:
    return expression._is_constant and expression.operands[0] is None


def when(expression: Expression, settle: bool) -> Function:
    """Return the function that gives the result of the first true condition."""
    conditions = [None if each is None else condition_of(each) for each, _ in branches_of(expression)]
    branches = list(zip(conditions, _widened_results(expression, settle), strict=True))

    def choose(item: Any) -> Any:
        for condition, result in branches:
            if condition is None or condition(item):
                return result(item)
        return None

    return choose


def clip(expression: Expression, settle: bool) -> Function:
    """Return the function that keeps a value between two bounds."""
    read, *bounds = _widened_results(expression, settle)
    limits = list(zip(BEYOND_BOUNDS, bounds, strict=True))

    def clipped(item: Any) -> Any:
        if (value := read(item)) is None:
            return None
        for compare, read_bound in limits:
            if (bound := read_bound(item)) is not None and is_beyond(expression, compare, value, bound):
                return bound
        return value

    return clipped


def is_beyond(expression: Expression, compare: Operator, value: Any, bound: Any) -> Any:
    """Return whether a value lies beyond a bound of `clip`. Raises: TypeError."""
    if type(value) is type(bound) and type(value) in _NUMBERS:
        return compare(value, bound)
    try:
        if isinstance(value, str) or isinstance(bound, str):
            raise TypeError(f"it needs numbers or times, not text; {GIVE_TYPES}")
        return compared(expression, compare, value, bound)
    except TypeError as error:
        raise TypeError(f"{expression}: {error}") from None


def coalesce(expression: Expression, settle: bool) -> Function:
    """Return the function that gives the first operand that is not missing."""
    results = _widened_results(expression, settle)
    return lambda item: next((value for result in results if (value := result(item)) is not None), None)


def fill_null(expression: Expression, settle: bool) -> Function:
    """Like `coalesce`, but each value keeps its type."""
    first, second = (function_of(each, settle=settle) for each in expression.operands)
    return lambda item: second(item) if (value := first(item)) is None else value


def _widened_results(expression: Expression, settle: bool) -> list[Function]:
    """Return a function for each result, which gives a number the type that the other results have in that row."""
    # Results whose leaves differ only in the values of their constants are looked at once.
    distinct = {tuple(map(_type_or_text, _leaves(each))): each for each in _final_results(expression)}
    readers = [_type_reader(each) for types, each in distinct.items() if str not in types and set(types) - {int}]

    def widened(result: Expression) -> Function:
        read = function_of(result, settle=settle)
        narrow = (int, float) if result._is_constant else (int,)
        if not readers:
            return read
        return lambda item: _widest(value, item, readers) if type(value := read(item)) in narrow else value

    return list(map(widened, results_of(expression)))


def _type_or_text(leaf: Expression) -> object:
    return type(leaf.operands[0]) if leaf._is_constant else repr(leaf)


def _type_reader(expression: Expression) -> Callable[[Any], type]:
    """Return a function that tells the type of an expression in a row, from its leaves alone."""
    kind = expression._gives
    if kind not in _TYPED_BY_OPERANDS:
        read = function_of(_leaves(expression)[0], settle=False)
        return lambda item: type(read(item))
    operands = [*filter(_leaves, results_of(expression) if kind == "choice" else expression._inputs)]
    readers = [_type_reader(each) for each in operands if not each._is_constant]
    constants = {type(each.operands[0]) for each in operands if each._is_constant}

    def type_in(item: Any) -> type:
        varying = {read(item) for read in readers}
        if not (types := varying | constants) <= _NUMBERS:
            return object
        if Decimal in types and float not in varying:  # only a constant float becomes a Decimal beside one
            return Decimal
        return float if float in types or kind == "fraction" else int

    return type_in


def _widest(number: float, item: Any, readers: list[Callable[[Any], type]]) -> float | Decimal:
    found: set[type] = set()
    for type_in in readers:
        with suppress(NoSuchFieldError):  # this result was not chosen, so the item need not have its fields
            found.add(type_in(item))
    if Decimal in found:
        return Decimal(number) if isinstance(number, int) else decimal_as_written(number)
    return float(number) if float in found else number
