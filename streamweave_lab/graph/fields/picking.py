"""Turn an argument that picks something from an item, such as `key=`, into a function.

The user may give a function, the name of a field, a list of names, or a `sw.col` expression. Names become expressions
too. The function that is made from an expression keeps it in its attribute `expression`, so that the engine can later
ask which fields a node reads. `owner` and `argument` name the node and its parameter in messages.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, cast, overload

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.user_functions import check_function
from streamweave_lab.graph.fields.expressions import Expression, col
from streamweave_lab.graph.fields.no_values import refuse_aggregate
from streamweave_lab.graph.fields.on_rows import is_meant_as_text
from streamweave_lab.helpers.showing import show

Names = str | Sequence[str]
"""The name of a field, or a list of names for a tuple of their values."""


@overload
def picker(
    owner: object, argument: str, pick: Callable[..., Any] | Names, *, needed: bool = False
) -> Callable[[Any], Any]: ...
@overload
def picker(
    owner: object, argument: str, pick: Callable[..., Any] | Names | None, *, needed: bool = False
) -> Callable[[Any], Any] | None: ...
def picker(owner: object, argument: str, pick: Any, *, needed: bool = False) -> Callable[[Any], Any] | None:
    """Return the function for an argument such as `key=`.

    A function is checked and returned as it is. None is returned as it is too, unless the argument is `needed`.

    Raises: GraphError that names the owner, the argument and the remedy; also for an expression with a `sw.setting`.
    """
    expression = expression_of(pick)
    if expression is not None and expression._settings:
        remedy = "write a constant" if argument == "time" else "write a constant, or name a column that an Assign makes"
        raise GraphError(f"{owner}: {argument}= cannot follow the setting {expression._settings[0].name!r}; {remedy}")
    return _function_for(owner, argument, pick, needed=needed)


def live_picker(owner: object, argument: str, pick: Callable[..., Any] | Names) -> Callable[[Any], Any]:
    """Like `picker` for an argument that is needed, and that may have settings, because its node binds them."""
    return cast("Callable[[Any], Any]", _function_for(owner, argument, pick, needed=True))


def _function_for(owner: object, argument: str, pick: Any, *, needed: bool) -> Callable[[Any], Any] | None:
    if isinstance(pick, str):
        return col(pick).function
    if isinstance(pick, Expression):
        return pick.function
    if is_named(pick):
        return Expression("tuple", *map(col, pick)).function
    refuse_aggregate(owner, pick)
    if not callable(pick) and (needed or pick is not None):
        raise GraphError(f"{owner}: {argument}= needs a function, a field name or a list of names, not {show(pick)}")
    check_function(owner, argument, pick)
    return cast("Callable[[Any], Any] | None", pick)


def predicate_of(owner: object, argument: str, pick: Callable[..., Any] | str) -> Callable[[Any], Any]:
    """Return the function for an argument that says yes or no. As for `live_picker`, its node must bind settings.

    Raises: GraphError, also for a list of names.
    """
    if isinstance(pick, list | tuple):
        raise GraphError(
            f"{owner}: {argument}= needs a function, one field name or a condition, not {show(pick)}; "
            f'join conditions as in sw.col("a") & sw.col("b")'
        )
    function = live_picker(owner, argument, pick)
    expression = expression_of(function)
    return function if expression is None else expression._condition  # its form that gives True, False or None


def is_named(pick: object) -> bool:
    """Return whether this is a name, a list of names or an expression."""
    if isinstance(pick, list | tuple):
        return bool(pick) and all(isinstance(each, str) for each in pick)
    return isinstance(pick, str | Expression)


def expression_of(f: object) -> Expression | None:
    """Return the expression that a function was made from; None if it is the user's own."""
    if isinstance(f, Expression):
        return f
    found = getattr(f, "__dict__", {}).get("expression")
    # A decorator that uses functools.wraps copies the attribute to another function.
    return found if isinstance(found, Expression) and not hasattr(f, "__wrapped__") else None


def names_of(f: object) -> tuple[str, ...] | None:
    """Return the names if `f` only picks one field or a list of fields; otherwise None."""
    expression = expression_of(f)
    if expression is None:
        return None
    parts = expression._members
    return tuple(part.operands[0] for part in parts) if all(part._is_field for part in parts) else None


def may_be_mistaken_text(f: object) -> bool:
    """Return whether text that `f` returns deserves a warning if it looks like a number.

    That is so if `f` reads by name, and the user has not said with `cast(str)` that text is meant.
    """
    expression = expression_of(f)
    return expression is not None and not is_meant_as_text(expression)


def is_same_pick(one: object, other: object) -> bool:
    """Return whether two functions are sure to pick the same from each item."""
    if (names := names_of(one)) is None:
        return one == other
    return names == names_of(other) and repr(expression_of(one)) == repr(expression_of(other))
