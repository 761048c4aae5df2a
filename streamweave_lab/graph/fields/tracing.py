"""Find out how a graph uses the fields of its sources, by following their items through the built-in nodes.

A source of texts, such as a CSV file without types, needs this to decide which columns to convert to numbers. `Graph`
calls `field_uses` when it is built. The result has a set of `Use` flags for each field, such as CALCULATED or TEXT.

From each source the edges are followed downstream. A built-in node is examined through its attributes, which hold its
*readers*: `sw.col` expressions (trees with a `symbol` and `operands`), folds (aggregates such as `sw.sum("x")`), and
functions of the user's. Of a function, only the string constants are known, as a guess at the fields that it reads. The
operators lie in a higher layer and cannot be imported here, so they are recognised by the names of their classes.

The `operands` of an expression are other expressions, with these exceptions: "field" has the name, "value" has the
constant, and "is_in" and "cast" have the choices or the type's name as their second operand. `expression_of(reader)`
returns the expression behind a reader, or None for a function of the user's.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, is_dataclass
from datetime import date
from itertools import islice
from types import FunctionType
from typing import TYPE_CHECKING, Any, get_args

from streamweave_lab.errors import ConfigError, NoSuchFieldError
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.code.origins import MODULE_PREFIX, is_package_module
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import ARITHMETIC, COMPARISONS
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.fields.settings import Values, bound
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.fields.uses import FieldUses, GivesTexts, Use
from streamweave_lab.graph.items.event_time import from_iso
from streamweave_lab.graph.source import Source

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Edge

_TABLE_NODES = ("Lookup", "Assign", "Select")
_AGGREGATING = ("Window", "Reduce")
_MAX_SEARCHED = 1000
"""How many entries of a container are examined at most. A larger one holds data."""
_USE_IN_ATTRIBUTE = {"_by": Use.ORDERED, "_predicates": Use.TRUTH, "_key": Use.KEY, "_keys": Use.KEY}
"""How a built-in node uses the value of a reader, by the attribute in which it keeps the reader."""
_USE_IN_FOLD = {
    "count": Use.TESTS_MISSING,
    **dict.fromkeys(("sum", "mean", "std", "quantiles"), Use.CALCULATED),
    **dict.fromkeys(("min", "max", "min_by", "max_by"), Use.ORDERED),
}
_USE_IN_CAST = {
    "str": Use.TEXT,
    "Decimal": Use.TEXT,  # a float would lose digits
    "bool": Use.TRUTH,
    "int": Use.CALCULATED,
    "float": Use.CALCULATED,
}

_Route = tuple["Node", ...] | None
"""The table nodes that an item has passed, which may have renamed or added fields.

