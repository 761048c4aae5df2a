"""TransactionalStore: what the stores in databases have in common, whichever database it is."""

from __future__ import annotations

import json
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial
from typing import Any, ClassVar, Protocol

from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.graph.own_names import OwnNames
from streamweave_lab.state.file_errors import means_damage
from streamweave_lab.state.lease import Lease, always
from streamweave_lab.state.manifest import (
    Manifest,
    checksum,
    logs_in,
    read_manifest,
    to_checkpoint,
    to_info,
    write_manifest,
)
from streamweave_lab.state.pieces import overrides
from streamweave_lab.state.store import Checkpoint, Info, check_keep, ids_to_prune, newest_intact, old_id_text
from streamweave_lab.state.stores.piece_logs import in_tables
from streamweave_lab.state.stores.piece_logs.stored_form import PieceReader, without_pieces

_ROWS_AT_ONCE = 100
_MANIFEST = "SELECT graph, manifest, sha256 FROM streamweave_checkpoints WHERE id = ?"
_COPY_STATES = """INSERT INTO streamweave_states SELECT ?, node, data FROM streamweave_states WHERE checkpoint = ?
    RETURNING node"""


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

    @property
    def _takes_pieces(self) -> bool:
        """Whether a transaction that writes can use the tables for pieces."""
        return False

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
        ends, logs = self._divided(checkpoint)
        text = write_manifest(ends, logs=logs)
        in_tables.write_pieces(db, logs, self._where)
        states = [(checkpoint.id, name, state.data) for name, state in ends.nodes.items()]
        db.executemany("INSERT INTO streamweave_states VALUES (?, ?, ?)", states)
        self._add(db, checkpoint.graph, checkpoint.id, text, logs)
        return Info(checkpoint.id, checkpoint.taken_at, checkpoint.bytes, checkpoint.reason, checkpoint.epoch)

    def copy_in(self, db: Database, graph: str, id: int, as_graph: str) -> Info:  # noqa: A002 - as in Store
        """Make a checkpoint the newest of `as_graph` too, with a new id, in a transaction that is under way.

        The copy shares the pieces of large states, and outlasts the original. No state is read, so none is verified.
        The oldest checkpoints of `as_graph` are pruned, as after a write.

        Raises: StateError if there is no such checkpoint, or its manifest is damaged.
        """
        if overrides(self, "write_in") or overrides(self, "read_in"):  # they may store it in another way
            return self.write_in(db, replace(self.read_in(db, graph, id), graph=as_graph, id=0))
        manifest: Manifest = self._manifest(db, graph, id) | {"id": self._new_id(db, 0), "graph": as_graph}
        logs = logs_in(manifest)
        is_there = not logs or in_tables.lock_uses(db, graph, id)
        if not is_there or len(db.execute(_COPY_STATES, (manifest["id"], id)).fetchall()) < len(manifest["nodes"]):
            raise StateError(f"{self._what(id)} cannot be copied: it is damaged, or was pruned just now")
        self._add(db, as_graph, manifest["id"], json.dumps(manifest, indent=1).encode(), logs)
        return to_info(manifest)

    def latest(self, graph: str) -> Checkpoint | None:
        """Return the newest intact checkpoint; see `Store`."""
        with self._reading() as db:
            read = self.read_in if overrides(self, "read_in") else partial(self._read_with, _reader(db))
            return newest_intact(self._ids(db, graph), partial(read, db, graph), what=f"{self._where}, graph {graph!r}")

    def read(self, graph: str, id: int) -> Checkpoint:  # noqa: A002 - as in Store
        """Return the checkpoint with that id, verified; see `Store`."""
        with self._reading() as db:
            return self.read_in(db, graph, id)

    def list(self, graph: str) -> tuple[Info, ...]:
        """Verify and return all checkpoints, the newest first."""
        with self._reading() as db:
            reader = _reader(db)
            return tuple(self._info(db, graph, n, reader) for n in self._ids(db, graph))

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
            return self._info(db, graph, id, _reader(db)).problems

    def prune(self, graph: str, keep: int) -> tuple[int, ...]:
        """Delete the checkpoints older than the newest `keep` intact ones; see `Store`."""
        with self._writing("pruned") as db:
            ids, (_, uses), reader = self._ids(db, graph), self._ids_and_uses(db, graph), _reader(db)
            gone = ids_to_prune(ids, check_keep(keep), lambda n: not self._info(db, graph, n, reader).problems, uses)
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
        return self._read_with(_reader(db), db, graph, number)

    def _read_nodes(self, db: Database, graph: str, number: int, nodes: Collection[str]) -> Checkpoint:
        """Read and verify only some nodes of a checkpoint, so that others may be large or damaged."""
        if overrides(self, "read_in"):
            return self.read_in(db, graph, number)
        manifest = self._manifest(db, graph, number)
        manifest["nodes"] = {name: entry for name, entry in manifest["nodes"].items() if name in nodes}
        query = "SELECT data FROM streamweave_states WHERE checkpoint = ? AND node = ?"
        rows = {name: db.execute(query, (number, name)).fetchone() for name in manifest["nodes"]}
        data, problems = _reader(db).whole(manifest, {name: row and as_bytes(row[0]) for name, row in rows.items()})
        return to_checkpoint(manifest, data, problems, what=self._what(number))

    def _read_with(self, reader: PieceReader, db: Database, graph: str, number: int) -> Checkpoint:
        try:
            manifest = self._manifest(db, graph, number)
            data, problems = reader.whole(manifest, self._data(db, number))
        except self._damage_errors as error:
            if not means_damage(error):
                raise
            raise StateError(f"{self._what(number)} is damaged: {error}") from error
        return to_checkpoint(manifest, data, problems, what=self._what(number))

    def _info(self, db: Database, graph: str, number: int, reader: PieceReader) -> Info:
        damages: tuple[type[Exception], ...] = (StateError, *self._damage_errors)
        try:
            manifest = self._manifest(db, graph, number)
            return to_info(manifest, reader.problems(manifest, self._data(db, number)))
        except damages as error:
            return Info(number, 0.0, 0, "", problems=(str(error),))

    def _manifest(self, db: Database, graph: str, number: int) -> Manifest:
        there = self._ids(db, graph)
        if number not in there:
            ids = ", ".join(map(str, there)) or "none"
            raise StateError(f"{self._where} has no checkpoint {number} of graph {graph!r}; there are: {ids}")
        if (row := db.execute(_MANIFEST, (number,)).fetchone()) is None:  # a transaction that writes sees others' work
            raise StateError(f"{self._what(number)} was pruned just now")
        stored_as, text, digest = row
        manifest = read_manifest(as_bytes(text), digest, number, what=self._what(number))
        if stored_as != manifest["graph"]:
            raise StateError(f"{self._what(number)} is damaged: it is stored as one of graph {stored_as!r}")
        return manifest

    def _data(self, db: Database, number: int) -> dict[str, bytes | None]:
        rows = db.execute("SELECT node, data FROM streamweave_states WHERE checkpoint = ?", (number,)).fetchall()
        return {node: as_bytes(data) for node, data in rows}

    def _divided(self, checkpoint: Checkpoint) -> tuple[Checkpoint, in_tables.Logs]:
        """Return what is stored with the checkpoint itself, and what is stored in pieces."""
        if self._takes_pieces:
            return in_tables.with_large_states_cut(checkpoint)
        return without_pieces(checkpoint, self._where), {}

    def _add(self, db: Database, graph: str, number: int, manifest: bytes, logs: in_tables.Logs) -> None:
        """Add a checkpoint whose states and pieces are there, and prune the oldest without reading them."""
        row = (number, graph, manifest, checksum(manifest))
        db.execute("INSERT INTO streamweave_checkpoints VALUES (?, ?, ?, ?)", row)
        in_tables.add_uses(db, graph, number, logs)
        ids, uses = self._ids_and_uses(db, graph)
        gone = ids_to_prune(ids, self.keep, lambda _: True, uses)
        self._delete_rows(db, gone)
        in_tables.delete_unused(db, graph, uses, set(ids).difference(gone))

    def _ids_and_uses(self, db: Database, graph: str) -> tuple[Sequence[int], dict[int, set[str]]]:
        if self._takes_pieces:
            return in_tables.ids_and_uses(db, graph)
        rows = db.execute("SELECT id FROM streamweave_checkpoints WHERE graph = ? ORDER BY id DESC", (graph,))
        return [number for (number,) in rows.fetchall()], {}

    def _delete(self, db: Database, ids: tuple[int, ...]) -> None:
        """Delete checkpoints of any graphs, and the pieces that only they have used."""
        self._delete_rows(db, ids)
        if ids and self._takes_pieces:
            in_tables.delete_orphans(db)

    def _delete_rows(self, db: Database, ids: tuple[int, ...]) -> None:
        if ids:
            gone = [(number,) for number in ids]
            db.executemany("DELETE FROM streamweave_states WHERE checkpoint = ?", gone)
            db.executemany("DELETE FROM streamweave_checkpoints WHERE id = ?", gone)


def _reader(db: Database) -> PieceReader:
    return PieceReader(partial(in_tables.fetch_pieces, db))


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
