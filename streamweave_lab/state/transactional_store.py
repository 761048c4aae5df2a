"""TransactionalStore: what the stores in databases have in common, whichever database it is."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from typing import Any, ClassVar, Protocol

from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.graph.own_names import OwnNames
from streamweave_lab.state.file_errors import means_damage
from streamweave_lab.state.lease import Lease, always
from streamweave_lab.state.manifest import (
    Manifest,
    checksum,
    find_damage,
    read_manifest,
    to_checkpoint,
    to_info,
    write_manifest,
)
from streamweave_lab.state.store import Checkpoint, Info, check_keep, ids_to_prune, newest_intact, old_id_text

_ROWS_AT_ONCE = 100
_MANIFEST = "SELECT graph, manifest, sha256 FROM streamweave_checkpoints WHERE id = ?"


class Cursor(Protocol):
    """The rows that a statement returned."""

    def fetchone(self) -> Any:
        """Return the next row as a tuple; None after the last one."""

    def fetchall(self) -> list[Any]:
        """Return all rows that are left."""


class Database(Protocol):
    """A database in a transaction. `?` stands for a parameter in every statement.

    SQLite and PostgreSQL both know the column types TEXT, BIGINT, DOUBLE PRECISION and BYTEA.
    """

    def execute(self, sql: str, parameters: Sequence[Any] = ..., /) -> Cursor:
        """Execute one statement."""

    def executemany(self, sql: str, rows: Iterable[Sequence[Any]], /) -> object:
        """Execute one statement for each of `rows`."""


class TransactionalStore(OwnNames, ABC):
    """A Store in a database, whose transactions can write checkpoints and rows of other tables together."""

    _damage_errors: ClassVar[tuple[type[Exception], ...]] = ()
    """What the database may raise when it reads damaged rows, without ending the transaction."""

    def __init__(self, keep: int) -> None:
        self.keep = check_keep(keep)

    @property
    @abstractmethod
    def _where(self) -> str:
        """The place of the store, for messages."""

    def _pooled(self, size: int) -> TransactionalStore:
        """Return this store for many threads, which share at most `size` connections and try again after outages."""
        return self

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint in one transaction; see `Store`."""
        with self._writing("written", alone=checkpoint.id != 0) as db:
            return self.write_in(db, checkpoint)

    def transaction(self, *, alone: bool = True) -> AbstractContextManager[Database]:
        """Return a context in which everything is written, or nothing. No other one runs at the same time.

        With `alone=False` others may, so each must first change a row that those it conflicts with change too.

        Raises: StateError.
        """
        return self._writing("written", alone=alone)

    def reading(self) -> AbstractContextManager[Database]:
        """Return a context in which everything is read as of one moment. Raises: StateError."""
        return self._reading()

    def write_in(self, db: Database, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint in a transaction that is under way."""
        checkpoint = replace(checkpoint, id=self._new_id(db, checkpoint.id))
        text = write_manifest(checkpoint)
        row = (checkpoint.id, checkpoint.graph, text, checksum(text))
        db.execute("INSERT INTO streamweave_checkpoints VALUES (?, ?, ?, ?)", row)
        states = [(checkpoint.id, name, state.data) for name, state in checkpoint.nodes.items()]
        db.executemany("INSERT INTO streamweave_states VALUES (?, ?, ?)", states)
        older = "SELECT id FROM streamweave_checkpoints WHERE graph = ? ORDER BY id DESC LIMIT 1000000 OFFSET ?"
        self._delete(db, tuple(number for (number,) in db.execute(older, (checkpoint.graph, self.keep)).fetchall()))
        return Info(checkpoint.id, checkpoint.taken_at, checkpoint.bytes, checkpoint.reason, checkpoint.epoch)

    def latest(self, graph: str) -> Checkpoint | None:
        """Return the newest intact checkpoint; see `Store`."""
        with self._reading() as db:
            return newest_intact(
                self._ids(db, graph), lambda n: self.read_in(db, graph, n), what=f"{self._where}, graph {graph!r}"
            )

    def read(self, graph: str, id: int) -> Checkpoint:  # noqa: A002 - as in Store
        """Return the checkpoint with that id, verified; see `Store`."""
        with self._reading() as db:
            return self.read_in(db, graph, id)

    def list(self, graph: str) -> tuple[Info, ...]:
        """Verify and return all checkpoints, the newest first."""
        with self._reading() as db:
            return tuple(self._info(db, graph, n) for n in self._ids(db, graph))

    def graphs(self) -> tuple[str, ...]:
        """Return the names of the graphs that have checkpoints here."""
        return tuple(name for name in self._stored_names() if "@" not in name)  # see savepoints.py

    def _stored_names(self) -> tuple[str, ...]:
        with self._reading() as db:
            rows = db.execute("SELECT DISTINCT graph FROM streamweave_checkpoints ORDER BY 1").fetchall()
            return tuple(graph for (graph,) in rows)

    def _newest_ids(self, graph: str) -> tuple[int, int]:
        """Return the id of a graph's newest checkpoint on one loop, and of the newest of its shards; 0 for none."""
        with self._reading() as db:
            return self._newest_ids_in(db, graph)

    def _newest_ids_in(self, db: Database, graph: str) -> tuple[int, int]:
        newest = dict(db.execute("SELECT graph, max(id) FROM streamweave_checkpoints GROUP BY graph").fetchall())
        of_shards = [id_ for name, id_ in newest.items() if re.fullmatch(rf"{re.escape(graph)}\.shard-\d+", name)]
        return newest.get(graph, 0), max(of_shards, default=0)

    def verify(self, graph: str, id: int) -> tuple[str, ...]:  # noqa: A002 - as in Store
        """Return what is wrong with a checkpoint; see `Store`."""
        with self._reading() as db:
            return self._info(db, graph, id).problems

    def prune(self, graph: str, keep: int) -> tuple[int, ...]:
        """Delete the checkpoints older than the newest `keep` intact ones; see `Store`."""
        with self._writing("pruned") as db:
            gone = ids_to_prune(self._ids(db, graph), check_keep(keep), lambda n: not self._info(db, graph, n).problems)
            self._delete(db, gone)
        return gone

    @abstractmethod
    def hold(self, graph: str, alive: Callable[[], bool] = always) -> Lease:
        """Take the lease on a graph; see `Store`."""

    @abstractmethod
    def held(self, graph: str) -> StoreHeldError | None:
        """Return the StoreHeldError that `hold` would raise now, or None. This changes nothing."""

    @abstractmethod
    def close(self) -> None:
        """Close the database."""

    # --- Each database in its own way ---

    @abstractmethod
    def _reading(self) -> AbstractContextManager[Database]:
        """Read everything as of one moment, whatever another process writes and prunes meanwhile."""

    @abstractmethod
    def _writing(self, done: str, *, alone: bool = False) -> AbstractContextManager[Database]:
        """Write everything or nothing. Errors say that the store cannot be `done`.

        If `alone`, no other transaction of this store runs at the same time, in any process.
        """

    @abstractmethod
    def _new_id(self, db: Database, given: int) -> int:
        """Return `given`, or the next id if that is 0. Raises: StateError if `given` is not greater than the last."""

    @abstractmethod
    def _ids(self, db: Database, graph: str) -> Sequence[int]:
        """Return the ids of a graph's checkpoints, the newest first."""

    # --- Inside a transaction ---

    def _check_new(self, given: int, last: int) -> None:
        if given <= last:
            raise StateError(old_id_text(self._where, given, last))

    def _what(self, number: int) -> str:
        return f"checkpoint {number} in {self._where}"

    def read_in(self, db: Database, graph: str, number: int) -> Checkpoint:
        """Read and verify a checkpoint in a transaction that is under way."""
        try:
            manifest, data = self._manifest(db, graph, number), self._data(db, number)
        except self._damage_errors as error:
            if not means_damage(error):
                raise
            raise StateError(f"{self._what(number)} is damaged: {error}") from error
        return to_checkpoint(manifest, data, find_damage(manifest, data), what=self._what(number))

    def _info(self, db: Database, graph: str, number: int) -> Info:
        damages: tuple[type[Exception], ...] = (StateError, *self._damage_errors)
        try:
            manifest = self._manifest(db, graph, number)
            return to_info(manifest, find_damage(manifest, self._data(db, number)))
        except damages as error:
            return Info(number, 0.0, 0, "", problems=(str(error),))

    def _manifest(self, db: Database, graph: str, number: int) -> Manifest:
        there = self._ids(db, graph)
        if number not in there:
            ids = ", ".join(map(str, there)) or "none"
            raise StateError(f"{self._where} has no checkpoint {number} of graph {graph!r}; there are: {ids}")
        stored_as, text, digest = db.execute(_MANIFEST, (number,)).fetchone()
        manifest = read_manifest(as_bytes(text), digest, number, what=self._what(number))
        if stored_as != manifest["graph"]:
            raise StateError(f"{self._what(number)} is damaged: it is stored as one of graph {stored_as!r}")
        return manifest

    def _data(self, db: Database, number: int) -> dict[str, bytes | None]:
        rows = db.execute("SELECT node, data FROM streamweave_states WHERE checkpoint = ?", (number,)).fetchall()
        return {node: as_bytes(data) for node, data in rows}

    def _delete(self, db: Database, ids: tuple[int, ...]) -> None:
        if ids:
            gone = [(number,) for number in ids]
            db.executemany("DELETE FROM streamweave_states WHERE checkpoint = ?", gone)
            db.executemany("DELETE FROM streamweave_checkpoints WHERE id = ?", gone)


def execute_for_rows(db: Database, sql: str, rows: Sequence[Sequence[Any]], *first: Any) -> None:
    """Execute a statement in which `{}` stands for many rows. `first` are the parameters before them.

    Unlike `executemany`, this does not hand the GIL to a busy event loop after each row.
    """
    for start in range(0, len(rows), _ROWS_AT_ONCE):
        some = rows[start : start + _ROWS_AT_ONCE]
        places = ", ".join([f"({', '.join('?' * len(some[0]))})"] * len(some))
        db.execute(sql.format(places), [*first, *(value for row in some for value in row)])


def as_bytes(value: object) -> bytes:
    """Return the content of a cell; nothing if damage has changed its type."""
    return value if isinstance(value, bytes) else b""


__all__ = ["Cursor", "Database", "TransactionalStore", "as_bytes", "execute_for_rows"]
