"""TableDestination: the part of writing rows to a table that SQLite and PostgreSQL share.

Every run uses it to turn items into rows, to apply the sink's `mode`, and to insert rows. A run outside a cluster does
so at once, through an `Undoable`. A shard, which is one copy of the graph in a cluster, first saves its rows in a
checkpoint, and calls `write` after the commit. The rows come as a `Pending`: those from number `first` to before `end`,
of a `writer`, which is the name of the sink in this run and on this shard.

`write` counts each writer's rows in a bookkeeping table, in the same transaction as the rows. So a crash leaves both or
neither, and a repeated `write` skips the rows that are counted. A *journal* also records which rows of the table these
are, so that `take_back` can delete them in a rollback to a savepoint. Subclasses keep that journal.

`Claims` knows whether the run has yet to replace the old rows, and whether its own are still there.
"""
# ruff: noqa: S608 - every name in a statement is a constant or quoted

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import date, datetime
from decimal import Decimal
from functools import cached_property, partial
from itertools import chain, compress
from operator import itemgetter, not_
from typing import Any, Generic, TypeVar
from uuid import UUID

from streamweave_lab.connector_base.destination import Gone, Pending, Written, begun_anew
from streamweave_lab.connector_base.json_values import values_of, with_types
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, generation_of, root_of
from streamweave_lab.connector_base.undoable import Undoable
from streamweave_lab.connectors.sql.changes import Changes, is_change
from streamweave_lab.connectors.sql.claims import CLAIMS, REPLACED, Claims
from streamweave_lab.connectors.sql.exact_texts import exact_text
from streamweave_lab.connectors.sql.feed_rows import FEED_ROW_LENGTH, FeedRows
from streamweave_lab.connectors.sql.horizons import HORIZONS, stamp_of
from streamweave_lab.connectors.sql.sink import TableSink
from streamweave_lab.errors import StateError
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.fields.fields import warn_of_hidden_fields
from streamweave_lab.graph.items.item_fields import fields_of
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES
from streamweave_lab.graph.values.node_warnings import current_node_warnings
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.newest.order_watch import SAMPLED, OlderItemWatch
from streamweave_lab.operators.newest.rule import is_deletion
from streamweave_lab.state.stores.database import Database

D = TypeVar("D", bound=Database)
Row = Sequence[Any]
Insert = Callable[[int, list[Row]], Any]
"""A function that writes rows in their order. Its arguments are the number of the first row, and the rows."""

COMMITS = "_streamweave_commits"
BOOKKEEPING = {
    # `written` counts rows; it is NULL before the first write. `refused` has the errors of rows whose items may not
    # have left by the port `error` yet. `outdated` is 1 if the writer must write no more.
    COMMITS: "writer TEXT PRIMARY KEY, sink TEXT NOT NULL, written BIGINT, refused TEXT NOT NULL, "
    "outdated BIGINT NOT NULL",
    # The fields of a `Claim`, by table and run.
    CLAIMS: "name TEXT, root TEXT, owes INTEGER NOT NULL, has_rows INTEGER NOT NULL, is_consumed INTEGER NOT NULL, "
    "token TEXT NOT NULL, table_id TEXT NOT NULL, version BIGINT NOT NULL, PRIMARY KEY (name, root)",
    # A table gets a new token whenever a run takes the place of its rows.
    REPLACED: "name TEXT PRIMARY KEY, token TEXT NOT NULL",
    # By the name of a times table, alone or with a stamp: the event time of the latest deletion that it has forgotten.
    HORIZONS: "name TEXT PRIMARY KEY, horizon DOUBLE PRECISION NOT NULL",
}
"""The columns of the tables that both databases get."""

_SIMPLE_TYPES = PLAIN_TYPES | {bytes, date, datetime, Decimal, UUID}
"""The types that `rows` accepts. If it gives up, `row` converts the values again, so none may be an iterator."""


def rows_message(database: object, table: str) -> str:
    """Say that a table which should be new has rows, and what to do."""
    remedy = 'use mode="append" to add to them or mode="replace" to delete them, or resume the run that wrote them'
    return f"table {table!r} of {database} already has rows; {remedy}"


