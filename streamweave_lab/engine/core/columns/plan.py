"""Decide which nodes of a run work on columns, where rows begin, and why."""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.channel import Channel, Entry
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.on_columns import GivesColumns, OnColumns, TakesColumns, Wanted, as_rows
from streamweave_lab.graph.source import Source

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Edge

_BETWEEN_SHARDS = "items travel between shards as rows"
_SUBCLASS = "a subclass may expect them"


class ColumnsChannel(Channel):
    """An edge whose batches may be columns."""

    __slots__ = ()

    def gather(self, limit: int, *, over_watermarks: bool) -> None:
        """Leave the batches apart, because joining them would make rows."""


class RowsChannel(Channel):
    """An edge from a node on columns to one that needs rows."""

    __slots__ = ()

    def put(self, entry: Entry) -> None:
        """Add an entry. Columns become rows here, in the sender's turn, so that its batches adapt to the cost."""
        super().put(as_rows(entry) if type(entry) is Batch else entry)


class ColumnPlan:
    """The plan for the nodes of one run. It tells the sources what is wanted, so make it before they are opened."""

    def __init__(self, nodes: Sequence[Node], edges: Sequence[Edge]) -> None:
        """`nodes` are in an order in which each comes after those that send to it."""
        self._nodes = {node.name: node for node in nodes}
        self._receivers: dict[str, list[Node]] = {node.name: [] for node in nodes}
        self._senders: dict[str, list[Node]] = {node.name: [] for node in nodes}
        for edge in edges:
            sender, receiver = self._nodes[edge.source.node.name], self._nodes[edge.target.node.name]
            self._senders[receiver.name].append(sender)
            self._receivers[sender.name] += [receiver] if edge.source.name == "out" else []
        self.on_columns: set[str] = set()
        """The nodes that give or take columns."""
        self._notes: dict[str, str] = {}
        for node in nodes:
            if isinstance(node, Source):
                self._plan(node)
        self._note_steps()

    def channel_class(self, edge: Edge) -> type[Channel]:
        """Return the class for the channel of an edge."""
        if edge.source.node.name not in self.on_columns:
            return Channel
        has_columns = edge.source.name == "out" and _sends_columns(self._nodes[edge.source.node.name])
        return ColumnsChannel if has_columns and edge.target.node.name in self.on_columns else RowsChannel

    def notes(self) -> dict[str, str]:
        """Return by node where rows begin, and why, in sentences. Graphs without tables have none. From any thread."""
        notes = self._notes.copy()
        for name in self.on_columns:
            if isinstance(node := self._nodes[name], OnColumns) and node._columns_problem:
                notes[name] += f" Some batches were rows: {node._columns_problem}."
        return notes

    def _plan(self, source: Source[Any]) -> None:
        takers, refusals = self._follow(source)
        if not takers:
            if isinstance(source, GivesColumns) and source._is_table() and refusals:
                name, reason = next(iter(refusals.items()))
                self._notes[source.name] = f"It gives rows, which {name} needs: {reason}."
            return
        named = named_time_of(source.time)
        fields = frozenset(() if named is None else named.expression.fields) | self._fields_read(source, takers)
        wanted = Wanted(fields, becomes_rows=bool(refusals))
        if why := _why_rows(source, wanted) or _missing_library():
            place = f"before {next(iter(takers))}" if source.gives_marks else "at the source"
            self._notes[source.name] = f"Rows begin {place}: {why}."
        elif isinstance(source, GivesColumns):
            source._columns_wanted = wanted
            self.on_columns |= {source.name, *takers}

    def _follow(self, source: Node) -> tuple[dict[str, frozenset[str]], dict[str, str]]:
        """Return the nodes that could take a source's columns, with their fields, and the first that could not."""
        takers: dict[str, frozenset[str]] = {}
        refusals: dict[str, str] = {}
        senders = [source]
        while senders:
            for node in self._receivers[senders.pop().name]:
                needed = _fields_needed(node)
                if isinstance(needed, str):
                    refusals[node.name] = needed
                elif node.name not in takers:
                    takers[node.name] = needed
                    senders += [node] if _sends_columns(node) else []
        return takers, refusals

    def _fields_read(self, source: Node, takers: dict[str, frozenset[str]]) -> frozenset[str]:
        """Return the fields of a source that these nodes read, under the names that they have in the source."""
        read: dict[str, frozenset[str]] = {}

        def read_after(name: str) -> frozenset[str]:
            return frozenset[str]().union(*(read.get(each.name, ()) for each in self._receivers[name]))

        for name, node in reversed(self._nodes.items()):
            if name in takers and isinstance(node, TakesColumns):
                later = read_after(name) if node._sends_columns else frozenset()
                read[name] = takers[name] | node._fields_before(later)
        return read_after(source.name)

    def _note_steps(self) -> None:
        """Say where rows begin: at that node, at the one before it, and at later ones that could take columns."""
        begun = {name: note for name, note in self._notes.items() if note.startswith("Rows")}
        for name, node in self._nodes.items():
            if name in self.on_columns:
                sentences = ["It works on columns."]
                for receiver in self._receivers[name] if _sends_columns(node) else ():
                    if isinstance(reason := _fields_needed(receiver), str):
                        place = f"after {name}" if receiver.hears_marks else f"at {receiver.name}"
                        sentences.append(f"Rows begin {place}: {reason}.")
                        begun[receiver.name] = self._notes[receiver.name] = sentences[-1]
                self._notes[name] = " ".join(dict.fromkeys(sentences))
            elif before := [begun[each.name] for each in self._senders[name] if each.name in begun]:
                note = begun.setdefault(name, before[0])
                if isinstance(node, TakesColumns):
                    self._notes[name] = note


def _sends_columns(node: Node) -> bool:
    return not isinstance(node, TakesColumns) or node._sends_columns


def _is_built_in(node: Node) -> bool:
    return type(node).__module__.startswith("streamweave_lab.")


def _fields_needed(node: Node) -> frozenset[str] | str:
    if not isinstance(node, TakesColumns):
        return _BETWEEN_SHARDS if node.hears_marks else f"{node.kind} takes only rows"
    return node._fields_needed() if _is_built_in(node) else _SUBCLASS


def _why_rows(source: Source[Any], wanted: Wanted) -> str | None:
    if not isinstance(source, GivesColumns):
        return _BETWEEN_SHARDS if source.gives_marks else f"{source.kind} gives only rows"
    if not _is_built_in(source):
        return _SUBCLASS
    named = named_time_of(source.time)
    if source.time is not None and (named is None or named.expression.symbol == "tuple"):
        return "time= is not the name of one column"
    return source._why_rows(wanted)


def _missing_library() -> str | None:
    try:
        import_module("streamweave_lab.columns.times")
    except ImportError as error:
        return f'{error.name} cannot be imported; it comes with the extra "tables"'
    return None
