"""How each operator of a `sw.col` expression uses its operands: as numbers, as texts, as truth values and so on.

The functions for the column `takes` of the table get an expression and the `use` of its result.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from datetime import date
from itertools import islice
from typing import TYPE_CHECKING, Any

from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.operations.choices import branches_of, results_of
from streamweave_lab.graph.operations.methods import TYPES_BY_PARAMETER, parameters_of
from streamweave_lab.graph.values.time_parser import from_iso

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression

_MAX_SEARCHED = 1000
"""So many constants of a list show how it uses a field."""
_USE_BESIDE_RESULT = {"str": Use.TEXT} | dict.fromkeys(
    ("int", "float", "number", "fraction", "date", "datetime"), Use.CALCULATED
)
_USE_IN_CAST = {
    "str": Use.TEXT,
    "Decimal": Use.TEXT,  # a float would lose digits
    "bool": Use.TRUTH,
    "int": Use.CALCULATED,
    "float": Use.CALCULATED,
}


def uses_of_inputs(expression: Expression, use: Use) -> list[tuple[Expression, Use]]:
    """Return each operand that is an expression with its use, given the `use` of the result."""
    uses = expression._operation.takes(expression, use)
    if isinstance(uses, Use):
        uses = [uses] * len(expression._inputs)
    return list(zip(expression._inputs, uses, strict=True))


def constants_in(expression: Expression) -> Collection[object]:
    """Return the constants among the operands of an operator."""
    if expression._has_choices:
        return expression._choices
    return [each.operands[0] for each in expression._inputs if each._is_constant]


def fields_required_by(condition: Expression) -> list[str]:
    """Return the fields for which a condition has `~col(…).is_null()`, so that it is false if they are missing."""
    first = condition.operands[0]
    if condition.symbol == "&":
        return [name for part in condition.operands for name in fields_required_by(part)]
    is_required = condition.symbol == "~" and first.symbol == "is_null" and first.operands[0]._is_field
    return [*first.fields] if is_required else []


def passed_on(_expression: Expression, use: Use) -> Use:
    """The operands are used as the result is."""
    return use


def opened(_expression: Expression, _use: Use) -> Use:
    """The operand may be any value."""
    return Use.VALUE


def tested(_expression: Expression, _use: Use) -> Use:
    """It only matters whether the operand is missing."""
    return Use.TESTS_MISSING


def among_constants(expression: Expression, _use: Use) -> Use:
    """The operand is of the kind of the constants."""
    return _use_beside(constants_in(expression))


def filled(expression: Expression, use: Use) -> Use:
    """An operand becomes the result unless it is missing."""
    return use | Use.TESTS_MISSING | among_constants(expression, use)


def in_cast(expression: Expression, _use: Use) -> Use:
    """The operand is converted."""
    return Use.SKIPS_MISSING | _USE_IN_CAST.get(expression.operands[1], Use.ORDERED)


def as_truth(expression: Expression, use: Use) -> Use:
    """The operands are conditions, or bits beside a number."""
    return Use.TRUTH | among_constants(expression, use)


def calculated(expression: Expression, _use: Use) -> Use:
    """The operands are numbers or times, unless one is sure to be text."""
    return Use.TEXT if any(each._gives == "str" for each in expression._inputs) else Use.CALCULATED


def compared(expression: Expression, use: Use) -> Use:
    """Each operand is of the kind of the other."""
    if constants_in(expression):
        return among_constants(expression, use)
    if calculated(expression, use) is Use.TEXT:
        return Use.TEXT
    # JOINED: a field must match a computed value, which may be a number or a date.
    return Use.ORDERED if all(each._is_field for each in expression._inputs) else Use.ORDERED | Use.JOINED


def in_branches(expression: Expression, use: Use) -> list[Use]:
    """Conditions take turns with results, which are all of one kind."""
    results = results_of(expression)
    use |= _use_beside(each.operands[0] for each in results if each._is_constant)
    for result in results:
        if not result._is_constant:
            use |= _USE_BESIDE_RESULT.get(result._gives, Use.NONE)
    pairs = ([use] if condition is None else [Use.TRUTH, use] for condition, _ in branches_of(expression))
    return [each for pair in pairs for each in pair]


def by_method(expression: Expression, _use: Use) -> list[Use]:
    """The first operand has the method, and the others fit its parameters."""
    subject: Any = expression._operation.subject
    arguments = zip(parameters_of(expression), expression.operands[1:], strict=True)
    types = [TYPES_BY_PARAMETER[name][0] for name, value in arguments if isinstance(value, type(expression))]
    return [subject.use, *(Use.TEXT if str in each else Use.CALCULATED for each in types)]


def _use_beside(constants: Iterable[object]) -> Use:
    """Return the use of a field that is compared with these constants."""
    use = Use.NONE
    for constant in islice(constants, _MAX_SEARCHED):
        if isinstance(constant, str):
            use |= Use.BESIDE_TIME if _is_iso_time(constant) else Use.TEXT
        elif isinstance(constant, bool):
            use |= Use.CALCULATED | Use.TRUTH
        elif constant is not None:
            use |= Use.CALCULATED
    return use


def _is_iso_time(text: str) -> bool:
    """Return whether a text can be compared both with texts and with times."""
    with suppress(ValueError):
        return "-" in text and isinstance(from_iso(text.strip()), date)
    return False
