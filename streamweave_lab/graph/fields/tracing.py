"""Find how a graph uses the fields of its sources, by following their items through the built-in nodes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, is_dataclass
from datetime import date
from itertools import islice
from types import FunctionType
from typing import TYPE_CHECKING, Any, get_args

from streamweave_lab.errors import NoSuchFieldError
from streamweave_lab.graph.code.instructions import with_inner
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.on_rows import ARITHMETIC, COMPARISONS
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.fields.uses import FieldUses, GivesTexts, Use
from streamweave_lab.graph.items.event_time import from_iso
from streamweave_lab.graph.source import Source

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Edge

_PACKAGE = "streamweave_lab."
_FOR_TABLES = ("Lookup", "Assign", "Select")
_AGGREGATING = ("Window", "Reduce")
_MOST_SEARCHED = 1000
"""In how many entries of a node's dict expressions are looked for. A larger one holds data."""
_USE_IN_ATTRIBUTE = {"_by": Use.ORDERED, "_predicates": Use.TRUTH, "_key": Use.KEY, "_keys": Use.KEY}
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
"""The nodes for tables that an item has passed; None once another node may have changed its fields."""


def field_uses(nodes: Iterable[Node], edges: Sequence[Edge]) -> dict[str, FieldUses]:
    """Return the uses for each source of texts, by its name. The edges must have no cycle."""
    sources = [node for node in nodes if isinstance(node, Source)]
    if not any(isinstance(source, GivesTexts) for source in sources):
        return {}
    leaving: dict[str, list[Edge]] = defaultdict(list)
    for edge in edges:
        leaving[edge.source.node.name].append(edge)
    traces = [_Trace(source, leaving) for source in sources]
    typed_keys = [(each, place) for each in traces for place, name in each.join_keys if each.may_have_values(name)]
    for trace in traces:
        for place, name in trace.join_keys:
            if any(other is not trace and theirs == place for other, theirs in typed_keys):
                trace.by_name[name] |= Use.JOINED
    return {trace.source.name: trace.uses() for trace in traces if isinstance(trace.source, GivesTexts)}


