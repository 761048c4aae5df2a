"""sw.col and its expressions: functions of an item that also say which fields they need."""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from typing import TYPE_CHECKING, Any, NoReturn

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.names.comparing import comparer, member_of
from streamweave_lab.graph.names.fields import field_reader, is_missing
from streamweave_lab.showing import show

Function = Callable[[Any], Any]

COMPARISONS: dict[str, Callable[[Any, Any], Any]] = {
    "==": operator.eq, "!=": operator.ne, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge,
}  # fmt: skip
ARITHMETIC: dict[str, Callable[[Any, Any], Any]] = {
    "+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv, "//": operator.floordiv,
    "%": operator.mod, "**": operator.pow,
}  # fmt: skip
_ELSEWHERE = {
    name: f"write {instead}"
    for names, instead in (
        ("isin", ".is_in(…)"),
        ("isna isnull is_nan", ".is_null()"),
        ("notna notnull is_not_null", '~sw.col("temp").is_null()'),
        ("between is_between", '(sw.col("temp") >= 0) & (sw.col("temp") <= 40)'),
        ("count first last max mean min std sum", 'an aggregate such as sw.mean("temp") in a Window or a Reduce'),
    )
    for name in names.split()
}
"""What to write for the methods that pandas and Polars have."""
DEEPEST = 100
"""How many operators may be nested in an expression. Each is a level of calls."""


def col(name: str) -> Expression:
    """Return the field `name` of an item, to calculate with: `sw.Filter("warm", sw.col("temp") > 20)`.

    A field is a key of a dict, or an attribute of any other item. Expressions have comparisons, arithmetic, `&`, `|`,
    `~`, `is_in` and `is_null`, and go wherever a function of an item goes. For anything else, write a function.

    None, NaN and NaT are missing values. As in SQL, a comparison or calculation with one is missing too, and so is its
    opposite; a Filter keeps only what is true. `missing | True` is true, and `missing & False` is false. A time may
    be compared with ISO text, as in `sw.col("at") >= "2024-03-01"`.

    Raises: GraphError if `name` is not text.
    """
    if not isinstance(name, str):
        raise GraphError(f'sw.col() needs the name of a field, such as "temp", not {show(name, 80)}')
    return Expression("field", name)


def _binary(symbol: str, *, reflected: bool = False) -> Callable[[Expression, object], Expression]:
    def method(self: Expression, other: Any) -> Expression:
        if not isinstance(other, Expression):
            if is_missing(other):
                raise GraphError(f"{self} {symbol} {show(other)} is always missing; write {_inner(self)}.is_null()")
            if isinstance(other, list | set | frozenset) and symbol in ("==", "!="):
                raise GraphError(f"{self} {symbol} … has several values; write {_inner(self)}.is_in(…)")
            is_of_numpy = type(other).__module__ == "numpy" and other.dtype.kind in "biuf" and not other.ndim
            other = Expression("value", other.item() if is_of_numpy else other)
        return Expression(symbol, *((other, self) if reflected else (self, other)))

    return method


class Expression:
    """A calculation with the fields of an item. `sw.col` begins one, and calling it with an item gives its value."""

    __array_ufunc__ = None  # so that a NumPy number on the left leaves the operator to this class

    def __init__(self, symbol: str, *operands: Any) -> None:
        self.symbol, self.operands = symbol, operands
        self._depth: int = 1 + max((each._depth for each in operands if isinstance(each, Expression)), default=0)
        if self._depth > DEEPEST:
            raise GraphError(f"an expression may nest {DEEPEST} operators; use is_in(…) or a function instead")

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

    def is_in(self, values: Iterable[Any]) -> Expression:
        """Return whether the value is one of `values`. Raises: GraphError for a single text, or unhashable values."""
        try:
            listed = None if isinstance(values, str | bytes) else frozenset(values)
        except TypeError:
            listed = None
        if listed is None:
            raise GraphError(f'{_inner(self)}.is_in() needs plain values, such as ["a", "b"], not {show(values, 80)}')
        if any(map(is_missing, listed)):
            raise GraphError(f"{_inner(self)}.is_in() finds no missing values; add | {_inner(self)}.is_null()")
        return Expression("is_in", self, listed)

    def is_null(self) -> Expression:
        """Return whether the value is missing: None, NaN or NaT."""
        return Expression("is_null", self)

    def __bool__(self) -> NoReturn:
        raise GraphError(
            f"{self} is true or false only for an item; write (a) & (b) for `and`, (a) | (b) for `or`, ~(a) for `not` "
            f"and a.is_in(…) for `in`, with each comparison in brackets"
        )

    if not TYPE_CHECKING:  # type checkers would accept every name

        def __getattr__(self, name: str) -> NoReturn:
            hint = _ELSEWHERE.get(name, "it has only is_in and is_null; for anything else, write a function")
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
            case "tuple", parts:
                return f"[{', '.join(map(repr, parts))}]"
            case "is_in", (inner, values):
                return f"{_inner(inner)}.is_in({show(sorted(values, key=repr))})"
            case "is_null", (inner,):
                return f"{_inner(inner)}.is_null()"
            case "abs", (inner,):
                return f"abs({inner})"
            case symbol, (inner,):
                return f"{'-' if symbol == 'negative' else symbol}{_inner(inner)}"
        return f" {self.symbol} ".join(map(_inner, self.operands))

    @property
    def fields(self) -> tuple[str, ...]:
        """The names of the fields that it reads, each once."""
        return tuple(dict.fromkeys(self._fields()))

    @cached_property
    def function(self) -> Function:
        """A plain function that does the same, and is quicker to call. It has this expression as `expression`."""
        function = _function(self)
        vars(function)["expression"] = self
        function.__name__ = function.__qualname__ = repr(self)
        return function

    @cached_property
    def _is_member(self) -> Callable[[Any], bool]:
        """The test of an `is_in`. It is made once, because columns need it for each block and a list may be long."""
        return member_of(self.operands[1])

    def _fields(self) -> Iterator[str]:
        if self.symbol == "field":
            yield self.operands[0]
        for each in self.operands:
            if isinstance(each, Expression):
                yield from each._fields()


