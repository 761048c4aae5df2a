"""A table of a SQLite file as a `Destination`."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import cache, partial
from itertools import chain
from pathlib import Path
from typing import Any

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.json_values import to_jsonable
from streamweave_lab.connector_base.lineage import TakenBack
from streamweave_lab.connectors.sql.destination import BOOKKEEPING, COMMITS, Insert, Row, TableDestination, TableSink
from streamweave_lab.connectors.sql.sqlite.checks import is_misfit, misfit_message, open_unchanged, try_columns
from streamweave_lab.connectors.sql.sqlite.journal import Journal
from streamweave_lab.connectors.sql.sqlite.statements import (
    create_table,
    exists,
    has_rows,
    insert_statement,
    takes_triggers,
)
from streamweave_lab.connectors.sql.sqlite.transactions import connect
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explain_errors

BUSY_SECONDS = 1.0
"""How long one attempt in the sink's thread waits for other writers."""
_ROWS_IN_A_STATEMENT = 256
_ROW_ERRORS = (
    sqlite3.DataError, sqlite3.IntegrityError, sqlite3.InterfaceError, sqlite3.ProgrammingError, OverflowError,
    ValueError,
)  # fmt: skip


class SQLiteDestination(TableDestination[sqlite3.Connection]):
    """Opens the database for each write, so it holds no lock in between, and finds a file that was replaced."""

    def __init__(self, sink: TableSink, path: Path, *, may_go_back: bool = False) -> None:
        super().__init__(sink, path, sink.table.lower(), may_go_back=may_go_back)
        self.path = path

    def check(self) -> None:
        """Raise an exception if a run that is not resumed must not write here."""
        with self.checking(self.types, BUSY_SECONDS) as db:
            self.check_mode(db)

    @contextmanager
    def checking(self, types: Mapping[str, str] | None, seconds: float) -> Iterator[sqlite3.Connection]:
        """Return the database for further checks, if the table fits. Wait `seconds` for a lock."""
        with explain_errors(self.path, "opened"), open_unchanged(self.path, seconds) as db:
            with self._fitting():
                try_columns(db, self.sink.table, types, self.sink.key)
            yield db

    def prepare(self, db: sqlite3.Connection, types: Mapping[str, str]) -> Insert:
        """Create the table unless it exists, and return how to write to it. Raises: StateError if it does not fit."""
        with self._fitting():
            create_table(db, self.sink.table, types, self.sink.key)
            start, end = insert_statement(db, self.sink.table, types, self.sink.key)
        most = min(_ROWS_IN_A_STATEMENT, db.getlimit(sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER) // len(types))
        one = f"({','.join('?' * len(types))})"
        return partial(_insert, db, cache(lambda count: start + ",".join([one] * count) + end), max(1, most))

    def close(self) -> None:
        """Do nothing: no connection stays open."""

    @contextmanager
    def _fitting(self) -> Iterator[None]:
        try:
            yield
        except sqlite3.OperationalError as error:
            if not is_misfit(error):
                raise
            raise StateError(f"{self.sink!r}: {misfit_message(self.path, self.sink.table, error)}") from None

    def _insert_noted(
        self, db: sqlite3.Connection, insert: Insert, pending: Pending, since: int
    ) -> dict[int, Exception]:
        if not takes_triggers(db, self.sink.table):
            return self.insert(db, insert, pending, since)
        journal = Journal(db, self.sink.table)
        journal.keeps_all = self.sink._has_savepoints
        with journal.noting(pending.writer, max(since, pending.first), pending.end):
            return self.insert(db, insert, pending, since)

    def _lock_journal(self, db: sqlite3.Connection) -> list[str]:
        return Journal(db, self.sink.table).writers()

    def _remove_rows(self, db: sqlite3.Connection, writer: str, since: int) -> TakenBack:
        rows, are_all = Journal(db, self.sink.table).take_back(writer, since)
        return TakenBack(rows, [] if are_all else [f"the journal of {self.where} does not know them all"])

    def _cell(self, value: Any) -> Any:
        if type(value) is bytes:
            return value
        value = to_jsonable(value)
        return json.dumps(value, ensure_ascii=False) if isinstance(value, dict | list) else value

    def _is_refusal(self, error: Exception) -> bool:
        return isinstance(error, _ROW_ERRORS)

    def _give_up_part(self, db: sqlite3.Connection) -> None:
        if db.in_transaction:
            db.execute("ROLLBACK TO part")
            db.execute("RELEASE part")

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        with closing(connect(self.path, BUSY_SECONDS)) as db, explain_errors(self.path, "written"):
            db.execute("BEGIN IMMEDIATE")
            yield db
            db.execute("COMMIT")

    def _commits_of(self, db: sqlite3.Connection, writer: str) -> str:
        return self._bookkeeping(db, COMMITS, make=True)

    def _bookkeeping(self, db: sqlite3.Connection, table: str, *, make: bool = False, rights: str = "") -> str:
        if make:
            db.execute(f"CREATE TABLE IF NOT EXISTS {table} ({BOOKKEEPING[table]})")
        return table if exists(db, table) else ""

    def _has_rows(self, db: sqlite3.Connection) -> bool:
        return has_rows(db, self.sink.table)

    def _delete_rows(self, db: sqlite3.Connection) -> bool:
        if had_rows := self._has_rows(db):
            Journal(db, self.sink.table).delete_all_rows()
        return had_rows


def _insert(db: sqlite3.Connection, statement: Callable[[int], str], most: int, _first: int, rows: list[Row]) -> None:
    """Write many rows with each statement, because each hands the GIL to a busy event loop for milliseconds."""
    if len(rows) == 1:
        db.execute(statement(1), rows[0])
        return
    done = 0
    while done < len(rows):
        count = 1 << (min(most, len(rows) - done).bit_length() - 1)  # few sizes, so that the statements stay compiled
        db.execute(statement(count), [*chain.from_iterable(rows[done : done + count])])
        done += count
