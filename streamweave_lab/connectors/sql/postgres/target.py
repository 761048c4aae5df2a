"""Target: what PostgreSQL's catalog says about the table to which a PostgresTable writes.

Other programs may drop or change the table, so the sink calls `look_up` anew in each transaction. A `Target` also finds
and creates the *bookkeeping* tables: the sink's own tables in the same schema, in which it counts and records its rows.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from streamweave_lab.connectors.sql.postgres.cells import ARRAY
from streamweave_lab.connectors.sql.statements import quote
from streamweave_lab.errors import StateError
from streamweave_lab.state.stores.database import Database

# These queries read the catalog as a table, so they need no privilege and see what another sink has just created.
_OID_IN_SCHEMA = """(SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = ?::text::name AND c.relname = ?::text::name)"""
"""The oid of the table with a given schema and name, or NULL."""
_DESCRIBE = """SELECT coalesce(n.nspname, ?::text::name, current_schema())::text, c.oid::bigint,
        c.relkind IN ('r', 'p'), c.relkind IN ('r', 'p') AND NOT c.relhasrules AND NOT row_security_active(c.oid)
    FROM (SELECT {} AS oid) AS found LEFT JOIN pg_class c USING (oid)
    LEFT JOIN pg_namespace n ON n.oid = c.relnamespace"""
"""Gives the fields of a `Target` but its name. `{}` stands for an expression that finds the oid. The parameter is the
schema for a table that does not exist. The kinds 'r' and 'p' are ordinary and partitioned tables."""
_COLUMN_TYPES = """WITH RECURSIVE types (place, oid, is_array) AS (
        SELECT place, atttypid, false FROM unnest(?::text[]) WITH ORDINALITY AS given (name, place)
        JOIN pg_attribute ON attrelid = ?::bigint::oid AND attname = name::name
        UNION ALL
        SELECT place, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, is_array OR typtype <> 'd'
        FROM types JOIN pg_type USING (oid) WHERE typtype = 'd' OR typcategory = 'A')
    SELECT place, is_array, typname::text FROM types JOIN pg_type USING (oid)
    WHERE typtype <> 'd' AND typcategory <> 'A'"""
"""Gives the position of each named column (from 1), whether it is an array, and its base type. The recursion unwraps
domains (typtype 'd') and arrays (typcategory 'A'). The parameters are the column names and the table's oid."""
_COLUMNS = f"""SELECT attname::text, format_type(atttypid, atttypmod) FROM pg_attribute
    WHERE attrelid = {_OID_IN_SCHEMA} AND attnum > 0 AND NOT attisdropped"""  # noqa: S608 - it has only constants
_WRITING_ROLES = """SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END FROM (
        SELECT (aclexplode(coalesce(nspacl, acldefault('n', nspowner)))).* FROM pg_namespace
        WHERE nspname = ?::text::name
        UNION ALL
        SELECT (aclexplode(coalesce(relacl, acldefault('r', relowner)))).* FROM pg_class WHERE oid = ?::bigint::oid
    ) AS rights WHERE privilege_type IN ('CREATE', 'INSERT')"""
"""The roles that may create tables in the schema, or insert into the table. The grantee 0 is everybody."""

ALL_RIGHTS = "SELECT, INSERT, UPDATE, DELETE"


class Target(NamedTuple):
    """A table as one transaction finds it. It need not exist."""

    schema: str
    name: str
    oid: int | None
    """PostgreSQL's id of the table; None if it does not exist."""
    stores_rows: bool
    """False for a view or a foreign table."""
    takes_copy: bool
    """Whether COPY may be used. It ignores rules, and is refused by views and under row security."""

    @property
    def sql(self) -> str:
        """The table's quoted name with its schema, for SQL statements."""
        return self.beside(self.name)

    def beside(self, table: str) -> str:
        """Return the quoted name, for SQL statements, of another table in the same schema."""
        return f"{quote(self.schema)}.{quote(table)}"

    def oid_beside(self, db: Database, table: str) -> int | None:
        """Return the oid of a table in the same schema, or None if there is none."""
        oid: int | None = db.execute(f"SELECT {_OID_IN_SCHEMA}::bigint", (self.schema, table)).fetchone()[0]
        return oid

    def columns_beside(self, db: Database, table: str) -> dict[str, str]:
        """Return the SQL type of each column of a table in the same schema; nothing if there is no such table."""
        return dict(db.execute(_COLUMNS, (self.schema, table)).fetchall())

    def types(self, db: Database, names: Sequence[str]) -> list[str]:
        """Return the name of each column's type, such as "int4" or "array text"."""
        types = [""] * len(names)
        for position, is_array, name in db.execute(_COLUMN_TYPES, (list(names), self.oid)).fetchall():
            types[position - 1] = f"{ARRAY} {name}" if is_array else name
        return types

    def create(self, db: Database, table: str, columns: str) -> bool:
        """Create a table in the same schema. Return False if it exists, or another sink has just created it."""
        if self.oid_beside(db, table) is not None:
            return False
        db.execute("SELECT pg_advisory_xact_lock(hashtext(?))", (f"streamweave_lab {self.schema}",))
        is_missing = self.oid_beside(db, table) is None  # another sink may have made it while we waited for the lock
        if is_missing:
            db.execute(f"CREATE TABLE {self.beside(table)} ({columns})")
        return is_missing

    def create_bookkeeping(self, db: Database, tables: Mapping[str, str]) -> None:
        """Create the missing ones of `tables`, which maps names to column definitions.

        All sinks of the schema share them, so every role that may write there gets the right to use them.
        """
        for table, columns in tables.items():
            if self.create(db, table, columns):
                self.share_with_writers(db, table, of_schema=True)

    def share_with_writers(self, db: Database, table: str, *, of_schema: bool) -> None:
        """Grant the use of another table to the roles that may insert into this one, and those `of_schema` too."""
        found = db.execute(_WRITING_ROLES, (self.schema if of_schema else None, self.oid)).fetchall()
        roles = ", ".join(role for (role,) in found)
        db.execute(f"GRANT {ALL_RIGHTS} ON {self.beside(table)} TO {roles or 'CURRENT_USER'}")


def look_up(db: Database, table: str) -> Target:
    """Find a table, whose name may begin with a schema. Raises: StateError if there is no schema for it."""
    if "." in table:
        schema, name = table.split(".", 1)
        description = db.execute(_DESCRIBE.format(_OID_IN_SCHEMA), (schema, schema, name)).fetchone()
    else:
        name = table  # `to_regclass` finds it on the role's search_path
        description = db.execute(_DESCRIBE.format("to_regclass(?)::oid"), (None, quote(name))).fetchone()
    schema, oid, stores_rows, takes_copy = description
    if schema is None:
        raise StateError(
            f"there is no schema for table {table!r}: the role's search_path has none that it may use; write "
            f"'schema.{table}'"
        )
    return Target(schema, name, oid, bool(stores_rows), bool(takes_copy))
