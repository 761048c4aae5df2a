"""Follow the field of `time=` through a graph, so that later expressions take it to be in the `zone=` given with it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import tzinfo
from functools import partial

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.settings import Bind
from streamweave_lab.graph.fields.times import NamedTime, changing_zone_of, named_time_of
from streamweave_lab.graph.items.date_formats import NO_YEAR
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.operations.clocks import UNKNOWN, TimeFacts
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.helpers.grouping import grouped

Clocks = dict[str, TimeFacts]
"""By the name of a field."""


def clock_binders(nodes: Iterable[Node], edges: Iterable[Edge]) -> dict[str, Bind]:
    """Return by node the function that gives the fields of its expressions their clocks.

    `nodes` come after those that send to them. Raises: GraphError for event times that are sure to be wrong.
    """
    senders = grouped((edge.target.node.name, edge.source) for edge in edges)
    sent: dict[tuple[str, str], Clocks] = {}
    binders: dict[str, Bind] = {}
    for node in nodes:
        facts = facts_of(node)
        first, *others = [sent.get((port.node.name, port.name), {}) for port in senders.get(node.name, ())] or [{}]
        taken = {name: clock for name, clock in first.items() if all(each.get(name) == clock for each in others)}
        made, by_formula = dict(taken), {}
        for column, formula in facts.formulas.items():  # each sees the columns before it
            by_formula[repr(formula)] = dict(made)
            made[column] = UNKNOWN if formula is None else _with_clocks(made, formula)._clock
        if any(clock.zone for clocks in (taken, made) for clock in clocks.values()):
            binders[node.name] = partial(_bound, taken, by_formula)
        passed = {name: taken.get(facts.name_before(name) or "", UNKNOWN) for name in facts.picks or taken}
        passed |= {name: made[name] for name in facts.formulas if facts.passes_fields}
        if (named := _named_time(node)) is not None:
            passed |= _clocks_of_time(node, named, taken)
        sent |= {(node.name, port): taken if port == "late" else passed for port in node.outputs if port != "error"}
    return binders


def zone_given_to(node: Node) -> tzinfo | None:
    """Return the `zone=` of a source or a SetTime."""
    return changing_zone_of(_time_of(node)) if (named := _named_time(node)) is None else named.zone


def _named_time(node: Node) -> NamedTime | None:
    return named_time_of(_time_of(node), or_formatted=True)


def _time_of(node: Node) -> object:
    return node.time if isinstance(node, TimeOrigin) else None


def _clocks_of_time(node: Node, named: NamedTime, taken: Clocks) -> Clocks:
    """Return the clocks that `zone=` gives to the fields of `time=`. Raises: GraphError."""
    before = _with_clocks(taken, named.expression)._clock
    if before.yearless_format:
        raise GraphError(f"{node!r}: its time= is read with the format {before.yearless_format!r}, which {NO_YEAR}")
    if before.is_from_epoch and named.zone != before.zone:
        raise GraphError(f'{node!r}: its time= comes from sw.from_epoch, which gives times in UTC; give zone="UTC"')
    given = dict.fromkeys(named.expression.fields, TimeFacts(named.zone))
    is_on_that_clock = named.zone is not None and _with_clocks(given, named.expression)._clock == TimeFacts(named.zone)
    return given if is_on_that_clock else {}


def _bound(taken: Clocks, by_formula: Mapping[str, Clocks], expression: Expression) -> Expression:
    return _with_clocks(by_formula.get(repr(expression), taken), expression)


def _with_clocks(clocks: Clocks, expression: Expression) -> Expression:
    if clocks.keys().isdisjoint(expression.fields):
        return expression
    operands = (_with_clocks(clocks, each) if isinstance(each, Expression) else each for each in expression.operands)
    copy = Expression(expression.symbol, *operands)
    if expression._is_field:
        copy._meaning, copy._clock = expression._meaning, clocks[expression.operands[0]]
    return copy
