"""Lookup: adds to each row the columns that a fixed table has for its key.

The table is indexed once, in a `LookupTable`: its `places` has the row's index for each key, and `added` has the cells
of the columns to add.

The base class `RowStep` calls `_new_row` for each item, or `_new_columns` for a batch that arrives as whole columns.
The node's facts tell the engine which columns to read.

The only state is the count of unmatched items. If the run has several shards (copies of the graph), `gathered` adds
their counts up for the user, and `_dealt` moves them when the number of shards changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from copy import copy
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import GraphError, NotRunningError
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.expressions import col
from streamweave_lab.graph.fields.picking import Names, expression_of, is_named, names_of, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.values.equality import join_key
from streamweave_lab.graph.values.kinds import never_equal
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.changes.halves import RowOutcome
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.reshaping.base import Row, RowStep, row_of
from streamweave_lab.operators.reshaping.lookup_table import LookupTable

if TYPE_CHECKING:
    from streamweave_lab.columns.lookup import ColumnLookup


class Lookup(RowStep, Divisible):
    """Sends every item as a new dict, with the columns that `table` has for its key: a LEFT JOIN of SQL.

        sw.Lookup("named", [{"sku": "a", "price": 3}, {"sku": "b", "price": 4}], on="sku")

    `table` is a table of pandas, Polars or Arrow, or a list of dicts, with one row for each key. `on` is the name of
    the key, or a list of names. If the table calls them otherwise, give its names as `table_on`; these are not added.

    An item without a match gets None in the table's columns, and counts in `unmatched`. A missing key matches nothing.
    If keys can never match, such as 7 and "7", the node warns once. An item that already has one of the table's other
    columns leaves by `error`.

    The table is copied here, so later changes to it have no effect. A run that resumes with another table warns, and
    uses the new one. For a table that changes over time, use `Enrich`.

    Raises: GraphError if `table` is not a table, lacks the key, or has a key more than once.
    """

    _unmatched: int | None = None
    """None until a run opens the node."""
    _missed = 0
    """The part of `unmatched` that this run has counted."""
    _on_columns: ColumnLookup | None = None
    """Does the look-up on whole columns. It is made on first use, because it imports NumPy."""

    def __init__(self, name: str, table: Any, *, on: Names, table_on: Names | None = None) -> None:
        super().__init__(name)
        self._on = self._key_names("on", on)
        self._table_on = self._on if table_on is None else self._key_names("table_on", table_on)
        if len(self._on) != len(self._table_on):
            raise GraphError(f"{self!r}: on= and table_on= need equally many names, not {show(on)}, {show(table_on)}")
        # `picker` makes a function that reads these fields of an item. Its first two arguments are for error messages.
        self._key = picker(self, "on", self._on if len(self._on) > 1 else self._on[0])
        self._table = LookupTable(self, table, self._table_on)
        if clashing := [each for each in self._on if each in self._table.added]:
            raise GraphError(f"{self!r}: {_clash_message(clashing)}")
        # A node keeps its constructor's arguments, and is pickled for workers. With the indexed table in the place of
        # the original one, they get the data only once.
        self._arguments = (name, self._table), {"on": on, "table_on": table_on}

    def __streamweave_facts__(self) -> Facts:
        facts = Facts(
            reads=tuple(self._key_reads()),
            sends="rows",
            adds=self._table.added.keys(),
            multiplies=False,
            depends_on_order=False,
            lineage="item",
            counters={"unmatched": lambda: self._unmatched},
            tally=lambda _, sent: (sent, sent - self._missed),
        )
        return self._passing_changes(facts)

    def _key_reads(self) -> Iterator[Read]:
        """Yield each field by which rows are found. The field stays text if the table's keys are texts."""
        examples = [key if isinstance(key, tuple) else (key,) for key in self._table.key_examples]
        for index, name in enumerate(self._on):
            is_text = bool(examples) and all(isinstance(key[index], str) for key in examples)
            yield Read(col(name), Use.TEXT if is_text else Use.CALCULATED)

    def _key_names(self, argument: str, value: Any) -> tuple[str, ...]:
        """Return the column names that `on=` or `table_on=` gives. Raises: GraphError for anything else."""
        names = names_of(picker(self, argument, value)) if is_named(value) else None
        if names is None:
            raise GraphError(
                f"{self!r}: {argument}= needs the name of a column or a list of names, not {show(value, 80)}; "
                f"to calculate a key, draw sw.Assign before this node"
            )
        return names

    @property
    def unmatched(self) -> int:
        """How many items found no row, also before a resume. Raises: NotRunningError outside a run."""
        if self._unmatched is None and self._outbox is None:  # a run may not have opened it yet
            raise NotRunningError(self.name, "unmatched")
        return self._unmatched or 0

    def opened(self) -> None:
        """Start counting at 0."""
        self._unmatched = 0
        self._has_warned = False

    def _new_row(self, item: Any) -> Row:
        table = self._table
        row = row_of(item)
        if not table.added.keys().isdisjoint(row):
            raise ValueError(_clash_message([name for name in table.added if name in row]))
        key = self._key(item)
        # Each added column has one more cell, None, at the index `table.length`.
        row_index = table.places.get(join_key(key), table.length)
        if row_index == table.length:
            self._unmatched = self.unmatched + 1
            self._missed += 1
            self._check_kind(key)
        for name, cells in table.added.items():
            row[name] = cells[row_index]
        return row

    def _fixed_data(self) -> object:
        return self._table.checksum

    def _outcome_of_old(self, row: Any) -> RowOutcome:
        counts = self._unmatched, self._missed  # the row was counted when it was new
        outcome = self._outcome_of(row)
        self._unmatched, self._missed = counts
        return outcome

    def _check_kind(self, key: Any) -> None:
        """Warn once if a key without a match is of another kind than all keys of the table."""
        if self._has_warned or join_key(key) is None:  # None: the key is missing
            return
        reasons = [never_equal(key, example) for example in self._table.key_examples]
        if reasons and all(reasons):
            self._has_warned = True
            message = (
                f"{self.name}: {_listed(self._on)} of an item cannot match {_listed(self._table_on)} of the table: "
                f"{reasons[0]}; give both one type, with sw.Assign and sw.col(…).cast(…) before this node, with types= "
                f"of a file, or in the table"
            )
            self.tell("data.keys_never_match", message, "warning")

    def _new_columns(self, columns: Any) -> Any:
        if self._on_columns is None:
            from streamweave_lab.columns.lookup import ColumnLookup

            key: Any = expression_of(self._key)
            self._on_columns = ColumnLookup(key, self._table.places, self._table.added, self._table.length)
        result = self._on_columns.look_up(columns)
        self._unmatched = self.unmatched + result.unmatched
        self._missed += result.unmatched
        for key in result.unmatched_keys:
            self._check_kind(key)
        return result.columns

    def gathered(self, parts: Sequence[Lookup]) -> Lookup:
        """Return a node with the count of several shards."""
        merged = copy(self)
        merged._unmatched = sum(part.unmatched for part in parts)
        return merged

    def snapshot(self) -> dict[str, int]:
        """Return the count, and a checksum of the table."""
        return {"unmatched": self.unmatched, "table": self._table.checksum}

    def restore(self, state: dict[str, int]) -> None:
        """Continue counting, and warn if the table has changed."""
        self._unmatched = state["unmatched"]
        # Only a node in a run has an outbox. `run["name"]` of a cluster restores a node just to look at it.
        is_running = self._outbox is not None
        if is_running and state["table"] != self._table.checksum:
            message = (
                f"{self.name}: its table has changed since the checkpoint; earlier items keep the values of the old "
                f"table, also in open windows; to look all items up in the new one, start without resume="
            )
            self.tell("data.table_changed", message, "warning")

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        merged = states[0] | {"unmatched": sum(state["unmatched"] for state in states)}
        return deal.to_first(merged, empty=None)  # the other shards get no state


def _listed(names: Sequence[str]) -> str:
    return ", ".join(show(name, 80) for name in names)


def _clash_message(names: Sequence[str]) -> str:
    pronoun = "them" if len(names) > 1 else "it"
    return (
        f"both the items and the table have {_listed(names)}; rename or drop {pronoun} in the "
        f"table, or in the items with sw.Select before this node"
    )
