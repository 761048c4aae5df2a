"""Find out at the start which rights the database role of a PostgresTable lacks, so that a run does not fail later.

The sink makes a `Needs`, adds each right that it or a later resume will need, and calls `check`. That raises one error
with all the GRANT statements that are missing. *Bookkeeping* tables are the sink's own, in the schema of the user's.

`target` describes the user's table. Its `oid` is None if the table does not exist yet, and `sql` is its quoted name
with the schema. `oid_beside` and `beside` give the same for another table in that schema.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from streamweave_lab.connectors.sql.postgres.target import Target
from streamweave_lab.connectors.sql.statements import quote
from streamweave_lab.errors import StateError
from streamweave_lab.state.stores.database import Database

_FORBIDDEN_SEQUENCES = """SELECT s.relnamespace::regnamespace::text || '.' || quote_ident(s.relname) FROM pg_attrdef d
    JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
    JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass
    JOIN pg_class s ON s.oid = refobjid
    WHERE adrelid = ?::bigint::oid AND attname <> ALL (?::text[]::name[])
    AND CASE WHEN s.relkind = 'S' THEN NOT has_sequence_privilege(s.oid, 'USAGE, UPDATE') END"""
"""Finds the sequences that give defaults to a table's columns, and that the role may not use.

Its parameters are the table's oid, and the columns to ignore.
"""


def lacking(db: Database, oid: int, rights: str, *, columns_suffice: bool = False) -> list[str]:
    """Return those of the `rights`, such as "SELECT, INSERT", that the role does not have on a table.

    With `columns_suffice`, a right on any of its columns counts too.
    """
    test = "has_any_column_privilege" if columns_suffice else "has_table_privilege"
    query = f"SELECT name FROM unnest(?::text[]) AS name WHERE NOT {test}(?::bigint::oid, name)"  # noqa: S608 - constants
    return [name for (name,) in db.execute(query, (rights.split(", "), oid)).fetchall()]


def may_in_schema(db: Database, target: Target, right: str) -> bool:
    """Return whether the role has a right on the table's schema."""
    return bool(db.execute("SELECT has_schema_privilege(?::text, ?)", (target.schema, right)).fetchone()[0])


class Needs:
    """Collects the rights that a sink needs and its role lacks. Each `add_` method asks the server at once."""

    def __init__(self, db: Database, target: Target) -> None:
        self._db = db
        self._target = target
        self._lacking: dict[str, list[str]] = {}
        """The missing rights by their object, as it stands after ON in a GRANT."""
        self._add_schema("USAGE")

    def add_table(self, rights: str, *, columns_suffice: bool = False) -> None:
        """Require rights on the sink's table or, if it does not exist, the right to create it."""
        if self._target.oid is None:
            self._add_schema("CREATE")
        else:
            self._record_lacking(
                self._target.sql, lacking(self._db, self._target.oid, rights, columns_suffice=columns_suffice)
            )

    def add_bookkeeping(self, table: str, rights: str, *, must_exist: bool = True) -> None:
        """Require rights on a bookkeeping table. If it is missing and `must_exist`, require the right to create it."""
        if (oid := self._target.oid_beside(self._db, table)) is not None:
            self._record_lacking(self._target.beside(table), lacking(self._db, oid, rights))
        elif must_exist:
            self._add_schema("CREATE")

    def add_sequences(self, columns: Sequence[str]) -> None:
        """Require the use of the sequences behind column defaults, except for the `columns` that the sink writes."""
        for (name,) in self._db.execute(_FORBIDDEN_SEQUENCES, (self._target.oid, list(columns))).fetchall():
            self._record_lacking(f"SEQUENCE {name}", ["USAGE"])

    @property
    def are_met(self) -> bool:
        """Whether the role has all rights that were required."""
        return not self._lacking

    def check(self, sink: object, where: str) -> None:
        """Raise StateError with the GRANTs that are needed, if any. `sink` and `where` only go into the message."""
        if self._lacking:
            role = quote(self._db.execute("SELECT current_user::text").fetchone()[0])
            grants = " ".join(f"GRANT {', '.join(rights)} ON {on} TO {role};" for on, rights in self._lacking.items())
            raise StateError(f"{sink!r}: the role {role} lacks rights for {where}; let their owner execute: {grants}")

    def _add_schema(self, right: str) -> None:
        if not may_in_schema(self._db, self._target, right):
            self._record_lacking(f"SCHEMA {quote(self._target.schema)}", [right])

    def _record_lacking(self, on: str, rights: Iterable[str]) -> None:
        for right in rights:
            if right not in self._lacking.setdefault(on, []):
                self._lacking[on].append(right)
