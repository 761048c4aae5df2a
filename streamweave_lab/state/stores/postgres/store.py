"""PostgresStore: all checkpoints in a PostgreSQL database.

The base class reads and writes checkpoints: a row with the manifest (JSON that describes one), a row for the state of
each node, and two further tables for pieces, the chunks of large states. This module adds what is particular to
PostgreSQL: the schema, ids from a sequence, and transactions on a PostgresSession, which is a connection that
reconnects. The lease, which lets one run at a time write a graph, has a PostgresSession for its lock and one for its
checkpoints.

The modules that need psycopg are imported inside functions, because it is an optional dependency.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from copy import copy
from dataclasses import dataclass

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.extras import needing
from streamweave_lab.state.lease import Lease, always
from streamweave_lab.state.manifest import newer_format_text
from streamweave_lab.state.record_storage import RecordStorage
from streamweave_lab.state.store import FORMAT_VERSION
from streamweave_lab.state.stores.database import Database, TransactionalStore
from streamweave_lab.state.stores.piece_logs import in_tables

# Every writing transaction takes this lock until it ends. Its key is our table's oid, so that schemas do not share it.
_SHARED_LOCK = "pg_advisory_xact_lock_shared('streamweave_checkpoints'::regclass::oid::int, 0)"
_EXCLUSIVE_LOCK = "pg_advisory_xact_lock('streamweave_checkpoints'::regclass::oid::int, 0)"


class PostgresStore(TransactionalStore):
    """Keep checkpoints in a PostgreSQL database. The newest `keep` of each graph are kept.

    `url` is like "postgresql://user@host/database". The password may be in it, in the environment variable PGPASSWORD,
    or in the file ~/.pgpass; no message shows it. The tables, whose names begin with `streamweave_`, are created in the
    first schema of the user's search path.

    For a password that expires, give a function as `password`. It is called for each connection.

    Many graphs, processes and machines can use one database at once. A connection that breaks is made again.

    With several hosts, as in "postgresql://user@one,two/database", it uses the one that is the primary.

    A process that is frozen or cut off loses its transaction after 10 s, and another run may then take its lease. If
    none does, it continues. Before PostgreSQL 14, the lease of a frozen process expires only behind a pooler.

    PgBouncer may be in between, in transaction or session mode, with its default settings. There the lease of a run is
    a lock in a transaction that stays open, so each run keeps one connection of the pool, and needs another to write.
    Leave one more free: a process that waits for the server uses it to find out why.

    Raises: ValueError for an invalid URL, which is not shown; MissingExtraError without the extra `postgres`.
    """

    _confirm_lease: Callable[[Database], None] | None = None
    """Is called first in each transaction that writes, if this store is that of a lease's holder."""

    def __init__(self, url: str, keep: int = 10, *, password: Callable[[], str] | None = None) -> None:
        super().__init__(keep)
        with needing("PostgresStore", "postgres"):
            from streamweave_lab.state.stores.postgres.session import PostgresSession
        self._piece_tables = _PieceTables()
        self._session = PostgresSession(url, on_connect=[_prepare, self._piece_tables.inspect], password=password)

    def __copy__(self) -> PostgresStore:
        """Return the same store with a connection of its own."""
        twin = object.__new__(type(self))
        vars(twin).update(vars(self), _session=copy(self._session))
        return twin

    def __getstate__(self) -> dict[str, object]:
        return vars(self) | {"_confirm_lease": None}  # a lease stays in its process

    def _under(self, lease: Lease) -> PostgresStore:
        """Return this store, with the same connection. Its writes raise StoreHeldError once another run has `lease`."""
        twin = copy(self)
        twin._session = self._session
        twin._confirm_lease = getattr(lease, "confirm", None)  # a subclass may have leases of another kind
        return twin

    def _pooled(self, size: int) -> PostgresStore:
        """Return this store for many threads, which share at most `size` connections."""
        from streamweave_lab.state.stores.postgres.pool import SessionPool

        twin = copy(self)
        twin._session = SessionPool(self._session, size)
        twin._confirm_lease = None  # shards outlast their coordinator
        return twin

    def __repr__(self) -> str:
        return f"PostgresStore({self._where!r}, keep={self.keep})"

    @property
    def _where(self) -> str:
        return self._session.where

    @property
    def _takes_pieces(self) -> bool:
        return self._piece_tables.are_allowed

    def hold(self, graph: str, alive: Callable[[], bool] = always) -> Lease:
        """Take the lease on a graph: a lock that the server releases when this process ends or is silent for 10 s."""
        return self._lease(graph, alive).take()

    def record_shelf(self) -> RecordStorage:
        """Return where runs keep their history (record): in the table `streamweave_record`, by a new connection."""
        from streamweave_lab.state.stores.postgres.record_storage import PostgresRecordStorage

        return PostgresRecordStorage(self._session)

    def close(self) -> None:
        """Close the connection."""
        self._session.close()

    def _lease(self, graph: str, alive: Callable[[], bool]) -> Lease:
        """Return the lease on a graph, not yet taken. It has its own connection, by which it can write checkpoints."""
        from streamweave_lab.state.stores.postgres.lease import PostgresLease

        twin = copy(self)
        lease = PostgresLease(self._session, graph, twin.write, alive, twin._session.close)
        twin._confirm_lease = lease.confirm
        return lease

    def _reading(self) -> AbstractContextManager[Database]:
        return self._session.reading()

    @contextmanager
    def _writing(self, action: str, *, alone: bool = False) -> Iterator[Database]:
        """Write everything or nothing. If `alone`, exclude all other writers. `action` is for error messages."""
        while True:  # if the tables for pieces are missing, the first pass only creates them
            with self._session.writing(action, _EXCLUSIVE_LOCK if alone else _SHARED_LOCK) as db:
                if self._confirm_lease is not None:
                    self._confirm_lease(db)
                if self._piece_tables.schema_to_create_in is None:
                    yield db
                    return
                self._piece_tables.create(db)
            with self._session.reading() as db:  # after the commit, because other threads rely on the result
                self._piece_tables.inspect(db, self._where)

    def _new_id(self, db: Database, given: int) -> int:
        """Return `given`, or the next id if that is 0. Raises: StateError if `given` is not greater than the last."""
        if not given:
            return int(db.execute("SELECT nextval('streamweave_checkpoint_ids')").fetchone()[0])
        # `is_called` is false until the sequence has given its first id.
        (last,) = db.execute(
            "SELECT CASE WHEN is_called THEN last_value ELSE 0 END FROM streamweave_checkpoint_ids"
        ).fetchone()
        self._check_id_grows(given, last)
        db.execute("SELECT setval('streamweave_checkpoint_ids', ?)", (given,))
        return given

    def _ids(self, db: Database, graph: str) -> Sequence[int]:
        rows = db.execute("SELECT id FROM streamweave_checkpoints WHERE graph = ? ORDER BY id DESC", (graph,))
        return [number for (number,) in rows.fetchall()]


