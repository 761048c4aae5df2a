"""Turn a `sw.col` expression into a function of one item. `columns/evaluation.py` does the same for whole columns.

An Expression is a tree with a `symbol` and `operands`: `sw.col("a") > 1` has the symbol ">", and the operands "field" a
and "value" 1. `function_of` builds a closure for each node of the tree, with the function that the table of
operations names. As in SQL, None stands for a missing value, and an operator with a missing operand gives None.

The closures run for each item, so they handle Python's own numbers inline, with few calls. All other values go to the
slower functions of `graph.values`, which have SQL's rules for mixed types. Throughout, `owner` is the text of the
expression, for messages, and `warn_once` reports a warning once through the node that is running.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from datetime import datetime, tzinfo
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.fields.fields import field_reader
from streamweave_lab.graph.operations.clocks import zone_of_step
from streamweave_lab.graph.values.calculating import bits_of, calculated, calculated_in
from streamweave_lab.graph.values.casting import cast_value
from streamweave_lab.graph.values.comparing import (
    compared,
    compared_texts,
    comparer,
    is_order,
    may_be_misordered,
    truth_of,
    warn_if_texts_misordered,
)
from streamweave_lab.graph.values.dates import on_clock_of
from streamweave_lab.graph.values.equality import disambiguate_time, float32_of
from streamweave_lab.graph.values.kinds import GIVE_TYPES, decimal_as_written, is_numeral, time_in
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression

Function = Callable[[Any], Any]
Operator = Callable[[Any, Any], Any]

_NUMBERS = (float, int)
_TEXT_REMEDY = f"; one side is text, so change the constant, or {GIVE_TYPES}; .cast(datetime) reads ISO times"


def function_of(expression: Expression, *, settle: bool = True) -> Function:
    """Return a new function of an item for an expression.

    With `settle`, a time in the hour that the clocks repeat gets a fixed offset, so that the result can be a key.
    """
    return expression._operation.on_rows(expression, settle)


def constant(expression: Expression, settle: bool) -> Function:
    """Return the function that gives the same value for each item."""
    value = disambiguate_time(expression.operands[0]) if settle else expression.operands[0]
    return lambda _item: value


def unbound(expression: Expression, _settle: bool) -> Function:
    """Refuse a setting that has no value yet. Raises: GraphError."""
    raise expression._no_value_error()


def members(expression: Expression, _settle: bool) -> Function:
    """Return the function that gives a tuple of the operands."""
    parts = [function_of(each) for each in expression.operands]
    return lambda item: tuple([part(item) for part in parts])


def nested(expression: Expression, settle: bool) -> Function:
    """Return the function for a nested field, such as `sw.col("place")["city"]`."""
    outer, name = expression.operands
    if outer._is_field:
        read = field_reader(outer.operands[0], settle=False, is_outer=True)
    else:
        read = function_of(outer, settle=False)
    part = field_reader(name, settle=settle, is_nested=True)
    return lambda item: None if (value := read(item)) is None else part(value)


def is_null(expression: Expression, _settle: bool) -> Function:
    """Return the function that says whether the operand is missing."""
    read = function_of(expression.operands[0], settle=False)
    return lambda item: read(item) is None


def unary(of_value: Callable[[Expression], Function]) -> Callable[[Expression, bool], Function]:
    """Return the work on rows of an operator with one operand. `of_value` makes its function of a value."""

    def on_rows(expression: Expression, _settle: bool) -> Function:
        read, apply = function_of(expression.operands[0], settle=False), of_value(expression)
        return lambda item: None if (value := read(item)) is None else apply(value)

    return on_rows


def and_or(expression: Expression, _settle: bool) -> Function:
    """Return `&` or `|` as a function of an item. Beside a condition, the other side is taken for one too."""
    return _logic(expression) if is_condition(expression) else _bits_or_logic(expression)


def field(expression: Expression, settle: bool) -> Function:
    """Return the function that reads a field."""
    read, meaning = field_reader(expression.operands[0], settle=settle), expression._meaning
    if meaning is None:
        return read
    return lambda item: meaning(value) if (value := read(item)) is None or type(value) is str else value


def condition_of(expression: Expression) -> Function:
    """Return a new function that gives True, False, or None for a missing value."""
    read, owner = function_of(expression), repr(expression)
    if is_condition(expression):
        return read
    return lambda item: None if (value := read(item)) is None else truth_of(owner, value)


def is_condition(expression: Expression) -> bool:
    """Return whether an expression gives truth values, whatever the items are."""
    return expression._gives == "bool"


def is_meant_as_text(expression: Expression) -> bool:
    """Return whether an expression says that text is meant, by `cast(str)` or by a method that gives text."""
    is_said = expression._operation.says_its_type
    return (is_said and expression._gives == "str") or any(map(is_meant_as_text, expression._inputs))


def cast(expression: Expression) -> Function:
    """Return `cast` as a function of a value that is not missing."""
    return partial(_cast, repr(expression), expression.operands[1])


def opposite(expression: Expression) -> Function:
    """Return `~` as such a function."""
    return operator.not_ if is_condition(expression.operands[0]) else partial(_opposite, repr(expression))


def membership(expression: Expression) -> Function:
    """Return `is_in` as such a function."""
    # One of the constants is enough to show whether they are text.
    return _checked(repr(expression), expression._is_member, next(iter(expression._choices), None))


def of_number(expression: Expression) -> Function:
    """Return `-`, `abs` or `round` as such a function."""
    apply, arguments = expression._operation.python, expression.operands[1:]
    return _checked(repr(expression), (lambda value: apply(value, *arguments)) if arguments else apply, None)


def _checked(owner: str, apply: Function, other: Any) -> Function:
    def checked(value: Any) -> Any:
        try:
            return apply(value)
        except TypeError as error:
            raise _type_error(owner, value, other, error) from None

    return checked


def of_two_values(expression: Expression) -> Operator:
    """Return the function that applies a comparison or a calculation to two values that are not missing."""
    owner = repr(expression)
    apply = _comparing(expression) if is_condition(expression) else _calculating(expression)
    left_zone, right_zone = (each._clock.zone for each in expression._inputs)

    def checked(one: Any, other: Any) -> Any:
        try:
            if left_zone or right_zone:
                one, other = _beside(other, one, left_zone), _beside(one, other, right_zone)
            return apply(one, other)
        except TypeError as error:
            raise _type_error(owner, one, other, error) from None
        except ArithmeticError as error:
            _reword_error(error, owner, one, other)
            raise

    return checked


def _beside(other: Any, value: Any, zone: tzinfo | None) -> Any:
    """Put a time into the zone of its source, if it has none and the other side has one. ISO text stays text."""
    if zone is None or not getattr(time_in(other) or other, "tzinfo", None):
        return value
    if moment := time_in(value):
        return on_clock_of(zone, moment).isoformat()
    return on_clock_of(zone, value) if isinstance(value, datetime) else value


def _cast(owner: str, to: str, value: Any) -> Any:
    try:
        return cast_value(value, to)
    except ValueError:
        raise ValueError(
            f"{owner}: {show(value, 80)} cannot be read as {to}; filter out such items, or connect the port error"
        ) from None


def _opposite(owner: str, value: Any) -> bool:
    """Return `~value` for a value that need not be a bool. It is always the logical "not"."""
    if type(value) is int and value not in (0, 1):
        warn_once(
            "data.not_of_a_number", f"{owner} asks whether a number is 0, and inverts no bits; write == 0 to say so"
        )
    return not truth_of(owner, value)


def _logic(expression: Expression) -> Function:
    """Return `&` or `|` for conditions, in SQL's logic of True, False and missing.

    `decisive` is the truth value that settles the result alone: True for `|`, and False for `&`. If the left side has
    it, the right side is not evaluated.
    """
    left, right = map(condition_of, expression.operands)
    decisive = expression._operation.python is operator.or_

    def logic(item: Any) -> bool | None:
        if (one := left(item)) is not None and bool(one) is decisive:
            return decisive
        if (other := right(item)) is not None and bool(other) is decisive:
            return decisive
        return None if one is None or other is None else not decisive

    return logic


def _bits_or_logic(expression: Expression) -> Function:
    """Return `&` or `|` where only the values show whether they are numbers, with bits, or conditions.

    `decisive` is as in `_logic`.
    """
    left, right = map(function_of, expression.operands)
    owner = repr(expression)
    apply = expression._operation.python
    decisive = expression._operation.python is operator.or_
    has_constant = any(each._is_constant for each in expression.operands)

    def calculate(item: Any) -> Any:
        values = [value for value in (left(item), right(item)) if value is not None]
        try:
            numbers = [number for number in map(bits_of, values) if number is not None]  # as ints
            if has_constant and len(numbers) < len(values) and numbers:  # only one of two values is a number
                raise TypeError("& and | with a number work on the bits of whole numbers")
        except TypeError as error:
            raise _type_error(owner, values[0], values[-1], error) from None
        if len(numbers) == 2:
            return apply(*numbers)
        # Two columns of 0 and 1 are conditions too, of which one may decide although the other is missing.
        is_lone_number = len(numbers) == 1 and len(values) == 1  # the other side is missing
        if is_lone_number and (has_constant or numbers[0] not in (0, 1)):  # it is meant as bits
            return None
        if any(truth_of(owner, value) is decisive for value in values):
            return int(decisive) if is_lone_number else decisive
        return not decisive if len(values) == 2 else None

    return calculate


def _comparing(expression: Expression) -> Operator:
    """Return the slow path of a comparison: a function of two values, with the rules for texts and constants."""
    owner = repr(expression)
    compare = expression._operation.python
    right_operand = expression.operands[1]
    is_text = is_meant_as_text(expression)
    # `comparer` converts the constant to the type of each value if it can, such as ISO text to a time.
    with_constant = comparer(owner, compare, right_operand.operands[0]) if right_operand._is_constant else None

    def apply(one: Any, other: Any) -> Any:
        if type(one) is str and type(other) is str:
            if is_text:
                return compare(one, other)
            if is_order(compare) and time_in(one) is None:  # <, <=, > or >= of texts that are not ISO times
                warn_if_texts_misordered(owner, one, other)
            return compared_texts(compare, one, other)
        return compared(owner, compare, one, other) if with_constant is None else with_constant(one)

    return apply


def comparison(expression: Expression, _settle: bool) -> Function:
    """Return a comparison as a function of an item."""
    left, right = (function_of(each, settle=False) for each in expression.operands)
    compare = expression._operation.python
    slow_path = of_two_values(expression)
    right_operand = expression.operands[1]

    def of_two(item: Any) -> Any:
        one, other = left(item), right(item)
        if type(one) in _NUMBERS and type(other) in _NUMBERS:
            return compare(one, other)
        return None if one is None or other is None else slow_path(one, other)

    if not right_operand._is_constant:
        return of_two
    constant = right_operand.operands[0]
    plain = _plainly_compared(compare, constant)
    # A column of float32 holds the constant rounded. That value must take the slow path, where it equals the constant.
    float32 = float32_of(constant)

    def with_constant(item: Any) -> Any:  # most filters are this, and it saves a call
        value = left(item)
        if type(value) in plain and (float32 is None or value != float32):
            return compare(value, constant)
        return None if value is None else slow_path(value, constant)

    return with_constant


def _plainly_compared(compare: Operator, constant: Any) -> tuple[type, ...]:
    """Return the types of the values that Python compares correctly with a constant."""
    if type(constant) in _NUMBERS:
        return _NUMBERS
    if type(constant) is str:
        # Text that shows a time or a number may be meant as one.
        is_ambiguous = time_in(constant) is not None or (is_order(compare) and may_be_misordered(constant))
        return () if is_ambiguous else (str,)
    return (bool,) if type(constant) is bool else ()


def _calculating(expression: Expression) -> Operator:
    """Return the slow path of a calculation: a function of two values, with the rules for texts and decimals."""
    owner, apply = repr(expression), expression._operation.python
    left_is_constant, right_is_constant = (each._is_constant for each in expression.operands)
    warns_of_texts = not is_meant_as_text(expression)
    zone, both_are_in_zone = zone_of_step(expression), expression._clock.zone is not None

    def calculate(one: Any, other: Any) -> Any:
        if apply is operator.add:
            if warns_of_texts and is_numeral(one) and is_numeral(other):
                warn_once(
                    "data.numbers_as_text",
                    f'{owner} joins numbers as text, so that "10" + "2" is "102"; {GIVE_TYPES}, '
                    f"or write .cast(str) if text is meant",
                )
        elif (isinstance(one, str) and not left_is_constant) or (isinstance(other, str) and not right_is_constant):
            raise TypeError("text cannot be calculated with")
        # Beside a Decimal, the constant 0.1 means exactly 0.1.
        if left_is_constant and isinstance(one, float) and isinstance(other, Decimal):
            one = decimal_as_written(one)
        if right_is_constant and isinstance(other, float) and isinstance(one, Decimal):
            other = decimal_as_written(other)
        return (
            calculated(apply, one, other)
            if zone is None
            else calculated_in(zone, apply, one, other, both=both_are_in_zone)
        )

    return calculate


def calculation(expression: Expression, _settle: bool) -> Function:
    """Return a calculation as a function of an item."""
    left, right = (function_of(each, settle=False) for each in expression.operands)
    apply, slow_path = expression._operation.python, of_two_values(expression)

    def calculate(item: Any) -> Any:
        one, other = left(item), right(item)
        if type(one) in _NUMBERS and type(other) in _NUMBERS:
            try:
                value = apply(one, other)
            except ArithmeticError as error:
                _reword_error(error, repr(expression), one, other)
                raise
            # NaN, which does not equal itself, counts as missing. So does a complex result, as of (-1) ** 0.5.
            return value if value == value and type(value) is not complex else None
        return None if one is None or other is None else slow_path(one, other)

    return calculate


def _reword_error(error: ArithmeticError, owner: str, one: Any, other: Any) -> None:
    """Give an error the expression and the remedy as its text. It keeps its class, by which programs may know it."""
    # Without a zero among the operands, the error can only be an overflow.
    problem = "the result is too large" if one and other else "division by zero"
    error.args = (f"{owner}: {problem}; filter out such items, or connect the port error",)


def _type_error(owner: str, one: Any, other: Any, error: TypeError) -> TypeError:
    """Return `error` with the expression in its text, and with advice if one of the values is text."""
    has_text = isinstance(one, str) or isinstance(other, str)
    return TypeError(f"{owner}: {error}{_TEXT_REMEDY if has_text else ''}")
