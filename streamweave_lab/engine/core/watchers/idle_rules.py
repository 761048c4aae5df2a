"""Warn of a rule of an Expect that holds without testing anything, such as one on a misspelt optional field.

A rule that never breaks may simply have met clean data. The rule must also be a constant, give something other
than a truth value, or ask for a field that no item has.
"""

from __future__ import annotations

import dis
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from types import FunctionType
from typing import Any

from streamweave_lab.graph.fields.checked_cells import reads_in
from streamweave_lab.graph.fields.expressions import Expression, col
from streamweave_lab.graph.fields.fields import absent_as_missing, hint_for, names_in, similar_names
from streamweave_lab.graph.fields.on_rows import is_condition
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.helpers.showing import show

FIRST_ITEMS = 1000
"""The results of a rule are looked at for so many items."""


class IdleRule:
    """The evidence about one rule. `test` is its function."""

    def __init__(self, test: Callable[[Any], Any]) -> None:
        self._test = test
        self._expression = expression = expression_of(test)
        reads = [] if expression is None else [*reads_in(expression, Use.TRUTH, expression)]
        fields = [*(field for field, _, _ in reads), *map(col, _optional_names(test) if expression is None else ())]
        self._unseen = {repr(field): field for field in fields}
        """The fields and nested fields that no item has had so far, by their text."""
        self._valued = {repr(field) for field, use, _ in reads if use is not Use.TESTS_MISSING}
        """Those whose values the rule needs. Of another, it may well demand that it is absent."""
        self._lacking: dict[str, Any] = {}
        """For each unseen field: an item, or an outer value, that lacks it."""
        self._odd_type = ""

    def call(self, item: Any) -> Any:
        """Call a rule that is a function, and note what it returns."""
        return self._noted(self._test(item))

    def _noted(self, result: Any) -> Any:
        # A function's object of another class may be a match, or come from a parser that raises for bad items.
        is_plain = self._expression is not None or type(result).__module__ == "builtins"
        if callable(result) or (is_plain and result not in (1, "true", "True", "TRUE")):  # these are flags
            self._odd_type = type(result).__name__
        return result

    def look(self, items: Sequence[Any], first: Callable[[], Sequence[Any]]) -> None:
        """See a batch. `first()` returns those of its items that are among the first, as the rule has read them."""
        with absent_as_missing(), suppress(Exception):  # such an error has broken the rule, which is reported
            for text, field in [*self._unseen.items()]:
                owners: Iterable[Any] = items[:1] if isinstance(items, InColumns) else items
                if not field._is_field:
                    owners = filter(None, map(field.operands[0].function, items))
                for owner in owners:
                    if field.operands[-1] in (owner if type(owner) is dict else names_in(owner)):
                        del self._unseen[text]
                        break
                    self._lacking.setdefault(text, owner)
            if self._expression is not None and not is_condition(self._expression):
                for item in first():
                    self._noted(self._expression.function(item))

    def problem(self, *, has_broken: bool, has_seen_enough: bool) -> str | None:
        """Return why the rule tests nothing, and the remedy. Without `has_seen_enough`, a field may still come."""
        for text in sorted(self._unseen.keys() & self._lacking.keys()):
            name, owner = self._unseen[text].operands[-1], self._lacking[text]
            if similar_names(name, names_in(owner)) or (has_seen_enough and text in self._valued):
                return f"has not tested the field {show(name, 80)}, which no item has had; {hint_for(name, owner)}"
        if has_broken:
            return None
        if _is_constant(self._test, self._expression):
            return 'reads no field, so no item can break it; write a condition such as sw.col("price") > 0'
        if self._odd_type:
            return (
                f"gives a value of the type {self._odd_type} instead of True or False, and so holds for anything but "
                f'0 and empty values; write a condition such as sw.col("id").is_not_null(). A rule sees one item at a '
                f"time, so use sw.Deduplicate against repeated values"
            )
        return None


def _optional_names(test: object) -> list[str]:
    """Return the texts that a function's code gives to `get` or `in`. They can only add a warning."""
    steps = [*dis.get_instructions(test)] if isinstance(test, FunctionType) else []
    return [
        text.argval
        for before, text, after in zip(steps, steps[1:], [*steps[3:], None], strict=False)
        if text.opname == "LOAD_CONST" and type(text.argval) is str
        if before.argval == "get" or (after is not None and after.opname == "CONTAINS_OP")
    ]


def _is_constant(test: object, expression: Expression | None) -> bool:
    if expression is not None:
        return not (expression.fields or expression._settings)
    # This only adds a warning, so it may go by the code: the function loads nothing but constants.
    steps = [each.opname for each in dis.get_instructions(test)] if isinstance(test, FunctionType) else ["LOAD"]
    return all("LOAD" not in step or step in ("LOAD_CONST", "LOAD_COMMON_CONSTANT", "LOAD_SMALL_INT") for step in steps)
