"""The table of all operations of expressions. Other files ask an expression's row, and never compare its symbol.

A new method needs a function of one value in `graph/values/`, a row here, and the method that users call. It then works
on columns too, by one call for each distinct value. A function in `columns/operations/` can make that quicker.

Checkpoints hold the names, the order of the operands and the texts of expressions, so these must not change.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from datetime import datetime, timedelta
from enum import Flag, auto
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.graph.fields import on_rows as rows
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.operations import choices, clocks, methods, shown
from streamweave_lab.graph.operations import operand_uses as uses
from streamweave_lab.graph.operations.methods import Subject
from streamweave_lab.graph.values import calculating, dates, offsets, texts, time_texts

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression


class Trait(Flag):
    """What an operation means for the cells of a CSV file."""

    NONE = 0
    EQUATES = auto()
    """It asks whether a cell is the same as a constant."""
    FILLS = auto()
    """It puts a constant in the place of a missing cell."""
    PAIRS = auto()
    """If one of its two fields is text, the other must be text too."""
    READS_TEXT = auto()
    """It has the right answer for a cell that is still text."""
    JOINS_TEXTS = auto()
    """It has one if no operand is a constant."""
    EMPTY_IS_FALSE = auto()
    """An empty cell does not make it true, whether that counts as text or as missing."""


class ColOperation(NamedTuple):
    """One row of the table."""

    name: str
    """The `symbol` of its expressions."""
    show: Callable[[Expression], str]
    takes: Callable[[Expression, Use], Use | list[Use]]
    """Returns how it uses all its inputs, or each, given the use of its result. That gives cells their types."""
    gives: str | Callable[[Expression], str]
    """The name of the result's type. Or "number" for that of the operands, "fraction" if that is never int, "choice"
    for one of the operands, "element" for one of a list, and "any" for a field or a constant."""
    on_rows: Callable[[Expression, bool], rows.Function]
    """Returns the function of an item. The second argument is `settle` of `function_of`."""
    on_columns: str
    """A function in `columns/operations/`. It is given by name, because those files import NumPy."""
    python: Any = None
    """The function of plain values that both ways use. For a method, it takes the value and then the arguments."""
    traits: Trait = Trait.NONE
    subject: Subject | None = None
    """For a method, the values that have it."""
    clock: Callable[[Expression], clocks.TimeFacts] = clocks.unknown
    """Returns what is known of its result, if that is a time."""
    reads_zone: bool = False
    """Whether its result depends on the zone in which a time without one is."""

    @property
    def says_its_type(self) -> bool:
        """Whether whoever writes it has chosen the type of the result."""
        return self.subject is not None or self.name == "cast"


_TEXT = Subject(Use.TEXT, texts.as_text, "")
_WRITTEN_TIME = Subject(Use.TEXT, time_texts.as_text_or_time, "")
_LIST = Subject(Use.VALUE, texts.as_list, ())
_NUMBER = Subject(Use.CALCULATED, calculating.as_number, 1)
_TIME = Subject(Use.CALCULATED, dates.as_time, datetime(2001, 1, 15, 12))
_DURATION = Subject(Use.CALCULATED, dates.as_duration, timedelta())


def _method(
    name: str, subject: Subject, gives: str, python: Callable[..., Any], on_columns: str = "distinct.method"
) -> ColOperation:
    return ColOperation(name, shown.method, uses.by_method, gives, methods.on_rows, on_columns, python, subject=subject)


def _comparison(name: str, python: rows.Operator, traits: Trait = Trait.NONE) -> ColOperation:
    traits |= Trait.PAIRS
    return ColOperation(name, shown.infix, uses.compared, "bool", rows.comparison, "logic.comparison", python, traits)


def _arithmetic(name: str, python: rows.Operator, on_columns: str, gives: str = "number") -> ColOperation:
    return ColOperation(name, shown.infix, uses.calculated, gives, rows.calculation, on_columns, python)


def _if_any_input(kind: str) -> Callable[[Expression], str]:
    return lambda expression: kind if any(each._gives == kind for each in expression._inputs) else "number"


def _type_of_constant(expression: Expression) -> str:
    return next((kind.__name__ for kind in (bool, str) if isinstance(expression.operands[0], kind)), "any")


_ROWS = (
    # The first operand of these is a name, a constant or the declaration of a setting.
    ColOperation("field", shown.field, uses.passed_on, "any", rows.field, "fields.field"),
    ColOperation("value", shown.constant, uses.passed_on, _type_of_constant, rows.constant, "fields.constant"),
    ColOperation("setting", shown.setting, uses.passed_on, "any", rows.unbound, "fields.only_on_rows"),
    # A list of names, as in `key=["a", "b"]`, and a nested field.
    ColOperation("tuple", shown.listed, uses.passed_on, "tuple", rows.members, "fields.only_on_rows"),
    ColOperation("part", shown.nested, uses.opened, "any", rows.nested, "fields.only_on_rows"),

    _comparison("==", operator.eq, Trait.EQUATES | Trait.EMPTY_IS_FALSE),
    _comparison("!=", operator.ne, Trait.EQUATES),
    _comparison("<", operator.lt),
    _comparison("<=", operator.le),
    _comparison(">", operator.gt),
    _comparison(">=", operator.ge),
    ColOperation("&", shown.infix, uses.as_truth, _if_any_input("bool"), rows.and_or, "logic.and_or",
                 operator.and_, Trait.EMPTY_IS_FALSE),
    ColOperation("|", shown.infix, uses.as_truth, _if_any_input("bool"), rows.and_or, "logic.and_or",
                 operator.or_, Trait.EMPTY_IS_FALSE),
    ColOperation("~", shown.prefix, uses.as_truth, "bool", rows.unary(rows.opposite), "logic.opposite"),
    ColOperation("is_in", shown.membership, uses.among_constants, "bool", rows.unary(rows.membership),
                 "logic.membership", traits=Trait.EQUATES | Trait.EMPTY_IS_FALSE),
    ColOperation("is_null", shown.call, uses.tested, "bool", rows.is_null, "logic.is_null"),

    ColOperation("when", shown.branches, uses.in_branches, choices.gives, choices.when, "choices.when"),
    ColOperation("coalesce", shown.function, uses.filled, choices.gives, choices.coalesce, "choices.coalesce",
                 traits=Trait.PAIRS | Trait.READS_TEXT),
    ColOperation("fill_null", shown.call, uses.filled, "choice", choices.fill_null, "choices.fill_null",
                 traits=Trait.PAIRS | Trait.READS_TEXT | Trait.FILLS),
    ColOperation("clip", shown.call, uses.calculated, "choice", choices.clip, "choices.clip"),
    ColOperation("cast", shown.call, uses.in_cast, lambda cast: cast.operands[1], rows.unary(rows.cast), "numbers.cast",
                 traits=Trait.READS_TEXT),

    ColOperation("+", shown.infix, uses.calculated, _if_any_input("str"), rows.calculation, "numbers.plus",
                 operator.add, Trait.PAIRS | Trait.JOINS_TEXTS),
    _arithmetic("-", operator.sub, "numbers.arithmetic"),
    _arithmetic("*", operator.mul, "numbers.arithmetic"),
    _arithmetic("/", operator.truediv, "numbers.division", "fraction"),
    _arithmetic("//", operator.floordiv, "numbers.division"),
    _arithmetic("%", operator.mod, "numbers.division"),
    _arithmetic("**", operator.pow, "numbers.power"),
    ColOperation("negative", shown.minus, uses.calculated, "number", rows.unary(rows.of_number), "numbers.arithmetic",
                 operator.neg),
    ColOperation("abs", shown.function, uses.calculated, "number", rows.unary(rows.of_number), "numbers.arithmetic",
                 abs),
    ColOperation("round", shown.call, uses.calculated, "number", rows.unary(rows.of_number), "numbers.nearest",
                 calculating.rounded),
    _method("floor", _NUMBER, "number", calculating.floor, "numbers.floor"),
    _method("ceil", _NUMBER, "number", calculating.ceil, "numbers.ceil"),
    _method("sqrt", _NUMBER, "float", calculating.sqrt, "numbers.sqrt"),
    _method("exp", _NUMBER, "float", calculating.exp, "numbers.exp"),
    _method("log", _NUMBER, "float", calculating.log, "numbers.log"),
    _method("log10", _NUMBER, "float", calculating.log10, "numbers.log10"),
    _method("log1p", _NUMBER, "float", calculating.log1p, "numbers.log1p"),

    _method("str.to_lowercase", _TEXT, "str", str.lower, "texts.to_lowercase"),
    _method("str.to_uppercase", _TEXT, "str", str.upper, "texts.to_uppercase"),
    _method("str.to_titlecase", _TEXT, "str", str.title, "texts.to_titlecase"),
    _method("str.strip_chars", _TEXT, "str", texts.strip_chars, "texts.strip_chars"),
    _method("str.strip_chars_start", _TEXT, "str", texts.strip_chars_start, "texts.strip_chars_start"),
    _method("str.strip_chars_end", _TEXT, "str", texts.strip_chars_end, "texts.strip_chars_end"),
    _method("str.starts_with", _TEXT, "bool", texts.starts_with, "texts.starts_with"),
    _method("str.ends_with", _TEXT, "bool", texts.ends_with, "texts.ends_with"),
    _method("str.contains", _TEXT, "bool", texts.contains, "texts.contains"),
    _method("str.len_chars", _TEXT, "int", len, "texts.len_chars"),
    _method("str.slice", _TEXT, "str", texts.sliced, "texts.sliced"),
    _method("str.replace", _TEXT, "str", texts.replace, "texts.replace"),
    _method("str.replace_all", _TEXT, "str", texts.replace_all, "texts.replace"),
    _method("str.extract", _TEXT, "str", texts.extract, "texts.extract"),
    _method("str.split", _TEXT, "list", texts.split, "texts.split"),
    _method("list.get", _LIST, "element", texts.element, "texts.element"),
    _method("list.len", _LIST, "int", len, "texts.list_length"),
    _method("str.to_date", _WRITTEN_TIME, "date", time_texts.to_date, "parsing.to_date"),
    _method("str.to_datetime", _WRITTEN_TIME, "datetime", time_texts.to_datetime, "parsing.to_datetime"),

    *(_method(f"dt.{name}", _TIME, "int", part, f"dates.{name}") for name, part in dates.PARTS.items()),
    _method("dt.date", _TIME, "date", dates.day_of, "dates.day_of"),
    _method("dt.truncate", _TIME, "datetime", dates.truncate, "dates.truncate")._replace(on_rows=methods.periods),
    _method("dt.offset_by", _TIME, "datetime", offsets.offset_by, "dates.offset_by"),
    _method("dt.strftime", _TIME, "str", time_texts.strftime, "dates.strftime")._replace(reads_zone=True),
    _method("dt.convert_time_zone", _TIME, "datetime", dates.convert_time_zone, "dates.convert_time_zone")
    ._replace(reads_zone=True),
    _method("dt.replace_time_zone", _TIME, "datetime", dates.replace_time_zone, "dates.replace_time_zone"),
    _method("dt.total_seconds", _DURATION, "int", dates.total_seconds),
    _method("from_epoch", _NUMBER, "datetime", dates.from_epoch, "dates.from_epoch")._replace(show=shown.of_library),
)  # fmt: skip

_CLOCKS = {
    name: clock
    for names, clock in (
        ("tuple coalesce fill_null clip cast str.strip_chars str.slice dt.date dt.truncate", clocks.kept),
        ("+ - dt.offset_by", clocks.moved),
        ("str.to_date str.to_datetime", clocks.parsed),
        ("dt.convert_time_zone dt.replace_time_zone", clocks.rezoned),
        ("from_epoch", clocks.from_epoch),
    )
    for name in names.split()
}

OPERATIONS = {row.name: row._replace(clock=_CLOCKS.get(row.name, row.clock)) for row in _ROWS}
