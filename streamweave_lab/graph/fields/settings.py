"""`sw.setting`: a part of an expression that stands for a live setting, and how it gets its value.

The node that the user draws keeps an *open* expression, in which a setting is `Expression("setting", declaration)`.
Such an expression cannot be calculated. Each time that the node's running copy gets a configuration, it replaces the
expression by a *bound* one, which has an ordinary constant in that place. So all code for rows and columns sees only
constants, and treats them as any other. A bound constant remembers its `origin`, which is shown in its place, and from
which it is bound again at the next change.

Only nodes that derive from `TakesSettings` do this. The graph refuses a setting in any other place.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from decimal import Decimal
from functools import reduce
from typing import Any, cast, get_args

from streamweave_lab.config.fields import leaves
from streamweave_lab.config.messages import FieldProblem
from streamweave_lab.config.model import Config
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.fields.declarations import CONSTANT_TYPES, LISTS, Declaration, declared, why_no_constant
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.operations.methods import argument_problem
from streamweave_lab.graph.values.node_warnings import current_node_warnings
from streamweave_lab.helpers.showing import show

Values = Mapping[str, Any]
"""The values of settings, by dotted name."""
Bind = Callable[[Expression], Expression]
"""Returns the expression that a running node calculates in the place of one that it has."""


def setting(
    name: str,
    default: Any = ...,
    *,
    ge: float | Decimal | None = None,
    le: float | Decimal | None = None,
    gt: float | Decimal | None = None,
    lt: float | Decimal | None = None,
    description: str | None = None,
) -> Expression:
    """Return a constant for an expression that can change while the graph runs.

        valid = sw.Filter("valid", sw.col("temp") > sw.setting("least", -50, ge=-100, le=50))
        await run.configure(least=0)

    The graph builds a Config class with a live field for each of its settings: `graph.config_class`. So the value can
    also come from a file, as in `graph.start("plant.toml")`, from the variable STREAMWEAVE_LEAST, or from the console,
    where a number with two limits gets a slider and `description` is shown. Each item is handled under exactly one
    value, as if that were a constant in the code. The graph stays on columns. On workers, an item that moves to another
    shard during a change may meet the new value there.

    `default` gives the type: a number, a text, True or False, a Decimal, a date, a time or a timedelta; or a list of
    these, as in `sw.col("sensor").is_in(sw.setting("sensors", ["a"]))`. A whole number also takes fractions. Declare a
    setting once; elsewhere `sw.setting("least")` refers to it. If it has no default anywhere, it must be set.

    If you start the graph with a Config of your own, `name` is a field of that, with dots for sections. Then the
    field's type and default count, and the limits of both.

    Settings work in Filter, Route, Map, FlatMap, Assign, Expect and Iterate, and in aggregates, where a change
    holds for later items and open windows keep what they have. They are refused where a change would spoil state, as in
    `key=` and `time=`, and in your own nodes and functions, which read the configuration instead.

    Raises: GraphError for a name that no field can have, and for a default that is missing or outside the limits.
    """
    place = Expression("setting", declared(name, default, {"ge": ge, "gt": gt, "le": le, "lt": lt}, description))
    if current_node_warnings() is not None:  # a function is calling this for an item, and expects a value
        raise place._no_value_error()
    return place


class TakesSettings:
    """A base of built-in nodes whose expressions, the `reads` of their facts, may have settings."""

    _with_cells: Bind | None = None
    """The engine sets this on a running copy that reads cells of a CSV file, or times in the zone of a source."""

    def _bind_expressions(self, bind: Bind) -> None:
        """Use the bound expressions from the next item on. Set new attributes: the drawn node shares the old ones."""
        raise NotImplementedError


def expressions_with_settings(node: object) -> list[Expression]:
    """Return the expressions of a node that get the values of settings."""
    reads = declared_facts(cast(Any, node)).reads if isinstance(node, TakesSettings) else ()
    found = (expression_of(read.reader) for read in reads)
    return [expression for expression in found if expression is not None and expression._settings]


def settings_of(node: object) -> list[Declaration]:
    """Return the declaration of each use of a setting in a node."""
    return [each for expression in expressions_with_settings(node) for each in expression._settings]


def give_settings(node: Any, config: Config | None) -> None:
    """Give the running copy of a node the values of its settings; without a configuration, their defaults.

    A node that would lack a default stays as it is, and refuses items until it gets a configuration.

    Raises: ConfigError if a value is lacking or cannot be used. The node is then unchanged.
    """
    declarations = settings_of(node)
    if not declarations:
        return
    values = defaults_of(declarations) if config is None else values_in(config, declarations)
    if config is None and any(each.name not in values for each in declarations):
        return
    if problems := tuple(problems_with(node, values)):
        raise ConfigError(node.name, problems)
    with_cells = node._with_cells or (lambda expression: expression)
    node._bind_expressions(lambda expression: with_cells(bound(expression, values)))


def defaults_of(declarations: Iterable[Declaration]) -> dict[str, Any]:
    """Return the defaults of those settings that have one."""
    return {each.name: each.default for each in declarations if each.default is not None}


def values_in(config: Config, declarations: Iterable[Declaration]) -> dict[str, Any]:
    """Return the values of those settings for which a configuration has a field."""
    values = {each.name: reduce(_field_of, each.name.split("."), config) for each in declarations}
    return {name: value for name, value in values.items() if value is not _NO_FIELD}


def samples_in(config: Config, declarations: Iterable[Declaration]) -> dict[str, Any]:
    """Like `values_in`, but an empty list gets one value of its type, which shows how it uses a column."""
    samples = values_in(config, declarations)
    for leaf in leaves(type(config)):
        if isinstance(samples.get(leaf.name), LISTS) and not samples[leaf.name]:
            kinds = _constant_types_in(leaf.info.annotation)
            samples[leaf.name] = [0] if kinds and str not in kinds else [""]
    return samples


def problems_with(node: Any, values: Values) -> Iterator[str]:
    """Yield a sentence for each expression of a node that cannot be bound to these values."""
    for expression in expressions_with_settings(node):
        try:
            bound(expression, values)
        except ConfigError as error:
            yield from error._with_fields


def bound(expression: Expression, values: Values) -> Expression:
    """Return an expression with these values for its settings. Raises: ConfigError if one is lacking or unfit."""
    if not expression._settings:
        return expression
    expression = expression._without_value
    if expression._is_setting:
        return _constant(expression, values)
    if expression._has_choices and isinstance(expression.operands[1], Expression):
        operands = [bound(expression.operands[0], values), _choices(expression.operands[1], values)]
    else:
        operands = [bound(each, values) if isinstance(each, Expression) else each for each in expression.operands]
    with_values = Expression(expression.symbol, *operands)
    if problem := argument_problem(with_values):
        name = expression._settings[-1].name
        raise ConfigError("settings", (FieldProblem(f"{name}: does not fit {expression}: {problem}", name),))
    return with_values if expression.fields else _calculated(expression, with_values, values)


def bound_function(f: Callable[..., Any], bind: Bind) -> Callable[..., Any]:
    """Return the function of the bound expression for that of an expression; any other function as it is."""
    if (expression := expression_of(f)) is None:
        return f
    return bind(expression)._condition if vars(f).get("is_condition") else bind(expression).function


_NO_FIELD = object()


def _field_of(section: Any, name: str) -> Any:
    if section is None:  # a section that is not set
        return None
    return getattr(section, name) if name in getattr(type(section), "model_fields", ()) else _NO_FIELD


def _constant_types_in(annotation: Any) -> set[type]:
    """Return the types of plain values in an annotation such as `list[int] | None`."""
    own = {each for each in CONSTANT_TYPES if each is annotation}
    return own.union(*map(_constant_types_in, get_args(annotation)))


def _constant(place: Expression, values: Values) -> Expression:
    """Return the bound form of a setting that stands for one value."""
    declaration: Declaration = place.operands[0]
    value = _value_of(declaration, values)
    if isinstance(value, LISTS):
        raise _unfit(declaration, value, "must be one value; only is_in(…) takes a list")
    if rule := why_no_constant(value):
        raise _unfit(declaration, value, rule)
    if rule := declaration.broken_limit(value):
        raise _unfit(declaration, value, f"{rule}, as {declaration} says")
    return Expression("value", value, place)


def _choices(place: Expression, values: Values) -> Expression:
    """Return the bound form of the setting in `is_in`."""
    place = place._without_value
    declaration: Declaration = place.operands[0]
    value = _value_of(declaration, values)
    if not isinstance(value, LISTS):
        raise _unfit(declaration, value, 'must be a list for is_in(…), such as ["a", "b"]')
    for member in value:
        if rule := why_no_constant(member) or declaration.broken_limit(member):
            raise _unfit(declaration, value, f"each of its values {rule}")
    return Expression("value", frozenset(value), place)


def _calculated(origin: Expression, with_values: Expression, values: Values) -> Expression:
    """Return the constant that a part without fields comes to. Python too calculates `2 * 5` before it compares."""
    given = ", ".join(dict.fromkeys(f"{each.name} = {show(values[each.name], 60)}" for each in origin._settings))
    first = next(each.name for each in origin._settings)
    try:
        value = with_values.function(None)
    except (ArithmeticError, TypeError, ValueError, LookupError) as error:
        reason = str(error).partition("; ")[0].removeprefix(f"{origin}: ")  # its remedy is about items
        raise ConfigError(
            "settings", (FieldProblem(f"{given}: {origin} cannot be calculated: {reason}", first),)
        ) from None
    if value is None:
        raise ConfigError("settings", (FieldProblem(f"{given}: {origin} has no value then", first),))
    return Expression("value", value, origin)


def _value_of(declaration: Declaration, values: Values) -> Any:
    if declaration.name not in values:
        name = declaration.name
        remedy = f"give it a default, as in sw.setting({name!r}, 0), or give a configuration with this field"
        raise ConfigError("settings", (FieldProblem(f"{name}: has no value; {remedy}", name),))
    return values[declaration.name]


def _unfit(declaration: Declaration, value: Any, rule: str) -> ConfigError:
    shown = list(value) if isinstance(value, tuple) else value
    # Only the type of any other object is named, because its text may have a secret.
    members = value if isinstance(value, LISTS) else [value]
    is_plain = all(each is None or not why_no_constant(each) for each in members)
    subject = f" = {show(shown, 60)}:" if is_plain else f": is a {type(value).__name__}, but"
    return ConfigError("settings", (FieldProblem(f"{declaration.name}{subject} {rule}", declaration.name),))