It is None once another node may have changed the item, so that names no longer lead back to the source.
"""


def field_uses(nodes: Iterable[Node], edges: Sequence[Edge], settings: Values) -> dict[str, FieldUses]:
    """Return the uses for each source of texts, by its name. The edges must have no cycle.

    `settings` has the values that each `sw.setting` stands for, as far as they are known.
    """
    sources = [node for node in nodes if isinstance(node, Source)]
    if not any(isinstance(source, GivesTexts) for source in sources):
        return {}
    edges_by_sender: dict[str, list[Edge]] = defaultdict(list)
    for edge in edges:
        edges_by_sender[edge.source.node.name].append(edge)
    traces = [_Trace(source, edges_by_sender, settings) for source in sources]
    # If one side of a join has numbers or dates in its key, the other side must convert its texts to match them.
    typed_keys = [(trace, slot) for trace in traces for slot, name in trace.join_keys if trace.may_have_values(name)]
    for trace in traces:
        for slot, name in trace.join_keys:
            if any(other is not trace and other_slot == slot for other, other_slot in typed_keys):
                trace.by_name[name] |= Use.JOINED
    return {trace.source.name: trace.uses() for trace in traces if isinstance(trace.source, GivesTexts)}


class _Trace:
    """What happens to the items of one source."""

    def __init__(self, source: Source[Any], edges_by_sender: Mapping[str, list[Edge]], settings: Values) -> None:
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
        """Whether the items reach a table node (see `_is_table_node`). All columns are then converted by default."""
        self._shows_all = False
        """Whether whole rows reach a function or a sink."""
        if source.time is not None and named_time_of(source.time) is None:  # time= is a function of the user's
            for name in _texts_in(source.time) or ():
                self.by_name[name] |= Use.TEXT  # it parses these fields itself
            self._note_function(source.time)
            self._shows_all = True
        self._follow(edges_by_sender)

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

    def _follow(self, edges_by_sender: Mapping[str, list[Edge]]) -> None:
        """Visit all nodes downstream of the source.

        The walk goes on when the route has become None, because a function there may still get the source's cells.
        """
        waiting: list[tuple[Edge, _Route]] = [
            (edge, ()) for edge in edges_by_sender[self.source.name] if edge.source.name != "error"
        ]
        seen = set()
        while waiting:
            edge, route = waiting.pop()
            node, port = edge.target.node, edge.target.name
            if (node, port, route) in seen:
                continue
            seen.add((node, port, route))
            sends_only_named = self._visit(node, port, route)
            passes_on = _passes_fields_on(node)
            rows_travel_on = passes_on and bool(edges_by_sender[node.name])
            if not sends_only_named and not rows_travel_on:  # the trace of the fields ends here, as at a sink
                self._note_whole_rows(route)
            next_route = route if passes_on else None
            if next_route is not None and _is_table_node(node):
                next_route = (*next_route, node)
            for next_edge in edges_by_sender[node.name]:
                if next_edge.source.name == "late":  # late items leave as they came
                    waiting.append((next_edge, route))
                elif next_edge.source.name != "error" and not sends_only_named:
                    waiting.append((next_edge, next_route))

    def _visit(self, node: Node, port: str, route: _Route) -> bool:
        """Note what a node reads. Return whether it sends on only the fields that it names."""
        if not _is_ours(type(node)):
            self._has_unknown_code = True
            return False
        readers = list(_readers_in(node))
        functions = [reader for _, reader in readers if expression_of(reader) is None]
        for function in functions:
            self._note_function(function)
            self._note_whole_rows(route)
        if route is not None:
            self._is_table |= _is_table_node(node)
            self._note_names(node, port, readers, route)
        if functions:
            return False
        folds = [fold for value in vars(node).values() for fold in _members(value) if _is_fold(fold)]
        if node.kind in _AGGREGATING:
            return bool(folds) and not any(map(_keeps_items, folds))
        return node.kind == "Map"  # it has no function, so it sends only the value of an expression

    def _note_whole_rows(self, route: _Route) -> None:
        """Note that whole rows are seen here, unless a Select or another node has changed them on the way."""
        if route is not None and not any(node.kind == "Select" for node in route):
            self._shows_all = True

    def _note_names(self, node: Node, port: str, readers: list[tuple[Use, object]], route: Sequence[Node]) -> None:
        """Note the fields that the expressions of a node read from the items of one input port."""
        if len(node.inputs) > 1:  # a join, which has a key for each side
            key = node.key_for(port)
            readers = [(Use.KEY, key)]
            names = (_name_at_source(name, route) for name in names_of(key) or ())
            self.join_keys += [((node.name, index), name) for index, name in enumerate(names) if name is not None]
        if node.kind == "Lookup":
            readers = list(_keys_of_lookup(node))
        for use, reader in readers:
            if (expression := expression_of(reader)) is not None:
                with suppress(ConfigError):  # a start refuses such values
                    expression = bound(expression, self._settings)
                self._note_expression(expression, use, route)

    def _note_function(self, function: object) -> None:
        """Note which fields a function of the user's may read."""
        texts = _texts_in(function)
        self._in_functions |= texts or set()
        self._has_unknown_code |= texts is None

    def _note_expression(self, expression: Expression, use: Use, route: Sequence[Node]) -> None:
        """Note the fields of an expression whose own value is used in this way."""
        if expression.symbol == "field":
            if (name := _name_at_source(expression.operands[0], route)) is not None:
                self.by_name[name] |= use
            return
        parts = [each for each in expression.operands if isinstance(each, Expression)]
        has_two_fields = [each.symbol for each in parts] == ["field", "field"]
        if has_two_fields and expression.symbol in (*COMPARISONS, "+", "fill_null"):
            one, other = (_name_at_source(each.operands[0], route) for each in parts)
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


def _readers_in(node: Node) -> Iterator[tuple[Use, object]]:
    """Yield the expressions and the user's functions that a built-in node keeps, each with the use of its value."""
    for attribute, value in vars(node).items():
        use = Use.TRUTH if node.kind == "Filter" else _USE_IN_ATTRIBUTE.get(attribute, Use.VALUE)
        for member in _members(value):
            if _is_fold(member):
                yield from _readers_in_fold(member)
            elif expression_of(member) is not None or (callable(member) and not _is_ours(member)):
                yield use, member


