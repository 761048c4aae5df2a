"""Recognise the tests of texts that Arrow can do for a whole column, however many different texts it has."""

from __future__ import annotations

import operator

from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.values.kinds import time_in

FEW_TEXTS = 100
"""Python goes through so many texts for each batch at little cost."""


def sought_texts(expression: Expression) -> list[str]:
    """Return the constants of an `==`, `!=` or `is_in` that looks for a few exact texts in a field; else none."""
    if not expression._inputs or not expression._inputs[0]._is_field:
        return []
    if expression._has_choices:
        choices = expression._choices
        return list(choices) if len(choices) <= FEW_TEXTS and set(map(type, choices)) == {str} else []
    if expression._operation.python not in (operator.eq, operator.ne) or not expression.operands[1]._is_constant:
        return []
    constant = expression.operands[1].operands[0]
    # A text that shows a time also equals the other spellings of that time.
    return [constant] if type(constant) is str and time_in(constant) is None else []