def _inner(expression: Expression) -> str:
    is_operator = expression.symbol not in ("field", "value", "is_in", "is_null", "abs")
    return f"({expression})" if is_operator else repr(expression)


def _function(expression: Expression) -> Function:
    symbol, operands = expression.symbol, expression.operands
    if symbol == "field":
        return field_reader(operands[0])
    if symbol == "value":
        return lambda _item: operands[0]
    first, *others = (each.function for each in operands if isinstance(each, Expression))
    if symbol == "tuple":
        parts = (first, *others)
        return lambda item: tuple([part(item) for part in parts])
    if symbol == "is_null":
        return lambda item: first(item) is None
    if symbol in ("&", "|"):
        return _logic(first, others[0], decides=symbol == "|")
    if others:
        return _calculation(expression, first, others[0])
    if symbol == "is_in":
        return _membership(expression, first)
    unary: dict[str, Function] = {"~": operator.not_, "negative": operator.neg, "abs": abs}
    apply = unary[symbol]
    return lambda item: None if (value := first(item)) is None else apply(value)


def _membership(expression: Expression, read: Function) -> Function:
    constants, is_member = expression.operands[1], expression._is_member

    def is_in(item: Any) -> bool | None:
        if (value := read(item)) is None:
            return None
        try:
            return is_member(value)
        except TypeError as error:
            raise _unfit(expression, value, next(iter(constants), value), error) from None

    return is_in


def _logic(left: Function, right: Function, *, decides: bool) -> Function:
    """Return `&` or `|`. If one side has the truth `decides`, that is the result, and the right side is not needed."""

    def logic(item: Any) -> bool | None:
        if (one := left(item)) is not None and bool(one) is decides:
            return decides
        if (other := right(item)) is not None and bool(other) is decides:
            return decides
        return None if one is None or other is None else not decides

    return logic


def _calculation(expression: Expression, left: Function, right: Function) -> Function:
    symbol, last = expression.symbol, expression.operands[1]
    apply = (COMPARISONS | ARITHMETIC)[symbol]

    def calculate(item: Any) -> Any:
        one, other = left(item), right(item)
        if one is None or other is None:
            return None
        try:
            value = apply(one, other)
        except TypeError as error:
            raise _unfit(expression, one, other, error) from None
        return None if type(value) is float and value != value else value

    if last.symbol != "value" or symbol not in COMPARISONS:
        return calculate
    constant = last.operands[0]
    carefully, plain = (
        comparer(apply, constant),
        {str: (str,), int: (float, int), float: (float, int)}.get(type(constant), ()),
    )

    def compare(item: Any) -> Any:  # most filters are this, and it saves a call
        if (value := left(item)) is None:
            return None
        try:
            return apply(value, constant) if type(value) in plain else carefully(value)
        except TypeError as error:
            raise _unfit(expression, value, constant, error) from None

    return compare


def _unfit(expression: Expression, one: Any, other: Any, error: TypeError) -> TypeError:
    is_text = isinstance(one, str) != isinstance(other, str)
    remedy = (
        "; one side is text, so change the constant, or the type of the field (for a file, with types=)"
        if is_text
        else ""
    )
    return TypeError(f"{expression}: {error}{remedy}")