# A sequence does not give an id again after its row was deleted.
_SCHEMA = (
    "CREATE TABLE IF NOT EXISTS streamweave_about (key TEXT PRIMARY KEY, value TEXT NOT NULL)",
    "CREATE SEQUENCE IF NOT EXISTS streamweave_checkpoint_ids",
    """CREATE TABLE IF NOT EXISTS streamweave_checkpoints (
        id BIGINT PRIMARY KEY, graph TEXT NOT NULL, manifest BYTEA NOT NULL, sha256 TEXT NOT NULL)""",
    "CREATE INDEX IF NOT EXISTS streamweave_checkpoints_of_graph ON streamweave_checkpoints (graph, id)",
    """CREATE TABLE IF NOT EXISTS streamweave_states (
        checkpoint BIGINT NOT NULL, node TEXT NOT NULL, data BYTEA NOT NULL, PRIMARY KEY (checkpoint, node))""",
    "CREATE TABLE IF NOT EXISTS streamweave_leases (graph TEXT PRIMARY KEY, owner BYTEA NOT NULL)",
    *(f"CREATE TABLE IF NOT EXISTS {table} {columns}" for table, columns in in_tables.TABLES.items()),
)


def _prepare(db: Database, where: str) -> None:
    """Create the tables unless they exist. Raises: StateError if their format is too new."""
    if db.execute("SELECT to_regclass('streamweave_about') IS NULL").fetchone()[0]:
        from streamweave_lab.state.stores.postgres.session import create_tables

        about = f"('format_version', '{FORMAT_VERSION}'), ('written_by', '')"
        fill = f"INSERT INTO streamweave_about VALUES {about} ON CONFLICT DO NOTHING"  # noqa: S608 - a constant
        create_tables(db, [*_SCHEMA, fill])
    about_rows = dict(db.execute("SELECT key, value FROM streamweave_about").fetchall())
    if int(about_rows["format_version"]) > FORMAT_VERSION:
        raise StateError(newer_format_text(where, int(about_rows["format_version"]), about_rows["written_by"]))


_INSPECT_TABLES = """SELECT ours.relnamespace::regnamespace::text, has_schema_privilege(ours.relnamespace, 'CREATE'),
        count(DISTINCT new.oid), coalesce(bool_and(has_table_privilege(new.oid, wanted)), true)
    FROM pg_class AS ours CROSS JOIN unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS wanted
    LEFT JOIN pg_class AS new ON new.relnamespace = ours.relnamespace AND new.relname = ANY(?::name[])
    WHERE ours.oid = to_regclass('streamweave_about') GROUP BY 1, 2"""
"""One row: our schema, whether the user may create in it, how many piece tables exist, and whether they are usable."""


@dataclass(eq=False)
class _PieceTables:
    """Whether a store can use the tables for pieces, which an older database lacks. Copies of a store share this.

    Only a writer creates them, because their creator owns them, and a reader may be another database user. If the user
    may not use them, or may not create missing ones, states are stored whole.
    """

    are_allowed: bool = True
    schema_to_create_in: str | None = None
    """The schema of the other tables, if these are missing and this user may create them."""

    def __deepcopy__(self, _memo: object) -> _PieceTables:
        return self  # a copied session still calls `inspect` of this object

    def inspect(self, db: Database, _where: str) -> None:
        """Find out whether the tables exist, and what this user may do."""
        schema, may_create, count, may_use = db.execute(_INSPECT_TABLES, ([*in_tables.TABLES],)).fetchone()
        exist = count == len(in_tables.TABLES)
        self.are_allowed = may_use and (exist or may_create)
        self.schema_to_create_in = schema if self.are_allowed and not exist else None

    def create(self, db: Database) -> None:
        """Create the tables, unless another process or thread has been faster."""
        from streamweave_lab.state.stores.postgres.session import create_tables

        if (schema := self.schema_to_create_in) is not None:
            tables = in_tables.TABLES.items()
            create_tables(db, [f"CREATE TABLE IF NOT EXISTS {schema}.{name} {columns}" for name, columns in tables])
