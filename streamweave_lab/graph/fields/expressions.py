"""`sw.col` and its expressions: functions of an item that also say which fields they need.

Operators on an Expression calculate nothing, but build a tree. `sw.col("temp") > 20` is

    Expression(">", Expression("field", "temp"), Expression("value", 20))

Each symbol has a row in `graph/operations/table.py`. With it, `function_of` turns the tree into a function of one item,
and the engine evaluates the same tree on whole columns.

The symbol "setting" stands for a constant that is not known yet. `settings.py` turns it into a "value", whose second
operand then says where that came from.
"""

from __future__ import annotations

import builtins
import math
import re
import warnings
from collections.abc import Callable, Iterable
from functools import cached_property, reduce
from typing import TYPE_CHECKING, Any, Literal, NoReturn

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.familiar_names import IF_ELSE
from streamweave_lab.graph.fields.namespaces import ListMethods, TextMethods, TimeMethods
from streamweave_lab.graph.fields.no_values import NoValue, Unfinished, check_constant, refuse_aggregate
from streamweave_lab.graph.fields.on_rows import Function, condition_of, function_of
from streamweave_lab.graph.operations.foreign_names import advice_for, from_ufunc, numpy_error
from streamweave_lab.graph.operations.methods import argument_problem
from streamweave_lab.graph.operations.shown import bracketed
from streamweave_lab.graph.operations.table import OPERATIONS, ColOperation
from streamweave_lab.graph.values.casting import TYPES
from streamweave_lab.graph.values.comparing import member_of
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.declarations import Declaration
    from streamweave_lab.graph.operations.clocks import TimeFacts