class _Trace:
    """What happens to the items of one source."""

    def __init__(self, source: Source[Any], leaving: Mapping[str, list[Edge]]) -> None:
        self.source = source
        self.by_name: dict[str, Use] = defaultdict(lambda: Use.NONE)
        self.join_keys: list[tuple[tuple[str, int], str]] = []
        """The fields that are keys of joins, each after the name of the join and its place in the key."""
        self._pairs: list[tuple[str, str]] = []
        self._in_functions: set[str] = set()
        self._has_unknown_code = self._is_table = self._shows_all = False
        if source.time is not None and named_time_of(source.time) is None:
            for name in _texts_in(source.time) or ():
                self.by_name[name] |= Use.TEXT
            self._note_function(source.time)
            self._shows_all = True
        self._follow(leaving)

    def uses(self) -> FieldUses:
        """Return the findings."""
        by_name = dict(self.by_name)
        for name in by_name:
            if self._has_unknown_code or name in self._in_functions:
                by_name[name] |= Use.IN_FUNCTION
        return FieldUses(by_name, tuple(self._pairs), self._is_table, self._shows_all, frozenset(self._in_functions))

    def may_have_values(self, name: str) -> bool:
        """Return whether a field is known to be more than text."""
        if not isinstance(self.source, GivesTexts):
            return not isinstance(_first_value(self.source, name), str | None)
        keeps_text = self.source._keeps_text(name)
        return self.uses().needs_values(name) if keeps_text is None else not keeps_text

    def _follow(self, leaving: Mapping[str, list[Edge]]) -> None:
        """Visit the later nodes. Once items may have changed, names say nothing, but functions may still get cells."""
        waiting: list[tuple[Edge, _Route]] = [
            (edge, ()) for edge in leaving[self.source.name] if edge.source.name != "error"
        ]
        seen = set()
        while waiting:
            edge, route = waiting.pop()
            node, port = edge.target.node, edge.target.name
            if (node, port, route) in seen:
                continue
            seen.add((node, port, route))
            hides_rows = self._visit(node, port, route)
            passes_on = _passes_fields_on(node)
            if not hides_rows and not (passes_on and leaving[node.name]):
                self._note_whole_rows(route)
            after = route if passes_on else None
            if after is not None and _is_for_tables(node):
                after = (*after, node)
            for later in leaving[node.name]:
                if later.source.name == "late":
                    waiting.append((later, route))
                elif later.source.name != "error" and not hides_rows:
                    waiting.append((later, after))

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
            self._is_table |= _is_for_tables(node)
            self._note_names(node, port, readers, route)
        if functions:
            return False
        folds = [fold for value in vars(node).values() for fold in _members(value) if _is_fold(fold)]
        return node.kind == "Map" or (node.kind in _AGGREGATING and bool(folds) and not any(map(_keeps_items, folds)))

    def _note_whole_rows(self, route: _Route) -> None:
        if route is not None and not any(node.kind == "Select" for node in route):
            self._shows_all = True

    def _note_names(self, node: Node, port: str, readers: list[tuple[Use, object]], route: Sequence[Node]) -> None:
        if len(node.inputs) > 1:  # a join, which has a key for each side
            readers = [(Use.KEY, key := node.key_for(port))]
            names = (_name_at_source(name, route) for name in names_of(key) or ())
            self.join_keys += [((node.name, place), name) for place, name in enumerate(names) if name is not None]
        if node.kind == "Lookup":
            readers = list(_keys_of_lookup(node))
        for use, reader in readers:
            if (expression := expression_of(reader)) is not None:
                self._note(expression, use, route)

    def _note_function(self, function: object) -> None:
        texts = _texts_in(function)
        self._in_functions |= texts or set()
        self._has_unknown_code |= texts is None

    def _note(self, expression: Expression, use: Use, route: Sequence[Node]) -> None:
        """Note the fields of an expression whose own value is used in this way."""
        if expression.symbol == "field":
            if (name := _name_at_source(expression.operands[0], route)) is not None:
                self.by_name[name] |= use
            return
        parts = [each for each in expression.operands if isinstance(each, Expression)]
        if expression.symbol in (*COMPARISONS, "+", "fill_null") and [each.symbol for each in parts] == ["field"] * 2:
            one, other = (_name_at_source(each.operands[0], route) for each in parts)
            if one is not None and other is not None:
                self._pairs.append((one, other))
        for part in parts:
            self._note(part, _use_of_operands(expression, parts, use), route)


# --- Expressions ---


def _use_of_operands(expression: Expression, parts: list[Expression], use: Use) -> Use:
    symbol = expression.symbol
    constants = [each.operands[0] for each in parts if each.symbol == "value"]
    if symbol == "tuple":
        return use
    if symbol == "is_in":
        return _use_beside(expression.operands[1])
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
    if symbol in COMPARISONS:
        return Use.ORDERED if all(each.symbol == "field" for each in parts) else Use.ORDERED | Use.JOINED
    return Use.CALCULATED if symbol in (*ARITHMETIC, "negative", "abs", "round") else Use.VALUE


def _use_beside(constants: Iterable[object]) -> Use:
    """Return the use of a field that is compared with these constants."""
    use = Use.NONE
    for constant in islice(constants, _MOST_SEARCHED):
        if isinstance(constant, str):
            use |= Use.VALUE if _is_iso_time(constant) else Use.TEXT
        else:
            use |= Use.CALCULATED | Use.TRUTH if isinstance(constant, bool) else Use.CALCULATED
    return use


def _is_iso_time(text: str) -> bool:
    """Return whether a text can be compared both with texts and with times."""
    with suppress(ValueError):
        return "-" in text and isinstance(from_iso(text), date)
    return False


