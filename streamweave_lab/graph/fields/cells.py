"""What the cells of a CSV file mean to the expressions and aggregates of one node.

A row holds an empty cell as "" or as None, and a number as text or not, as the source's `types=` and the whole graph
decide. Expressions must give one answer all the same. So the running copy of a node gets expressions whose fields
read a cell in the way that their operator needs. The row itself stays as it is.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.uses import CellOrigin, Use
from streamweave_lab.graph.operations.operand_uses import constants_in, uses_of_inputs
from streamweave_lab.graph.operations.table import Trait
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.helpers.showing import show

Meaning = Callable[[Any], Any]
"""Turns a text or None, as the row has it, into the value for an expression."""


def with_cells(
    origins: Mapping[str, CellOrigin], expression: Expression, above: tuple[Expression, ...] = (), use: Use = Use.NONE
) -> Expression:
    """Return an expression that reads its cells rightly.

    `origins` has the fields that are cells. The expression is a part of the operators `above`, innermost first,
    of which the first has this `use` for it.
    """
    if origins.keys().isdisjoint(expression.fields):
        return expression
    if expression._is_field:
        field = Expression("field", *expression.operands)
        field._meaning = _meaning_of(field.operands[0], origins[field.operands[0]], above, use)
        return field
    if not expression._is_tuple:
        above = (expression, *above)
    inputs = (with_cells(origins, each, above, its_use) for each, its_use in uses_of_inputs(expression, Use.NONE))
    operands = (next(inputs) if isinstance(each, Expression) else each for each in expression.operands)
    return Expression(expression.symbol, *operands)


def _meaning_of(name: str, origin: CellOrigin, above: tuple[Expression, ...], use: Use) -> Meaning | None:
    """Return how a field is read; None if the row's own value is right."""
    traits = [each._operation.traits for each in above]
    constants = constants_in(above[0]) if above else ()
    use = use if above else origin.aggregated
    if not above and not use:  # the node only passes the cell on
        return None
    if any(type(each) is str and not each for each in constants) and traits[0] & (Trait.EQUATES | Trait.FILLS):
        return None if origin.changed_by and origin.has_empty_texts else _missing_as_empty
    if not origin.changed_by:
        is_number = Use.CALCULATED in use and bool(constants or not above)  # the source has converted it
        return _empty_as_missing if origin.has_empty_texts and not is_number else None
    # A function has had the row, so a text may be its own.
    is_false_either_way = bool(traits) and all(Trait.EMPTY_IS_FALSE in each for each in traits)
    return partial(_doubt_empty, name, origin) if origin.has_empty_texts and not is_false_either_way else None


def _empty_as_missing(text: str | None) -> str | None:
    return text or None


def _missing_as_empty(text: str | None) -> str:
    return text or ""


def _doubt_empty(name: str, origin: CellOrigin, text: str | None) -> str | None:
    if text == "":
        warn_once(
            "data.types_shared",
            f"an empty text in {show(name, 80)} counts as a value, because it has come through {origin.changed_by}; "
            f'give {origin.source} types={{}} if empty cells are missing values, or types="text" if they are not',
        )
    return text
