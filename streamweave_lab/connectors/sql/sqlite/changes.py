"""SQLiteChanges: the SQL for `newest` and `delete` that is special to SQLite. The base class has the logic."""

from __future__ import annotations

import sqlite3
from contextlib import suppress
from functools import lru_cache
from itertools import chain
from operator import itemgetter
from typing import Any

from streamweave_lab.connectors.sql.changes import Changes
from streamweave_lab.connectors.sql.destination import Row
from streamweave_lab.connectors.sql.sqlite.statements import statement_parts
from streamweave_lab.connectors.sql.statements import quote

_KEY_TYPE = """SELECT iif(upper(type) = 'ANY', '', type) || coalesce(' COLLATE ' || (
        SELECT coll FROM pragma_index_list(?1) AS i, pragma_index_xinfo(i.name) AS x
        WHERE i."unique" AND x.name = c.name), '')
    FROM pragma_table_info(?1) AS c WHERE name = ?2 COLLATE NOCASE"""
"""Gives the type and the collation by which a table compares a column of its key."""
_EXACT_TYPES = {"": (int, str), "TEXT": (int, str), "INTEGER": (int,), "INT": (int,), "BIGINT": (int,)}


class SQLiteChanges(Changes[sqlite3.Connection]):
    """A transaction has the only write lock, so runs take turns by themselves."""

    def _columns_of(self, db: sqlite3.Connection, table: str) -> dict[str, str]:
        return dict(db.execute("SELECT name, type FROM pragma_table_info(?)", (table,)))

    def _prepare_times(self, db: sqlite3.Connection) -> None:
        found = [db.execute(_KEY_TYPE, (self._name, name)).fetchone() for name in self._key]
        key_types = [row[0] if row else "" for row in found]
        self._exact_types = [_EXACT_TYPES.get(each.upper().removesuffix(" COLLATE BINARY"), ()) for each in key_types]
        columns = self._times_columns(key_types)
        db.execute(f"CREATE TABLE IF NOT EXISTS {self._times} ({columns}) WITHOUT ROWID")
        index = quote(f"{self.times_name}_marks")
        db.execute(f"CREATE INDEX IF NOT EXISTS {index} ON {self._times} (time) WHERE deleted = 1")

    def _remove_times(self, db: sqlite3.Connection) -> None:
        db.execute(f"DROP TABLE IF EXISTS {self._times}")

    def _query(self, db: sqlite3.Connection, before: str, given: list[Row], after: str) -> list[Any]:
        with suppress(TypeError):  # in the order of keys, each statement reads and copies fewer pages
            given = sorted(given, key=itemgetter(0))
        found: list[Any] = []
        for rows in statement_parts(given, 256):
            found += db.execute(_statement(before, len(rows), len(rows[0]), after), [*chain.from_iterable(rows)])
        return found


@lru_cache(128)
def _statement(before: str, rows: int, columns: int, after: str) -> str:
    values = ",".join([f"({','.join('?' * columns)})"] * rows)
    return f"{before} (VALUES {values}) AS given {after}"
