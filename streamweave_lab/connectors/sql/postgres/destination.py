"""A table of a PostgreSQL database as a `Destination`."""
# ruff: noqa: S608 - every name in a statement is a constant or quoted, and every value escaped

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import copy
from datetime import tzinfo
from functools import partial
from operator import itemgetter
from typing import Any

import psycopg

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.lineage import TakenBack
from streamweave_lab.connectors.sql.destination import BOOKKEEPING, COMMITS, REPLACED, Row, TableDestination, TableSink
from streamweave_lab.connectors.sql.postgres import cells
from streamweave_lab.connectors.sql.postgres.fitting import fitted, loss_in
from streamweave_lab.connectors.sql.postgres.journal import Journal
from streamweave_lab.connectors.sql.postgres.rights import Needs, lacking, may_in_schema
from streamweave_lab.connectors.sql.postgres.target import Target, look_up
from streamweave_lab.connectors.sql.statements import listed, on_conflict, quote
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.stores.postgres.session import Session, Statements

_ROWS_AT_ONCE = 2_000
"""The server reads so many rows while the next are turned into text."""
_REFUSALS = ("21", "22", "23", "42601", "44", "54", "P0")
"""SQLSTATEs: a key twice, a value, a constraint, a value's syntax, a view's check, a size, a trigger's exception."""
_TO_CHANGE = "SELECT, INSERT, UPDATE"
_WRITES_BETWEEN_CLEANUPS = 100


