"""PostgresChanges: the SQL for `newest` and `delete` that is special to PostgreSQL. The base class has the logic."""
# ruff: noqa: S608 - every name in a statement is a constant or quoted, and every value escaped

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.sql.changes import Changes, joined_texts, plain_text
from streamweave_lab.connectors.sql.destination import Row
from streamweave_lab.connectors.sql.postgres import cells
from streamweave_lab.connectors.sql.postgres.fitting import fitted
from streamweave_lab.connectors.sql.statements import quote
from streamweave_lab.state.stores.postgres.session import Statements

if TYPE_CHECKING:
    from streamweave_lab.connectors.sql.postgres.destination import PostgresDestination

_EXACT_TYPES = {"int2": (int,), "int4": (int,), "int8": (int,)}
_ZONED_TEXT = r"^[0-9]{4}-[0-9-]{5} [0-9:.]+[-+][0-9:]+$"
"""A timestamptz as PostgreSQL writes it by default, in any zone."""


class PostgresChanges(Changes[Statements]):
    """If deletions come before the table can be created, their keys are TEXT until it exists."""

    _destination: PostgresDestination
    _base_types: dict[str, str]
    """The type of each column, also if that is a domain."""
    _typed_table: object = None
    """The target and its columns when `_base_types` was looked up."""

    def _key_types(self, db: Statements) -> list[str]:
        """Return the base types of the key. Look up `_base_types` if the table has changed."""
        target = self._destination.target
        if self._typed_table != (target, self._columns):
            names = [*self._columns, *self._key]
            self._base_types = dict(zip(names, target.types(db, names), strict=True))
            self._typed_table = target, self._columns
        return [self._base_types[name] for name in self._key]

    def _lock(self, db: Statements) -> None:
        db.execute("SELECT pg_advisory_xact_lock(hashtext(?))", (f"streamweave_lab {self._times}",))

    def _sql_name(self, table: str) -> str:
        return self._destination.target.beside(table)

    def _text_of(self, name: str) -> str:
        """Return the text that a session with the zone UTC and the DateStyle ISO has. JSON ignores the DateStyle."""
        if (base_type := self._base_types[name]) not in ("timestamptz", "timestamp", "date"):
            return plain_text(name)
        in_utc, offset = (" AT TIME ZONE 'UTC'", "+00") if base_type == "timestamptz" else ("", "")
        return f"(replace(to_json(t.{quote(name)}{in_utc}) #>> '{{}}', 'T', ' ') || '{offset}')"

    def _cell_of(self, name: str) -> str:
        return plain_text(name)

    def _is_unchanged(self, names: Sequence[str], seen: str) -> str:
        """Also accept the texts of earlier releases, which have the zone and the DateStyle of their session."""
        tests = [super()._is_unchanged(names, seen), f"{joined_texts(map(plain_text, names))} = {seen}"]
        if [self._base_types[name] for name in names] == ["timestamptz"]:
            tests.append(f"CASE WHEN {seen} ~ '{_ZONED_TEXT}' THEN {seen}::timestamptz = t.{quote(names[0])} END")
        return f"({' OR '.join(tests)})"

    def _columns_of(self, db: Statements, table: str) -> dict[str, str]:
        return self._destination.target.columns_beside(db, table)

    def _prepare_times(self, db: Statements) -> None:
        target = self._destination.target
        self._exact_types = [_EXACT_TYPES.get(name, ()) for name in self._key_types(db)]
        wanted = [self._columns.get(name, "text") for name in self._key]
        present = self._columns_of(db, self.times_name)
        if not present and target.create(db, self.times_name, self._times_columns(wanted)):
            db.execute(f"CREATE INDEX ON {self._times} (time) WHERE deleted = 1")
            target.share_with_writers(db, self.times_name, of_schema=False)  # its keys are the user's data
        present = present or self._columns_of(db, self.times_name)
        for name, sql_type in zip(self._numbered, wanted, strict=True):
            if present[name] != sql_type:
                db.execute(f"ALTER TABLE {self._times} ALTER {name} TYPE {sql_type} USING {name}::text::{sql_type}")

    def _remove_times(self, db: Statements) -> None:
        if self._destination._bookkeeping(db, self.times_name, rights="DELETE"):
            db.execute(f"DELETE FROM {self._times}")

    def _query(self, db: Statements, before: str, given: list[Row], after: str) -> list[Any]:
        if not given:
            return []
        others = len(given[0]) - len(self._key)
        types = self._key_types(db) + [""] * others
        text = cells.copy_text(fitted(given, types), [*map(cells.kind_of, types)], db.raw.info.timezone)
        # A first row gives the others their types. A cast would cut a long key short, and so find another row.
        typed = [
            f"(SELECT {quote(name)} FROM {self._table} LIMIT 0)" if self._columns else "NULL" for name in self._key
        ]
        start = f"{before} (VALUES ({', '.join(typed + ['NULL'] * others)}), ".encode()
        end = f" OFFSET 1) AS given {after}".encode()
        cursor = db.raw.execute(start + cells.values_text(text.split(b"\n")[:-1]) + end)
        return [] if cursor.rownumber is None else cursor.fetchall()
