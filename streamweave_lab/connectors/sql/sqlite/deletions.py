"""Deletions: record which rows any program has deleted from a SQLite table.

The sink's `Journal` remembers its rows by their ids, so that a resumed run can delete them. But SQLite gives the ids of
deleted rows to new ones: after a consumer has emptied a table, its next row is row 1 again, whoever writes it. A
trigger therefore records the id of each deleted row, and the journal calls `take` to strike those ids off.

The trigger runs in the transaction of the deletion, so no crash can separate the two.
"""
# ruff: noqa: S608 - every name in a statement is a constant or quoted

from __future__ import annotations

import sqlite3

from streamweave_lab.connectors.sql.statements import quote

DELETED = "_streamweave_deleted"
"""The table with the recorded ids, each with the `name` of its table."""
WATCHED = "_streamweave_watched"
"""The table that says for each `name` from which id on (`since`) deletions are recorded."""
IdRange = tuple[int, int]
"""The first and the last of consecutive row ids."""


class Deletions:
    """The ids of rows that were deleted from `table`. All methods work in the open transaction."""

    def __init__(self, db: sqlite3.Connection, table: str) -> None:
        self._db = db
        self._table = table
        self._trigger = f"{DELETED}_{table}"
        self._index = f"_streamweave_ids_{table}"

    def create_tables(self) -> None:
        """Create the tables that hold the ids, unless they exist."""
        self._db.execute(f"CREATE TABLE IF NOT EXISTS {DELETED} (name TEXT COLLATE NOCASE, id INTEGER)")
        self._db.execute(
            f"CREATE TABLE IF NOT EXISTS {WATCHED} "
            f"(name TEXT COLLATE NOCASE PRIMARY KEY, since INTEGER NOT NULL) WITHOUT ROWID"
        )

    @property
    def is_complete(self) -> bool:
        """Whether all deletions were recorded and no id has changed. False if a new table has taken the name."""
        query = "SELECT count(*) FROM sqlite_master WHERE tbl_name = ? COLLATE NOCASE AND name COLLATE NOCASE IN (?, ?)"
        return bool(self._db.execute(query, (self._table, self._trigger, self._index)).fetchone() == (2,))

    def start(self) -> None:
        """Record deletions from now on."""
        table = quote(self._table)
        name = "'" + self._table.replace("'", "''") + "'"  # a literal, because a trigger takes no parameters
        # The index below needs a column, and any will do.
        [(column,)] = self._db.execute("SELECT name FROM pragma_table_info(?) LIMIT 1", (self._table,)).fetchall()
        self._db.execute(f"INSERT OR IGNORE INTO {WATCHED} VALUES (?, 0)", (self._table,))
        # A table that was renamed has taken its trigger and its index along.
        self._db.execute(f"DROP TRIGGER IF EXISTS {quote(self._trigger)}")
        self._db.execute(f"DROP INDEX IF EXISTS {quote(self._index)}")
        self._db.execute(
            f"CREATE TRIGGER {quote(self._trigger)} AFTER DELETE ON {table} "
            f"WHEN OLD.rowid >= (SELECT since FROM {WATCHED} WHERE name = {name}) "
            f"BEGIN INSERT INTO {DELETED} VALUES ({name}, OLD.rowid); END"
        )
        # VACUUM may change the row ids of a table without an index. So add one, which `WHERE 0` keeps empty.
        self._db.execute(f"CREATE INDEX {quote(self._index)} ON {table} ({quote(column)}) WHERE 0")

    def ignore_before(self, row_id: int) -> None:
        """Stop recording deletions of rows with smaller ids."""
        self._db.execute(f"UPDATE {WATCHED} SET since = ? WHERE name = ?", (row_id, self._table))

    def include_from(self, row_id: int) -> None:
        """Record deletions at least from this id on."""
        self._db.execute(f"UPDATE {WATCHED} SET since = ?1 WHERE name = ?2 AND since > ?1", (row_id, self._table))

    def take(self) -> list[IdRange]:
        """Return the recorded ids as sorted ranges without overlaps, and forget them."""
        if self._db.execute(f"SELECT 1 FROM {DELETED} WHERE name = ? LIMIT 1", (self._table,)).fetchone() is None:
            return []
        # In a run of consecutive ids, each id minus its row number gives the same value.
        ranges = self._db.execute(
            f"SELECT min(id), max(id) FROM (SELECT id, id - row_number() OVER (ORDER BY id) AS gap FROM "
            f"(SELECT DISTINCT id FROM {DELETED} WHERE name = ?)) GROUP BY gap ORDER BY 1",
            (self._table,),
        ).fetchall()
        self._db.execute(f"DELETE FROM {DELETED} WHERE name = ?", (self._table,))
        return ranges

    def delete_all_rows(self) -> None:
        """Empty the table, without the trigger, which would record each row."""
        self._db.execute(f"DROP TRIGGER IF EXISTS {quote(self._trigger)}")
        self._db.execute(f"DELETE FROM {quote(self._table)}")
