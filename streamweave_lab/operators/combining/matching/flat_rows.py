"""FlatRows: makes the dicts that a join with `flat=True` sends instead of tuples.

With the key "id", the pair `({"id": 7, "at": 1}, {"id": 7, "at": 5})` becomes `{"id": 7, "at": 1, "at_right": 5}`.

No schema is declared, so the columns are learned from the items. The join passes each arriving batch through
`with_fields`, and later calls `row`, `rows` or `alone` for its results. A snapshot of the join has the field names of
each input under "fields".

If a row is due before an input has had an item, the nodes before that input are asked for their fields.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from itertools import repeat, starmap
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.items.stopping import each_item
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Out
from streamweave_lab.helpers.showing import show

Row = dict[str, Any]


class FlatRows:
    """Learns the fields of each input from its items, and makes one row of an item of each.

    A row has every column that is known by then. A key field that has the same name as that of the first input is one
    column. Any other field whose name an earlier input has gets its input's suffix, as often as it takes to be unique.
    """

    def __init__(self, node: Node, suffixes: Mapping[str, str], keys: Mapping[str, Callable[[Any], Any] | None]):
        """`suffixes` and `keys` (key functions) are by input port. The columns follow the order of `suffixes`."""
        self._node = node
        self._suffixes = suffixes
        key_fields = {port: names_of(keys.get(port)) or () for port in suffixes}  # none for a plain function
        first_key_fields = next(iter(key_fields.values()))
        self._shared_key_fields = {
            port: {name for name, first in zip(names, first_key_fields, strict=False) if name == first}
            for port, names in key_fields.items()
        }
        """For each input: its key fields that share a column with those of the first input."""
        self._columns: dict[str, dict[Any, Any]] = {port: {} for port in suffixes}
        """For each input: the column of each field. It is replaced by a new dict whenever a field is added."""
        self._empty_row: Row = {}
        """Every column, with the value None."""
        self._renamed: list[tuple[int, str, dict[Any, Any]]] = []
        """For each input: its index, its port, and those of its `_columns` that differ from their fields.

        The last input comes first, so that a shared key gets the value of the first.
        """
        self._add_fields({})
        self._columns_last_sent: dict[str, dict[Any, Any]] | None = None
        """The `_columns` with which the last row was made; None before the first row."""
        self._has_warned = False

    def with_fields(self, port: str, batch: Batch) -> Batch:
        """Learn from a batch that has arrived. Reject the items without fields, and return the others."""
        if set(map(type, batch.items)) == {dict} and self._columns[port].keys() >= set().union(*batch.items):
            return batch
        usable = []
        times = batch.times
        for index, item in enumerate(each_item(self._node, batch.items, times)):
            try:
                self.learn(port, item)
                usable.append(index)
            except user_failure() as error:
                # Called on the class, because a user's node may have a port called `reject`.
                type(self._node).reject(self._node, item, error, times[index] if times else None)
        if len(usable) == len(batch):
            return batch
        if times:
            times = [times[index] for index in usable]
        return Batch([batch.items[index] for index in usable], times)

    def learn(self, port: str, item: Any) -> bool:
        """Note the fields of an item, and return whether one was new. Raises: TypeError if it has none."""
        fields = item if type(item) is dict else self.fields_of(port, item)
        if fields.keys() <= self._columns[port].keys():
            return False
        self._add_fields({port: fields})
        return True

    def knows_fields_of(self, port: str) -> bool:
        """Return whether an input has had an item, or the nodes before it declare all its fields."""
        if not self._columns[port] and (fields := _fields_expected(self._node, port, only_complete=True)):
            self._add_fields({port: fields})
        return bool(self._columns[port])

    def fields(self, port: str) -> tuple[Any, ...]:
        """Return the fields that an input has had."""
        return tuple(self._columns[port])

    def has_only(self, port: str, names: tuple[Any, ...]) -> bool:
        """Return whether these are all the fields of an input, in their order. An input without any gets them."""
        if not self._columns[port]:
            self._add_fields({port: names})
        return names == self.fields(port)

    def column_of(self, port: str, field: Any) -> Any:
        """Return the column in which the rows have a field of an input."""
        return self._columns[port][field]

    def due_columns(self) -> Iterable[Any]:
        """Return the columns of a row that is sent now."""
        if self._columns_last_sent is not self._columns:  # fields were added since the last row
            if silent := [port for port, columns in self._columns.items() if not columns]:
                self._add_fields({port: _fields_expected(self._node, port) for port in silent})
            self._warn_of_renamed()
        return self._empty_row.keys()

    def rows(self, matches: Iterable[Sequence[Any]]) -> list[Row]:
        """Return a row for each match, which has an item of each input."""
        return list(starmap(self.row, matches))

    def row(self, *items: Any) -> Row:
        """Return the row for an item of each input. None stands for an input without an item."""
        if self._columns_last_sent is not self._columns:
            self.due_columns()
        row: dict[Any, Any] = self._empty_row.copy()
        for index, port, renamed in self._renamed:
            if (item := items[index]) is None:
                continue
            fields = item if type(item) is dict else self.fields_of(port, item)
            if renamed:
                for name, value in fields.items():
                    row[renamed.get(name, name)] = value
            else:
                row.update(fields)
        return row

    def alone(self, port: str, items: Iterable[Any]) -> list[Row]:
        """Return rows for items without a match. The columns of the other inputs have missing values."""
        return list(map(self.row, *(items if each == port else repeat(None) for each in self._columns)))

    def warn_of_silent_input(self) -> None:
        """Warn at the end if rows were sent, but the fields of the first input have never become known."""
        first, *others = self._columns
        names = [name for port in others for name in self._columns[port] if name not in self._shared_key_fields[port]]
        if self._columns_last_sent is not None and not self._columns[first] and names:
            message = (
                f"{self._node.name} has had no item on {first}, and cannot know its fields. So its rows lack those "
                f"columns, and {show(names[0], 80)} has no suffix, even if {first} has such a field; name the fields "
                f"with a sw.Select before {first}"
            )
            self._node.tell("data.fields_unknown", message, "warning")

    def snapshot(self) -> dict[str, list[Any]]:
        """Return the fields of each input."""
        return {port: list(columns) for port, columns in self._columns.items()}

    def restore(self, state: Mapping[str, Any], kept: Iterable[tuple[str, Any]]) -> None:
        """Continue from the node's snapshot.

        If that was made without `flat`, learn from `kept`: the `(port, item)` of each item that the join has restored.
        """
        if "fields" in state:
            self._add_fields(state["fields"])
            return
        for port, item in kept:
            self.learn(port, item)

    def fields_of(self, port: str, item: Any) -> Row:
        """Return the fields of an item. Raises: TypeError if it has none."""
        if (fields := fields_or_none(item)) is None:
            raise TypeError(
                f"flat=True needs items with named fields, and the {type(item).__name__} on {self._node.name}.{port} "
                f"has none; send a dict, such as {{'value': item}}, or a dataclass, or leave flat= out"
            )
        return fields

    def _add_fields(self, new: Mapping[str, Iterable[Any]]) -> None:
        """Add field names, given by input, and assign the columns of all inputs anew."""
        fields = {port: dict.fromkeys([*known, *new.get(port, ())]) for port, known in self._columns.items()}
        all_field_names = {name for names in fields.values() for name in names}
        self._columns = {}
        self._empty_row = {}
        self._renamed = []
        for index, (port, names) in enumerate(fields.items()):
            columns = self._columns[port] = {}
            for name in names:
                column = name
                is_taken = name in self._empty_row  # by an earlier input
                if is_taken and name not in self._shared_key_fields[port]:
                    while column in self._empty_row or column in all_field_names:
                        column = f"{column}{self._suffixes[port]}"
                columns[name] = column
                self._empty_row[column] = None
            self._renamed.insert(0, (index, port, {name: new for name, new in columns.items() if new != name}))

    def _warn_of_renamed(self) -> None:
        """Warn if a field was sent under a name that has turned out to belong to an earlier input."""
        old_columns = self._columns_last_sent or {}
        self._columns_last_sent = self._columns
        for port, columns in old_columns.items():
            for name, old_column in columns.items():
                new_column = self._columns[port][name]
                if new_column != old_column and not self._has_warned:
                    self._has_warned = True
                    message = (
                        f"{self._node.name} has sent the field {show(name, 80)} of its input {port} in the column "
                        f"{show(old_column, 80)}. Now another input has a field of that name, so later rows have it in "
                        f"{show(new_column, 80)}; rename one of the two before the join"
                    )
                    self._node.tell("data.column_renamed", message, "warning")


def _fields_expected(node: Node, port: str, *, only_complete: bool = False) -> list[Any]:
    """Return the fields that the items of an input would have, as far as the nodes before it declare them."""
    if (core := getattr(node._outbox, "core", None)) is None:
        return []
    edges = (core.graph._whole or core.graph).edges  # a shard has only some of the nodes

    @cache
    def coming_to(name: str, port: str) -> list[Any]:
        senders = (edge.source for edge in edges if (edge.target.node.name, edge.target.name) == (name, port))
        return [*dict.fromkeys(field for sender in senders for field in leaving(sender))]

    def leaving(port: Out[Any]) -> Iterable[Any]:
        name = port.node.name
        facts = facts_of(core.by_name[name].node if name in core.by_name else port.node)
        if port.name in ("error", "late"):
            return ()
        if (named := facts.picks or facts.columns) is not None:
            return named
        if not port.node.inputs:
            return facts.field_names()
        passed = [field for each in port.node.inputs for field in coming_to(name, each)]
        if only_complete and (not passed or len(port.node.inputs) > 1):  # a join may rename fields
            return ()
        return [*passed, *facts.adds] if facts.passes_fields else ()

    return coming_to(node.name, port)


def saved_fields(flat: FlatRows | None) -> dict[str, Any]:
    """Return the "fields" entry for the snapshot of a join; an empty dict if the join sends tuples."""
    return {} if flat is None else {"fields": flat.snapshot()}


def fields_of_all(states: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return one "fields" entry with the fields of all these snapshots, which come from copies of one join."""
    fields: dict[str, list[Any]] = {}
    for state in states:
        for port, names in state.get("fields", {}).items():
            fields[port] = list(dict.fromkeys([*fields.get(port, ()), *names]))
    return {"fields": fields} if fields else {}
