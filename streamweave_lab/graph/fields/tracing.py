"""Find out how a graph uses the fields of its sources, by following their items through the nodes.

A source of texts, such as a CSV file without types, needs this to decide which columns to convert to numbers. `Graph`
calls `field_uses` when it is built. The result has a set of `Use` flags for each field, such as CALCULATED or TEXT.

From each source the edges are followed downstream. The facts of each node name its *readers*: `sw.col` expressions
(trees with a `symbol` and `operands`), and functions of the user's. Each node also gets a `OwnUses`: the uses as they
would be if the graph ended there. For a node that gives cells to the user's code, the view also lacks the steps before
it that only convert cells in passing, such as a Select.

Programs rely on it that a column which is only ordered or tested stays text if a function's code has its name. So the
string constants of functions are collected. The views show where that makes a difference, and the source warns then.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import islice, permutations
from operator import attrgetter
from types import FunctionType
from typing import Any, NamedTuple

from streamweave_lab.errors import ConfigError, NoSuchFieldError
from streamweave_lab.graph.code.instructions import constants_of, with_inner
from streamweave_lab.graph.code.texts import texts_in_functions
from streamweave_lab.graph.facts import Facts, facts_of
from streamweave_lab.graph.fields.cells import with_cells
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.hidden_cells import HiddenCells, uses_of_cells
from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.fields.settings import Bind, TakesSettings, Values, bound, settings_of
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.fields.uses import NO_USES, CellOrigin, FieldUses, GivesTexts, OwnUses, Use, merged
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.operations.operand_uses import constants_in, fields_required_by, uses_of_inputs
from streamweave_lab.graph.operations.table import Trait
from streamweave_lab.graph.port import Edge, In, Out
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import STOP, edges_after
from streamweave_lab.helpers.grouping import grouped

_MAX_SEARCHED = 1000
"""How many entries of a container are examined at most. A larger one holds data."""
_ALL: frozenset[str | None] = frozenset([None])


class _Route(NamedTuple):
    """What has happened to an item on its way from the source."""

    reshaped_by: tuple[str, ...] = ()
    """The nodes that have made new rows of it, and so may have renamed or added fields."""
    changed_by: str = ""
    """The first node that may have changed it in any way, so that names need not lead back to the source."""
    seen_by: str = ""
    """The first node with a function that has got the item."""


def field_uses(nodes: Collection[Node], edges: Sequence[Edge], settings: Values) -> dict[str, FieldUses]:
    """Return the uses for each source of texts, by its name. `nodes` come after those that send to them.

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
                trace.note(slot[0], FieldUses({name: Use.JOINED}))
    texts = texts_in_functions(node for node in nodes if facts[node.name].functions)
    uses = {trace.source.name: trace.uses(texts) for trace in traces if isinstance(trace.source, GivesTexts)}
    for trace, other in permutations(traces, 2):
        if trace.source.name in uses and trace.merges_with(other):
            _doubt_empty_texts(uses[trace.source.name], other, uses.get(other.source.name, NO_USES))
    return uses


def _doubt_empty_texts(uses: FieldUses, other: _Trace, other_uses: FieldUses) -> None:
    """Mark the fields in which an empty text may be an empty cell, but also a value of the other source."""
    for node in other.senders:
        for name, origin in uses.cells.get(node, {}).items():
            if origin.has_empty_texts and not origin.changed_by and name not in other_uses.cells.get(node, ()):
                uses.cells[node][name] = origin._replace(changed_by=f"a merge with {other.source.name}")


def tell_of_uses(nodes: Iterable[Node], uses: Mapping[str, FieldUses], clock_binders: Mapping[str, Bind]) -> None:
    """Tell the running copies of nodes which columns to convert, which fields are cells, and which have a zone."""
    for node in nodes:
        if isinstance(node, GivesTexts):
            node._uses = uses.get(node.name, NO_USES)
        cells = grouped(cell for each in uses.values() for cell in each.cells.get(node.name, {}).items())
        origins = {name: _joint(of_sources) for name, of_sources in cells.items()}
        with_clocks = clock_binders.get(node.name)
        if (origins or _reads_clocks(node, with_clocks)) and isinstance(node, TakesSettings):
            node._with_cells = partial(_with_origins, origins, with_clocks)
            if not settings_of(node):  # otherwise this happens with each configuration
                node._bind_expressions(node._with_cells)


