"""SQLiteTable: a sink that writes each item as a row of a table, and each row once even after a crash."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from typing import Literal

from streamweave_lab.connector_base.checks import check_folder, check_table, folder_for
from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.json_values import with_types
from streamweave_lab.connector_base.lineage import may_go_back, new_writer
from streamweave_lab.connector_base.output_paths import local_path
from streamweave_lab.connectors.sql.destination import rows_message
from streamweave_lab.connectors.sql.sqlite.checks import check_empty, check_fits
from streamweave_lab.connectors.sql.sqlite.destination import SQLiteDestination
from streamweave_lab.connectors.sql.sqlite.transactions import has_uncommitted_rows
from streamweave_lab.connectors.sql.sqlite.undoable import SQLiteUndoable
from streamweave_lab.errors import GraphError, StateError


class SQLiteTable(DestinationSink):
    """Writes every item as a row of a table, effectively once.

    **Items** are mappings, NamedTuples, dataclasses or pydantic models. `columns` names the fields to write, or maps
    them to SQL types such as {"delay": "REAL NOT NULL"}. Without it, the fields of the first item are the columns. The
    table is created if it does not exist. Times become ISO 8601 text, lists and objects become JSON, and NaN becomes
    NULL. An item that lacks a column, or that the database refuses, leaves by the port `error`.

    **Keys.** Without `key`, each item is a new row, and a resumed run deletes the rows that it wrote after its
    checkpoint, if their sources send them again. With `key`, one column or several, an item replaces the row with the
    same key, so nothing needs to be deleted.

    **Other programs** may read, change and delete rows, and add their own, which a run never deletes when it resumes.
    To know its own rows, a run with a store keeps tables in the database whose names begin with `_streamweave_`, and
    adds a trigger and an empty index to your table. Drop that trigger before you drop those tables. If another program
    moves or deletes the database, or drops the table, the run creates a new one, and an event reports it. While another
    program locks the database, the run waits and shows why.

    `commit` says when readers see rows: with "checkpoint" at each checkpoint and at the end, and no other program can
    write to the database in between; with "batch" at once, but a resumed run may delete some of them. A file that the
    sink shares with another sink or with the store is always written as with "batch".

    **On workers** the rows are a part of the checkpoint, and are written right after its commit. Other programs see
    only rows that stay, whatever `commit` says.

    `mode` says what a run that is not resumed does with a table that has rows: "new" refuses it (the default without
    `key`), "append" adds to it (the default with `key`), and "replace" deletes its rows first.

    Raises: FileNotFoundError if the folder does not exist; GraphError for an invalid argument. The run fails with
    StateError if the table has rows and `mode` is "new", if the table does not fit `columns` or `key`, or if the
    checkpoint is older than the last 1,000 with new rows.
    """

    _can_undo = True

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        table: str,
        columns: Sequence[str] | Mapping[str, str] | None = None,
        *,
        key: str | Sequence[str] | None = None,
        commit: Literal["checkpoint", "batch"] = "checkpoint",
        mode: Literal["new", "append", "replace"] | None = None,
    ) -> None:
        super().__init__(name)
        self.path, self.table = local_path(self, path), table
        self.columns = None if columns is None else with_types(columns)
        self.key = () if key is None else (key,) if isinstance(key, str) else tuple(key)
        self.commit, self.mode = commit, mode or ("append" if self.key else "new")
        self._drawn_in = folder_for(self.path)
        self._check_arguments()

    def _check_arguments(self) -> None:
        if self.commit not in ("checkpoint", "batch"):
            raise GraphError(f'{self!r}: commit must be "checkpoint" or "batch", not {self.commit!r}')
        check_table(self, self.columns, self.key, self.mode)
        check_folder(self, self.path)

    def in_the_way(self) -> str:
        """Return why a run that is not resumed cannot write here, or ""."""
        return check_empty(self.path, self.table) if self.mode == "new" else ""

    def check_outside(self) -> Iterator[str]:
        """Yield why no run can write here, such as a damaged database or a table that does not fit."""
        if self.path.is_file() and os.access(self.path, os.R_OK | os.W_OK):
            problem = check_fits(self.path, self.table, self.columns, self.key)
            yield from [problem] if problem else []

    def reopen(self) -> None:
        """Continue in a new database now if this one was moved. Otherwise the next commit notices the move."""
        self._driver.look_soon()

    def destination(self) -> Destination:
        """Return the table, without opening its database."""
        # A worker may have another working directory.
        path = self._drawn_in / self.path if self._placement else self.path
        return SQLiteDestination(self, path, may_go_back=may_go_back(self))

    def _check_before_replacing(self) -> None:
        if self.in_the_way() or (self.mode == "new" and has_uncommitted_rows(self.path, self.table)):
            raise StateError(f"{self!r}: {rows_message(self.path, self.table)}")

    def _replaces_by(self) -> tuple[str, ...]:
        return self.key

    def _adds_rows(self) -> bool:
        return self.mode == "append" and not self.key

    def _undoable(self, destination: SQLiteDestination) -> SQLiteUndoable:
        can_resume = self._link is None or self._link.has_store
        return SQLiteUndoable(destination, new_writer(self), every_batch=self.commit == "batch", can_resume=can_resume)
