"""PostgresTable: a sink that writes each item as a row of a table, and each row once even after a crash.

This file has only the settings. On one event loop, `PostgresUndoable` writes the rows at once, and a resume deletes
those after its checkpoint. On the workers of a cluster, `PostgresDestination` writes them after the checkpoint that
contains them. The engine calls the private methods, which override those of `DestinationSink`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any, Literal

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.lineage import may_go_back, new_writer
from streamweave_lab.connectors.sql.sink import TableSink
from streamweave_lab.graph.facts import Facts
from streamweave_lab.helpers.extras import needing
from streamweave_lab.operators.newest.rule import Newest

if TYPE_CHECKING:
    from streamweave_lab.connector_base.undoable import Undoable
    from streamweave_lab.connectors.sql.postgres.destination import PostgresDestination


class PostgresTable(TableSink):
    """Writes every item as a row of a PostgreSQL table, effectively once. Needs the extra `postgres`.

    `url` is like "postgresql://user@host/database"; see `PostgresStore` for the places where the password may be.
    `table` may begin with a schema, as in "flights.delays". `password` is a function that is called for each
    connection, for a password that expires.

    **Items** are mappings, NamedTuples, dataclasses or pydantic models. `columns` names the fields to write, or maps
    them to SQL types such as {"delay": "REAL NOT NULL"}. Without it, the fields of the first item are the columns. The
    table is created if it does not exist. A generated column must not be among the sink's columns.

    **Optional fields.** A field that a mapping lacks is NULL, as if it were None. An item leaves by the port `error` if
    it lacks a key or all columns, if it has a further field and `columns` is not given, or if the database refuses it.

    **Types.** A new column without a type gets that of its first value: BIGINT, DOUBLE PRECISION, TIMESTAMPTZ, JSONB
    and so on, or TEXT if all values so far were None. Values are stored as a plain COPY or INSERT stores them, so
    `numeric(5, 2)` and `real` round, and `timestamptz` reads a time without an offset in the session's time zone. A
    column of integers takes 3.0 as 3, and refuses 3.5. NaN becomes NULL in columns of integers, booleans and times. A
    warning says if a `date` column drops a time of day, or if a `timestamp` key joins two instants of a repeated hour.

    **Keys.** Without `key`, each item is a new row, and a resumed run deletes the rows that it wrote after its
    checkpoint, if their sources send them again. With `key`, one column or several, an item replaces the row with the
    same key, so nothing needs to be deleted. If you create the table yourself, give it a unique index on these columns.

    **CDC and backfills.** With `key`, the arguments `newest`, `delete` and `keep_deletes` work as in `sw.Latest`. Event
    times and deleted keys are kept in a table `_streamweave_times_…`, so they hold for later runs too, unless their
    `mode` is "new" or "replace". A row that another program wrote has the time in the column that the source's `time=`
    names. Without such a column any item may replace it, and the run warns if it knows no time of that key.
    A resume takes back the times from after its checkpoint, so the items that come again replace their rows. All this
    holds for a version too. Deletions whose versions are texts or lists are never forgotten.

    **Changes.** Behind a `sw.Table` or `Postgres(follow=True)`, the table has the current rows: it takes its key and
    deletions from the changes. Give `key` only if that key is unknown, as behind a `Map`, or to use other columns that
    are unique. A row whose key has a None leaves by `error`. With a store, changes are written after their checkpoint,
    as on workers, and otherwise at once. A run that is not resumed warns of old rows, unless you give `mode`. With
    "replace" it deletes them at its start, because there may be no current rows for a long time.

    **Other programs** see rows at once, and may read, change and delete them, and add their own. If a resumed run
    cannot find a row that it must delete, an event reports it. To know its own rows, a run with a store keeps tables in
    the table's schema whose names begin with `_streamweave_`. It grants their use to every role that may create tables
    in the schema or insert into your table.

    **A resume is refused** if the table was dropped, emptied or replaced, or the database was set back. With
    `allow_changed=True` it counts the rows as lost.

    **The server** is used in a thread. While it is away or the table is locked, the run waits and shows why. It may be
    behind a pooler such as PgBouncer, in session mode or in transaction mode. A run with a store keeps its last
    32 MB of rows in memory, and writes them again if a failover loses them.

    **On workers** the rows are a part of the checkpoint, and are written right after its commit. Other programs see
    only rows that stay.

    `mode` says what a run that is not resumed does with a table that has rows: "new" refuses it (the default without
    `key`), "append" adds to it (the default with `key`), and "replace" deletes its rows in the transaction of the first
    new ones, or when the run ends well. An earlier failure or stop keeps them.

    **Limits.**

    - The role needs CREATE on the schema until the table and the bookkeeping tables exist. If another program drops the
      table, the run creates it again.
    - The bookkeeping that a resume needs is dropped once its run has been idle for 30 days.
    - When a single-process run resumes after a crash, it reads the whole table to find the rows to delete.
      `statement_timeout` must allow that.
    - That search misses rows that were updated, rewritten by `ALTER TABLE`, restored from a dump, or redirected by a
      view, rule or trigger. The run warns that they may be repeated. To avoid this, use `key` or workers.
    - On workers, returning to a savepoint has the same limits. If the role lacks the privileges that a run with a store
      needs, the newer rows stay in the table.
    - With neither a store nor `key`, a server crash can repeat the rows of one commit. `sink.rows_repeated` warns of
      it.

    Raises: GraphError or ValueError for an invalid argument; MissingExtraError. The run fails with StateError if the
    table has rows and `mode` is "new", if the table does not fit `columns` or `key`, if the role lacks a right,
    if the server has never answered, or if the checkpoint is older than the last 1,000.
    """

    _may_lose_rows = True

    def __init__(
        self,
        name: str,
        url: str,
        table: str,
        columns: Sequence[str] | Mapping[str, str] | None = None,
        *,
        key: str | Sequence[str] | None = None,
        mode: Literal["new", "append", "replace"] | None = None,
        password: Callable[[], str] | None = None,
        newest: Newest = "arrival",
        delete: Callable[[Any], object] | str | None = None,
        keep_deletes: int = 1_000_000,
    ) -> None:
        super().__init__(name, table, columns, key, mode, newest, delete, keep_deletes)
        with needing("PostgresTable", "postgres"):
            from streamweave_lab.state.stores.postgres.session import PostgresSession
        self._session = PostgresSession(
            url, patient=False, password=password
        )  # it fails soon if the server is away or locked

    def __streamweave_facts__(self) -> Facts:
        return self._table_facts()

    def destination(self) -> Destination:
        """Return the object that writes to the table. It does not connect yet."""
        return self._make_destination()

    def _make_destination(self) -> PostgresDestination:
        from streamweave_lab.connectors.sql.postgres.destination import PostgresDestination  # needs the extra

        shards = len(self._placement.shards) if self._placement else 1
        # `may_go_back`: the run's checkpoints outlast it, so its rows may be rolled back one day.
        return PostgresDestination(self, self._session, may_go_back=may_go_back(self), shards=shards or 1)

    def _check_before_replacing(self) -> None:
        """Raise StateError if `mode` is "new" and the table has rows.

        This is called before a running graph is ended to make way for the graph of this sink.
        """
        if self.mode == "new":
            with closing(self._make_destination()) as destination, destination.transaction() as db:
                destination.check_mode(db)

    def _undoable(self, destination: PostgresDestination) -> Undoable:
        """Return the object that writes outside a cluster. `new_writer` names it, so that it can find its own rows."""
        from streamweave_lab.connectors.sql.postgres.undoable import PostgresUndoable  # needs the extra

        return PostgresUndoable(destination, new_writer(self))