def _cells_of(row: Row) -> Row | None:
    """Return the cells of all columns in a plain row or a change; None for a deletion."""
    return row[2] if is_change(row) else row


class TableDestination(ABC, Generic[D]):
    """A table as a `Destination`. A row has the values of the columns, and a "layout" has their names and SQL types.

    `name` is the same for all spellings of the table's name. Methods that take `db` work in its open transaction.
    `may_go_back` says whether the run may be rolled back to a savepoint.
    """

    def __init__(self, sink: TableSink, database: object, name: str, *, may_go_back: bool) -> None:
        self._keeps_journal = may_go_back and not sink._has_key
        """Whether `write` keeps a journal. With a key, repeated rows replace themselves, so none need be deleted."""
        self.sink = sink
        self._database = database
        """The path or server, for messages."""
        self._name = name
        self.where = f"table {sink.table!r} of {database}"
        self.other_database = f"the database of {self.where} was moved, deleted or set back to an earlier state"
        self.can_resume = sink._placement is not None or sink._can_resume()
        self.claims: Claims[D] = Claims(self)
        self._has_written = False
        """Whether a `write` has succeeded."""
        self.types = sink.columns
        """The columns and their SQL types; None until the first item, without `columns`. Never changed in place."""
        self._unseen = set(sink.columns or ())
        """The columns that no item has had so far. Their names may be misspelt."""
        self._was_seen = {name: partial(self._unseen.isdisjoint, [name]) for name in self._unseen}
        """By column: the function that the run asks before it warns of the name."""
        self._rule = sink._newest_rule
        self._watch = OlderItemWatch(sink, self._rule) if sink.key and not sink._feed else None
        self._is_plain = self._rule.is_plain and not sink._feed
        """Whether rows are only cells, and not changes."""
        self._last_version: Any = None
        self._rows_to_compare: int | None = None
        """How many more rows to compare with those of earlier runs; None before the first with an event time."""

    @cached_property
    def key(self) -> tuple[str, ...]:
        """The key's columns. The first use may wait for a source's server, so it is in a check of the start."""
        return self.sink._key_of_table()

    @cached_property
    def _feed_rows(self) -> FeedRows | None:
        return self.sink._feed and FeedRows(self, self.sink._feed)

    def _look_up(self) -> tuple[str, ...]:
        """Learn the key. The driver calls this at each start, where it may wait."""
        return self.key

    # --- Rows ---

    def row(self, item: Any) -> Row:
        """Return the values of the columns, or a change. Raises: ValueError or TypeError if the item cannot be one."""
        if self._feed_rows:
            return self._feed_rows.row(item)
        if type(item) is RowChange and self.key:
            raise TypeError(f'a RowChange is no row; to apply it, draw sw.Table("now", key=…) before {self.sink.name}')
        if self._is_plain:
            return self._plain_row(item)
        version = self._version_text(item) if self._rule.version else None
        if is_deletion(self.sink, self._rule.delete, item):
            key = values_of(fields_of(item), self.key, self.key, all_fields=False)
            return [list(self._cells(key)), version, None]
        cells = self._plain_row(item)
        return [self.key_cells(cells), version, cells]

    def _version_text(self, item: Any) -> str:
        version = self._rule.version_of(item)
        if type(version) is type(self._last_version) is str:
            self._rule.is_older(version, self._last_version)  # it warns of numbers as texts, but only on the loop
        self._last_version = version
        return exact_text(version)

    def key_cells(self, row: Row) -> list[Any]:
        """Return the key of a plain row."""
        return [row[place] for place in self._key_places]

    @cached_property
    def _key_places(self) -> list[int]:
        return [*map([*(self.types or ())].index, self.key)]

    def _rows_taken(self, rows: list[Any], times: Sequence[Any]) -> None:
        """Give new changes their event times, and watch for older rows. The driver calls this."""
        if self._watch is None or not rows or times[0] is None or self._rule.version:
            return
        if self._rule.by_time:
            for change, time in zip(rows, times, strict=True):
                change[1] = float(time)
        if self._rows_to_compare is None:
            self._note_first_row(rows, times)
        if self._watch and self._rule.is_plain:
            self._watch.note(map(itemgetter(*self._key_places), rows), times)
        elif self._watch:
            self._watch.note(map(tuple, map(itemgetter(0), rows)), times)

    def _note_first_row(self, rows: list[Row], times: Sequence[float]) -> None:
        for row, time in zip(rows, times, strict=True):
            if (cells := _cells_of(row)) is not None:
                self._changes.check_field(cells, time)
                may_repeat_rows = self.sink._driver.is_resumed or self.sink._handover is not None
                self._rows_to_compare = 0 if may_repeat_rows or self._rule.by_time else SAMPLED
                return

    def _plain_row(self, item: Any) -> Row:
        fields = fields_of(item)
        sink = self.sink
        if sink.columns is not None:
            warn_of_hidden_fields(item, sink.columns)
        types = self.types or with_types([*map(str, fields)])  # the first item gives the columns, with "" as types
        if not types:
            raise ValueError("the item has no fields")
        if self._unseen:
            self._unseen.difference_update(fields)
        if fields.keys() != types.keys():
            fields = self._fitted(item, fields, types)
        values = values_of(fields, tuple(types), self.key, all_fields=sink.columns is None)
        row = tuple(self._cells(values))
        self.types = self._types_after(types, values)
        return row

    def _fitted(self, item: Any, fields: dict[str, Any], columns: Mapping[str, str]) -> dict[str, Any]:
        """Return the fields, with None for the optional ones that are absent. Raises: ValueError for a new field."""
        if self.sink.columns is None and (new := [name for name in fields if name not in columns]):
            raise ValueError(
                f"the field {show(new[0], 80)} has no column, because the first item lacked it; name all columns "
                f"with columns=, and if the table exists without it, add it with ALTER TABLE"
            )
        # Only a mapping can have optional fields, and it must have at least one of the columns.
        if not isinstance(item, Mapping) or columns.keys().isdisjoint(fields):
            return fields
        return fields | {name: None for name in columns if name not in fields and self._may_lack(item, name)}

    def _may_lack(self, item: Any, name: str) -> bool:
        """Return whether a field is optional. As for an expression, the run warns if no item turns out to have it."""
        if name in self.key:
            return False
        node_warnings = current_node_warnings() if name in self._unseen else None
        return node_warnings is None or node_warnings.excuses(name, item, self._was_seen[name], is_nested=False)

    def rows(self, items: list[Any]) -> list[Row] | None:
        """Return the rows of a batch of plain dicts, or None if any item needs `row`. This is many times faster."""
        if self._feed_rows:
            return self._feed_rows.rows(items)
        return self._plain_rows(items) if self._is_plain else self._changes_of(items)

    def _changes_of(self, items: list[Any]) -> list[Row] | None:
        if not self.types or set(map(type, items)) != {dict}:
            return None
        try:
            versions = self._version_texts(items)
            answers = [*map(self._rule.delete, items)] if self._rule.delete else [False] * len(items)
        except Exception:  # `row` raises it again, and only that item is refused
            return None
        if not PLAIN_TYPES.issuperset(map(type, answers)):
            return None
        upserts = [*compress(items, map(not_, answers))]
        rows = self._plain_rows(upserts) if upserts else []
        keys = self._simple_rows(items, self.key)
        if rows is None or keys is None:
            return None
        next_row = iter(rows).__next__
        return [
            [[*key], version, None if deletes else next_row()]
            for key, version, deletes in zip(keys, versions, answers, strict=True)
        ]

    def _version_texts(self, items: list[Any]) -> Sequence[str | None]:
        if self._rule.version is None:
            return [None] * len(items)
        versions = [*map(self._rule.version, items)]
        are_integers = set(map(type, versions)) == {int}  # they need no check
        return [*map(str, versions)] if are_integers else [*map(self._version_text, items)]

    def _plain_rows(self, items: list[Any]) -> list[Row] | None:
        names = self.types
        if not names or set(map(type, items)) != {dict}:
            return None
        if (rows := self._full_rows(items, names)) is not None:
            self._unseen.clear()
            return rows
        if self._unseen or any(map(names.keys().isdisjoint, items)):
            return None
        if all(item.keys() >= names.keys() for item in items):  # so absent fields were not the reason
            return None
        nulls = dict.fromkeys(names)
        return self._full_rows([nulls | item for item in items], names)

    def _full_rows(self, items: list[dict[str, Any]], names: Mapping[str, str]) -> list[Row] | None:
        """Return the rows of dicts that have all columns, with simple values; None if any dict is different."""
        if self.sink.columns is None and set(map(len, items)) != {len(names)}:  # an item has more or fewer fields
            return None
        return self._simple_rows(items, names)

    def _simple_rows(self, items: list[dict[str, Any]], names: Collection[str]) -> list[Row] | None:
        """Return the cells of some columns, among them the key; None unless all dicts have simple values for them."""
        try:
            values = map(itemgetter(*names), items)
            rows: list[Row] = list(values if len(names) > 1 else zip(values))  # one name gives no tuples by itself
            value_types = set(map(type, chain.from_iterable(rows)))
            if not value_types <= _SIMPLE_TYPES:
                return None
            if type(None) in value_types and any(None in map(itemgetter(name), items) for name in self.key):
                return None  # `row` refuses a key that is None
            if value_types <= PLAIN_TYPES:
                return rows
            # Convert column by column, because most columns need nothing.
            columns = map(self._cells, zip(*rows, strict=True))
            return list(zip(*columns, strict=True))
        except (KeyError, ValueError):
            return None

    def _cells(self, values: Sequence[Any]) -> Sequence[Any]:
        """Return the values as plain data. `PLAIN_TYPES` (None, bool, int, float and str) need no conversion."""
        if PLAIN_TYPES.issuperset(map(type, values)):
            return values
        return [value if type(value) in PLAIN_TYPES else self._cell(value) for value in values]

    def item(self, row: Row) -> Any:
        """Return a row as a dict by column."""
        if (cells := _cells_of(row)) is None:
            return dict(zip(self.key, map(self._shown, row[0]), strict=False))  # a deletion of all has no key
        return dict(zip(self.types or (), map(self._shown, cells), strict=True))

    def layout(self, pending: Pending) -> dict[str, str] | None:
        """Return the columns and their types, which a checkpoint saves with the pending rows."""
        return self.types

    def restore(self, pending: Pending) -> None:
        """Continue with the columns of a checkpoint. Raises: StateError if its rows have others than the sink."""
        self.check_rows(pending.rows, pending.layout)
        columns = self.sink.columns
        if pending.layout is not None and (columns is None or list(columns) == list(pending.layout)):
            self.types = pending.layout

    def check_rows(self, rows: list[Row], names: Collection[str] | None) -> None:
        """Raise StateError if the rows of a checkpoint, which have the columns `names`, do not suit the sink."""
        columns = self.sink.columns
        if (row := next(filter(None, rows), None)) and not self._fits_rule(row):
            raise StateError(
                f"{self.sink!r}: the checkpoint has rows that were made with another newest= or delete=; resume with "
                f"the old arguments and suspend the run, before you change them"
            )
        if rows and names is not None and columns is not None and list(columns) != list(names):
            raise StateError(
                f"{self.sink!r}: the checkpoint has rows with the columns {', '.join(names)}; resume with "
                f'these columns, or give the sink another name and mode="append"'
            )

    def _fits_rule(self, row: Row) -> bool:
        if not is_change(row):
            return self._is_plain
        if len(row) == FEED_ROW_LENGTH or self.sink._feed:
            return len(row) == FEED_ROW_LENGTH and bool(self.sink._feed)
        version_type = str if self._rule.version else type(None)
        return not self._is_plain and type(row[1]) is (float if self._rule.by_time else version_type)

    # --- Modes ---

    def check_mode(self, db: D) -> None:
        """Raise StateError if `mode` refuses the table."""
        if self.sink.mode == "new" and self.shows_rows(db):
            raise StateError(f"{self.sink!r}: {rows_message(self._database, self.sink.table)}")

    def begin(self, db: D, writer: str) -> None:
        """Start a new writer. With mode="new", refuse old rows; with "replace", they go when new ones come."""
        self.check_mode(db)
        self._warn_of_old_rows(db)
        self.claims.begin(db, writer)
        if self.sink.mode == "new":
            self.begin_anew(db, root_of(writer))

    def _warn_of_old_rows(self, db: D) -> None:
        sink = self.sink
        if sink._feed and not sink._is_mode_chosen and sink._handover is None and self.shows_rows(db):
            self.warn(
                f"{self.where} has rows from before this run, and keeps them even if they were deleted since; "
                f'resume the run that wrote them, or give {sink.name} mode="replace", or mode="append" to accept that',
                "sink.old_rows",
            )

    def begin_anew(self, db: D, root: str) -> None:
        """Stop the writers of earlier runs, which have another `root` in their names, and forget the times of keys."""
        # Call this before rows are deleted, because the UPDATE waits for a writer that is still at work.
        if commits := self._bookkeeping(db, COMMITS):
            others = "sink = ? AND writer NOT LIKE ?"
            db.execute(f"UPDATE {commits} SET outdated = 1 WHERE {others}", (self._identity, f"%{root}%"))
        if self.key:
            self._changes.forget(db)

    def _run_ended(self, pending: Pending) -> None:
        """Delete the old rows if no new ones have replaced them. The driver of a shard calls this at a good end."""
        if self.sink._given_mode == "replace" and (self.claims.now.owes or not self._has_written):
            with self._transaction() as db:
                self.claims.reload(db, pending.writer)
                self.claims.settle(db)

    def warn(self, text: str, event: str = "sink.file_changed") -> None:
        """Report something that the user must know."""
        self.sink.tell(event, text, "warning")

    # --- Writing ---

    def prepare(self, db: D, types: Mapping[str, str], rows: Sequence[Row] = ()) -> Insert:
        """Create the tables that `rows` need, and return how to write. Raises: StateError if the table does not fit."""
        was_dropped = self.claims.is_table_dropped(db)
        if self._is_plain:
            insert = self.prepare_table(db, types)
        else:
            knows_types = self.can_prepare(types) or any(map(_cells_of, filter(None, rows)))  # deletions show none
            insert = self._changes.prepare(db, types if knows_types else None)
        self.claims.note_table(db, was_dropped=was_dropped)
        return insert

    def _compare_with_table(self, db: D, rows: list[Row]) -> None:
        """Warn if the first rows of a run replace later ones of an earlier run, as those of a backfill do."""
        if self._rows_to_compare and self._watch:
            sample = [*filter(None, map(_cells_of, rows[: self._rows_to_compare]))]
            if sample and self._changes.has_later_rows(db, sample):
                self._watch.warn()
            self._rows_to_compare -= len(sample)

    def insert(self, db: D, insert: Insert, pending: Pending, since: int = 0) -> dict[int, Exception]:
        """Write the rows from number `since` on, and return the errors of those that the database refuses.

        Any other error leaves the transaction as it was, unless the database has ended it.
        """
        numbers: Sequence[int] = range(max(since, pending.first), pending.end)
        rows = pending.rows[len(pending.rows) - len(numbers) :]
        if None in rows:  # stands for a row that was refused before
            numbers = [number for number, row in zip(numbers, rows, strict=True) if row is not None]
            rows = [row for row in rows if row is not None]
        return self._insert_part(db, insert, numbers, rows) if rows else {}

    def _insert_part(self, db: D, insert: Insert, numbers: Sequence[int], rows: list[Row]) -> dict[int, Exception]:
        """Insert rows inside an SQL savepoint. If the database refuses one, try both halves, until it is found."""
        refused: dict[int, Exception] = {}
        db.execute("SAVEPOINT part")
        try:
            try:
                self._compare_with_table(db, rows)
                insert(numbers[0], rows)
            except Exception as error:
                if not self._is_refusal(error):
                    raise
                db.execute("ROLLBACK TO part")
                refused[numbers[0]] = error.with_traceback(None)
            if refused and (middle := len(rows) // 2):
                refused = self._insert_part(db, insert, numbers[:middle], rows[:middle])
                refused |= self._insert_part(db, insert, numbers[middle:], rows[middle:])
        except Exception:
            self._undo_part(db)
            raise
        db.execute("RELEASE part")
        return refused

    def write(self, pending: Pending) -> Written:
        """Write the rows that are not in the table yet, and count them in the same transaction."""
        with self._transaction() as db:
            written = self._write_in(db, pending)
        self._has_written = True
        self.claims.at_checkpoint()
        return written

    def _write_in(self, db: D, pending: Pending) -> Written:
        """Do what `write` does, in the open transaction of `db`."""
        writer = pending.writer
        commits = self._commits_of(db, writer)
        # This locks the writer's entry, so two workers with the same checkpoint take turns.
        db.execute(
            f"INSERT INTO {commits} VALUES (?, ?, NULL, '[]', 0) ON CONFLICT (writer) DO UPDATE SET sink = ?",
            (writer, self._identity, self._identity),
        )
        query = f"SELECT written, refused, outdated FROM {commits} WHERE writer = ?"
        count, errors, outdated = db.execute(query, (writer,)).fetchone()
        if outdated:
            raise begun_anew(self.sink, self.where)  # another run has taken over the table
        if count is None and not pending.begun:  # neither the database nor the checkpoint knows of an earlier write
            self.begin(db, writer)
        elif not self.claims.reload(db, writer):
            self.claims.adopt(db, has_rows=bool(count))
        if count is None and pending.begun and self.sink.mode == "replace":
            self.warn(f'{self.where} has lost the start of this run, and may have rows that mode="replace" had deleted')
        count = count or 0
        if count < pending.first:
            count = self._write_again(db, pending, count)
        numbers = range(pending.first, pending.end)
        # A repeated write must report the same refusals as the first, although it skips those rows.
        refused: dict[int, Exception] = {n: ValueError(why) for n, why in json.loads(errors) if n in numbers}
        if count > pending.end:
            ahead = f"{self.where} has the rows of a later checkpoint already; no rows were added"
            return Written(refused, [ahead])
        if pending.rows or (pending.layout is not None and self.can_prepare(pending.layout)):
            insert = partial(self._prepare_and_insert, db, pending, count)
            refused |= self.claims.write(db, pending, count, insert)
        errors = json.dumps([(n, str(error)) for n, error in refused.items()])
        db.execute(f"UPDATE {commits} SET written = ?, refused = ? WHERE writer = ?", (pending.end, errors, writer))
        return Written(refused, self.missing_rows_warnings(pending.first - count))

    def _prepare_and_insert(self, db: D, pending: Pending, since: int) -> dict[int, Exception]:
        self._changes.stamp = stamp_of(pending.writer, max(since, pending.first))  # a shard's state has no claim
        insert = self.prepare(db, pending.layout or {}, pending.rows)
        if self._keeps_journal and pending.rows and since < pending.end:
            return self._insert_journaled(db, insert, pending, since)
        return self.insert(db, insert, pending, since)

    # --- Going back ---

    def rows_gone(self, pending: Pending) -> Gone | None:
        """Return what the table lacks of the rows that a shard has written, or the writers that it continues."""
        with self.looking() as db:
            commits = self._commits_of(db, pending.writer, make=False)
            query = f"SELECT written FROM {commits} WHERE writer = ?"
            line = db.execute(query, (pending.writer,)).fetchone() if commits else None
            count = min(pending.end, (line and line[0]) or 0)  # the checkpoint's own rows may have been written too
            continues_others = generation_of(pending.writer) > 0
            if count < pending.first or (continues_others and pending.begun and line is None):
                return Gone(self.other_database, pending.first - count)
            if not (count or continues_others):
                return None
            claim = self.claims.stored(db, pending.writer) or self.claims.unknown(db, has_rows=count > 0)
            why = self.claims.why_gone(db, claim, count)
        return Gone(why, count) if why else None

    def give_up_gone_rows(self, pending: Pending) -> None:
        """Count the rows that a shard has written as done, and let it go on even if another run has stopped it."""
        with self._transaction() as db:
            db.execute(
                f"""INSERT INTO {self._commits_of(db, pending.writer)} AS c VALUES (?, ?, ?, '[]', 0)
                ON CONFLICT (writer) DO UPDATE SET outdated = 0,
                written = CASE WHEN c.written > excluded.written THEN c.written ELSE excluded.written END""",
                (pending.writer, self._identity, pending.first),
            )
            self.claims.reload(db, pending.writer)
            self.claims.adopt(db)

    def is_ahead_of(self, pending: Pending) -> bool:
        """Return whether the table has later rows of this writer."""
        with self._transaction() as db:
            query = f"SELECT 1 FROM {self._commits_of(db, pending.writer)} WHERE writer = ? AND written > ?"
            return bool(db.execute(query, (pending.writer, pending.end)).fetchall())

    def take_back(self, given_up: GivenUp, undoable: Undoable) -> TakenBack:
        """Roll back to the savepoint that `given_up` describes.

        The savepoint's shards lose their rows from after it, and writers that began later lose all theirs, in one
        transaction. Before that, `undoable` goes back to the marks of a run without shards.
        """
        # Only the state of a shard has the key "first". The others are marks.
        marks = [state for _, state in given_up.states if "first" not in state]
        saved = [Pending(**state) for _, state in given_up.states if "first" in state]
        rows_removed = sum(undoable.go_back(mark, keep=False) for mark in marks)
        reasons_for_kept_rows: list[str] = []
        refused: list[Any] = []
        with self._transaction() as db:
            commits = self._commits_of(db, saved[0].writer if saved else "")
            journaled_writers = self._lock_journal(db)
            counts = dict(db.execute(f"SELECT writer, coalesce(written, 0) FROM {commits}").fetchall())
            saved_counts = {pending.writer: pending.end for pending in saved}
            for pending in saved:
                if counts.get(pending.writer, 0) < pending.end and pending.rows:
                    refused += self._write_missing(db, pending)
            later_writers = given_up.later([*counts, *journaled_writers])  # those that began after the savepoint
            rows_to_keep = saved_counts | dict.fromkeys(later_writers, 0)
            for writer, end in rows_to_keep.items():
                # Stop the writer first, because this waits for a worker that was thought dead and is still writing.
                fence = f"""INSERT INTO {commits} VALUES (?, ?, NULL, '[]', 1)
                    ON CONFLICT (writer) DO UPDATE SET outdated = 1 RETURNING coalesce(written, 0)"""
                [(written,)] = db.execute(fence, (writer, self._identity)).fetchall()
                if not given_up.keeps_rows and (writer not in saved_counts or written > end):
                    self._changes.go_back(db, stamp_of(writer, end))
                    taken = TakenBack(0) if self.key else self._remove_rows(db, writer, since=end)
                    rows_removed += taken.rows
                    reasons_for_kept_rows += taken.kept
                    db.execute(f"UPDATE {commits} SET written = ? WHERE writer = ?", (end, writer))
            if self.claims.reload(db, given_up.line):
                self.claims.adopt(db)  # it may have removed all rows
        return TakenBack(rows_removed, reasons_for_kept_rows, refused)

    def _write_missing(self, db: D, pending: Pending) -> list[Any]:
        """Write rows that a crash has left in a checkpoint. Return the refused items, each with the reason."""
        self.restore(pending)
        refused = self._write_in(db, pending._replace(begun=True)).refused  # `begun`: do not apply `mode` again
        return [[self.item(row), str(refused[number])] for number, row in pending.since(0) if number in refused]

    def missing_rows_warnings(self, rows: int) -> list[str]:
        """Return a warning if the database has counted `rows` fewer than the run has written; none for 0 or less."""
        why = "the database was moved, deleted or replaced by an older copy"
        return [f"{self.where} lacks {rows:,} rows that were written before: {why}"] if rows > 0 else []

    @property
    def _identity(self) -> str:
        """The name of this sink and table in the column `sink` of the bookkeeping."""
        return f"{self.sink.name} {self.sink.table}"

    # --- What differs between databases ---

    @property
    @abstractmethod
    def _changes(self) -> Changes[D]:
        """What applies changes to the table. It is made once, when the key is known."""

    @abstractmethod
    def prepare_table(self, db: D, types: Mapping[str, str]) -> Insert:
        """Create the table unless it exists, and return how to write to it. Raises: StateError if it does not fit."""

    @abstractmethod
    def looking(self) -> AbstractContextManager[D]:
        """Return the database for reading. This creates nothing."""

    @abstractmethod
    def table_id(self, db: D, *, make: bool = False) -> str:
        """Return a text that changes if the table is created again; "" if it does not exist. It may `make` one."""

    @abstractmethod
    def is_created_again(self, db: D, table_id: str) -> bool:
        """Return whether the table is known to be another than the one that had this id."""

    @abstractmethod
    def shows_rows(self, db: D, at_least: int = 1) -> bool:
        """Return whether the table exists with so many rows. If they cannot be read, assume that it has them."""

    @abstractmethod
    def close(self) -> None:
        """Release the connection."""

    def can_prepare(self, types: Mapping[str, str]) -> bool:
        """Return whether the table can be created before any row has come. Rows may be needed to learn its types."""
        return True

    def _shown(self, cell: Any) -> Any:
        """Return the value that stands for a cell in an item."""
        return cell

    def _types_after(self, types: dict[str, str], values: Sequence[Any]) -> dict[str, str]:
        """Return the columns with what one more row shows about their types."""
        return types

    def _write_again(self, db: D, pending: Pending, count: int) -> int:
        """Write the lost rows between `count` and `pending` again, if they are still known. Return the new count."""
        return count

    def _undo_part(self, db: D) -> None:
        """Undo and release the savepoint `part` after an error, if the transaction may still be committed."""

    @abstractmethod
    def _insert_journaled(self, db: D, insert: Insert, pending: Pending, since: int) -> dict[int, Exception]:
        """Do what `insert` does, and record the rows in the journal."""

    @abstractmethod
    def _lock_journal(self, db: D) -> Iterable[str]:
        """Wait for other shards that take rows back. Return the writers that the journal knows."""

    @abstractmethod
    def _remove_rows(self, db: D, writer: str, since: int) -> TakenBack:
        """Delete the rows of a writer from the number `since` on. With 0, it may also be a writer outside a cluster."""

    @abstractmethod
    def _cell(self, value: Any) -> Any:
        """Convert a value that is not None, a number or a text into plain data for a row."""

    @abstractmethod
    def _is_refusal(self, error: Exception) -> bool:
        """Return whether a row is to blame for an error."""

    @abstractmethod
    def _transaction(self) -> AbstractContextManager[D]:
        """Return a transaction for `write`. Its commit waits for the disk."""

    @abstractmethod
    def _commits_of(self, db: D, writer: str, *, make: bool = True) -> str:
        """Return the name in SQL of the table that counts the rows of a writer. If missing, `make` it or return ""."""

    @abstractmethod
    def _bookkeeping(self, db: D, table: str, *, make: bool = False, rights: str = "SELECT, UPDATE") -> str:
        """Return the name in SQL of a table of `BOOKKEEPING`, or "" if it is missing or the role lacks the `rights`.

        With `make`, create it first if that is allowed.
        """

    @abstractmethod
    def _delete_rows(self, db: D) -> bool:
        """Delete all rows of the table, if it exists. Return whether there were any."""
