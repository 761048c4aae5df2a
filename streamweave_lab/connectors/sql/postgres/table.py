"""PostgresTable: a sink that writes each item as a row of a table, and each row once even after a crash."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Literal

from streamweave_lab.connector_base.checks import check_table
from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.json_values import with_types
from streamweave_lab.connector_base.lineage import may_go_back, new_writer
from streamweave_lab.extras import needing

if TYPE_CHECKING:
    from streamweave_lab.connector_base.undoable import Undoable
    from streamweave_lab.connectors.sql.postgres.destination import PostgresDestination


class PostgresTable(DestinationSink):
    """Writes every item as a row of a PostgreSQL table, effectively once. Needs the extra `postgres`.

    `url` is like "postgresql://user@host/database"; see `PostgresStore` for the places where the password may be.
    `table` may begin with a schema, as in "flights.delays".

    **Items** are mappings, NamedTuples, dataclasses or pydantic models. `columns` names the fields to write, or maps
    them to SQL types such as {"delay": "REAL NOT NULL"}. Without it, the fields of the first item are the columns. The
    table is created if it does not exist; a column without a type gets that of its first value. Values are stored as a
    plain COPY or INSERT stores them. An item that lacks a column, or that the database refuses, leaves by the port
    `error`.

    **Keys.** Without `key`, each item is a new row, and a resumed run deletes the rows that it wrote after its
    checkpoint, if their sources send them again. With `key`, one column or several, an item replaces the row with the
    same key, so nothing needs to be deleted. If you create the table yourself, give it a unique index on these columns.

    **Other programs** see rows at once, and may read, change and delete them, and add their own. If a resumed run
    cannot find a row that it must delete, an event reports it. To know its own rows, a run with a store keeps tables in
    the table's schema whose names begin with `_streamweave_`.

    **The server** is used in a thread. While it is away or the table is locked, the run waits and shows why. It may be
    behind a pooler in transaction mode.

    **On workers** the rows are a part of the checkpoint, and are written right after its commit. Other programs see
    only rows that stay.

    `mode` says what a run that is not resumed does with a table that has rows: "new" refuses it (the default without
    `key`), "append" adds to it (the default with `key`), and "replace" deletes its rows first.

    Raises: GraphError or ValueError for an invalid argument; MissingExtraError. The run fails with StateError if the
    table has rows and `mode` is "new", if the table does not fit `columns` or `key`, if the role lacks a right,
    if the server has never answered, or if the checkpoint is older than the last 1,000.
    """

    _can_undo = True

    def __init__(
        self,
        name: str,
        url: str,
        table: str,
        columns: Sequence[str] | Mapping[str, str] | None = None,
        *,
        key: str | Sequence[str] | None = None,
        mode: Literal["new", "append", "replace"] | None = None,
    ) -> None:
        super().__init__(name)
        with needing("PostgresTable", "postgres"):
            from streamweave_lab.state.stores.postgres.session import Session
        self._session = Session(url, patient=False)
        self.table = table
        self.columns = None if columns is None else with_types(columns)
        self.key = () if key is None else (key,) if isinstance(key, str) else tuple(key)
        self.mode = mode or ("append" if self.key else "new")
        check_table(self, self.columns, self.key, self.mode)

    def destination(self) -> Destination:
        """Return the table, without connecting."""
        return self._table_of_server()

    def _table_of_server(self) -> PostgresDestination:
        from streamweave_lab.connectors.sql.postgres.destination import PostgresDestination  # needs the extra

        return PostgresDestination(self, self._session, may_go_back=may_go_back(self))

    def _check_before_replacing(self) -> None:
        if self.mode == "new":
            with closing(self._table_of_server()) as destination, destination.transaction() as db:
                destination.check_mode(db)

    def _replaces_by(self) -> tuple[str, ...]:
        return self.key

    def _adds_rows(self) -> bool:
        return self.mode == "append" and not self.key

    def _undoable(self, destination: PostgresDestination) -> Undoable:
        from streamweave_lab.connectors.sql.postgres.undoable import PostgresUndoable  # needs the extra

        return PostgresUndoable(destination, new_writer(self), can_resume=self._link is None or self._link.has_store)


__all__ = ["PostgresTable"]
