"""Find out at the start which rights a sink's role lacks, as the statements that would give them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from streamweave_lab.connectors.sql.postgres.target import Target
from streamweave_lab.connectors.sql.statements import quote
from streamweave_lab.errors import StateError
from streamweave_lab.state.stores.database import Database

_SEQUENCES = """SELECT s.relnamespace::regnamespace::text || '.' || quote_ident(s.relname) FROM pg_attrdef d
    JOIN pg_attribute ON attrelid = adrelid AND attnum = adnum
    JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass
    JOIN pg_class s ON s.oid = refobjid
    WHERE adrelid = ?::bigint::oid AND attname <> ALL (?::text[]::name[])
    AND CASE WHEN s.relkind = 'S' THEN NOT has_sequence_privilege(s.oid, 'USAGE, UPDATE') END"""


def lacking(db: Database, oid: int, rights: str, *, columns_suffice: bool = False) -> list[str]:
    """Return those of the `rights`, such as "SELECT, INSERT", that the role does not have on a table."""
    test = "has_any_column_privilege" if columns_suffice else "has_table_privilege"
    query = f"SELECT name FROM unnest(?::text[]) AS name WHERE NOT {test}(?::bigint::oid, name)"  # noqa: S608 - constants
    return [name for (name,) in db.execute(query, (rights.split(", "), oid)).fetchall()] if rights else []


def may_in_schema(db: Database, target: Target, right: str) -> bool:
    """Return whether the role has a right on the table's schema."""
    return bool(db.execute("SELECT has_schema_privilege(?::text, ?)", (target.schema, right)).fetchone()[0])


class Needs:
    """Collects what a sink needs of a table and its schema."""

    def __init__(self, db: Database, target: Target) -> None:
        self._db, self._target = db, target
        self._lacking: dict[str, list[str]] = {}
        self._of_schema("USAGE")

    def of_table(self, rights: str, *, columns_suffice: bool = False) -> None:
        """Note rights on the sink's table, or else the right to create it."""
        if self._target.oid is None:
            self._of_schema("CREATE")
        else:
            self._add(self._target.sql, lacking(self._db, self._target.oid, rights, columns_suffice=columns_suffice))

    def of_bookkeeping(self, table: str, rights: str, *, must_exist: bool = True) -> None:
        """Note rights on a table in the same schema, or else the right to create it."""
        if (oid := self._target.oid_beside(self._db, table)) is not None:
            self._add(self._target.beside(table), lacking(self._db, oid, rights))
        elif must_exist:
            self._of_schema("CREATE")

    def of_sequences(self, columns: Sequence[str]) -> None:
        """Note the sequences that fill other columns than these."""
        for (name,) in self._db.execute(_SEQUENCES, (self._target.oid, list(columns))).fetchall():
            self._add(f"SEQUENCE {name}", ["USAGE"])

    @property
    def are_met(self) -> bool:
        """Whether the role has all rights that were noted."""
        return not self._lacking

    def check(self, sink: object, where: str) -> None:
        """Raise StateError with the GRANTs that are needed, if there are any."""
        if self._lacking:
            role = quote(self._db.execute("SELECT current_user::text").fetchone()[0])
            grants = " ".join(f"GRANT {', '.join(rights)} ON {on} TO {role};" for on, rights in self._lacking.items())
            raise StateError(f"{sink!r}: the role {role} lacks rights for {where}; let their owner execute: {grants}")

    def _of_schema(self, right: str) -> None:
        if not may_in_schema(self._db, self._target, right):
            self._add(f"SCHEMA {quote(self._target.schema)}", [right])

    def _add(self, on: str, rights: Iterable[str]) -> None:
        for right in rights:
            if right not in self._lacking.setdefault(on, []):
                self._lacking[on].append(right)
