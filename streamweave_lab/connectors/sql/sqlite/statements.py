"""The SQL that creates a sink's table and writes its rows."""
# ruff: noqa: S608 - every name in a statement is quoted

from __future__ import annotations

import sqlite3
from collections.abc import Mapping

from streamweave_lab.connectors.sql.statements import listed, on_conflict, quote


def exists(db: sqlite3.Connection, name: str, kind: str = "table") -> bool:
    """Return whether the database has this table, index or trigger. SQLite ignores the case of names."""
    query = "SELECT 1 FROM sqlite_master WHERE type = ? AND name = ? COLLATE NOCASE"
    return db.execute(query, (kind, name)).fetchone() is not None


def takes_triggers(db: sqlite3.Connection, table: str) -> bool:
    """Return whether a table is neither a view nor virtual."""
    query = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = ? COLLATE NOCASE AND rootpage > 0"
    return db.execute(query, (table,)).fetchone() is not None


def has_rows(db: sqlite3.Connection, table: str) -> bool:
    """Return whether the table exists and is not empty."""
    return exists(db, table) and db.execute(f"SELECT 1 FROM {quote(table)} LIMIT 1").fetchone() is not None


def schema_version(db: sqlite3.Connection) -> int:
    """Return a number that changes whenever any program creates, changes or drops a table, index or column."""
    (version,) = db.execute("PRAGMA schema_version").fetchone()
    return int(version)


def create_table(db: sqlite3.Connection, table: str, columns: Mapping[str, str], key: tuple[str, ...]) -> None:
    """Create the table unless it exists. `columns` maps names to SQL types."""
    parts = [f"{quote(name)} {kind}{' NOT NULL' * (name in key)}".rstrip() for name, kind in columns.items()]
    if key:
        parts.append(f"PRIMARY KEY ({listed(key)})")
    db.execute(f"CREATE TABLE IF NOT EXISTS {quote(table)} ({', '.join(parts)})")


def insert_statement(
    db: sqlite3.Connection, table: str, columns: Mapping[str, str], key: tuple[str, ...]
) -> tuple[str, str]:
    """Return what stands before and after the rows in an INSERT. With a `key`, each replaces the row with that key.

    Raises: sqlite3.OperationalError if the table does not fit. This changes nothing in the database.
    """
    start, end = f"INSERT INTO {quote(table)} ({listed(columns)}) VALUES ", on_conflict(columns, key)
    if not key:
        _check_row_ids(db, table, columns)
    db.execute(f"EXPLAIN {start}({', '.join('?' * len(columns))}){end}", [None] * len(columns))
    return start, end


def _check_row_ids(db: sqlite3.Connection, table: str, columns: Mapping[str, str]) -> None:
    """Check that SQLite itself chooses the row ids, by which a run recognises its rows if they have no key."""
    db.execute(f"SELECT rowid FROM {quote(table)} LIMIT 1")
    info = db.execute(f"PRAGMA table_info({quote(table)})").fetchall()
    primary = [(name, kind.upper()) for _, name, kind, _, _, place in info if place]
    [(name, kind)] = primary if len(primary) == 1 else [("", "")]
    if (kind == "INTEGER" and name in columns) or any(column[1].lower() == "rowid" for column in info):
        name = name or "rowid"
        raise sqlite3.OperationalError(f"{name!r} is its row id; give the sink key={name!r}")
