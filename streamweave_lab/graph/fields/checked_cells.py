"""Keep the rules of an Expect from changing what a source of texts, such as a CSV file, sends.

Such a source converts the columns that the graph needs as values. It is told the uses of the graph without any Expect,
so its rows are the same with and without one. The Expect then reads the cells for itself, with `RuleCells`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.fields import is_envelope
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.settings import Values
from streamweave_lab.graph.fields.tracing import field_uses
from streamweave_lab.graph.fields.uses import FieldUses, GivesTexts, Use
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.operations.operand_uses import uses_of_inputs
from streamweave_lab.graph.operations.table import Trait
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.values.casting import cast_value


def uses_apart_from_rules(nodes: Collection[Node], edges: Sequence[Edge], settings: Values) -> dict[str, FieldUses]:
    """Return what `field_uses` does for the graph without its Expects. Each result has the rest in `with_rules`."""
    with_rules = field_uses(nodes, edges, settings)
    checks = [node for node in nodes if with_rules and (facts := facts_of(node)).rules and facts.sends == "items"]
    if not checks:
        return with_rules
    others = [node for node in nodes if node not in checks]
    uses = field_uses(others, _edges_around(checks, edges), settings)
    by_gates = [edge for edge in edges if edge.source.node in checks and edge.source.name == "valid"]
    ungated = field_uses(others, _edges_around(checks, [edge for edge in edges if edge not in by_gates]), settings)
    gates = {edge.source.node.name for edge in by_gates}
    for source, whole in with_rules.items():
        rules = [view.own.by_name for view in whole.views if view.node in gates]
        guarded = {name for by_name in rules for name, use in by_name.items() if Use.CALCULATED in use}
        gated = frozenset(guarded - ungated[source].by_name.keys())
        cells = {**uses[source].cells, **{node.name: whole.cells.get(node.name, {}) for node in checks}}
        uses[source] = replace(uses[source], with_rules=whole, gated=gated, cells=cells)
    return uses


def _edges_around(checks: Sequence[Node], edges: Sequence[Edge]) -> Sequence[Edge]:
    """Return the edges as they would be drawn without these nodes, and without the sinks for their broken items."""
    for node in checks:
        senders = [edge.source for edge in edges if edge.target.node is node]
        leaving = [edge for edge in edges if edge.source.node is node]
        targets = [e.target for e in leaving if e.source.name != "broken" or not isinstance(e.target.node, Sink)]
        edges = [edge for edge in edges if node not in (edge.source.node, edge.target.node)]
        edges += [Edge(sender, target) for sender in senders for target in targets]
    return edges


def reads_in(expression: Expression, use: Use, operator: Expression) -> Iterator[tuple[Expression, Use, Expression]]:
    """Yield each field and nested field in an expression, with its use and the operator that gets it."""
    if expression._dotted_name is not None:
        yield expression, use, operator
    for part, its_use in uses_of_inputs(expression, use):
        yield from reads_in(part, its_use, expression)


class CellReader:
    """Reads the cells of one column for rules that have this `use` for it. `uses` are those of the source."""

    def __init__(self, name: str, use: Use, source: GivesTexts, uses: FieldUses) -> None:
        whole = uses.with_rules or uses
        is_converted = source._keeps_text(name) is None and uses.needs_values(name)
        self.wants_text = Use.TEXT in use and is_converted and not whole.needs_values(name)
        """Whether the rules take a column for text which the source converts only in passing, as for a Select."""
        if Use.CALCULATED in use and any(name in pair for pair in whole.pairs):
            use = use & ~Use.CALCULATED | Use.ORDERED  # `+` also joins texts, so the first rows decide
        self.is_gated = name in uses.gated
        """Whether the source sends a cell that it cannot read as text, among the values of the others."""
        self._read: Callable[[list[str]], Sequence[Any]] = list
        if FieldUses({name: use}).needs_values(name):
            self._read = partial(source._values_for_rules, name, use)
        self._empty_is_missing = whole.needs_missing(name) and source._cell_origin(name, whole) is not None

    def values(self, cells: list[Any]) -> Sequence[Any]:
        """Return what cells mean. A text that cannot be read stays as it is."""
        if self.wants_text:
            return [None if cell is None else cast_value(cell, "str") for cell in cells]
        if not (texts := [cell for cell in cells if type(cell) is str]):
            return cells
        values = self._read(texts)
        if self._empty_is_missing and "" in values:
            values = [None if value == "" else value for value in values]
        if len(texts) == len(cells):
            return values
        read = iter(values)
        return [next(read) if type(cell) is str else cell for cell in cells]


def cells_at(node: str, uses: FieldUses) -> set[str]:
    """Return the fields that the rules of an Expect read from a source with these uses."""
    whole = uses.with_rules or uses
    return {*whole.cells.get(node, ())}.union(*(view.own.by_name for view in whole.views if view.node == node))


def converts_cells(node: str, source: Any, uses: FieldUses) -> bool:
    """Return whether the rules of a node need values of cells that a source with these uses leaves as texts."""
    whole = uses.with_rules or uses
    views = (view.own for view in whole.views if view.node == node)
    names = (name for own in views for name in own.by_name if own.needs_values(name) and not uses.needs_values(name))
    return any(whole.needs_values(name) and source._keeps_text(name) is None for name in names)


def column_for(name: str, columns: Collection[object]) -> str:
    """Return the column that a rule means. A source gives a header the spelling of other nodes, but not of rules."""
    alike = [] if name in columns else [each for each in columns if str(each).strip().casefold() == name.casefold()]
    return str(alike[0]) if len(alike) == 1 else name


class RuleCells:
    """How the rules of one Expect read cells. `origins` has the source of each field that is one, and its uses."""

    def __init__(self, rules: Mapping[str, object], origins: Mapping[str, tuple[GivesTexts, FieldUses]]) -> None:
        self.rules = rules
        self.equated: dict[str, set[str]] = defaultdict(set)
        """By rule: the cells that it takes for values in `!=` and the like, which would not raise for a text."""
        uses: dict[str, Use] = defaultdict(lambda: Use.NONE)
        for rule, test in rules.items():
            expression = expression_of(test)
            parts = () if expression is None else reads_in(expression, Use.TRUTH, expression)
            reads = [(part.operands[0], use, above) for part, use, above in parts if part._is_field]
            for name, use, above in (read for read in reads if read[0] in origins):
                uses[name] |= use
                if Use.CALCULATED in use and Trait.EQUATES in above._operation.traits:
                    self.equated[rule].add(name)
            self.equated[rule] -= {name for name, use, _ in reads if Use.TEXT in use}
        self.readers = {name: CellReader(name, use, *origins[name]) for name, use in uses.items()}

    def rows(self, items: Sequence[Any]) -> Sequence[Any]:
        """Return the items as the rules see them: as copies in which the cells are values."""
        if not self.readers:
            return items
        rows = [item._inner() if is_envelope(item) else item for item in items]
        rows = [row.copy() if type(row) is dict else row for row in rows]
        for name, reader in self.readers.items():
            column = column_for(name, rows[0]) if rows and type(rows[0]) is dict else name
            having = [row for row in rows if type(row) is dict and column in row]
            for row, value in zip(having, reader.values([row[column] for row in having]), strict=True):
                row[name] = value
        return [item._replace(value=row) if is_envelope(item) else row for item, row in zip(items, rows, strict=True)]
