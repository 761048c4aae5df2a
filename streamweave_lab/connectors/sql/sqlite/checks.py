"""Check whether a SQLiteTable can write to a database, before its run does. Nothing here changes or creates a file.

`check_empty` and `check_fits` serve the checks of a graph before it starts, and return a message or "". The starting
run uses the other functions to check again, and raises errors. A table *fits* if the sink's INSERT is valid for it.
"""

from __future__ import annotations

import errno
import os
import sqlite3
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path

from streamweave_lab.connectors.sql.destination import rows_message
from streamweave_lab.connectors.sql.sqlite.statements import create_table, exists, has_rows, insert_statement

_LOCK_WAIT_SECONDS = 0.02
"""Seconds for which a check before the run waits for a lock. The run checks again."""


def check_empty(path: Path, table: str) -> str:
    """Return a message if the table has rows, or "". Leave a database that cannot be read to `check_fits`."""
    try:
        with open_unchanged(path, _LOCK_WAIT_SECONDS) as db:
            return rows_message(path, table) if has_rows(db, table) else ""
    except (sqlite3.Error, OSError):
        return ""


def check_fits(path: Path, table: str, columns: Mapping[str, str] | None, key: tuple[str, ...]) -> str:
    """Return a message if the database is damaged or its table does not fit `columns` and `key`, or ""."""
    try:
        with open_unchanged(path, _LOCK_WAIT_SECONDS) as db:
            try_columns(db, table, columns, key)
    except sqlite3.OperationalError as error:
        return misfit_message(path, table, error) if is_misfit(error) else ""
    except sqlite3.DatabaseError as error:
        return f"{path} is damaged, or not a SQLite file: {error}; choose another path, or move the file away"
    return ""


def try_columns(db: sqlite3.Connection, table: str, columns: Mapping[str, str] | None, key: tuple[str, ...]) -> None:
    """Raise sqlite3.OperationalError if the table does not fit, or could not be created."""
    if columns is None:  # the columns are not known before the first item
        return
    if exists(db, table) or exists(db, table, "view"):
        insert_statement(db, table, columns, key)  # compiles the INSERT, and does not run it
    else:
        with closing(sqlite3.connect(":memory:")) as empty:
            create_table(empty, table, columns, key)
            insert_statement(empty, table, columns, key)


def is_misfit(error: sqlite3.OperationalError) -> bool:
    """Return whether a statement is wrong for the table, and neither a lock nor the disk is to blame."""
    # SQLITE_ERROR is the code for wrong SQL. Errors that this package raises itself have no code, and mean the same.
    return getattr(error, "sqlite_errorcode", sqlite3.SQLITE_ERROR) == sqlite3.SQLITE_ERROR


def misfit_message(path: Path, table: str, error: sqlite3.Error) -> str:
    """Say why the sink cannot write to a table."""
    return f"table {table!r} of {path} does not fit: {error}"


@contextmanager
def open_unchanged(path: Path, seconds: float) -> Iterator[sqlite3.Connection]:
    """Open the database at `path`, or an empty one in memory if a run could create it. Wait `seconds` for a lock."""
    if path.is_file() and not os.access(path, os.W_OK):
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
    is_new = not path.exists() and path.parent.is_dir() and os.access(path.parent, os.W_OK)
    # Open it with mode=rw although nothing is written: mode=ro leaves an empty write-ahead log next to the file.
    uri = ":memory:" if is_new else f"{path.absolute().as_uri()}?mode=rw"
    with closing(sqlite3.connect(uri, uri=True, timeout=seconds)) as db:
        db.execute("SELECT 1 FROM sqlite_master LIMIT 1")  # fails if the file is no database
        yield db
