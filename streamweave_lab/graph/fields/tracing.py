"""Find out how a graph uses the fields of its sources, by following their items through the nodes.

A source of texts, such as a CSV file without types, needs this to decide which columns to convert to numbers. `Graph`
calls `field_uses` when it is built. The result has a set of `Use` flags for each field, such as CALCULATED or TEXT.

From each source the edges are followed downstream. The facts of each node name its *readers*: `sw.col` expressions
(trees with a `symbol` and `operands`), and functions of the user's. Of a function, only the string constants are known,
as a guess at the fields that it reads.

The `operands` of an expression are other expressions, with these exceptions: "field" has the name, "value" has the
constant, and "is_in" and "cast" have the choices or the type's name as their second operand. `expression_of(reader)`
returns the expression behind a reader, or None for a function of the user's.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date
from itertools import islice
from types import FunctionType
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import ConfigError, NoSuchFieldError
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.facts import Facts, facts_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import ARITHMETIC, COMPARISONS
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.fields.settings import Values, bound
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.fields.uses import FieldUses, GivesTexts, Use
from streamweave_lab.graph.items.event_time import from_iso
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import STOP, edges_after

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Edge, In

_MAX_SEARCHED = 1000
"""How many entries of a container are examined at most. A larger one holds data."""
_USE_IN_CAST = {
    "str": Use.TEXT,
    "Decimal": Use.TEXT,  # a float would lose digits
    "bool": Use.TRUTH,
    "int": Use.CALCULATED,
    "float": Use.CALCULATED,
}

_Route = tuple[str, ...] | None
"""The names of the nodes that have made new rows of an item, and so may have renamed or added fields.

It is None once another node may have changed the item, so that names no longer lead back to the source.
"""


def field_uses(nodes: Collection[Node], edges: Sequence[Edge], settings: Values) -> dict[str, FieldUses]:
    """Return the uses for each source of texts, by its name. The edges must have no cycle.

    `settings` has the values that each `sw.setting` stands for, as far as they are known.
    """
    sources = [node for node in nodes if isinstance(node, Source)]
    if not any(isinstance(source, GivesTexts) for source in sources):
        return {}
    facts = {node.name: facts_of(node) for node in nodes}
    traces = [_Trace(source, edges, facts, settings) for source in sources]
    # If one side of a join has numbers or dates in its key, the other side must convert its texts to match them.
    typed_keys = [(trace, slot) for trace in traces for slot, name in trace.join_keys if trace.may_have_values(name)]
    for trace in traces:
        for slot, name in trace.join_keys:
            if any(other is not trace and other_slot == slot for other, other_slot in typed_keys):
                trace.by_name[name] |= Use.JOINED
    return {trace.source.name: trace.uses() for trace in traces if isinstance(trace.source, GivesTexts)}


class _Trace:
    """What happens to the items of one source."""

    def __init__(
        self, source: Source[Any], edges: Sequence[Edge], facts: Mapping[str, Facts], settings: Values
    ) -> None:
        self._facts = facts
        self.source = source
        self._settings = settings
        self.by_name: dict[str, Use] = defaultdict(lambda: Use.NONE)
        self.join_keys: list[tuple[tuple[str, int], str]] = []
        """The fields that are keys of joins, as (slot, field). A slot is the name of a join and an index in its key."""
        self._pairs: list[tuple[str, str]] = []
        """Fields that are compared with each other or added up, so that they need the same type."""
        self._in_functions: set[str] = set()
        """The string constants in the user's functions."""
        self._has_unknown_code = False
        """Whether the items reach code of the user's that may read any field."""
        self._is_table = False
        """Whether the items reach a node that makes new rows. All columns are then converted by default."""
        self._shows_all = False
        """Whether whole rows reach a function or a sink."""
        if source.time is not None and named_time_of(source.time) is None:  # time= is a function of the user's
            for name in _texts_in(source.time) or ():
                self.by_name[name] |= Use.TEXT  # it parses these fields itself
            self._note_function(source.time)
            self._shows_all = True
        senders = {edge.source.node.name for edge in edges}
        for edge, route in edges_after(edges, source.name, (), self._route_on):
            self._visit(edge.target, route, has_receivers=edge.target.node.name in senders)

    def uses(self) -> FieldUses:
        """Return the findings."""
        by_name = dict(self.by_name)
        for name in by_name:
            if self._has_unknown_code or name in self._in_functions:
                by_name[name] |= Use.IN_FUNCTION
        return FieldUses(by_name, tuple(self._pairs), self._is_table, self._shows_all, frozenset(self._in_functions))

    def may_have_values(self, name: str) -> bool:
        """Return whether a field may hold something other than text, such as numbers or dates."""
        if not isinstance(self.source, GivesTexts):
            return not isinstance(_first_value(self.source, name), str | None)
        keeps_text = self.source._keeps_text(name)  # None if that depends on the uses
        return self.uses().needs_values(name) if keeps_text is None else not keeps_text

    def _route_on(self, edge: Edge, route: _Route) -> Any:
        """Return the route of the items on an edge, given that at its sender; STOP if no cell of the source is in them.

        The walk goes on when the route has become None, because a function there may still get the source's cells.
        """
        sender, port = edge.source.node.name, edge.source.name
        facts = self._facts[sender]
        if port == "error":
            return STOP
        if port == "late" or sender == self.source.name or facts.sends == "items":  # these leave as they came
            return route
        if _sends_only_named(facts):
            return STOP
        return (*route, sender) if facts.sends == "rows" and route is not None else None

    def _visit(self, port: In[Any], route: _Route, *, has_receivers: bool) -> None:
        """Note what a node reads from the items of one input port."""
        facts = self._facts[port.node.name]
        for function in facts.functions:
            self._note_function(function)
        if route is None:
            return
        self._is_table |= facts.sends == "rows"
        rows_travel_on = facts.passes_fields and has_receivers
        if facts.functions or not (_sends_only_named(facts) or rows_travel_on):  # whole rows are seen, as in a sink
            self._shows_all |= all(self._facts[name].picks is None for name in route)
        for reader, use, read_port in facts.reads:
            if read_port in (None, port.name) and (expression := expression_of(reader)) is not None:
                if facts.matches_keys and use is Use.KEY:
                    names = enumerate(self._name_at_source(name, route) for name in names_of(reader) or ())
                    self.join_keys += [((port.node.name, index), name) for index, name in names if name is not None]
                with suppress(ConfigError):  # a start refuses such values
                    expression = bound(expression, self._settings)
                self._note_expression(expression, use, route)

    def _name_at_source(self, name: str | None, route: Sequence[str]) -> str | None:
        """Return what the source calls a field that has come along this route; None if a node has made the field."""
        for node in reversed(route):
            name = None if name is None else self._facts[node].name_before(name)
        return name

    def _note_function(self, function: object) -> None:
        """Note which fields a function of the user's may read."""
        texts = _texts_in(function)
        self._in_functions |= texts or set()
        self._has_unknown_code |= texts is None

    def _note_expression(self, expression: Expression, use: Use, route: Sequence[str]) -> None:
        """Note the fields of an expression whose own value is used in this way."""
        if expression.symbol == "field":
            if (name := self._name_at_source(expression.operands[0], route)) is not None:
                self.by_name[name] |= use
            return
        parts = [each for each in expression.operands if isinstance(each, Expression)]
        has_two_fields = [each.symbol for each in parts] == ["field", "field"]
        if has_two_fields and expression.symbol in (*COMPARISONS, "+", "fill_null"):
            one, other = (self._name_at_source(each.operands[0], route) for each in parts)
            if one is not None and other is not None:
                self._pairs.append((one, other))
        for part in parts:
            self._note_expression(part, _use_of_operands(expression, parts, use), route)


