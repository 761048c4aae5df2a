"""Check the arguments of a method such as `.str.slice(0, 2)`, and apply it to rows.

The operands of such an expression are the expression before the dot, and then one for each further parameter of the
row's function `python`. An argument is a plain value, or an expression such as a `sw.setting`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import time, timedelta, timezone, tzinfo
from functools import partial
from types import FunctionType, NoneType
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.graph.fields.on_rows import Function, function_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.operations.clocks import zone_of_step
from streamweave_lab.graph.values.dates import on_clock_of, stepped_in
from streamweave_lab.graph.values.equality import disambiguate_time
from streamweave_lab.graph.values.node_warnings import current_node_warnings, warn_once
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression


class Subject(NamedTuple):
    """The values that have a method."""

    use: Use
    checked: Function
    """Returns a value in the form that the method takes. Raises: TypeError with the remedy."""
    sample: Any
    """A value on which the arguments are tried when the expression is written."""


TYPES_BY_PARAMETER: dict[str, tuple[tuple[type, ...], str]] = {
    name: (types, words)
    for names, types, words in (
        ("prefix suffix pattern value by ambiguous non_existent time_unit", (str,), "text"),
        ("characters format time_zone", (str, NoneType), "text"),
        ("offset index group_index n", (int,), "a whole number"),
        ("length", (int, NoneType), "a whole number"),
        ("base", (int, float), "a number"),
        ("literal strict null_on_oob", (bool,), "True or False"),
        ("every", (str, timedelta), 'a length of time such as "15m" or "1mo"'),
    )
    for name in names.split()
}


def parameters_of(expression: Expression) -> dict[str, Any]:
    """Return the default of each parameter of a method; `...` if it has none."""
    python = expression._operation.python
    if not isinstance(python, FunctionType):
        return {}
    names = python.__code__.co_varnames[1 : python.__code__.co_argcount]
    return dict.fromkeys(names, ...) | dict(zip(reversed(names), reversed(python.__defaults__ or ()), strict=False))


def constant_arguments(expression: Expression) -> list[Any] | None:
    """Return the values of the arguments; None unless they are the same for all items."""
    if not all(each._is_constant and each.operands[0] is not None for each in expression._inputs[1:]):
        return None
    return [each.operands[0] if isinstance(each, type(expression)) else each for each in expression.operands[1:]]


def argument_problem(expression: Expression) -> str | None:
    """Return what is wrong with the arguments of a method, as far as they are known. Other operations have none."""
    operation = expression._operation
    if operation.subject is None:
        return None
    arguments = constant_arguments(expression)
    for name, value in zip(parameters_of(expression), arguments or expression.operands[1:], strict=True):
        types, words = TYPES_BY_PARAMETER[name]
        if not isinstance(value, (*types, type(expression))):
            return f"{name} must be {words}, not {show(value, 80)}"
    try:
        with suppress(IndexError):  # the sample of a list is empty
            if arguments:
                operation.python(operation.subject.sample, *arguments)
    except (ArithmeticError, ValueError) as error:
        return str(error)
    return None


def of_values(expression: Expression) -> Callable[..., Any]:
    """Return the function of a value and the arguments, none of which is missing. Its errors name the expression."""
    operation: Any = expression._operation
    python, checked = operation.python, operation.subject.checked

    if zone := zone_of_step(expression):
        python = partial(_in_zone, zone, python)
    if operation.reads_zone:
        checked = partial(_with_zone, expression, checked)

    def apply(value: Any, *arguments: Any) -> Any:
        try:
            return python(checked(value), *arguments)
        except TypeError as error:
            raise TypeError(f"{expression}: {error}") from None
        except (ArithmeticError, IndexError, ValueError) as error:
            raise ValueError(f"{expression}: {error}; or connect the port error") from None

    return apply


def _in_zone(zone: tzinfo, step: Callable[..., Any], value: Any, *arguments: Any) -> Any:
    return stepped_in(zone, lambda start: step(start, *arguments), value)


def _with_zone(expression: Expression, checked: Function, value: Any) -> Any:
    moment = checked(value)
    zone = None if getattr(moment, "tzinfo", None) else zone_of_local_times(expression)
    return moment if zone is None else on_clock_of(zone, moment)


def zone_of_local_times(expression: Expression) -> tzinfo | None:
    """Return the zone of the times without one that a method has met. If it would take them for UTC, it may warn."""
    zone = expression._inputs[0]._clock.zone
    if zone is None and expression._gives == "datetime" and (warnings := current_node_warnings()) is not None:
        warnings.warn_of_zone(expression._text)
    return zone


def on_rows(expression: Expression, settle: bool) -> Function:
    """Return a method as a function of an item. It is missing if the value or a calculated argument is."""
    apply, arguments = of_values(expression), constant_arguments(expression)
    readers = {
        index: function_of(each, settle=False)
        for index, each in enumerate(expression.operands)
        if isinstance(each, type(expression))
    }
    read = readers[0]

    def with_constants(item: Any) -> Any:
        return None if (value := read(item)) is None else apply(value, *arguments or ())

    def with_fields(item: Any) -> Any:
        operands = [*expression.operands]
        for index, reader in readers.items():
            operands[index] = reader(item)
        return None if any(operands[index] is None for index in readers) else apply(*operands)

    function = with_fields if arguments is None else with_constants
    if settle and expression._gives in ("datetime", "element"):
        return lambda item: disambiguate_time(function(item))
    return function


def periods(expression: Expression, settle: bool) -> Function:
    """Return `truncate` as a function of an item. It warns if UTC offsets without a zone give one day two starts."""
    start_of = on_rows(expression, settle)
    last: Any = None

    def watched(item: Any) -> Any:
        nonlocal last
        start = start_of(item)
        if start != last and type(getattr(start, "tzinfo", None)) is timezone and start.time() == time():
            if last is not None and last.date() == start.date():
                warn_once(
                    "data.mixed_offsets",
                    f"{expression} gives one day two starts, because its times have different UTC offsets and no zone; "
                    f'name the zone first, as in .dt.convert_time_zone("Europe/Berlin"), or use .dt.date()',
                )
            last = start
        return start

    return watched
