"""Write the code of an `Expect` from a description, for `Description.as_expect` and the console's Copy as Expect.

Each field gets at most one rule: a range with some room, a choice of texts, or only that it is present. Names and
values come from the data, so they enter the code only as literals or as cleaned identifiers.
"""

from __future__ import annotations

import re
from decimal import ROUND_CEILING, ROUND_FLOOR, Context
from math import ceil, floor
from typing import NamedTuple

from streamweave_lab.helpers.masking.hiding import MASK
from streamweave_lab.status.data.changes import FEWEST_ITEMS, is_time
from streamweave_lab.status.data.description import NUMERIC_TEXT, Description, FieldDescription

_MOST_RULES = 50
_ITEMS_FOR_EACH_CHOICE = 10
"""With fewer, other texts are likely to come."""


class _Rule(NamedTuple):
    """Templates, in which the first "{}" stands for the field."""

    name: str
    as_expression: str
    as_python: str


def expect_code(description: Description) -> str:
    """Return the code. Raises: ValueError if no field gives a rule."""
    rules: dict[str, str] = {}
    for field in description.fields:
        rule = _rule_for(field, description)
        code = rule and _code_of(rule, field)
        if rule and code:
            word = re.sub(r"\W+", "_", field.name, flags=re.ASCII).strip("_")[:40]
            name = rule.name.format(word if word[:1].isalpha() else f"field_{word}".rstrip("_"))
            while name in rules:
                name += f"_{len(rules)}"
            rules[name] = code
    if not rules:
        raise ValueError(f"the items seen at {description.port} give no rule; look for longer, or write one by hand")
    lines = [f"{name}={code}," for name, code in rules.items()][:_MOST_RULES]
    if len(rules) > _MOST_RULES:
        lines.append(f"# The rules for {len(rules) - _MOST_RULES} more fields are left out.")
    if description.is_redacted:
        lines.append("# The graph redacts its items, so no rule is about values.")
    node = re.sub(r"\W", "_", description.port.rpartition(".")[0])
    return "\n    ".join(["sw.Expect(", f"'{node}_checks',", *lines, "at_least=0.99,"]) + "\n)"


def _rule_for(field: FieldDescription, description: Description) -> _Rule | None:
    values = description.seen * (1 - field.missing)
    is_steady = not (field.trend or is_time(field))
    if is_steady and values >= FEWEST_ITEMS and not description.is_redacted:
        if field.percentiles and field.types.keys() <= {"int", "float", "Decimal"}:
            low, high = _wider(field.percentiles[0], field.percentiles[100], are_whole=field.type == "int")
            return _Rule("{}_in_range", f"{{}}.is_between({low}, {high})", f"{low} <= {{}} <= {high}")
        choices = ", ".join(sorted(field.commonest))
        has_all_choices = len(field.commonest) == field.distinct <= values / _ITEMS_FOR_EACH_CHOICE
        are_whole = MASK not in choices and "…" not in choices
        if field.types.keys() <= {"str", NUMERIC_TEXT} and has_all_choices and are_whole:
            return _Rule("{}_is_known", f"{{}}.is_in([{choices}])", f"{{}} in [{choices}]")
    return None if field.missing else _Rule("has_{}", "{}.is_not_null()", "{} is not None")


def _code_of(rule: _Rule, field: FieldDescription) -> str | None:
    """Return an expression for a named field, and a function for a plain value or a part of a tuple."""
    if field.path is None:
        return None
    steps = [f"[{step!r}]" for step in field.path]
    step_types = set(map(type, field.path))
    if step_types == {str}:
        value = f"sw.col({field.path[0]!r}){''.join(steps[1:])}"
        unless_missing = f"{value}.is_null() | " if field.missing else ""
        return unless_missing + rule.as_expression.replace("{}", value, 1)
    if str in step_types or (field.missing and steps):  # the way there differs from item to item, or may
        return None
    value = f"item{''.join(steps)}"
    unless_missing = "item is None or item != item or " if field.missing else ""
    return f"lambda item: {unless_missing}{rule.as_python.replace('{}', value, 1)}"


def _wider(low: float, high: float, *, are_whole: bool) -> tuple[str, str]:
    """Return round numbers around a range, with half its width to spare at each end. They do not cross zero."""
    spare = high / 2 - low / 2 or abs(high) / 2
    lowest = max(low - spare, 0 if low >= 0 else -1e308)
    highest = min(high + spare, 0 if high < 0 else 1e308)
    if are_whole:
        lowest, highest = floor(lowest), ceil(highest)
    return _rounded(lowest, ROUND_FLOOR), _rounded(highest, ROUND_CEILING)


def _rounded(number: float, direction: str) -> str:
    return repr(float(Context(prec=2, rounding=direction).create_decimal(repr(number)))).removesuffix(".0")
