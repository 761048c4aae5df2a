"""How each operator of a `sw.col` expression uses its operands: as numbers, as texts, as truth values and so on.

The `operands` of an expression are other expressions, with these exceptions: "field" has the name, "value" has the
constant, and "is_in" and "cast" have the choices or the type's name as their second operand.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from datetime import date
from itertools import islice

from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import ARITHMETIC, COMPARISONS
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.event_time import from_iso

_MAX_SEARCHED = 1000
"""So many constants of a list show how it uses a field."""
_USE_IN_CAST = {
    "str": Use.TEXT,
    "Decimal": Use.TEXT,  # a float would lose digits
    "bool": Use.TRUTH,
    "int": Use.CALCULATED,
    "float": Use.CALCULATED,
}


def use_of_operands(expression: Expression, use: Use) -> Use:
    """Return how an operator uses its operands, given the `use` of its own result."""
    symbol = expression.symbol
    parts = [each for each in expression.operands if isinstance(each, Expression)]
    constants = constants_in(expression)
    if symbol == "tuple":
        return use
    if symbol == "is_in":
        return _use_beside(constants)
    if symbol == "is_null":
        return Use.TESTS_MISSING
    if symbol == "fill_null":
        return use | Use.TESTS_MISSING | _use_beside(constants)
    if symbol == "cast":
        return Use.SKIPS_MISSING | _USE_IN_CAST.get(expression.operands[1], Use.ORDERED)
    if symbol in ("&", "|", "~"):
        return Use.TRUTH | _use_beside(constants)
    if symbol in COMPARISONS and constants:
        return _use_beside(constants)
    if any(map(_is_text, parts)):
        return Use.TEXT
    if symbol in COMPARISONS:  # JOINED: a field must match a computed value, which may be a number or a date
        return Use.ORDERED if all(each.symbol == "field" for each in parts) else Use.ORDERED | Use.JOINED
    return Use.CALCULATED if symbol in (*ARITHMETIC, "negative", "abs", "round") else Use.VALUE


def constants_in(expression: Expression) -> Collection[object]:
    """Return the constants among the operands of an operator."""
    if expression.symbol == "is_in":
        return expression._choices
    return [each.operands[0] for each in expression.operands if isinstance(each, Expression) and each.symbol == "value"]


def _use_beside(constants: Iterable[object]) -> Use:
    """Return the use of a field that is compared with these constants."""
    use = Use.NONE
    for constant in islice(constants, _MAX_SEARCHED):
        if isinstance(constant, str):
            use |= Use.BESIDE_TIME if _is_iso_time(constant) else Use.TEXT
        elif isinstance(constant, bool):
            use |= Use.CALCULATED | Use.TRUTH
        else:
            use |= Use.CALCULATED
    return use


def _is_iso_time(text: str) -> bool:
    """Return whether a text can be compared both with texts and with times."""
    with suppress(ValueError):
        return "-" in text and isinstance(from_iso(text), date)
    return False


def _is_text(expression: Expression) -> bool:
    """Return whether an expression is sure to give text."""
    if expression.symbol == "+":
        return any(map(_is_text, expression.operands))
    if expression.symbol == "cast":
        return bool(expression.operands[1] == "str")
    return expression.symbol == "value" and isinstance(expression.operands[0], str)
