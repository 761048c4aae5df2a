"""Decide which nodes of a run work on NumPy columns instead of lists of rows, and explain that to the user.

Columns begin at a source that can give them, if a node directly after it can take them. They go on through all nodes
that take and send columns. At the first node that does not, "rows begin": the channel converts each batch, and all
later nodes get rows. The plan keeps a note for each node that says where this happens and why.

In a run on workers, hidden nodes carry items between shards (copies of the graph). The sending node is recognised by
its flag `hears_marks`, and the receiving source by `gives_marks`. Notes name a neighbour instead of such a node.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from importlib import import_module
from typing import Any, Literal, cast

from streamweave_lab.engine.core.channel import Channel, Entry
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import Facts, facts_of, overridden_hooks
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.on_columns import GivesColumns, OnColumns, TakesColumns, WantedColumns, as_rows
from streamweave_lab.graph.port import Edge
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import STOP, edges_after
from streamweave_lab.helpers.extras import too_old

Audience = Literal["nobody", "viewers", "store"]
"""Who sees items besides the nodes: nobody; taps, supervision and a later run in this process; or checkpoints too."""

_SUBCLASS = "a subclass may expect them"


class ColumnsChannel(Channel):
    """An edge whose batches may be columns."""

    __slots__ = ()


class RowsChannel(Channel):
    """An edge from a node on columns to one that needs rows."""

    __slots__ = ()

    def put(self, entry: Entry) -> None:
        """Add an entry. Columns become rows here, in the sender's turn, so that its batches adapt to the cost."""
        super().put(as_rows(entry) if type(entry) is Batch else entry)