def _is_text(expression: Expression) -> bool:
    if expression.symbol == "+":
        return any(map(_is_text, expression.operands))
    if expression.symbol == "cast":
        return expression.operands[1] is str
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
    for part in (fold.parts or {}).values():
        yield from _readers_in_fold(part)
    if fold.name in ("first_by", "last_by") and (pair := expression_of(fold.of)) is not None:
        yield Use.SKIPS_MISSING | Use.ORDERED, pair.operands[0]
    if fold.of is not None:
        yield Use.SKIPS_MISSING | _USE_IN_FOLD.get(fold.name, Use.NONE), fold.of
    elif not _is_ours(fold.step):
        yield Use.VALUE, fold.step


def _keys_of_lookup(node: Any) -> Iterator[tuple[Use, object]]:
    """Yield each field by which a Lookup finds rows. It stays text if the keys of the table are."""
    examples = [key if isinstance(key, tuple) else (key,) for key in node._table.key_examples]
    for place, name in enumerate(node._on):
        is_text = bool(examples) and all(isinstance(key[place], str) for key in examples)
        yield Use.TEXT if is_text else Use.CALCULATED, Expression("field", name)


def _members(value: object) -> Iterable[Any]:
    if is_dataclass(value) and _is_ours(type(value)) and not _is_fold(value):  # such as the options of a Window
        return [getattr(value, each.name) for each in fields(value)]
    if isinstance(value, dict | tuple):
        return islice(value.values() if isinstance(value, dict) else value, _MOST_SEARCHED)
    return (value,)


def _is_fold(value: object) -> bool:
    return type(value).__name__ == "Fold" and _is_ours(type(value))


def _keeps_items(fold: Any) -> bool:
    if fold.parts:
        return any(map(_keeps_items, fold.parts.values()))
    return fold.name in ("", "min_by", "max_by")


def _is_ours(value: object) -> bool:
    return str(getattr(value, "__module__", "")).startswith(_PACKAGE)


def _is_for_tables(node: Node) -> bool:
    return type(node).__name__ in _FOR_TABLES or vars(node).get("_flat") is True


def _passes_fields_on(node: Node) -> bool:
    """Return whether a node is built in and sends items with the fields that it got, as Filter and Assign do."""
    kind = type(node)
    if not kind.__module__.startswith(f"{_PACKAGE}operators.") or kind.__name__ == "Iterate":
        return False
    item_types = {each for base in getattr(kind, "__orig_bases__", ()) for each in get_args(base)}
    return _is_for_tables(node) or len(item_types) == 1


def _name_at_source(name: str, route: Sequence[Node]) -> str | None:
    """Return what the source calls a field that has come along this route; None if a node has made the field."""
    for node in reversed(route):
        kept = vars(node)
        if node.kind == "Assign" and name in kept["_expressions"]:
            return None
        if node.kind == "Lookup" and name in kept["_table"].added:
            return None
        if node.kind == "Select":
            if name not in kept["_sources"]:
                return None
            name = kept["_sources"][name]
    return name


def _texts_in(function: object) -> set[str] | None:
    """Return the texts in the code of a function, which name the fields that it reads; None if it may read any."""
    if not isinstance(function, FunctionType):
        return None
    codes = list(with_inner(function.__code__))
    if any(name in ("items", "values") for code in codes for name in code.co_names):
        return None
    constants = [each for code in codes for constant in code.co_consts for each in _members(constant)]
    return {each for each in constants if isinstance(each, str) and each != function.__doc__} or None


def _first_value(source: Node, name: str) -> object:
    """Return the first value of a field in a Replay of a list or a table; None if it is not known."""
    items: Any = vars(source).get("_items")
    if not (isinstance(items, list | tuple) or hasattr(items, "rows_from")):
        return None
    read = Expression("field", name).function
    with suppress(Exception):  # the run reports an item that cannot be read
        for item in islice(items, _MOST_SEARCHED):
            with suppress(NoSuchFieldError):
                if (value := read(item)) is not None:
                    return value
    return None
