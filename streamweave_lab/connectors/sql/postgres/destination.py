"""PostgresDestination: the SQL with which a PostgresTable checks, creates and fills its table.

The base `TableDestination` has the logic, and calls the methods here for all that is special to PostgreSQL. Rows are
made on the event loop, as *cells*: plain data that does not depend on the types of the columns yet. All that uses the
server runs in the sink's thread.

Outside a cluster, `PostgresUndoable` calls `transaction`, `prepare` and `insert`. A shard, which is one copy of the
graph in a cluster, calls the base's `write` after each checkpoint. That stores the rows and their count in one
transaction, so a crash leaves both or neither. A `Journal` also records the rows of each *writer* (the sink in one run
or shard), so that a rollback to a savepoint can delete them.

From the base come `sink` (the user's settings), `where` (the table, for messages), and `types`: the SQL type of each
column, or "" if it is not known yet. `types` is None until the columns are known. The *bookkeeping* tables are the
sink's own, such as `COMMITS`, which counts the rows of each writer.
"""
# ruff: noqa: S608 - every name in a statement is a constant or quoted, and every value escaped

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import copy
from datetime import tzinfo
from functools import cached_property, partial
from operator import itemgetter
from typing import Any

import psycopg

from streamweave_lab.connector_base.destination import Pending, Written
from streamweave_lab.connector_base.lineage import TakenBack
from streamweave_lab.connectors.sql.claims import CLAIMS, REPLACED, RIGHTS_TO_CHANGE
from streamweave_lab.connectors.sql.destination import BOOKKEEPING, COMMITS, Row, TableDestination
from streamweave_lab.connectors.sql.horizons import HORIZONS
from streamweave_lab.connectors.sql.postgres import cells
from streamweave_lab.connectors.sql.postgres.changes import PostgresChanges
from streamweave_lab.connectors.sql.postgres.fitting import fitted, loss_in
from streamweave_lab.connectors.sql.postgres.journal import Journal
from streamweave_lab.connectors.sql.postgres.recent_writes import RecentWrites
from streamweave_lab.connectors.sql.postgres.rights import Needs, lacking, may_in_schema
from streamweave_lab.connectors.sql.postgres.target import ALL_RIGHTS, Target, look_up
from streamweave_lab.connectors.sql.sink import TableSink
from streamweave_lab.connectors.sql.statements import listed, on_conflict, quote
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.stores.postgres.session import PostgresSession, Statements

_ROWS_AT_ONCE = 2_000
"""How many rows are turned into text at a time. The server reads one such chunk while the next is made."""
_REFUSALS = (
    "21",  # a key occurs twice
    "22",  # a bad value
    "23",  # a constraint
    "42601",  # the syntax of a value
    "44",  # the check of a view
    "54",  # a size
    "P0",  # an exception in a trigger
)
"""How the SQLSTATEs of those errors begin for which one row is to blame."""
_WRITES_BETWEEN_CLEANUPS = 100


