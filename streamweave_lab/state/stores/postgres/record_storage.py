"""Keep the record, which is the history of a graph's runs, in a PostgreSQL table.

The record is a set of named, append-only files. Here a file is called a page, and each append adds one row to it,
numbered by `part`. The table is used through a connection of its own, so it never holds up a checkpoint.
While a run of the store has a lease, each change of its graph's pages checks that nobody has taken over.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from streamweave_lab.state.lease import file_name_for
from streamweave_lab.state.stores.postgres.lease import leases_of
from streamweave_lab.state.stores.postgres.session import PostgresSession, Statements, create_tables

_TABLE = "streamweave_record"
_SCHEMA = (
    f"""CREATE TABLE IF NOT EXISTS {_TABLE} (
        page TEXT NOT NULL, part BIGINT NOT NULL, data BYTEA NOT NULL, PRIMARY KEY (page, part))""",
)
_APPEND = """INSERT INTO streamweave_record
    SELECT ?, coalesce(max(part), 0) + 1, ? FROM streamweave_record WHERE page = ?"""


class PostgresRecordStorage:
    """The RecordStorage of a PostgresStore. The first append creates the table."""

    def __init__(self, store_session: PostgresSession) -> None:
        self._store_session = store_session
        # If the server is away, the caller tries again.
        self._session = PostgresSession(store_session._url, patient=False, password=store_session._password)

    def __str__(self) -> str:
        return self._session.where

    def sizes(self) -> dict[str, int]:
        """Return the size of every page."""
        with self._session.reading() as db:
            if _is_table_missing(db):
                return {}
            return dict(db.execute("SELECT page, sum(length(data)) FROM streamweave_record GROUP BY page").fetchall())

    def read(self, name: str) -> bytes | None:
        """Return the rows of a page, joined."""
        with self._session.reading() as db:
            rows = db.execute("SELECT data FROM streamweave_record WHERE page = ? ORDER BY part", (name,)).fetchall()
        return b"".join(data for (data,) in rows) if rows else None

    def append(self, name: str, data: bytes) -> None:
        """Add a row to a page."""
        with self._writing(name) as db:
            if _is_table_missing(db):
                create_tables(db, _SCHEMA)
            db.execute(_APPEND, (name, data, name))

    def delete(self, name: str) -> None:
        """Delete the rows of a page."""
        with self._writing(name) as db:
            db.execute("DELETE FROM streamweave_record WHERE page = ?", (name,))

    def free_bytes(self) -> None:
        """Return None, because the server does not tell how much space is free."""

    def close(self) -> None:
        """Close the connection."""
        self._session.close()

    @contextmanager
    def _writing(self, name: str) -> Iterator[Statements]:
        with self._session.writing() as db:
            db.execute("SET LOCAL synchronous_commit = off")  # unlike a checkpoint, this need not wait for the disk
            for lease in leases_of(self._store_session):
                if name.rsplit(".", 2)[0] == file_name_for(lease.graph):  # a page is named GRAPH.NUMBERS.VERSION
                    lease.confirm(db)
            yield db


def _is_table_missing(db: Statements) -> bool:
    return bool(db.execute(f"SELECT to_regclass('{_TABLE}') IS NULL").fetchone()[0])