# --- Expressions ---


def _use_of_operands(expression: Expression, parts: list[Expression], use: Use) -> Use:
    """Return how an operator uses its operands, `parts`, given the `use` of its own result."""
    symbol = expression.symbol
    constants = [each.operands[0] for each in parts if each.symbol == "value"]
    if symbol == "tuple":
        return use
    if symbol == "is_in":
        return _use_beside(expression._choices)
    if symbol == "is_null":
        return Use.TESTS_MISSING
    if symbol == "fill_null":
        return use | Use.TESTS_MISSING | _use_beside(constants)
    if symbol == "cast":
        return Use.SKIPS_MISSING | _USE_IN_CAST.get(expression.operands[1], Use.ORDERED)
    if symbol in ("&", "|", "~"):
        return Use.TRUTH | _use_beside(constants)
    if symbol in COMPARISONS and constants:
        return _use_beside(constants)
    if any(map(_is_text, parts)):
        return Use.TEXT
    if symbol in COMPARISONS:  # JOINED: a field must match a computed value, which may be a number or a date
        return Use.ORDERED if all(each.symbol == "field" for each in parts) else Use.ORDERED | Use.JOINED
    return Use.CALCULATED if symbol in (*ARITHMETIC, "negative", "abs", "round") else Use.VALUE


def _use_beside(constants: Iterable[object]) -> Use:
    """Return the use of a field that is compared with these constants."""
    use = Use.NONE
    for constant in islice(constants, _MAX_SEARCHED):
        if isinstance(constant, str):
            use |= Use.VALUE if _is_iso_time(constant) else Use.TEXT
        elif isinstance(constant, bool):
            use |= Use.CALCULATED | Use.TRUTH
        else:
            use |= Use.CALCULATED
    return use


def _is_iso_time(text: str) -> bool:
    """Return whether a text can be compared both with texts and with times."""
    with suppress(ValueError):
        return "-" in text and isinstance(from_iso(text), date)
    return False


def _is_text(expression: Expression) -> bool:
    """Return whether an expression is sure to give text."""
    if expression.symbol == "+":
        return any(map(_is_text, expression.operands))
    if expression.symbol == "cast":
        return bool(expression.operands[1] == "str")
    return expression.symbol == "value" and isinstance(expression.operands[0], str)


# --- Nodes ---


def _sends_only_named(facts: Facts) -> bool:
    """Return whether a node sends nothing but what it makes of the fields that it names."""
    return facts.sends == "values" and not facts.functions


def _texts_in(function: object) -> set[str] | None:
    """Return the texts in the code of a function, which name the fields that it reads; None if it may read any."""
    if not isinstance(function, FunctionType):
        return None
    codes = list(with_inner(function.__code__))
    if any(name in ("items", "values") for code in codes for name in code.co_names):  # it loops over a row
        return None
    constants = [constant for code in codes for constant in code.co_consts]
    constants += [each for group in constants if isinstance(group, tuple) for each in group[:_MAX_SEARCHED]]
    texts = {each for each in constants if isinstance(each, str) and each != function.__doc__}
    return texts if texts else None  # without any text, it must get its names from elsewhere


def _first_value(source: Node, name: str) -> object:
    """Return the first value of a field in the list or table that a source was given; None if it is not known."""
    items = facts_of(source).contents()
    if not (isinstance(items, list | tuple) or hasattr(items, "rows_from")):  # only a table has `rows_from`
        return None
    read = Expression("field", name).function
    with suppress(Exception):  # the run reports an item that cannot be read
        for item in islice(items, _MAX_SEARCHED):
            with suppress(NoSuchFieldError):
                if (value := read(item)) is not None:
                    return value
    return None
