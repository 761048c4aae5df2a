"""`sw.col` and its expressions: functions of an item that also say which fields they need.

Operators on an Expression calculate nothing, but build a tree. `sw.col("temp") > 20` is

    Expression(">", Expression("field", "temp"), Expression("value", 20))

Besides operators and the names of methods, a symbol may be "field" (read by name), "value" (a constant), "part" (a
nested field) or "tuple" (a list of names, as in `key=["a", "b"]`). `function_of` turns the tree into a function of one
item. The engine can also evaluate the same tree on whole columns.

The symbol "setting" stands for a constant that is not known yet. `settings.py` turns it into a "value", whose second
operand then says where that came from.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable, Iterable
from functools import cached_property
from typing import TYPE_CHECKING, Any, NoReturn

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.familiar_names import hint_for
from streamweave_lab.graph.fields.no_values import NoValue, check_constant, refuse_aggregate
from streamweave_lab.graph.fields.on_rows import Function, condition_of, function_of
from streamweave_lab.graph.values.casting import TYPES
from streamweave_lab.graph.values.comparing import member_of
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.showing import show

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.declarations import Declaration


_METHODS = ("cast", "fill_null", "is_in", "is_null", "round")
_HINT_BY_FOREIGN_METHOD = {
    name: f"write {instead}"
    for names, instead in (
        ("isin", ".is_in(…)"),
        ("astype", ".cast(float)"),
        ("fillna fill_nan coalesce", ".fill_null(…)"),
        ("struct field get", 'sw.col("place")["city"] for a nested field'),
        ("isna isnull is_nan", ".is_null()"),
        ("notna notnull is_not_null", '~sw.col("temp").is_null()'),
        ("between is_between", '(sw.col("temp") >= 0) & (sw.col("temp") <= 40)'),
        ("count first last max mean min std sum", 'an aggregate such as sw.mean("temp") in a Window or a Reduce'),
    )
    for name in names.split()
}
"""Advice for users who try a method of pandas or Polars, by the name of that method."""
_FORMATTED = re.compile(r"(?<![A-Za-z])(?:col|setting)\('[^']+'\)")
"""Matches an expression that an f-string, `format` or `str` has turned into text."""
_MAX_DIGITS = 22
"""The most digits for `round`. Up to here, a float holds a power of ten exactly."""
MAX_DEPTH = 100
"""How many operators may be nested in an expression. Each is a level of calls."""
WHERE_SETTINGS_WORK = (
    "sw.setting works in the expressions of Filter, Route, Map, FlatMap, Assign and Iterate, and of aggregates such as "
    "sw.sum; a function of your own reads the configuration with config=, and a node of your own in configure(config)"
)
_MIRRORED = {"<": ">", "<=": ">=", ">": "<", ">=": "<=", "==": "==", "!=": "!="}
"""For each comparison, the one that means the same if its sides are swapped."""


def col(name: str) -> Expression:
    """Return the field `name` of an item, to calculate with: `sw.Filter("warm", sw.col("temp") > 20)`.

    A field is a key of a dict, or an attribute of any other item. An expression goes wherever a function of an item
    goes. It has the following; for anything else, write a function.

    - Comparisons and arithmetic: `sw.col("qty") * 2 > sw.col("stock")`.
    - And, or and not, with each comparison in brackets: `(sw.col("temp") > 0) & ~sw.col("sensor").is_in(["a", "b"])`.
    - The bits of whole numbers: `(sw.col("status") & 4) == 4`.
    - Nested fields: `sw.col("place")["city"]`.
    - The methods `cast`, `fill_null`, `is_in`, `is_null` and `round`.
    - Constants that can change during a run: `sw.col("temp") > sw.setting("least", -50)`.

    An aggregate such as `sw.previous("temp")` is refused in an expression; a `Rolling` makes a column of it.

    None, NaN and NaT are missing values, and so is a key that only some dicts have. As in SQL, a comparison or
    calculation with one is missing too, and so is its opposite; a Filter keeps only what is true. `missing | True` is
    true, and `missing & False` is false.

    A name that no row has fails the run at once if the rows come from a table or a list. Behind JSON or a function it
    counts as missing, and the node warns when its input ends; or after 5 seconds, if a similar name exists or 1,000
    rows lack it.

    A constant takes the type of its column: 19.99 equals that decimal, "9" that number, and a date its midnight. ISO
    text is a time in the column's zone, also beside other ISO text, as in `sw.col("at") >= "2024-03-01"`. 0.1 equals
    the float32 for 0.1, which is recognised by its digits; that can fail above 100,000.

    Times with a zone are instants, also across a clock change. As keys, those in the hour that the clocks repeat carry
    a fixed offset instead of the zone.

    Text such as "10" is refused in a calculation. If it is ordered, joined with `+` or taken for true, the node warns
    once; `.cast(str)` says that text is meant.

    Raises: GraphError if `name` is not text.
    """
    refuse_aggregate("sw.col()", name)
    if not isinstance(name, str):
        raise GraphError(f'sw.col() needs the name of a field, such as "temp", not {show(name, 80)}')
    warn_if_formatted(name)
    return Expression("field", name)


def warn_if_formatted(value: object) -> None:
    """Warn if a constant or a name is a text such as f"{sw.col('page')}-x", which is the same for all items."""
    if isinstance(value, str) and (found := _FORMATTED.search(value)):
        message = (
            f"a text contains the words {found[0]} instead of that value, because an f-string is filled in before "
            f'there are items; join texts as in sw.col("page").cast(str) + "-x", or write a function of the item'
        )
        warnings.warn_explicit(message, RuntimeWarning, "streamweave_lab", 0)


def _binary(symbol: str, *, reflected: bool = False) -> Callable[[Expression, object], Expression]:
    """Return the method for an operator, such as `__add__`; with `reflected`, such as `__radd__`."""

    def method(self: Expression, other: Any) -> Expression:
        if not isinstance(other, Expression):
            if is_missing(other):
                raise GraphError(f"{self} {symbol} {show(other)} is always missing; write {_bracketed(self)}.is_null()")
            if isinstance(other, list | set | frozenset) and symbol in ("==", "!="):
                raise GraphError(f"{self} {symbol} … has several values; write {_bracketed(self)}.is_in(…)")
            other = _as_expression(other, self)
        elif symbol in _MIRRORED and self._settings and not self.fields and other.fields:
            # Only a constant on the right takes the type of its column. Python puts `5 < col` that way too.
            return Expression(_MIRRORED[symbol], other, self)
        return Expression(symbol, *((other, self) if reflected else (self, other)))

    return method


@NoValue.register  # inside a list or a dict, it would not be calculated
class Expression:
    """A calculation with the fields of an item. `sw.col` begins one, and calling it with an item gives its value."""

    __array_ufunc__ = None  # so that a NumPy number on the left leaves the operator to this class
    _meaning: Function | None = None
    """Of a field that is a cell of a CSV file: gives the value for a text or None. See `cells.py`."""

    def __init__(self, symbol: str, *operands: Any) -> None:
        self.symbol, self.operands = symbol, operands
        parts = [each for each in operands if isinstance(each, Expression)]
        self._settings: tuple[Declaration, ...] = (
            operands if symbol == "setting" else tuple(each for part in parts for each in part._settings)
        )
        """The declaration of each use of a setting in it, whether that has its value or not."""
        self._lacks_values: bool = symbol == "setting" or (symbol != "value" and any(p._lacks_values for p in parts))
        self._depth: int = 1 if symbol == "value" else 1 + max((part._depth for part in parts), default=0)
        if self._depth > MAX_DEPTH:
            raise GraphError(f"an expression may nest {MAX_DEPTH} operators; use is_in(…) or a function instead")

    __lt__, __le__, __gt__, __ge__ = _binary("<"), _binary("<="), _binary(">"), _binary(">=")
    __add__, __radd__ = _binary("+"), _binary("+", reflected=True)
    __sub__, __rsub__ = _binary("-"), _binary("-", reflected=True)
    __mul__, __rmul__ = _binary("*"), _binary("*", reflected=True)
    __truediv__, __rtruediv__ = _binary("/"), _binary("/", reflected=True)
    __floordiv__, __rfloordiv__ = _binary("//"), _binary("//", reflected=True)
    __mod__, __rmod__ = _binary("%"), _binary("%", reflected=True)
    __pow__, __rpow__ = _binary("**"), _binary("**", reflected=True)
    __and__, __rand__ = _binary("&"), _binary("&", reflected=True)
    __or__, __ror__ = _binary("|"), _binary("|", reflected=True)
    __hash__ = object.__hash__
    __iter__ = None  # or Python would iterate with __getitem__

    def __eq__(self, other: object) -> Expression:  # type: ignore[override]  # it builds an expression
        if isinstance(other, type):  # inspect.signature asks `f in (type, object)`
            return NotImplemented
        return _binary("==")(self, other)

    def __ne__(self, other: object) -> Expression:  # type: ignore[override]  # it builds an expression
        return _binary("!=")(self, other)

    def __invert__(self) -> Expression:
        return Expression("~", self)

    def __neg__(self) -> Expression:
        return Expression("negative", self)

    def __abs__(self) -> Expression:
        return Expression("abs", self)

    def __round__(self, digits: int = 0) -> Expression:
        return self.round(digits)

    def __getitem__(self, name: str) -> Expression:
        """Return a nested field. It is missing if the outer value is."""
        refuse_aggregate(self, name)
        if not isinstance(name, str):
            raise GraphError(
                f'{_bracketed(self)}[…] needs the name of a nested field, such as "city", not {show(name, 80)}'
            )
        return Expression("part", self, name)

    def cast(self, to: type) -> Expression:
        """Return the value as int, float, Decimal, str, bool, date or datetime. An item that has none is refused.

        As in DuckDB, `cast(int)` rounds to the nearest whole number. Dates and times are read from ISO text, and from
        numbers such as 20240301. Blank text becomes a missing value. As a number, "$1,200.50" is 1200.5, "45%" is 45,
        and a duration is its seconds. Raises: GraphError for another type.
        """
        if not any(to is each for each in TYPES):
            refuse_aggregate(self, to)
            names = ", ".join(each.__name__ for each in TYPES)
            raise GraphError(f"{_bracketed(self)}.cast() needs one of the types {names}, not {show(to, 80)}")
        return Expression("cast", self, to.__name__)

    def fill_null(self, value: Any) -> Expression:
        """Return `value`, a constant or an expression, where this one is missing.

        Single rows do not show the type of their column, so fill floats with 0.0 rather than 0.

        Raises: GraphError for None.
        """
        refuse_aggregate(self, value)
        if not isinstance(value, Expression) and (is_missing(value) or callable(value)):
            raise GraphError(f"{_bracketed(self)}.fill_null() needs a value or an expression, not {show(value, 80)}")
        return Expression("fill_null", self, _as_expression(value, self))

    def round(self, digits: int = 0) -> Expression:
        """Return the number with so many digits after the point; -2 gives hundreds. As in SQL, 2.5 becomes 3.

        Raises: GraphError unless `digits` is a whole number from -22 to 22.
        """
        if type(digits) is not int or abs(digits) > _MAX_DIGITS:
            refuse_aggregate(self, digits)
            raise GraphError(
                f"{_bracketed(self)}.round() needs a whole number of digits from -{_MAX_DIGITS} to {_MAX_DIGITS}, "
                f"not {show(digits, 80)}"
            )
        return Expression("round", self, digits)

    def is_in(self, values: Iterable[Any] | Expression) -> Expression:
        """Return whether the value is one of `values`, which may be a `sw.setting` with a list.

        Raises: GraphError for a single text, or unhashable values.
        """
        if isinstance(values, Expression) and values.symbol == "setting":
            return Expression("is_in", self, values)
        refuse_aggregate(self, values)
        try:
            listed = None if isinstance(values, str | bytes | Expression) else frozenset(values)
        except TypeError:
            listed = None
        if listed is None:
            raise GraphError(
                f'{_bracketed(self)}.is_in() needs plain values, such as ["a", "b"], not {show(values, 80)}'
            )
        if any(isinstance(each, Expression) for each in listed):
            raise GraphError(
                f"{_bracketed(self)}.is_in() takes no expressions in its list; compare with == and |, or make the "
                f'whole list a setting, as in sw.setting("sensors", ["a", "b"])'
            )
        check_constant(self, listed)
        if any(map(is_missing, listed)):
            raise GraphError(f"{_bracketed(self)}.is_in() finds no missing values; add | {_bracketed(self)}.is_null()")
        return Expression("is_in", self, listed)

    def is_null(self) -> Expression:
        """Return whether the value is missing: None, NaN or NaT."""
        return Expression("is_null", self)

    def __bool__(self) -> NoReturn:
        if self._settings and not self.fields:
            raise self._no_value_error()
        raise GraphError(
            f"{self} is true or false only for an item; write (a) & (b) for `and`, (a) | (b) for `or`, ~(a) for `not` "
            f"and a.is_in(…) for `in`, with each comparison in brackets"
        )

    if not TYPE_CHECKING:  # type checkers would accept every name

        def __getattr__(self, name: str) -> NoReturn:
            hint = _HINT_BY_FOREIGN_METHOD.get(
                name, hint_for(name) or f"it has only {', '.join(_METHODS)}; for anything else, write a function"
            )
            raise AttributeError(f"an expression has no {name!r}; {hint}", name=name)

    def __call__(self, item: Any) -> Any:
        """Return the value for an item."""
        return self.function(item)

    def __reduce__(self) -> tuple[Any, ...]:
        return Expression, (self.symbol, *self.operands)

    def __repr__(self) -> str:
        match self.symbol, self.operands:
            case "field", (name,):
                return f"col({name!r})"
            case "value", (value,):
                return show(value)
            case "value", (_, origin):  # not its value, so that checkpoints and warnings know it after a change
                return repr(origin)
            case "setting", (declaration,):
                return f"setting({declaration.name!r})"
            case "tuple", parts:
                return f"[{', '.join(map(repr, parts))}]"
            case "is_in", (inner, Expression() as setting):
                return f"{_bracketed(inner)}.is_in({setting})"
            case "is_in", (inner, values):
                return f"{_bracketed(inner)}.is_in({show(sorted(values, key=repr))})"
            case "is_null", (inner,):
                return f"{_bracketed(inner)}.is_null()"
            case "cast" | "fill_null" | "round", (inner, argument):
                return f"{_bracketed(inner)}.{self.symbol}({argument})"
            case "part", (inner, name):
                return f"{_bracketed(inner)}[{name!r}]"
            case "abs", (inner,):
                return f"abs({inner})"
            case symbol, (inner,):
                return f"{'-' if symbol == 'negative' else symbol}{_bracketed(inner)}"
        return f" {self.symbol} ".join(map(_bracketed, self.operands))

    @property
    def fields(self) -> tuple[str, ...]:
        """The names of the fields that it reads, each once."""
        if self.symbol == "field":
            return self.operands
        parts = [each for each in self.operands if isinstance(each, Expression)]
        return tuple(dict.fromkeys(name for part in parts for name in part.fields))

    @cached_property
    def function(self) -> Function:
        """A plain function that does the same, and is quicker to call. It has this expression as `expression`."""
        return self._make_function(function_of)

    @cached_property
    def _condition(self) -> Function:
        """Like `function`, but it gives True, False or None (missing). A Filter calls this one."""
        return self._make_function(condition_of)

    def _make_function(self, make: Callable[[Expression], Function]) -> Function:
        """Return `make(self)`, named after this expression and with it attached, so that nodes can find it there."""

        def refuse(_item: Any) -> NoReturn:  # the default would go on being used after a change
            raise self._no_value_error()

        function = refuse if self._lacks_values else make(self)
        vars(function).update(expression=self, is_condition=make is condition_of)
        function.__name__ = function.__qualname__ = repr(self)
        return function

    @cached_property
    def _is_member(self) -> Callable[[Any], bool]:
        """The test of an `is_in`. It is built once, because each batch of columns needs it and a list may be long."""
        return member_of(repr(self), self._choices)

    @property
    def _choices(self) -> frozenset[Any]:
        """The constants of an `is_in`; none while they are a setting without its value."""
        listed = self.operands[1]
        if isinstance(listed, Expression):
            listed = frozenset() if listed._lacks_values else listed.operands[0]
        choices: frozenset[Any] = listed
        return choices

    @property
    def _without_value(self) -> Expression:
        """For a constant that has come from settings, the expression that it stands for; else this one."""
        origin: Expression = self.operands[1] if self.symbol == "value" and self._settings else self
        return origin

    def _no_value_error(self) -> GraphError:
        return GraphError(f"setting({self._settings[0].name!r}) has no value here; {WHERE_SETTINGS_WORK}")


def _bracketed(expression: Expression) -> str:
    """Return the text of an expression for use inside another: in brackets if it is an operator."""
    is_operator = expression._without_value.symbol not in ("field", "value", "setting", "part", "abs", *_METHODS)
    return f"({expression})" if is_operator else repr(expression)


def _as_expression(value: Any, beside: Expression) -> Expression:
    """Wrap an operand of `beside` in an Expression. A NumPy bool or number becomes Python's own. Raises: GraphError."""
    if isinstance(value, Expression):
        return value
    check_constant(beside, value)
    warn_if_formatted(value)
    is_of_numpy = type(value).__module__ == "numpy" and value.dtype.kind in "biuf" and not value.ndim
    return Expression("value", value.item() if is_of_numpy else value)