class ColumnPlan:
    """The plan for one run. It tells the sources which columns to give, so make it before they are opened."""

    def __init__(self, nodes: Sequence[Node], edges: Sequence[Edge], audience: Audience = "viewers") -> None:
        """`nodes` are in an order in which each comes after those that send to it."""
        self._nodes = {node.name: node for node in nodes}
        self._edges = edges
        self._fields_needed = partial(_fields_needed, has_store=audience == "store")
        self._audience = audience
        self._receivers: dict[str, list[Node]] = {node.name: [] for node in nodes}
        self._senders: dict[str, list[Node]] = {node.name: [] for node in nodes}
        for edge in edges:
            sender = self._nodes[edge.source.node.name]
            receiver = self._nodes[edge.target.node.name]
            self._senders[receiver.name].append(sender)
            if self._may_have_columns(edge):
                self._receivers[sender.name].append(receiver)
        self.on_columns: set[str] = set()
        """The nodes that give or take columns."""
        self.reasons_for_rows: dict[str, str] = {}
        """By node: why the columns of a table end there, or cannot begin."""
        self._notes: dict[str, str] = {}
        self._row_notes: dict[str, str] = {}
        """By node that gets or gives rows: the sentence that says where they began."""
        for node in nodes:
            if isinstance(node, Source):
                self._plan_source(node)
        self._note_steps()

    def channel_class(self, edge: Edge) -> type[Channel]:
        """Return the class for the channel of an edge."""
        if edge.source.node.name not in self.on_columns:
            return Channel
        has_columns = self._may_have_columns(edge) and edge.target.node.name in self.on_columns
        return ColumnsChannel if has_columns else RowsChannel

    def _may_have_columns(self, edge: Edge) -> bool:
        """Return whether the sender may put columns on an edge. Rows of a window's results need no note or advice."""
        sender, receiver = self._nodes[edge.source.node.name], self._nodes[edge.target.node.name]
        if isinstance(sender, TakesColumns) and sender._has_results_as_columns and edge.source.name == "out":
            return isinstance(receiver, Sink) and not isinstance(self._fields_needed(receiver), str)
        return edge.source.name in ports_with_columns(sender)

    def notes(self) -> dict[str, str]:
        """Return by node where rows begin, and why, in sentences. From any thread."""
        notes = self._notes.copy()
        for name in self.on_columns:
            if isinstance(node := self._nodes[name], OnColumns) and node._columns_problem:
                notes[name] += f" Some batches were rows: {node._columns_problem}."
        return notes

    def _plan_source(self, source: Source[Any]) -> None:
        """Put a source and the nodes after it on columns, or note why that is not possible."""
        takers, refusals = self._follow_columns(source)
        is_table = isinstance(source, GivesColumns) and source._is_table()
        if is_table and not source.gives_marks:
            self.reasons_for_rows |= refusals
        makes_all_rows = any(each.name in refusals for each in self._receivers[source.name])
        # Sinks in memory take those rows for free, and the source makes them most cheaply.
        if not takers or (makes_all_rows and all(facts_of(self._nodes[name]).is_quick for name in takers)):
            if is_table and refusals:
                name, reason = next(iter(refusals.items()))
                needing = "the way to other shards" if self._nodes[name].hears_marks else name
                self._notes[source.name] = f"It gives rows, which {needing} needs: {reason}."
            return
        named_time = named_time_of(source.time)
        fields = self._fields_read(source, takers)
        used = {name: each - cast(TakesColumns, self._nodes[name])._fields_tested() for name, each in takers.items()}
        tested = fields - self._fields_read(source, used)
        if named_time is not None:
            fields = fields.union(named_time.expression.fields)  # those that `time=` names
            tested = tested.difference(named_time.expression.fields)
        wanted = WantedColumns(
            fields, becomes_rows=bool(refusals), stored=self._fields_stored(source, takers), tested=tested
        )
        if why := _why_rows(source, wanted) or _missing_library():
            place = f"at {next(iter(takers))}" if source.gives_marks else "from the source on"
            if is_table or not all(isinstance(self._nodes[name], Sink) for name in takers):
                note = f"Items are handled one by one {place}, not as faster columns: {why}."
                self._row_notes[source.name] = self._notes[source.name] = note
            if is_table and not (refusals or source.gives_marks):
                self.reasons_for_rows[source.name] = why
        elif isinstance(source, GivesColumns):
            source._columns_wanted = wanted._replace(only=self._fields_picked(source, fields))
            self.on_columns |= {source.name, *takers}

    def _follow_columns(self, source: Node) -> tuple[dict[str, frozenset[str]], dict[str, str]]:
        """Follow a source's columns downstream, and return two dictionaries by name of node.

        The first has the fields that each node needs which could take the columns. The second has the reason of each
        node at which they would have to become rows.
        """
        edges: list[tuple[Edge, Any]] = edges_after(self._edges, source.name, frozenset(), self._needed_behind)
        needs = {edge.target.node.name: needed for edge, needed in edges}
        takers = {name: needed for name, needed in needs.items() if not isinstance(needed, str)}
        return takers, {name: needed for name, needed in needs.items() if isinstance(needed, str)}

    def _needed_behind(self, edge: Edge, needed_by_sender: frozenset[str] | str) -> Any:
        """Return the `_fields_needed` of the receiver of an edge; STOP if the edge cannot have columns."""
        has_columns = not isinstance(needed_by_sender, str) and self._may_have_columns(edge)
        return self._fields_needed(self._nodes[edge.target.node.name], edge.target.name) if has_columns else STOP

    def _fields_read(self, source: Node, takers: dict[str, frozenset[str]]) -> frozenset[str]:
        """Return the fields of a source that these nodes read, under the names that they have in the source."""
        read: dict[str, frozenset[str]] = {}

        def read_after(name: str) -> frozenset[str]:
            return frozenset[str]().union(*(read.get(each.name, ()) for each in self._receivers[name]))

        for name, node in reversed(self._nodes.items()):
            if name in takers:
                read[name] = takers[name].union(_names_before(facts_of(node), read_after(name)) or ())
        return read_after(source.name)

    def _fields_picked(self, source: Node, read: frozenset[str]) -> frozenset[str] | None:
        """Return the only fields of a source that anybody can see, if all its items go straight into Selects."""
        edges = [edge for edge in self._edges if edge.source.node.name == source.name]
        picks: list[Any] = [facts_of(edge.target.node).picks if edge.source.name == "out" else None for edge in edges]
        if self._audience != "nobody" or None in picks:
            return None
        return read.union(*(each.values() for each in picks))

    def _fields_stored(self, source: Node, takers: Collection[str]) -> frozenset[str] | None:
        """Return the fields of a source that reach a node which stores all its fields; None if all of them do."""
        stored: dict[str, frozenset[str] | None] = {}

        def stored_after(name: str) -> frozenset[str] | None:
            parts: list[Any] = [stored.get(each.name, ()) for each in self._receivers[name]]
            return None if None in parts else frozenset[str]().union(*parts)

        for name, node in reversed(self._nodes.items()):
            if name in takers and isinstance(node, TakesColumns):
                stored[name] = None if node._stores_fields else _names_before(facts_of(node), stored_after(name))
        return stored_after(source.name)

    def _note_steps(self) -> None:
        """Note where rows begin. That node gets the note, and the one before it, and later ones that accept columns."""
        row_notes = self._row_notes
        for name, node in self._nodes.items():
            if name in self.on_columns:
                sentences = ["It works on columns."]
                for receiver in self._receivers[name]:
                    if isinstance(reason := self._fields_needed(receiver), str):
                        place = f"after {name}" if receiver.hears_marks else f"at {receiver.name}"
                        sentences.append(f"Rows begin {place}: {reason}.")
                        row_notes[receiver.name] = self._notes[receiver.name] = sentences[-1]
                self._notes[name] = " ".join(dict.fromkeys(sentences))
            elif before := [row_notes[each.name] for each in self._senders[name] if each.name in row_notes]:
                note = row_notes.setdefault(name, before[0])
                if not isinstance(node, Sink) and isinstance(node, TakesColumns):
                    self._notes[name] = note


