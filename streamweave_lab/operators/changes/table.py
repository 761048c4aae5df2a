"""Table, which turns the items of a stream into the changes of a table, and ChangeLog, which does the reverse."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from copy import copy
from typing import Any, Generic

from typing_extensions import TypeVar

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import ChangeFeed
from streamweave_lab.graph.changes.row_change import RowChange, is_same_row, newest_row
from streamweave_lab.graph.facts import Facts, Read, facts_of
from streamweave_lab.graph.fields.picking import Names, names_of, picker
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, with_times
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.changes.placing import key_of_rows_and_changes
from streamweave_lab.operators.changes.sending import send_in_turns
from streamweave_lab.operators.newest.by_key import NewestByKey
from streamweave_lab.operators.newest.rule import Newest
from streamweave_lab.operators.reshaping.base import Row, RowStep, row_of

T = TypeVar("T", bound=Any, default=Any)


class Table(Step[T, T], NewestByKey[T], Generic[T]):
    """Keeps the current row of every key, and sends each change of a row as a `RowChange`.

        sw.Table("now", key="id", newest="version", delete=sw.col("op") == "d")

    The nodes behind a Table take a row back when it is updated or deleted. So once the input rests, their results are
    those of the same query in SQL.

    - `Filter`, `Route`, `Map`, `Assign`, `Select` and `Lookup` apply to the old and the new row. A row that stops
      matching is deleted. Their functions must give the same answer for the same row each time, and only a `Map`
      may set the fields of its row, which is a shallow copy. If a function fails, the change leaves by `error`, and
      later nodes treat that row as absent. Its deletion leaves by `error` too.
    - `Reduce` and `Join` send changes too. `TopK` and the port `table` of an `Enrich` forget deleted rows.
    - `Latest` and the SQL tables take their key and their deletions from the changes. `Collect` and `ForEach` get each
      `RowChange` as it is.
    - Any other node is refused. `ChangeLog` makes plain rows for it.

    An item replaces the whole row of its key, and a repeated row sends nothing. `newest`, `delete` and `keep_deletes`
    work as in `Latest`. An item that is a `RowChange` keeps the values that its `after` omits.

    Leave `key` out behind `Postgres(follow=True)`, or behind a `Reduce` with aggregates, to use their key. `items` has
    the rows by key. All of them are in memory.

    Raises: GraphError if the key is unknown.
    """

    keeps_times = True  # each change has the event time of its item

    def __init__(
        self,
        name: str,
        key: Callable[[T], Hashable] | Names | None = None,
        *,
        newest: Newest = "arrival",
        delete: Callable[[T], object] | str | None = None,
        keep_deletes: int = 100_000,
    ) -> None:
        super().__init__(name)
        self._key = picker(self, "key", key)
        self._set_newest(newest, delete, keep_deletes)

    def __streamweave_facts__(self) -> Facts:
        if self._key is not None:
            changes = ChangeFeed(self.name, names_of(self._key))
        else:
            changes = self._incoming_changes.get("in", ChangeFeed("", ()))._replace(origin=self.name, is_whole=True)
        facts = Facts(
            reads=(Read(self._key, Use.KEY),),
            sends="items",
            drops="already had this row, or a newer one",
            changes=changes,
            lineage="item",
            keeps="latest",
            by_arrival=True,
            contents=lambda: self._items,
            state=self._rows_held(),
        )
        return self._newest_rule.added_to(facts, self._count_ignored)

    def _for_plain_items(self, senders: Sequence[Node]) -> Node:
        if self._key is not None:
            return self
        keys = {facts_of(sender).result_key for sender in senders}
        if len(keys) != 1 or (fields := keys.pop()) is None:
            raise GraphError(f'{self!r} needs the fields that identify a row, such as key="id"')
        keyed = copy(self)
        keyed._key = self._reader_of(fields)
        return keyed

    def _for_changes(self) -> Node:
        feed = self._incoming_changes["in"]
        if feed.is_whole:
            raise GraphError(f"{self!r} gets the changes of {feed.origin}, which are a table already; leave it out")
        self._refuse_rule_for_changes()
        return self

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the key of an item; None if the source may change the key of a row."""
        return None if self._incoming_changes or self._key is None else key_of_rows_and_changes(self._key)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Apply each item to the row of its key, and send what has changed."""
        out: list[RowChange[T]] = []
        times: list[Any] = []
        for item, time in with_times(self, batch.items, batch.times):
            try:
                if type(item) is RowChange:
                    changes = self._apply_partial(item, time)
                    out += changes
                    times += [time] * len(changes)
                elif item is None:
                    raise TypeError("None cannot be a row of a Table; to delete a row, give delete=")
                elif (change := self._apply_item(self._key_of_rows(item), item, time)) is None:
                    continue
                elif not is_same_row(change.before, change.after):
                    out.append(change)
                    times.append(time)
            except item_failure() as error:
                self.reject(item, error, time)
        if len(out) <= 2 * len(batch):
            self.send("out", out, batch.times and times)
        else:  # all rows were deleted
            send_in_turns(self, zip(out, times, strict=True))


class ChangeLog(RowStep):
    """Sends a plain row for each change of a table, for files, brokers, windows and nodes of your own.

        sw.ChangeLog("log")  # {"id": 7, "state": "paid", "change": "update"}

    The column `change` has "insert", "update" or "delete"; `column` gives it another name. A deletion has the values
    that the row had last. `sw.Table("again", key="id", delete=sw.col("change") == "delete")` makes a table of them.
    A row that already has this column leaves by `error`.

    Raises: GraphError when the graph is drawn, unless the node gets changes.
    """

    def __init__(self, name: str, *, column: str = "change") -> None:
        super().__init__(name)
        if not isinstance(column, str) or not column:
            raise GraphError(f"{self!r}: column= needs the name of a column, not {show(column, 80)}")
        self._column = column

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(), sends="rows", adds=(self._column,), multiplies=False, depends_on_order=False, lineage="item"
        )

    def _for_plain_items(self, senders: Sequence[Node]) -> Node:
        raise GraphError(f"{self!r} needs changes, and gets plain items; leave it out, or draw a sw.Table before it")

    def _for_changes(self) -> Node:
        return self

    def on_batch(self, port: str, batch: Batch) -> None:
        """Send the row of each change."""
        self._send_new_rows(batch)

    def _new_row(self, item: RowChange[Any]) -> Row:
        row = row_of(newest_row(item))
        if self._column in row:
            raise ValueError(f"the row has a field {show(self._column, 80)}; give {self.name} another column=")
        if item.after is None:
            row[self._column] = "delete"
        else:
            row[self._column] = "insert" if item.before is None else "update"
        return row
