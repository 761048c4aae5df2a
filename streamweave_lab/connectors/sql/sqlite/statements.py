"""The SQL with which a SQLiteTable inspects and creates its table, and inserts rows.

Without a `key`, the sink remembers its rows by their row ids, to delete the newest when a run resumes. That works only
if SQLite chooses those ids, so `insert_statement` refuses a table in which the items would set them.
"""
# ruff: noqa: S608 - every name in a statement is quoted

from __future__ import annotations

import sqlite3
from collections.abc import Iterator, Mapping
from typing import Any
from uuid import uuid4

from streamweave_lab.connectors.sql.statements import listed, on_conflict, quote


def exists(db: sqlite3.Connection, name: str, kind: str = "table") -> bool:
    """Return whether the database has this table, or other `kind` of object. SQLite ignores the case of names."""
    query = "SELECT 1 FROM sqlite_master WHERE type = ? AND name = ? COLLATE NOCASE"
    return db.execute(query, (kind, name)).fetchone() is not None


def takes_triggers(db: sqlite3.Connection, table: str) -> bool:
    """Return whether a table is neither a view nor virtual."""
    # A virtual table has no storage of its own, so it has no root page.
    query = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = ? COLLATE NOCASE AND rootpage > 0"
    return db.execute(query, (table,)).fetchone() is not None


def has_rows(db: sqlite3.Connection, table: str, at_least: int = 1) -> bool:
    """Return whether the table exists with so many rows."""
    query = f"SELECT 1 FROM {quote(table)} LIMIT 1 OFFSET {at_least - 1}"
    return exists(db, table) and db.execute(query).fetchone() is not None


def label_of(db: sqlite3.Connection, table: str, *, make: bool) -> str:
    """Return the name of a trigger that never fires, and is dropped with the table. If missing, `make` it or return "".

    SQLite itself has nothing that tells a table from an earlier one of its name.
    """
    query = "SELECT name FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE AND name GLOB '_streamweave_label_*'"
    if found := db.execute(query, (table,)).fetchone():
        return str(found[0])
    if not (make and takes_triggers(db, table)):
        return ""
    label = f"_streamweave_label_{uuid4().hex}"
    db.execute(f"CREATE TRIGGER {label} AFTER UPDATE OF _streamweave_nothing ON {quote(table)} BEGIN SELECT 1; END")
    return label


def schema_version(db: sqlite3.Connection) -> int:
    """Return a number that changes whenever any program creates, changes or drops a table, index or column."""
    (version,) = db.execute("PRAGMA schema_version").fetchone()
    return int(version)


def create_table(db: sqlite3.Connection, table: str, columns: Mapping[str, str], key: tuple[str, ...]) -> None:
    """Create the table unless it exists. `columns` maps names to SQL types."""
    parts = []
    for name, sql_type in columns.items():
        constraint = " NOT NULL" if name in key else ""
        parts.append(f"{quote(name)} {sql_type}{constraint}".rstrip())
    if key:
        parts.append(f"PRIMARY KEY ({listed(key)})")
    db.execute(f"CREATE TABLE IF NOT EXISTS {quote(table)} ({', '.join(parts)})")


def insert_statement(
    db: sqlite3.Connection, table: str, columns: Mapping[str, str], key: tuple[str, ...]
) -> tuple[str, str]:
    """Return what stands before and after the rows in an INSERT. With a `key`, a row replaces the one with its key.

    Raises: sqlite3.OperationalError if the table does not fit. This changes nothing in the database.
    """
    start = f"INSERT INTO {quote(table)} ({listed(columns)}) VALUES "
    end = on_conflict(columns, key)
    if not key:
        _check_row_ids(db, table, columns)
    # EXPLAIN compiles the statement without running it.
    db.execute(f"EXPLAIN {start}({', '.join('?' * len(columns))}){end}", [None] * len(columns))
    return start, end


def statement_parts(rows: list[Any], max_rows: int) -> Iterator[list[Any]]:
    """Divide rows into parts of up to 7 times a power of two. With so few sizes, statements stay in SQLite's cache."""
    done = 0
    while done < len(rows):
        most = min(max_rows, len(rows) - done)
        count = most - most % (1 << max(0, most.bit_length() - 3))
        yield rows[done : done + count]
        done += count


def _check_row_ids(db: sqlite3.Connection, table: str, columns: Mapping[str, str]) -> None:
    """Raise sqlite3.OperationalError unless the table has row ids that SQLite itself chooses."""
    db.execute(f"SELECT rowid FROM {quote(table)} LIMIT 1")  # fails for a table WITHOUT ROWID
    info = db.execute(f"PRAGMA table_info({quote(table)})").fetchall()
    primary_key = [(name, sql_type.upper()) for _, name, sql_type, _, _, place_in_key in info if place_in_key]
    key_name, key_type = primary_key[0] if len(primary_key) == 1 else ("", "")
    # An INTEGER PRIMARY KEY is the row id, and a column that is called "rowid" hides it.
    row_ids = [key_name] if key_type == "INTEGER" and key_name in columns else []
    row_ids += [name for _, name, *_ in info if name.lower() == "rowid"]
    if row_ids:
        raise sqlite3.OperationalError(f"{row_ids[0]!r} is its row id; give the sink key={row_ids[0]!r}")