_FORMATTED = re.compile(r"(?<![A-Za-z])(?:col|setting)\('[^']+'\)")
"""Matches an expression that an f-string, `format` or `str` has turned into text."""
_MAX_DIGITS = 22
"""The most digits for `round`. Up to here, a float holds a power of ten exactly."""
MAX_DEPTH = 100
"""How many operators may be nested in an expression. Each is a level of calls."""
WHERE_SETTINGS_WORK = (
    "sw.setting works in the expressions of Filter, Route, Map, FlatMap, Assign, Expect and Iterate, and of "
    "aggregates such as sw.sum; a function of your own reads the configuration with config=, and a node of your own "
    "in configure(config)"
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
    - If and else: `sw.when(sw.col("qty") > 5).then("big").otherwise("small")`.
    - Methods with the names of Polars, which `Expression` lists: `sw.col("qty").clip(0, 9).sqrt()`.
    - Texts and times: `sw.col("shop").str.to_lowercase()` and `sw.col("at").dt.hour()`.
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


def lit(value: Any) -> Expression:
    """Return a constant as an expression. It is needed where a text would name a field, as in `sw.coalesce`.

    Raises: GraphError for a function, an aggregate or a whole column of a table.
    """
    return _as_result(value, "sw.lit()")


def coalesce(*values: Any) -> Expression:
    """Return the first value that is not missing: `sw.coalesce("mobile", "phone", sw.lit("unknown"))`.

    As in Polars, a text is the name of a field here, and the values may be given as one list. Later values are not
    calculated for a row that has an earlier one. Numbers get one type, as in `sw.when`.

    Raises: GraphError without a value.
    """
    return Expression("coalesce", *_fields_or_results(values, "sw.coalesce()"))


def from_epoch(column: str | Expression, time_unit: Literal["s", "ms", "us", "ns", "d"] = "s") -> Expression:
    """Return the time that a number of units since 1970 stands for: `sw.from_epoch("ts", time_unit="ms")`.

    As in Polars, a text is the name of a field, the result is in UTC but has no zone, and days give dates. Add
    `.dt.convert_time_zone(…)` for a local time. As the `time=` of a source, it needs no `zone=`. Nanoseconds are cut.

    Raises: GraphError for another unit.
    """
    owner = "sw.from_epoch()"
    return (col(column) if isinstance(column, str) else _as_result(column, owner))._method(
        "from_epoch", time_unit, owner=owner
    )


def when(*conditions: Expression | str | bool, **equal: Any) -> When:
    """Begin an if and else: `sw.when(sw.col("qty") > 5).then("big").otherwise("small")`.

    Add more branches with `.when(…).then(…)`. The first true condition counts, and a missing one is not true. Without
    `otherwise`, the other rows get a missing value. Several conditions must all hold; a text is the name of a field,
    and `shop="north"` means `sw.col("shop") == "north"`.

    Unlike in Polars, a text in `then` or `otherwise` is a constant. A branch that is not taken is not calculated, so it
    refuses no row: `sw.when(sw.col("qty") != 0).then(sw.col("total") / sw.col("qty"))`.

    A whole number becomes a float or a Decimal if another branch has one. A single row cannot show the type of a field
    that is missing in it, so write 0.0 rather than 0 beside floats that may be missing.

    Raises: GraphError without a condition, or for a function.
    """
    tests = _fields_or_results((*conditions, *(col(name) == value for name, value in equal.items())), "sw.when()")
    return When(reduce(_binary("&"), tests))


class When(Unfinished):
    """A condition of `sw.when` that waits for its `then`."""

    def __init__(self, *operands: Expression) -> None:
        self._operands = operands

    def then(self, value: Any) -> Expression:
        """Return the expression that has `value`, a constant or an expression, where the condition is true."""
        return Expression("when", *self._operands, _as_result(value, "then()"))

    def _advice(self) -> str:
        return f"when({self._operands[-1]}) has no value yet; add .then(…)"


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
        if isinstance(other, Expression) and other._is_constant and not other._settings:
            other = other.operands[0]
        if not isinstance(other, Expression):
            if is_missing(other):
                raise GraphError(f"{self} {symbol} {show(other)} is always missing; write {bracketed(self)}.is_null()")
            if isinstance(other, list | set | frozenset) and symbol in ("==", "!="):
                raise GraphError(f"{self} {symbol} … has several values; write {bracketed(self)}.is_in(…)")
            other = _as_expression(other, self)
        elif symbol in _MIRRORED and (self._settings or self._is_constant) and not self.fields and other.fields:
            # Only a constant on the right takes the type of its column. Python puts `5 < col` that way too.
            return Expression(_MIRRORED[symbol], other, self)
        return Expression(symbol, *((other, self) if reflected else (self, other)))

    return method


@NoValue.register  # inside a list or a dict, it would not be calculated
class Expression:
    """A calculation with the fields of an item. `sw.col` begins one, and calling it with an item gives its value."""

    _meaning: Function | None = None
    """Of a field that is a cell of a CSV file: gives the value for a text or None. See `cells.py`."""

    def __init__(self, symbol: builtins.str, *operands: Any) -> None:
        self.symbol = symbol
        self.operands: tuple[Any, ...] = operands
        self._is_field, self._is_constant = symbol == "field", symbol == "value"
        self._is_tuple, self._is_setting = symbol == "tuple", symbol == "setting"
        self._has_choices = symbol == "is_in"
        self._inputs = parts = tuple(each for each in operands if isinstance(each, Expression))
        """The operands that are expressions."""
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

    def __getitem__(self, name: builtins.str) -> Expression:
        """Return a nested field. It is missing if the outer value is."""
        refuse_aggregate(self, name)
        if not isinstance(name, str):
            raise GraphError(
                f'{bracketed(self)}[…] needs the name of a nested field, such as "city", not {show(name, 80)}; '
                f"for a part of a text write .str.slice(…), and of a list .list.get(…)"
            )
        return Expression("part", self, name)

    def cast(self, to: type) -> Expression:
        """Return the value as int, float, Decimal, str, bool, date or datetime. An item that has none is refused.

        As in DuckDB, `cast(int)` rounds to the nearest whole number. Times are read as by `.str.to_datetime()`, and
        from numbers such as 20240301. Blank text becomes a missing value. As a number, "$1,200.50" is 1200.5, "45%" is
        45, and a duration is its seconds. Raises: GraphError for another type.
        """
        if not any(to is each for each in TYPES):
            refuse_aggregate(self, to)
            names = ", ".join(each.__name__ for each in TYPES)
            raise GraphError(f"{bracketed(self)}.cast() needs one of the types {names}, not {show(to, 80)}")
        return Expression("cast", self, to.__name__)

    def fill_null(self, value: Any) -> Expression:
        """Return `value`, a constant or an expression, where this one is missing.

        Single rows do not show the type of their column, so fill floats with 0.0 rather than 0.

        Raises: GraphError for None.
        """
        refuse_aggregate(self, value)
        if not isinstance(value, Expression) and (is_missing(value) or callable(value)):
            raise GraphError(f"{bracketed(self)}.fill_null() needs a value or an expression, not {show(value, 80)}")
        return Expression("fill_null", self, _as_expression(value, self))

    def round(self, digits: int = 0) -> Expression:
        """Return the number with so many digits after the point; -2 gives hundreds. As in SQL, 2.5 becomes 3.

        Raises: GraphError unless `digits` is a whole number from -22 to 22.
        """
        if type(digits) is not int or abs(digits) > _MAX_DIGITS:
            refuse_aggregate(self, digits)
            raise GraphError(
                f"{bracketed(self)}.round() needs a whole number of digits from -{_MAX_DIGITS} to {_MAX_DIGITS}, "
                f"not {show(digits, 80)}"
            )
        return Expression("round", self, digits)

    def is_in(self, values: Iterable[Any] | Expression) -> Expression:
        """Return whether the value is one of `values`, which may be a `sw.setting` with a list.

        Raises: GraphError for a single text, or unhashable values.
        """
        if isinstance(values, Expression) and values._is_setting:
            return Expression("is_in", self, values)
        refuse_aggregate(self, values)
        try:
            listed = None if isinstance(values, str | bytes | Expression) else frozenset(values)
        except TypeError:
            listed = None
        if listed is None:
            raise GraphError(
                f'{bracketed(self)}.is_in() needs plain values, such as ["a", "b"], not {show(values, 80)}'
            )
        if any(isinstance(each, Expression) for each in listed):
            raise GraphError(
                f"{bracketed(self)}.is_in() takes no expressions in its list; compare with == and |, or make the "
                f'whole list a setting, as in sw.setting("sensors", ["a", "b"])'
            )
        check_constant(self, listed)
        if any(map(is_missing, listed)):
            raise GraphError(f"{bracketed(self)}.is_in() finds no missing values; add | {bracketed(self)}.is_null()")
        return Expression("is_in", self, listed)

    def is_null(self) -> Expression:
        """Return whether the value is missing: None, NaN or NaT."""
        return Expression("is_null", self)

    def is_not_null(self) -> Expression:
        """Return whether there is a value."""
        return ~self.is_null()

    def is_between(
        self, lower_bound: Any, upper_bound: Any, closed: Literal["both", "left", "right", "none"] = "both"
    ) -> Expression:
        """Return whether the value lies between two bounds. `closed` says which of them count as inside.

        This is two comparisons with `&`, so a text is a constant. Raises: GraphError for another `closed`.
        """
        if closed not in ("both", "left", "right", "none"):
            raise GraphError(f'{bracketed(self)}.is_between(): closed must be "both", "left", "right" or "none"')
        above = _binary(">=" if closed in ("both", "left") else ">")
        below = _binary("<=" if closed in ("both", "right") else "<")
        return above(self, lower_bound) & below(self, upper_bound)

    def clip(self, lower_bound: Any = None, upper_bound: Any = None) -> Expression:
        """Limit a number or time to these bounds. A missing bound is ignored.

        A text is the name of a field. Numbers get one type, as in `sw.when`.
        """
        return Expression("clip", self, *_fields_or_results((lower_bound, upper_bound), f"{bracketed(self)}.clip()"))

    def abs(self) -> Expression:
        """Return the number without its sign."""
        return abs(self)

    def pow(self, exponent: float | Expression) -> Expression:
        """Return `self ** exponent`."""
        return _binary("**")(self, exponent)

    def floor(self) -> Expression:
        """Round down. A float stays a float."""
        return self._method("floor")

    def ceil(self) -> Expression:
        """Round up. A float stays a float."""
        return self._method("ceil")

    def sqrt(self) -> Expression:
        """Return the square root. That of a negative number is missing."""
        return self._method("sqrt")

    def exp(self) -> Expression:
        """Return e to the power of the number."""
        return self._method("exp")

    def log(self, base: float | Expression = math.e) -> Expression:
        """Return the logarithm. That of 0 is minus infinity, and that of a negative number is missing."""
        return self._method("log", base)

    def log10(self) -> Expression:
        """Return the logarithm to the base 10."""
        return self._method("log10")

    def log1p(self) -> Expression:
        """Return the natural logarithm of 1 plus the number."""
        return self._method("log1p")

    __floor__, __ceil__ = floor, ceil

    def when(self, *conditions: Expression | builtins.str | bool, **equal: Any) -> When:
        """Begin the next branch of a `sw.when`. Raises: GraphError unless this follows `then`."""
        return When(*self._open_branches("when"), *when(*conditions, **equal)._operands)

    def otherwise(self, value: Any) -> Expression:
        """End a `sw.when` with the value for all other rows. Raises: GraphError unless this follows `then`."""
        return Expression("when", *self._open_branches("otherwise"), _as_result(value, "otherwise()"))

    def _open_branches(self, method: builtins.str) -> tuple[Expression, ...]:
        if self.symbol != "when" or len(self.operands) % 2:
            raise GraphError(f"{bracketed(self)}.{method}() must follow .then(…), as in {IF_ELSE}")
        return self.operands

    @property
    def str(self) -> TextMethods:
        """The methods of texts, as in `sw.col("shop").str.to_lowercase()`."""
        return TextMethods(self, "str")

    @property
    def dt(self) -> TimeMethods:
        """The methods of dates and times, as in `sw.col("at").dt.hour()`."""
        return TimeMethods(self, "dt")

    @property
    def list(self) -> ListMethods:
        """The methods of lists, as in `sw.col("page").str.split("/").list.last()`."""
        return ListMethods(self, "list")

    def _method(self, name: builtins.str, *arguments: Any, owner: builtins.str = "") -> Expression:
        """Return the expression for a method of the table. Raises: GraphError for an argument that cannot work."""
        wrapped = (_as_expression(each, self) for each in arguments)
        expression = Expression(name, self, *(each.operands[0] if each._is_constant else each for each in wrapped))
        if problem := argument_problem(expression):
            raise GraphError(f"{owner or f'{bracketed(self)}.{name}()'}: {problem}")
        return expression

    def __array_ufunc__(self, ufunc: Any, method: builtins.str, *inputs: Any, **options: Any) -> Any:
        return from_ufunc(self, ufunc.__name__, inputs, is_plain_call=method == "__call__" and not options)

    def __array_function__(self, function: Any, *_call: Any) -> NoReturn:
        raise numpy_error(function.__name__, Expression)

    def __bool__(self) -> NoReturn:
        if self._settings and not self.fields:
            raise self._no_value_error()
        raise GraphError(
            f"{self} is true or false only for an item; write (a) & (b) for `and`, (a) | (b) for `or`, ~(a) for `not` "
            f"and a.is_in(…) for `in`, with each comparison in brackets; for `if` write "
            f"sw.when(a).then(…).otherwise(…), and for min and max a.clip(…)"
        )

    if not TYPE_CHECKING:  # type checkers would accept every name

        def __getattr__(self, name: builtins.str) -> NoReturn:
            hint = "" if name.startswith("_") else f"; {advice_for(name, Expression)}"
            raise AttributeError(f"an expression has no {name!r}{hint}", name=name)

        def __contains__(self, _part: object) -> NoReturn:
            raise TypeError(f"`in` cannot look into an expression; write {bracketed(self)}.str.contains(…)")

        def __float__(self) -> NoReturn:
            raise TypeError(f"{self} is a number only for an item; write a method such as .cast(float) or .log()")

    def __call__(self, item: Any) -> Any:
        """Return the value for an item."""
        return self.function(item)

    def __reduce__(self) -> tuple[Any, ...]:
        is_told = self._is_field and self._clock.zone is not None  # a Map may calculate in another process
        return Expression, (self.symbol, *self.operands), {"_clock": self._clock} if is_told else None

    def __repr__(self) -> builtins.str:
        return self._operation.show(self)

    @property
    def _operation(self) -> ColOperation:
        """Its row in the table of operations."""
        return OPERATIONS[self.symbol]

    @cached_property
    def _gives(self) -> builtins.str:
        """The type of its values, in the words of `ColOperation.gives`."""
        gives = self._operation.gives
        return gives if isinstance(gives, str) else gives(self)

    @cached_property
    def _text(self) -> builtins.str:
        """Its `repr`, for code that needs it for each item."""
        return repr(self)

    @cached_property
    def _clock(self) -> TimeFacts:
        """The clock of its times. For a field, the engine may set this; see `operations/clocks.py`."""
        return self._operation.clock(self)

    @property
    def _dotted_name(self) -> builtins.str | None:
        """The name of a field, such as "user.city" for a nested one; None for a calculation."""
        if self.symbol == "part" and (outer := self.operands[0]._dotted_name):
            return f"{outer}.{self.operands[1]}"
        return self.operands[0] if self._is_field else None

    @property
    def _members(self) -> tuple[Expression, ...]:
        """The parts of a list of names, as in `key=["a", "b"]`; for any other expression, itself."""
        return self.operands if self._is_tuple else (self,)

    @property
    def fields(self) -> tuple[builtins.str, ...]:
        """The names of the fields that it reads, each once."""
        if self._is_field:
            return self.operands
        return tuple(dict.fromkeys(name for part in self._inputs for name in part.fields))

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
        origin: Expression = self.operands[1] if self._is_constant and self._settings else self
        return origin

    def _no_value_error(self) -> GraphError:
        return GraphError(f"setting({self._settings[0].name!r}) has no value here; {WHERE_SETTINGS_WORK}")


def _fields_or_results(values: tuple[Any, ...], owner: str) -> list[Expression]:
    """Return the expressions for some arguments, or for one list of them. A text names a field. Raises: GraphError."""
    if values and isinstance(values[0], list | tuple):
        values = (*values[0], *values[1:])
    if not values:
        raise GraphError(f'{owner} needs at least one expression, such as sw.col("qty")')
    return [col(each) if isinstance(each, str) else _as_result(each, owner) for each in values]


def _as_result(value: Any, owner: str) -> Expression:
    """Return an expression as it is, and wrap a constant, which may be missing. Raises: GraphError."""
    if isinstance(value, Expression):
        return value
    refuse_aggregate(owner, value)
    if callable(value) or getattr(value, "ndim", False) or type(value).__module__.startswith(("polars", "pyarrow")):
        raise GraphError(f"{owner} needs a value or an expression of sw.col, not a {type(value).__name__}")
    return _as_expression(None if is_missing(value) else value, owner)


def _as_expression(value: Any, beside: object) -> Expression:
    """Wrap an operand of `beside` in an Expression. A NumPy bool or number becomes Python's own. Raises: GraphError."""
    if isinstance(value, Expression):
        return value
    check_constant(beside, value)
    warn_if_formatted(value)
    is_of_numpy = type(value).__module__ == "numpy" and value.dtype.kind in "biuf" and not value.ndim
    return Expression("value", value.item() if is_of_numpy else value)