def _readers_in_fold(fold: Any) -> Iterator[tuple[Use, object]]:
    for part in (fold.parts or {}).values():  # a fold may combine several others
        yield from _readers_in_fold(part)
    # `fold.of` picks the value from an item. For these two it picks a pair, whose first part is the order.
    if fold.name in ("first_by", "last_by") and (pair := expression_of(fold.of)) is not None:
        yield Use.SKIPS_MISSING | Use.ORDERED, pair.operands[0]
    if fold.of is not None:
        yield Use.SKIPS_MISSING | _USE_IN_FOLD.get(fold.name, Use.NONE), fold.of
    elif not _is_ours(fold.step):  # the user has written the fold, and its `step` gets whole items
        yield Use.VALUE, fold.step


def _keys_of_lookup(node: Any) -> Iterator[tuple[Use, object]]:
    """Yield each field by which a Lookup finds rows. The field stays text if the table's keys are texts."""
    examples = [key if isinstance(key, tuple) else (key,) for key in node._table.key_examples]
    for index, name in enumerate(node._on):  # the names in its argument on=
        is_text = bool(examples) and all(isinstance(key[index], str) for key in examples)
        yield Use.TEXT if is_text else Use.CALCULATED, Expression("field", name)


def _members(value: object) -> Iterable[Any]:
    """Return the values inside an attribute of a node that may be readers; by default the attribute itself."""
    if is_dataclass(value) and _is_ours(type(value)) and not _is_fold(value):  # such as the options of a Window
        return [getattr(value, each.name) for each in fields(value)]
    if isinstance(value, dict | tuple):
        return islice(value.values() if isinstance(value, dict) else value, _MAX_SEARCHED)
    return (value,)


def _is_fold(value: object) -> bool:
    return type(value).__name__ == "Fold" and _is_ours(type(value))


def _keeps_items(fold: Any) -> bool:
    """Return whether the result of a fold may contain whole items. A fold without a name is the user's."""
    if fold.parts:
        return any(map(_keeps_items, fold.parts.values()))
    return fold.name in ("", "min_by", "max_by")


def _is_ours(value: object) -> bool:
    """Return whether a class or function is defined in this package."""
    return is_package_module(str(getattr(value, "__module__", "")))


def _is_table_node(node: Node) -> bool:
    """Return whether a node treats items as rows of a table: Lookup, Assign, Select, or a join with `flat=True`."""
    return type(node).__name__ in _TABLE_NODES or vars(node).get("_flat") is True


def _passes_fields_on(node: Node) -> bool:
    """Return whether a node is built in and sends items with the fields that it got, as Filter and Assign do."""
    kind = type(node)
    if not kind.__module__.startswith(f"{MODULE_PREFIX}operators.") or kind.__name__ == "Iterate":
        return False
    item_types = {each for base in getattr(kind, "__orig_bases__", ()) for each in get_args(base)}
    return _is_table_node(node) or len(item_types) == 1  # it takes and sends the same type, as Step[T, T] does


def _name_at_source(name: str, route: Sequence[Node]) -> str | None:
    """Return what the source calls a field that has come along this route; None if a node has made the field."""
    for node in reversed(route):
        attributes = vars(node)
        if node.kind == "Assign" and name in attributes["_expressions"]:  # the fields that it computes
            return None
        if node.kind == "Lookup" and name in attributes["_table"].added:  # the fields that it adds
            return None
        if node.kind == "Select":  # `_sources` has, for each field that it sends, the name in its input
            if name not in attributes["_sources"]:
                return None
            name = attributes["_sources"][name]
    return name


def _texts_in(function: object) -> set[str] | None:
    """Return the texts in the code of a function, which name the fields that it reads; None if it may read any."""
    if not isinstance(function, FunctionType):
        return None
    codes = list(with_inner(function.__code__))
    if any(name in ("items", "values") for code in codes for name in code.co_names):  # it loops over a row
        return None
    constants = [each for code in codes for constant in code.co_consts for each in _members(constant)]
    texts = {each for each in constants if isinstance(each, str) and each != function.__doc__}
    return texts if texts else None  # without any text, it must get its names from elsewhere


def _first_value(source: Node, name: str) -> object:
    """Return the first value of a field in a Replay of a list or a table; None if it is not known."""
    items: Any = vars(source).get("_items")
    if not (isinstance(items, list | tuple) or hasattr(items, "rows_from")):  # only a table has `rows_from`
        return None
    read = Expression("field", name).function
    with suppress(Exception):  # the run reports an item that cannot be read
        for item in islice(items, _MAX_SEARCHED):
            with suppress(NoSuchFieldError):
                if (value := read(item)) is not None:
                    return value
    return None