def _reads_clocks(node: Node, with_clocks: Bind | None) -> bool:
    """Return whether some expression of a node, other than a key, has a field whose zone is known."""
    if with_clocks is None:
        return False
    found = (expression_of(read.reader) for read in facts_of(node).reads if read.use is not Use.KEY)
    return any(each is not None and with_clocks(each) is not each for each in found)


def _with_origins(origins: Mapping[str, CellOrigin], with_clocks: Bind | None, expression: Expression) -> Expression:
    expression = with_cells(origins, expression)
    return expression if with_clocks is None else with_clocks(expression)


def _joint(origins: Sequence[CellOrigin]) -> CellOrigin:
    """Return one origin for a field that comes from several sources, whichever of them is drawn first."""
    rawest = max(origins, key=attrgetter("has_empty_texts"))
    return rawest._replace(changed_by=max(origin.changed_by for origin in origins))


class _Trace:
    """What happens to the items of one source."""

    def __init__(
        self, source: Source[Any], edges: Sequence[Edge], facts: Mapping[str, Facts], settings: Values
    ) -> None:
        self._facts = facts
        self.source = source
        self._settings = settings
        self.join_keys: list[tuple[tuple[str, int], str]] = []
        """The fields that are keys of joins, as (slot, field). A slot is the name of a join and an index in its key."""
        self._notes: dict[str, list[FieldUses]] = defaultdict(list)
        """By node: what it does with the fields."""
        self._settled: dict[str, set[str]] = defaultdict(set)
        """By node: the columns whose empty cells it replaces or filters out."""
        self.senders: dict[str, list[str]] = defaultdict(list)
        self._edges: dict[In[Any], set[Out[Any]]] = defaultdict(set)
        """By input port: the ports from which the items come there."""
        self._all_edges = edges
        self._all_senders = {edge.source.node.name for edge in edges}
        self._steps_follow = {edge.source.node.name for edge in edges if edge.target.node.name in self._all_senders}
        self._reads: list[tuple[str, Expression, Use, _Route]] = []
        """Each expression that gets the items, with its node, the use of its value, and the way there."""
        self._behind_functions: dict[str, _Route] = {}
        """By node: a route there on which a function gets the items first."""
        if source.time is not None and named_time_of(source.time) is None:  # time= is a function of the user's
            parsed = dict.fromkeys(_texts_in(source.time) or (), Use.TEXT)  # it parses these fields itself
            self.note(source.name, replace(_uses_of_function(source.time), by_name=parsed, shows_all=True))
        for edge, route in edges_after(edges, source.name, _Route(), self._route_on):
            self.senders[edge.target.node.name].append(edge.source.node.name)
            self._edges[edge.target].add(edge.source)
            self._visit(edge.target, route)

    def merges_with(self, other: _Trace) -> bool:
        """Return whether the items of another source come by an edge of their own to a port that gets these items."""
        return any(senders - self._edges[port] for port, senders in other._edges.items() if port in self._edges)

    def note(self, node: str, uses: FieldUses) -> None:
        """Add to what a node does with the fields."""
        self._notes[node].append(uses)

    def uses(self, texts: frozenset[str] = frozenset()) -> FieldUses:
        """Return the findings. `texts` are those in the user's code."""
        views: dict[str, OwnUses] = {}
        so_far: dict[str, FieldUses] = {}
        needed: dict[str, FieldUses] = {}  # like `so_far`, but without side effects
        for node, facts in self._facts.items():
            if node in self.senders or node == self.source.name:
                own = merged(self._notes[node])
                senders = self.senders.get(node, ())
                so_far[node] = merged([own, *map(so_far.__getitem__, senders)])
                needed_before = [needed[sender] for sender in senders]
                needed[node] = merged([own.without_side_effects(self._settled[node]), *needed_before])
                feeds_code = node in self.senders and self._feeds_code(node)
                uses = merged([own, *needed_before]) if feeds_code else so_far[node]
                needs_all_rows = node in self.senders and (facts.depends_on_order or not facts.passes_fields)
                views[node] = OwnUses(node, own, uses, needs_all_rows, feeds_code)
        whole = merged([FieldUses(texts=texts), *(view.own for view in views.values())])
        return replace(whole, views=tuple(views.values()), cells=self._cells(whole), hidden=dict(self._hidden(whole)))

    def _feeds_code(self, node: str) -> bool:
        """Return whether a node has a function, or makes results of cells that a later function gets."""
        facts = self._facts[node]
        return bool(facts.functions) or (not facts.passes_fields and any(each.functions for each in self._later(node)))

    def _later(self, node: str) -> list[Facts]:
        """Return the facts of all nodes behind this one."""
        return [self._facts[edge.target.node.name] for edge, _ in edges_after(self._all_edges, node, 0, lambda *_: 0)]

    def _hidden(self, whole: FieldUses) -> Iterator[tuple[str, HiddenCells]]:
        """Yield each node for which the source would convert some cells if no function were in the way."""
        source: Any = self.source
        value_of = source._cell_converter() if isinstance(source, GivesTexts) else None
        if value_of is None or whole.is_table:
            return
        for node, route in self._behind_functions.items():
            facts = self._facts[node]
            reads = [(expression, use) for reader, expression, use, _ in self._reads if reader == node]
            own = merged([FieldUses({name: use}) for read in reads for name, use in uses_of_cells(*read)])
            unmet = {name for name in own.by_name if own.needs_values(name) and not whole.needs_values(name)}
            calculated = {name for name in unmet if Use.CALCULATED in own.of(name)}
            wanted: dict[str, Use] | None = {name: own.of(name) for name in unmet}
            if facts.sends == "rows" and not route.reshaped_by:  # it would have all columns guessed
                wanted = None if facts.picks is None else dict.fromkeys(facts.picks.values(), Use.NONE)
            elif not facts.passes_fields:  # its results show the type of a cell only if it orders them
                wanted = {name: own.of(name) for name in unmet if Use.ORDERED in own.of(name)}
            if calculated or wanted != {}:
                function = route.changed_by or route.seen_by
                yield node, HiddenCells(source.name, function, calculated, wanted, whole.needs_values, value_of)

    def _cells(self, whole: FieldUses) -> dict[str, dict[str, CellOrigin]]:
        """Return by node the fields of its expressions that are cells of the source."""
        cells: dict[str, dict[str, CellOrigin]] = defaultdict(dict)
        source: Any = self.source
        for node, expression, use, route in self._reads:
            aggregated = names_of(expression) if Use.SKIPS_MISSING in use else None
            for name in expression.fields:
                column = self._name_at_source(name, route)
                if column is None or (origin := cells[node].get(name) or source._cell_origin(column, whole)) is None:
                    continue
                if name in (aggregated or ()):
                    origin = origin._replace(aggregated=origin.aggregated | use)
                if name in self._facts[node].adds:  # the node may have made the empty text itself
                    origin = origin._replace(has_empty_texts=False)
                cells[node][name] = origin._replace(changed_by=origin.changed_by or route.changed_by)
        return dict(cells)

    def may_have_values(self, name: str) -> bool:
        """Return whether a field may hold something other than text, such as numbers or dates."""
        if not isinstance(self.source, GivesTexts):
            return not isinstance(_first_value(self.source, name), str | None)
        keeps_text = self.source._keeps_text(name)  # None if that depends on the uses
        return self.uses().needs_values(name) if keeps_text is None else not keeps_text

    def _route_on(self, edge: Edge, route: _Route) -> Any:
        """Return the route of the items on an edge, given that at its sender; STOP if no cell of the source is in them.

        The walk goes on behind a node that may change items, because they may still have the source's cells.
        """
        sender, port = edge.source.node.name, edge.source.name
        facts = self._facts[sender]
        if port == "error":
            return STOP
        if port == "late" or sender == self.source.name:  # these leave as they came
            return route
        if facts.functions and not route.seen_by:
            route = route._replace(seen_by=sender)
        if facts.sends == "items":
            return route
        if _sends_only_named(facts):
            return STOP
        if facts.sends == "rows":
            return route._replace(reshaped_by=(*route.reshaped_by, sender))
        return route._replace(changed_by=route.changed_by or sender)

    def _visit(self, port: In[Any], route: _Route) -> None:
        """Note what a node reads from the items of one input port."""
        node = port.node.name
        facts = self._facts[node]
        self._notes[node] += map(_uses_of_function, facts.functions)
        if route.seen_by:
            self._behind_functions[node] = route
        if not route.changed_by:
            self.note(node, self._uses_of_rows(node, route))
        for reader, use, read_port in facts.reads:
            if read_port not in (None, port.name) or (expression := expression_of(reader)) is None:
                continue
            if use is not Use.KEY:  # a key stays as the row has it, because stored state has it so
                self._reads.append((node, expression, use, route))
            if route.changed_by:
                continue
            if facts.matches_keys and use is Use.KEY:
                names = enumerate(self._name_at_source(name, route) for name in names_of(reader) or ())
                self.join_keys += [((node, index), name) for index, name in names if name is not None]
            with suppress(ConfigError):  # a start refuses such values
                expression = bound(expression, self._settings)
            self._note_expression(node, expression, use, route)
            settled = fields_required_by(expression) if "filters" in facts.traits else facts.adds
            self._settled[node].update(filter(None, (self._name_at_source(name, route) for name in settled)))

    def _uses_of_rows(self, node: str, route: _Route) -> FieldUses:
        """Return what a node does with whole rows."""
        facts = self._facts[node]
        rows_travel_on = facts.passes_fields and node in self._all_senders
        gets_rows = bool(facts.functions) or not (_sends_only_named(facts) or rows_travel_on)  # as a sink does
        picks = [each for name in route.reshaped_by if (each := self._facts[name].picks) is not None]
        seen = {self._name_at_source(name, route) for name in picks[-1]} - {None} if picks else {None}
        return FieldUses(
            is_table=facts.sends == "rows" or facts.takes_tables or facts.changes is not None,
            shows_all=gets_rows and not picks,
            seen=frozenset(seen if gets_rows and facts.keeps != "count" else ()),
            unfollowed=self._unfollowed(node, route),
        )

    def _unfollowed(self, node: str, route: _Route) -> frozenset[str | None]:
        """Return the columns whose cells may be in a node's results, for a later step to calculate with."""
        facts = self._facts[node]
        if facts.passes_fields or node not in self._steps_follow:
            return frozenset()
        later = self._later(node)
        if facts.columns is None or not _sends_only_named(facts) or any(each.functions for each in later):
            return _ALL
        # The results are rows, in which a key keeps its name.
        idle_keys = {name for read in facts.reads if read.use is Use.KEY for name in names_of(read.reader) or ()}
        idle_keys -= {name for read in facts.reads if read.use is not Use.KEY for name in read.fields or ()}
        idle_keys -= {name for each in later for name in _fields_worked_on(each)}
        fields = {name for read in facts.reads for name in read.fields or ()} - idle_keys
        return frozenset(filter(None, (self._name_at_source(name, route) for name in fields)))

    def _name_at_source(self, name: str | None, route: _Route) -> str | None:
        """Return what the source calls a field that has come along this route; None if a node has made the field."""
        for node in reversed(route.reshaped_by):
            name = None if name is None else self._facts[node].name_before(name)
        return name

    def _note_expression(self, node: str, expression: Expression, use: Use, route: _Route) -> None:
        """Note the fields of an expression whose own value is used in this way."""
        if expression._is_field:
            if (name := self._name_at_source(expression.operands[0], route)) is not None:
                is_joined = any(self._facts[each].matches_keys for each in route.reshaped_by)
                self.note(node, FieldUses({name: use}, behind_joins=frozenset([name] * is_joined)))
            return
        parts, traits = expression._inputs, expression._operation.traits
        if Trait.EQUATES in traits:
            spaced = (each for each in constants_in(expression) if isinstance(each, str) and each.startswith(" "))
            self.note(node, FieldUses(texts=frozenset(spaced)))
        if expression._operation.says_its_type and Trait.READS_TEXT in traits:
            names = (self._name_at_source(name, route) for name in expression.fields)
            self.note(node, FieldUses(casts=frozenset(filter(None, names))))
        has_two_fields = len(parts) == 2 and all(each._is_field for each in parts)
        if has_two_fields and Trait.PAIRS in traits:
            one, other = (self._name_at_source(each.operands[0], route) for each in parts)
            if one is not None and other is not None:
                self.note(node, FieldUses(pairs=((one, other),)))
        for part, its_use in uses_of_inputs(expression, use):
            self._note_expression(node, part, its_use, route)


def _uses_of_function(function: object) -> FieldUses:
    texts = _texts_in(function)
    return FieldUses(function_texts=frozenset(texts or ()), has_unknown_code=texts is None, unfollowed=_ALL)


def _fields_worked_on(facts: Facts) -> set[str]:
    """Return the fields that a node reads or renames, but for those by which it only groups."""
    reads = [read for read in facts.reads if read.use is not Use.KEY or facts.matches_keys]
    renamed = {old for new, old in (facts.picks or {}).items() if old != new}
    return renamed.union(*(read.fields or () for read in reads))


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
    constants = [constant for code in codes for constant in constants_of(code)]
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