def ports_with_columns(node: Node) -> Collection[str]:
    """Return the ports by which a node may send columns, if it is on columns."""
    return node._ports_with_columns() if isinstance(node, TakesColumns) else ("out",)


def _names_before(facts: Facts, names: Collection[str] | None) -> frozenset[str] | None:
    """Return what fields that a node sends are called in its input. None stands for all fields."""
    if not facts.passes_fields or facts.matches_keys:  # a join stores all fields, and either input may have these
        return frozenset()
    if names is None:
        return None if facts.picks is None else frozenset(facts.picks.values())
    return frozenset(name for name in map(facts.name_before, names) if name is not None)


def _fields_needed(node: Node, port: str | None = None, *, has_store: bool) -> frozenset[str] | str:
    """Return the fields that a node reads from columns, in all or on one input; or a text, why it needs rows."""
    if not isinstance(node, TakesColumns):
        return f"{node.kind} takes only rows"
    if has_store and facts_of(node).keeps == "all":
        return "checkpoints save its items as rows"
    if overridden_hooks(node):
        return _SUBCLASS
    return node._fields_needed() if port is None else node._fields_needed_on(port)


def _why_rows(source: Source[Any], wanted: WantedColumns) -> str | None:
    """Return why a source cannot give the wanted columns; None if it can."""
    if not isinstance(source, GivesColumns):
        return f"{source.kind} gives only rows"
    if overridden_hooks(source):
        return _SUBCLASS
    named_time = named_time_of(source.time)
    # `time=` is a function, or a tuple of several names.
    if source.time is not None and (named_time is None or named_time.expression._is_tuple):
        return "time= is not the name of one column"
    return source._why_rows(wanted)


def _missing_library() -> str | None:
    """Return a text if a library that columns need is not installed, or too old; otherwise None."""
    try:
        import_module("streamweave_lab.columns.times")
    except ImportError as error:
        return f'{error.name} cannot be imported; it comes with the extra "tables"'
    if hasattr(import_module("pyarrow"), "string_view"):  # the newest part that we use; metadata is slow to read
        return None
    return f"columns need {too_old('tables', ['pyarrow']) or 'a newer pyarrow'}"