class PostgresDestination(TableDestination[Statements]):
    """Keeps one connection. Between two writes it has no transaction, and nothing in the server's session.

    769be4a saved a row as a tuple of its key and a JSON object. To differ from those, rows of two columns are lists.
    """

    target: Target
    """The table, as the open transaction has found it."""

    def __init__(self, sink: TableSink, session: Session, *, may_go_back: bool = False) -> None:
        super().__init__(sink, session.where, sink.table.split(".", 1)[-1], may_go_back=may_go_back)
        self._may_journal: bool | None = None
        """Whether the role has the rights for a journal, which shards can do without."""
        self._noted = 0
        self._session = copy(session)
        self._fitting: tuple[Target, tuple[str, ...]] | None = None
        """The table and the columns that were last found to fit."""
        self._commits, self._has_existed, self._may_copy = "", False, True
        self._needs_kinds = False
        """Whether rows may have cells that depend on the kinds of their columns."""
        self._column_types: list[str] = []
        self._lossy: set[str] = set()
        """The columns of which there was a warning."""

    def row(self, item: Any) -> Row:
        """Return the cells of the columns."""
        row = super().row(item)
        return list(row) if len(row) == 2 else row

    def rows(self, items: list[Any]) -> list[Row] | None:
        """Return the rows of a batch of plain dicts, unless the types of new columns are still to be learned."""
        rows = None if self._is_learning(self.types or {}) else super().rows(items)
        return list(map(list, rows)) if rows and len(rows[0]) == 2 else rows

    def item(self, row: Row) -> Any:
        """Return the values by column."""
        return json.loads(row[1]) if _is_json(row) else super().item([*map(cells.shown, row)])

    def check(self) -> None:
        """Raise StateError if a run that is not resumed must not write here."""
        with self.checking(lambda needs: needs.of_bookkeeping(COMMITS, _TO_CHANGE), is_new=True):
            pass

    @contextmanager
    def checking(self, add: Callable[[Needs], None], *, is_new: bool) -> Iterator[Statements]:
        """Return a transaction for further checks, if the table fits and the role has its rights. `add` names more.

        If the run `is_new`, this checks `mode` too. Nothing that is done in the transaction stays.
        """
        with self.transaction() as db:
            found = self.target
            db.execute("SAVEPOINT checking")
            add(needs := self._needs(db, is_new=is_new))
            needs.check(self.sink, self.where)
            if is_new:
                self.check_mode(db)
            if self.types is not None:
                self._fit(db, {name: kind or "TEXT" for name, kind in self.types.items()})
            elif self.sink.key and self.target.oid is not None:
                self._fit(db, dict.fromkeys(self.sink.key, ""))
            yield db
            db.execute("ROLLBACK TO checking")
            self.target = found

    @contextmanager
    def transaction(self) -> Iterator[Statements]:
        """Return a transaction, in which `target` is up to date."""
        with self._session.writing() as db:
            db.execute("SET CONSTRAINTS ALL IMMEDIATE")  # else one bad row would make the commit of all fail
            self.target = look_up(db, self.sink.table)
            yield db
        self._has_existed |= self.target.oid is not None

    def can_prepare(self, types: Mapping[str, str]) -> bool:
        """Return whether the table exists, or all its types are known."""
        return self.target.oid is not None or all(types.values())

    def prepare(self, db: Statements, types: Mapping[str, str]) -> Callable[[int, list[Row]], int]:
        """Create the table unless it exists, and return a function that writes rows and counts those that it stored."""
        names, untyped = tuple(types), [name for name, kind in types.items() if not kind]
        if self._has_existed and self.target.oid is None:
            self.warn_of_drop()
        if self._fitting != (self.target, names):
            if self._fit(db, {name: kind or "TEXT" for name, kind in types.items()}) and untyped:
                self.warn(
                    f"{self.where} was created with the type TEXT for {', '.join(untyped)}, because all values so far "
                    f"were None; to have another type, name it, as in columns={{{untyped[0]!r}: 'BIGINT', ...}}",
                    "sink.type_unknown",
                )
            self._column_types = self.target.types(db, names)
            self._fitting = self.target, names
        elif self._needs_kinds:  # another program may have changed a type
            self._column_types = self.target.types(db, names)
        return partial(self._insert, db, names, self._column_types)

    def close(self) -> None:
        """Close the connection."""
        self._session.close()

    # --- The table ---

    def _needs(self, db: Statements, *, is_new: bool) -> Needs:
        needs, sink = Needs(db, self.target), self.sink
        has_values = self.types is None or any(name not in sink.key for name in self.types)
        needs.of_table(("SELECT, INSERT" + ", UPDATE" * has_values) if sink.key else "INSERT", columns_suffice=True)
        if is_new and sink.mode == "new":
            needs.of_table("SELECT", columns_suffice=True)
        if is_new and sink.mode == "replace":
            needs.of_table("DELETE")
            needs.of_bookkeeping(REPLACED, _TO_CHANGE, must_exist=False)
        if self.types is not None:
            needs.of_sequences(list(self.types))
        elif is_new and sink.mode == "replace":  # the items may lack any column, and by then the rows are gone
            needs.of_sequences(sink.key)
        return needs

    def _fit(self, db: Statements, types: Mapping[str, str]) -> bool:
        """Create the table and return True, unless it exists. Raises: StateError if it does not fit."""
        key, is_created = self.sink.key, False
        with self._misfit():
            if self.target.oid is None:
                parts = [f"{quote(name)} {kind}" for name, kind in types.items()]
                parts += [f"PRIMARY KEY ({listed(key)})"] if key else []
                is_created = self.target.create(db, self.target.name, ", ".join(parts))
                self.target = look_up(db, self.sink.table)
            nulls = ", ".join(["NULL"] * len(types))
            insert = f"INSERT INTO {self.target.sql} ({listed(types)}) VALUES ({nulls}){on_conflict(types, key)}"
            db.execute(f"EXPLAIN {insert}")
        return is_created

    @contextmanager
    def _misfit(self) -> Iterator[None]:
        try:
            yield
        except psycopg.Error as error:
            if is_outage(error):
                raise
            raise StateError(f"{self.sink!r}: {self.where} does not fit: {error.diag.message_primary}") from error

    def _has_rows(self, db: Statements) -> bool:
        query = f"SELECT EXISTS (SELECT FROM {self.target.sql})"
        return self.target.oid is not None and bool(db.execute(query).fetchone()[0])

    def _delete_rows(self, db: Statements) -> bool:
        return self.target.oid is not None and db.raw.execute(f"DELETE FROM {self.target.sql}".encode()).rowcount > 0

    # --- Rows ---

    def _cell(self, value: Any) -> Any:
        self._needs_kinds = True
        return cells.to_cell(value)

    def _is_learning(self, types: Mapping[str, str]) -> bool:
        return self._fitting is None and not all(types.values())

    def _types_after(self, types: dict[str, str], values: Sequence[Any]) -> dict[str, str]:
        if not self._is_learning(types):
            return types
        return {name: kind or cells.type_of(value) for (name, kind), value in zip(types.items(), values, strict=True)}

    def _insert(self, db: Statements, names: Sequence[str], types: Sequence[str], _first: int, rows: list[Row]) -> int:
        if _is_json(rows[0]):  # those come first
            rows = [[*map(cells.from_json, json.loads(row[1]).values())] if _is_json(row) else row for row in rows]
        into, key, zone = f"{self.target.sql} ({listed(names)})", self.sink.key, db.raw.info.timezone
        rows, kinds = fitted(rows, types), list(map(cells.kind_of, types))
        self._warn_of_losses(rows, names, types, zone)
        parts = (rows[start : start + _ROWS_AT_ONCE] for start in range(0, len(rows), _ROWS_AT_ONCE))
        texts = (cells.copy_text(part, kinds, zone) for part in parts)
        with db.raw.cursor() as cursor:
            if self._may_copy and self.target.takes_copy and not key:
                with cursor.copy(f"COPY {into} FROM STDIN".encode()) as stream:
                    for text in texts:
                        stream.write(text)
                return cursor.rowcount
            stored = 0
            for text in texts:
                lines = text.split(b"\n")[:-1]
                if key:  # a statement may change a row only once
                    key_of = itemgetter(*map(names.index, key))
                    lines = [*{key_of(line.split(b"\t")): line for line in lines}.values()]
                start, end = f"INSERT INTO {into} VALUES ".encode(), on_conflict(names, key).encode()
                stored += cursor.execute(start + cells.values_text(lines) + end).rowcount
            return stored

    def _warn_of_losses(self, rows: list[Row], names: Sequence[str], types: Sequence[str], zone: tzinfo) -> None:
        for place, (name, kind) in enumerate(zip(names, types, strict=True)):
            column = map(itemgetter(place), rows)
            if name not in self._lossy and (loss := loss_in(column, kind, zone, is_key=name in self.sink.key)):
                self._lossy.add(name)
                self.warn(f"the column {name!r} of {self.where} {loss}", "sink.values_changed")

    def _is_refusal(self, error: Exception) -> bool:
        if not isinstance(error, psycopg.Error):
            return isinstance(error, ValueError | OverflowError)
        # Row security has the SQLSTATE of a missing right, and its message may be translated.
        return (error.sqlstate or "").startswith(_REFUSALS) or error.diag.source_function == "ExecWithCheckOptions"

    # --- Counting after the commit ---

    @contextmanager
    def _transaction(self) -> Iterator[Statements]:
        with self.transaction() as db:
            # The successor of a worker that hangs in a transaction waits so long. No timeout would end a COPY.
            db.execute("SET LOCAL idle_in_transaction_session_timeout = '5s'")
            self._may_copy = False
            self._needs_kinds = True  # another process may have made the rows
            yield db

    def _insert_noted(self, db: Statements, insert: Any, pending: Pending, since: int) -> dict[int, Exception]:
        if not self._has_journal(db):
            return self.insert(db, insert, pending, since)
        journal = Journal(self.target, pending.writer)
        journal.enter(db, max(since, pending.first))
        self._noted += 1
        if self._noted % _WRITES_BETWEEN_CLEANUPS == 0:
            journal.forget_old_writes(db, self.sink._has_savepoints)

        def insert_and_note(first: int, rows: list[Row]) -> None:
            journal.note(db, self.target, first, first, len(rows), insert(first, rows))

        return self.insert(db, insert_and_note, pending, since)

    def _has_journal(self, db: Statements) -> bool:
        """Create the journal if the role may use one, and return whether it may."""
        if self._may_journal is None:
            Journal.add_needs(needs := Needs(db, self.target), self.target)
            self._may_journal = needs.are_met
        if self._may_journal:
            Journal.create(db, self.target)
        return self._may_journal

    def _lock_journal(self, db: Statements) -> list[str]:
        db.execute("SELECT pg_advisory_xact_lock(hashtext(?))", (f"streamweave_lab back {self.target.sql}",))
        return Journal(self.target, "").writers(db) if self._has_journal(db) else []

    def _remove_rows(self, db: Statements, writer: str, since: int) -> TakenBack:
        if not self._has_journal(db):
            return TakenBack(0, [f"the role lacks the rights to delete from {self.where} and to keep a journal"])
        journal = Journal(self.target, writer)
        kept = [] if journal.end(db, since) else [f"the journal of {self.where} does not know them all"]
        later = journal.go_back(db, self.target, since, keep=False)
        if left := later.sent - later.deleted:
            kept.append(f"other programs, a view or a trigger have changed or taken {left} of them in {self.where}")
        return TakenBack(later.deleted, kept)

    def _commits_of(self, db: Statements, writer: str) -> str:
        if not self._commits:  # 769be4a counted in the first schema of the search path
            (oid,) = db.execute("SELECT to_regclass(?)::oid::bigint", (COMMITS,)).fetchone()
            query = f"SELECT FROM {COMMITS} WHERE writer = ?"
            is_there = oid and not lacking(db, oid, "SELECT") and db.execute(query, (writer,)).fetchall()
            self._commits = COMMITS if is_there else self.target.beside(COMMITS)
        if self._commits != COMMITS:
            self.target.create_bookkeeping(db, {COMMITS: BOOKKEEPING[COMMITS]})
        return self._commits

    def _bookkeeping(self, db: Statements, table: str, *, make: bool = False, rights: str = "SELECT, UPDATE") -> str:
        if make and may_in_schema(db, self.target, "CREATE"):
            self.target.create_bookkeeping(db, {table: BOOKKEEPING[table]})
        oid = self.target.oid_beside(db, table)
        return "" if oid is None or lacking(db, oid, rights) else self.target.beside(table)


def _is_json(row: Row) -> bool:
    return type(row) is tuple and len(row) == 2
