"""The texts of expressions, as a program would write them. Checkpoints hold these texts, so they must not change."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.graph.operations.choices import branches_of
from streamweave_lab.graph.operations.methods import parameters_of
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression


def bracketed(expression: Expression) -> str:
    """Return the text of an expression for use inside another: in brackets if it is an operator."""
    is_operator = expression._without_value._operation.show in (infix, prefix, minus, listed)
    return f"({expression})" if is_operator else repr(expression)


def field(expression: Expression) -> str:
    """Write `col('a')`."""
    return f"col({expression.operands[0]!r})"


def constant(expression: Expression) -> str:
    """Write a value; for a setting its name, so that checkpoints and warnings know it after a change."""
    return repr(expression._without_value) if expression._settings else show(expression.operands[0])


def setting(expression: Expression) -> str:
    """Write `setting('least')`."""
    return f"setting({expression.operands[0].name!r})"


def listed(expression: Expression) -> str:
    """Write `[a, b]`."""
    return repr([*expression.operands])


def nested(expression: Expression) -> str:
    """Write `a['city']`."""
    return f"{bracketed(expression.operands[0])}[{expression.operands[1]!r}]"


def infix(expression: Expression) -> str:
    """Write `a + b`."""
    return f" {expression.symbol} ".join(map(bracketed, expression.operands))


def prefix(expression: Expression) -> str:
    """Write `~a`."""
    return expression.symbol + bracketed(expression.operands[0])


def minus(expression: Expression) -> str:
    """Write `-a`."""
    return f"-{bracketed(expression.operands[0])}"


def function(expression: Expression) -> str:
    """Write `coalesce(a, b)`."""
    return f"{expression.symbol}({', '.join(map(repr, expression.operands))})"


def call(expression: Expression, arguments: list[str] | None = None) -> str:
    """Write `a.round(2)`."""
    written = map(str, expression.operands[1:]) if arguments is None else arguments
    return f"{bracketed(expression.operands[0])}.{expression.symbol}({', '.join(written)})"


def membership(expression: Expression) -> str:
    """Write `a.is_in([1, 2])`."""
    values = expression.operands[1]
    return call(expression, [show(sorted(values, key=repr))] if isinstance(values, frozenset) else None)


def method(expression: Expression) -> str:
    """Write `a.str.contains('x', literal=True)`, without the arguments that have their defaults."""
    return call(expression, _arguments(expression))


def of_library(expression: Expression) -> str:
    """Write `from_epoch(a, time_unit='ms')`."""
    return f"{expression.symbol}({', '.join([repr(expression.operands[0]), *_arguments(expression)])})"


def _arguments(expression: Expression) -> list[str]:
    arguments = []
    for (name, default), value in zip(parameters_of(expression).items(), expression.operands[1:], strict=True):
        text = repr(value) if isinstance(value, type(expression)) else show(value)
        if text != repr(default):
            arguments.append(text if default is ... else f"{name}={text}")
    return arguments


def branches(expression: Expression) -> str:
    """Write `when(a).then(b).otherwise(c)`."""
    return ".".join(
        f"otherwise({result})" if condition is None else f"when({condition}).then({result})"
        for condition, result in branches_of(expression)
    )