class PostgresDestination(TableDestination[Statements]):
    """Keeps one connection. Between two writes it has no transaction, and nothing in the server's session.

    An earlier release saved a row in checkpoints as the tuple (key, JSON object), and those can still be resumed. So
    that the two formats differ, a row of two columns is a list, and never a tuple.
    """

    target: Target
    """The table, as the open transaction has found it. Its `oid` is None if it does not exist."""

    def __init__(
        self, sink: TableSink, session: PostgresSession, *, may_go_back: bool = False, shards: int = 1
    ) -> None:
        name_without_schema = sink.table.split(".", 1)[-1]
        super().__init__(sink, database=session.where, name=name_without_schema, may_go_back=may_go_back)
        self._may_journal: bool | None = None
        """Whether the role has the rights for a journal, which shards can do without; None until that is checked."""
        self._journaled_writes = 0
        self.recent = RecentWrites(shards)
        self._session = copy(session)  # a copy has a connection of its own
        self._last_checked: tuple[Target, tuple[str, ...]] | None = None
        """The table and the columns that were last found to fit; None before the first `prepare`."""
        self._commits_table = ""
        """The name in SQL of the table that counts the rows of shards; "" until it is looked up."""
        self._home: int | None = None
        """The oid of `CLAIMS`, or 0 without that table; None until it is looked up."""
        self._may_copy = True
        """Whether rows may be sent with COPY, which is faster than INSERT."""
        self._needs_column_types = False
        """Whether rows may have cells whose text depends on the type of their column."""
        self._column_types: list[str] = []
        """The server's name for the type of each column, such as "int4"."""
        self._warned_columns: set[str] = set()
        """The columns for which there was a warning that they lose a part of their values."""

    @cached_property
    def _changes(self) -> PostgresChanges:
        return PostgresChanges(self, self._name)

    def _plain_row(self, item: Any) -> Row:
        """Return the cells of the columns."""
        row = super()._plain_row(item)
        return list(row) if len(row) == 2 else row

    def _plain_rows(self, items: list[Any]) -> list[Row] | None:
        """Return the rows of a batch of plain dicts; None if each item must go through `row`, as to learn types."""
        rows = None if self._is_learning(self.types or {}) else super()._plain_rows(items)
        return list(map(list, rows)) if rows and len(rows[0]) == 2 else rows

    def item(self, row: Row) -> Any:
        """Return a row as a dict by column, to report it if the database refuses it."""
        return json.loads(row[1]) if _is_old_format(row) else super().item(row)

    def _shown(self, cell: Any) -> Any:
        return cells.shown(cell)

    def check(self) -> None:
        """Raise StateError if a run that is not resumed must not write here."""
        with self.checking(lambda needs: needs.add_bookkeeping(COMMITS, RIGHTS_TO_CHANGE), is_new=True):
            pass

    @contextmanager
    def checking(self, add_needs: Callable[[Needs], None], *, is_new: bool) -> Iterator[Statements]:
        """Check that the table fits and the role has its rights, and yield the transaction for further checks.

        `add_needs` adds the rights that the caller needs. If the run `is_new`, this checks `mode` too. Nothing that is
        done in the transaction stays, not even the table, which may be created as a test.
        """
        with self.transaction() as db:
            target_before = self.target
            db.execute("SAVEPOINT checking")
            needs = self._needs(db, is_new=is_new)
            add_needs(needs)
            needs.check(self.sink, self.where)
            if is_new:
                self.check_mode(db)
            if self.types is not None:
                self._create_and_check(db, _with_text_as_default(self.types))
            elif self.key and self.target.oid is not None:  # of the columns, only the key is known yet
                self._create_and_check(db, dict.fromkeys(self.key, ""))
            yield db
            db.execute("ROLLBACK TO checking")
            self.target = target_before

    @contextmanager
    def transaction(self) -> Iterator[Statements]:
        """Return a transaction, in which `target` is up to date."""
        with self.claims.transaction(), self._session.writing() as db:
            db.execute("SET CONSTRAINTS ALL IMMEDIATE")  # else one bad row would make the commit of all fail
            self.target = look_up(db, self.sink.table)
            yield db

    looking = transaction

    def table_id(self, db: Statements, *, make: bool = False) -> str:
        """Return the oids of `CLAIMS` and of the table; "" if there is no table."""
        if make or self._home is None:
            self._home = (self.can_resume and self.target.oid_beside(db, CLAIMS)) or 0
        return "" if self.target.oid is None else f"{self._home} {self.target.oid}"

    def is_created_again(self, db: Statements, table_id: str) -> bool:
        """Return whether only the table has a new oid. All tables get one if they are restored from a dump."""
        home = table_id.partition(" ")[0]
        is_known = home != "0" or not self.can_resume
        return is_known and self.table_id(db).startswith(f"{home} ") and self.table_id(db) != table_id

    def shows_rows(self, db: Statements, at_least: int = 1) -> bool:
        """Return whether the table exists with so many rows, or exists and may not be read."""
        if self.target.oid is None:
            return False
        query = f"SELECT EXISTS (SELECT FROM {self.target.sql} OFFSET {at_least - 1})"
        return bool(lacking(db, self.target.oid, "SELECT", columns_suffice=True) or db.execute(query).fetchone()[0])

    def can_prepare(self, types: Mapping[str, str]) -> bool:
        """Return whether the table exists, or all its types are known."""
        return self.target.oid is not None or all(types.values())

    def prepare_table(self, db: Statements, types: Mapping[str, str]) -> Callable[[int, list[Row]], int]:
        """Create the table unless it exists, and return a function that writes rows and counts those that it stored.

        That function takes the number of the first row, and the rows. `types` has the SQL type of each column, or "".
        """
        names = tuple(types)
        untyped = [name for name, sql_type in types.items() if not sql_type]
        if self._last_checked != (self.target, names):
            is_created = self._create_and_check(db, _with_text_as_default(types))
            if is_created and untyped:
                self.warn(
                    f"{self.where} was created with the type TEXT for {', '.join(untyped)}, because all values so far "
                    f"were None; to have another type, drop the table and name the type, as in "
                    f"columns={{{untyped[0]!r}: 'BIGINT', ...}}, or create the table yourself, as with "
                    f"CREATE TABLE … (LIKE … INCLUDING INDEXES)",
                    "sink.type_unknown",
                )
            self._column_types = self.target.types(db, names)
            self._last_checked = self.target, names
        elif self._needs_column_types:  # another program may have changed a type
            self._column_types = self.target.types(db, names)
        return partial(self._insert, db, names, self._column_types)

    def warn_of_rewrite(self, rows: int, refused: int) -> None:
        """Report that lost rows were written again, of which the table has `refused` some this time."""
        lost = f"{self.where} has lost {how_many(rows, 'row')}, as in a failover to a replica that was behind"
        missing = f", except {refused:,} that the table now refuses" if refused else ""
        self.warn(f"{lost}; the run writes them again{missing}", "sink.rows_rewritten")

    def close(self) -> None:
        """Close the connection."""
        self._session.close()

    # --- The table ---

    def _needs(self, db: Statements, *, is_new: bool) -> Needs:
        """Return the rights that the sink needs to write its rows and, if the run `is_new`, to apply `mode`."""
        needs = Needs(db, self.target)
        sink = self.sink
        if not self.key:
            rights = "INSERT"
        elif self.types is None or any(name not in self.key for name in self.types):
            rights = RIGHTS_TO_CHANGE
        else:  # all columns belong to the key, so a repeated row changes nothing
            rights = "SELECT, INSERT"
        # `columns_suffice`: the rights may be granted on columns instead of on the whole table.
        needs.add_table(rights, columns_suffice=True)
        if sink._deletes_rows:
            needs.add_table("DELETE")
        if self._changes.has_times_table:
            needs.add_bookkeeping(self._changes.times_name, ALL_RIGHTS)
            needs.add_bookkeeping(HORIZONS, ALL_RIGHTS)
        if is_new and sink.mode == "new":
            needs.add_table("SELECT", columns_suffice=True)  # to see whether the table is empty
        if is_new and sink.mode == "replace":
            needs.add_table("DELETE")
            needs.add_bookkeeping(REPLACED, RIGHTS_TO_CHANGE, must_exist=False)
        if self.types is not None:
            needs.add_sequences(list(self.types))  # other columns may take their defaults from sequences
        elif is_new and sink.mode == "replace":  # the items may lack any column
            needs.add_sequences(self.key)
        return needs

    def _create_and_check(self, db: Statements, types: Mapping[str, str]) -> bool:
        """Create the table unless it exists, and return whether it was created. Raises: StateError for a misfit."""
        key = self.key
        is_created = False
        with self._reporting_misfit():
            if self.target.oid is None:
                parts = [f"{quote(name)} {sql_type}" for name, sql_type in types.items()]
                if key:
                    parts.append(f"PRIMARY KEY ({listed(key)})")
                is_created = self.target.create(db, self.target.name, ", ".join(parts))
                self.target = look_up(db, self.sink.table)
            nulls = ", ".join(["NULL"] * len(types))
            insert = f"INSERT INTO {self.target.sql} ({listed(types)}) VALUES ({nulls}){on_conflict(types, key)}"
            db.execute(f"EXPLAIN {insert}")  # fails if the table does not fit, and writes nothing
        return is_created

    @contextmanager
    def _reporting_misfit(self) -> Iterator[None]:
        """Turn the server's errors into a StateError, except those that show that it is away or busy."""
        try:
            yield
        except psycopg.Error as error:
            if is_outage(error):
                raise
            raise StateError(f"{self.sink!r}: {self.where} does not fit: {error.diag.message_primary}") from error

    def _delete_rows(self, db: Statements) -> bool:
        """Delete all rows of the table, if it exists. Return whether there were any."""
        return self.target.oid is not None and db.raw.execute(f"DELETE FROM {self.target.sql}".encode()).rowcount > 0

    # --- Rows ---

    def _cell(self, value: Any) -> Any:
        """Return the cell for a value that is not None, a number or a text."""
        self._needs_column_types = True
        return cells.to_cell(value)

    def _is_learning(self, types: Mapping[str, str]) -> bool:
        """Return whether the types of a table that may have to be created are still taken from the first values."""
        return self._last_checked is None and not all(types.values())

    def _types_after(self, types: dict[str, str], values: Sequence[Any]) -> dict[str, str]:
        """Return `types`, with the unknown ones learned from the `values` of one more row."""
        if not self._is_learning(types):
            return types
        return {name: kind or cells.type_of(value) for (name, kind), value in zip(types.items(), values, strict=True)}

    def _insert(self, db: Statements, names: Sequence[str], types: Sequence[str], _first: int, rows: list[Row]) -> int:
        """Write rows with COPY if possible, or else with INSERT. Return how many the table has stored."""
        if _is_old_format(rows[0]):  # such rows come from a checkpoint, so they precede all others
            rows = [_from_old_format(row) if _is_old_format(row) else row for row in rows]
        into = f"{self.target.sql} ({listed(names)})"
        key = self.key
        zone = db.raw.info.timezone  # `raw` is psycopg's connection
        rows = fitted(rows, types)  # such as 3.0 to 3 for a column of integers
        kinds = list(map(cells.kind_of, types))  # these decide how a cell is written as text
        self._warn_of_losses(rows, names, types, zone)
        chunks = (rows[start : start + _ROWS_AT_ONCE] for start in range(0, len(rows), _ROWS_AT_ONCE))
        texts = (cells.copy_text(chunk, kinds, zone) for chunk in chunks)
        with db.raw.cursor() as cursor:
            if self._may_copy and self.target.takes_copy and not key:
                with cursor.copy(f"COPY {into} FROM STDIN".encode()) as stream:
                    for text in texts:
                        stream.write(text)
                return cursor.rowcount
            stored = 0
            for text in texts:
                lines = text.split(b"\n")[:-1]
                if key:  # a statement may change a row only once, so keep the last line of each key
                    key_of = itemgetter(*map(names.index, key))
                    line_by_key = {key_of(line.split(b"\t")): line for line in lines}
                    lines = [*line_by_key.values()]
                start = f"INSERT INTO {into} VALUES ".encode()
                end = on_conflict(names, key).encode()
                stored += cursor.execute(start + cells.values_text(lines) + end).rowcount
            return stored

    def _warn_of_losses(self, rows: list[Row], names: Sequence[str], types: Sequence[str], zone: tzinfo) -> None:
        """Warn once for each column that silently drops a part of its values, such as the time of day."""
        for index, (name, type_name) in enumerate(zip(names, types, strict=True)):
            if name in self._warned_columns:
                continue
            column = map(itemgetter(index), rows)
            if loss := loss_in(column, type_name, zone, is_key=name in self.key):
                self._warned_columns.add(name)
                self.warn(f"the column {name!r} of {self.where} {loss}", "sink.values_changed")

    def _is_refusal(self, error: Exception) -> bool:
        """Return whether a single row is to blame for an error, so that the other rows can still be written."""
        if not isinstance(error, psycopg.Error):
            return isinstance(error, ValueError | OverflowError)
        # A row that violates row-level security is recognised by the server's function that raised the error. Its
        # SQLSTATE is that of any missing right, and its message may be translated.
        return (error.sqlstate or "").startswith(_REFUSALS) or error.diag.source_function == "ExecWithCheckOptions"

    # --- Writing on a shard, and rolling back ---

    def write(self, pending: Pending) -> Written:
        """Write the rows that are not in the table yet, and keep them for a while."""
        written = super().write(pending)
        if pending.rows:
            self.recent.add(pending, written.refused)
        return written

    def _write_again(self, db: Statements, pending: Pending, count: int) -> int:
        lost = [write for write, _ in self.recent.since(count) if write.first < pending.first]
        if not lost:
            return count
        results = [self._write_in(db, write) for write in lost]
        for warning in results[0].warnings:  # about still older rows
            self.warn(warning)
        self.warn_of_rewrite(lost[-1].end - max(count, lost[0].first), sum(len(each.refused) for each in results))
        return lost[-1].end

    @contextmanager
    def _transaction(self) -> Iterator[Statements]:
        """Return the transaction for the base's `write` and for a rollback."""
        with self.transaction() as db:
            # If this worker hangs, the server frees its locks after a timeout. That would not end a COPY, so use none.
            self._may_copy = False
            self._needs_column_types = True  # another process may have made the rows
            yield db

    def _insert_journaled(self, db: Statements, insert: Any, pending: Pending, since: int) -> dict[int, Exception]:
        """Insert the rows from the number `since` on, and journal them. Return the errors of refused rows."""
        if not self._has_journal(db):
            return self.insert(db, insert, pending, since)
        journal = Journal(self.target, pending.writer)
        journal.enter(db, max(since, pending.first))  # registers the writer, with the number of its first row
        self._journaled_writes += 1
        if self._journaled_writes % _WRITES_BETWEEN_CLEANUPS == 0:
            journal.forget_old_writes(db, self.sink._has_savepoints)  # a savepoint may still need them

        def insert_and_note(first: int, rows: list[Row]) -> None:
            stored = insert(first, rows)
            # A shard has no numbered snapshots, so the journal files its rows under the number of the first.
            journal.note(db, self.target, snapshot=first, first=first, sent=len(rows), stored=stored)

        return self.insert(db, insert_and_note, pending, since)

    def _has_journal(self, db: Statements) -> bool:
        """Create the journal if the role may use one, and return whether it may."""
        if self._may_journal is None:
            needs = Needs(db, self.target)
            Journal.add_needs(needs, self.target)
            self._may_journal = needs.are_met
        if self._may_journal:
            Journal.create(db, self.target)
        return self._may_journal

    def _lock_journal(self, db: Statements) -> list[str]:
        """Wait for other shards that are rolling this table back. Return the writers that the journal knows."""
        db.execute("SELECT pg_advisory_xact_lock(hashtext(?))", (f"streamweave_lab back {self.target.sql}",))
        return Journal(self.target, writer="").writers(db) if self._has_journal(db) else []

    def _remove_rows(self, db: Statements, writer: str, since: int) -> TakenBack:
        """Delete a writer's rows from the number `since` on. Return how many, and the reasons why others stay."""
        if not self._has_journal(db):
            return TakenBack(0, [f"the role lacks the rights to delete from {self.where} and to keep a journal"])
        journal = Journal(self.target, writer)
        knows_all_rows = journal.stop_writer(db, since)
        kept = [] if knows_all_rows else [f"the journal of {self.where} does not know them all"]
        later = journal.go_back(db, self.target, since, keep=False)  # deletes the rows, and returns their counts
        if left := later.sent - later.deleted:
            kept.append(f"other programs, a view or a trigger have changed or taken {left} of them in {self.where}")
        return TakenBack(later.deleted, kept)

    def _commits_of(self, db: Statements, writer: str, *, make: bool = True) -> str:
        """Return the name in SQL of the table that counts the rows of `writer`."""
        # It belongs in the schema of the user's table (`beside`). An earlier release kept it in the first schema of the
        # search path, where the bare name finds it. A writer that has begun there stays there.
        if not self._commits_table:
            (oid,) = db.execute("SELECT to_regclass(?)::oid::bigint", (COMMITS,)).fetchone()
            query = f"SELECT FROM {COMMITS} WHERE writer = ?"
            is_there = oid and not lacking(db, oid, "SELECT") and db.execute(query, (writer,)).fetchall()
            self._commits_table = COMMITS if is_there else self.target.beside(COMMITS)
        if self._commits_table != COMMITS and not make:
            return self._bookkeeping(db, COMMITS, rights="SELECT")
        if self._commits_table != COMMITS:
            self.target.create_bookkeeping(db, {COMMITS: BOOKKEEPING[COMMITS]})
        return self._commits_table

    def _bookkeeping(self, db: Statements, table: str, *, make: bool = False, rights: str = "SELECT, UPDATE") -> str:
        """Return the name in SQL of a bookkeeping table, or "" if it is missing or the role lacks the `rights`.

        With `make`, create it first if the role may.
        """
        if make and may_in_schema(db, self.target, "CREATE"):
            self.target.create_bookkeeping(db, {table: BOOKKEEPING[table]})
        oid = self.target.oid_beside(db, table)
        return "" if oid is None or lacking(db, oid, rights) else self.target.beside(table)


def _with_text_as_default(types: Mapping[str, str]) -> dict[str, str]:
    return {name: sql_type or "TEXT" for name, sql_type in types.items()}


def _is_old_format(row: Row) -> bool:
    """Return whether a row is the (key, JSON object) of an earlier release."""
    return type(row) is tuple and len(row) == 2


def _from_old_format(row: Row) -> Row:
    _, json_object = row
    return [*map(cells.from_json, json.loads(json_object).values())]
