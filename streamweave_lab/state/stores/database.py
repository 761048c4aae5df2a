"""TransactionalStore: the logic that the checkpoint stores in SQLite and PostgreSQL share.

A checkpoint is the saved state of all nodes of a graph, as bytes for each node. It is kept in four tables:

    streamweave_checkpoints  a row for each checkpoint, with its manifest: JSON with sizes and checksums
    streamweave_states       a row for each node of a checkpoint, with the tail of its state
    streamweave_pieces       pieces: chunks of large states, numbered within named, append-only logs
    streamweave_piece_uses   uses: which checkpoint needs how many pieces of which log

A node's state is its pieces followed by its tail. A small state has no pieces, so its tail is all of it. Successive
checkpoints share a log and append only what is new; a log is deleted with its last use. The module `in_tables` has the
SQL for the last two tables.

A subclass supplies transactions, ids and the lease (the lock that admits one run of a graph). A method that takes `db`
works inside the caller's transaction. Runs on workers use those, and some private methods, to commit checkpoints
together with rows of their own.

A checkpoint's id is also called its `number`. An id of 0 in a write means that the store assigns the next one. If a
user has replaced `read_in` or `write_in` (`overrides` tells), the shortcuts that would bypass them are not taken.
"""

from __future__ import annotations

import json
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import AbstractContextManager
from contextvars import ContextVar
from dataclasses import replace
from functools import partial
from typing import Any, ClassVar, Protocol

from streamweave_lab.errors import StateError, StoreHeldError, WentBackError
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

PREDECESSORS: ContextVar[Collection[float]] = ContextVar("predecessors", default=())
"""Makes `write` raise WentBackError unless the graph has a checkpoint that was taken at one of these times.

Ids would not do, because a store that went back gives them again. It is no argument, because users override `write`.
"""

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


class TransactionalStore(OwnNames, ABC):  # OwnNames keeps a user's subclass from clashing with our attributes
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

    def _under(self, lease: Lease) -> TransactionalStore:
        """Return this store for the holder of a lease. If that can expire, each write checks it (StoreHeldError)."""
        return self

    @property
    def _takes_pieces(self) -> bool:
        """Whether a transaction that writes can use the tables for pieces."""
        return False

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint and prune the oldest, in one transaction. Raises: StateError."""
        has_given_id = checkpoint.id != 0  # then no other writer may take an id between the check and the write
        with self._writing("written", alone=has_given_id) as db:
            if PREDECESSORS.get() and not self._has_predecessor(db, checkpoint.graph):
                raise WentBackError(f"{self._where} went back, as in a failover to a replica that was behind")
            return self.write_in(db, checkpoint)

    def transaction(self, *, alone: bool = True) -> AbstractContextManager[Database]:
        """Return a context in which everything is written, or nothing. No other one runs at the same time.

        With `alone=False` others may. Transactions that conflict must then each begin by changing the same row, whose
        lock makes them take turns.

        Raises: StateError.
        """
        return self._writing("written", alone=alone)

    def reading(self) -> AbstractContextManager[Database]:
        """Return a context in which everything is read as of one moment. Raises: StateError."""
        return self._reading()

    def write_in(self, db: Database, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint in a transaction that is under way."""
        checkpoint = replace(checkpoint, id=self._new_id(db, checkpoint.id))
        with_tails, logs = self._split_off_pieces(checkpoint)
        text = write_manifest(with_tails, logs=logs)
        in_tables.write_pieces(db, logs, self._where)
        states = [(checkpoint.id, name, state.data) for name, state in with_tails.nodes.items()]
        at_once = _ROWS_AT_ONCE if checkpoint.bytes < in_tables.LARGE_BYTES else 1  # PostgreSQL takes at most 1 GB
        execute_for_rows(db, "INSERT INTO streamweave_states VALUES {}", states, at_once=at_once)
        self._insert_and_prune(db, checkpoint.graph, checkpoint.id, text, logs)
        return Info(checkpoint.id, checkpoint.taken_at, checkpoint.bytes, checkpoint.reason, checkpoint.epoch)

    def copy_in(self, db: Database, graph: str, id: int, as_graph: str) -> Info:  # noqa: A002 - as in Store
        """Make a checkpoint the newest of `as_graph` too, with a new id, in a transaction that is under way.

        The copy shares the pieces of large states, and outlasts the original. No state is read, so none is verified.
        The oldest checkpoints of `as_graph` are pruned, as after a write.

        Raises: StateError if there is no such checkpoint, or its manifest is damaged.
        """
        if overrides(self, "write_in") or overrides(self, "read_in"):  # they may store it in another way
            return self.write_in(db, replace(self.read_in(db, graph, id), graph=as_graph, id=0))
        manifest: Manifest = self._manifest(db, graph, id) | {"id": self._new_id(db, given=0), "graph": as_graph}
        logs = logs_in(manifest)
        incomplete = f"{self._describe(id)} cannot be copied: it is damaged, or was pruned just now"
        if logs and not in_tables.lock_uses(db, graph, id):
            raise StateError(incomplete)
        copied_nodes = db.execute(_COPY_STATES, (manifest["id"], id)).fetchall()
        if len(copied_nodes) < len(manifest["nodes"]):
            raise StateError(incomplete)
        self._insert_and_prune(db, as_graph, manifest["id"], json.dumps(manifest, indent=1).encode(), logs)
        return to_info(manifest)

    def latest(self, graph: str) -> Checkpoint | None:
        """Return the newest intact checkpoint; None if there is none. Raises: StateError if all are damaged."""
        with self._reading() as db:
            # One reader for all, so that a damaged log that they share is read only once.
            read = self.read_in if overrides(self, "read_in") else partial(self._read_with, _piece_reader(db))
            return newest_intact(self._ids(db, graph), partial(read, db, graph), what=f"{self._where}, graph {graph!r}")

    def read(self, graph: str, id: int) -> Checkpoint:  # noqa: A002 - as in Store
        """Return the checkpoint with that id. Raises: StateError if it is missing or damaged."""
        with self._reading() as db:
            return self.read_in(db, graph, id)

    def list(self, graph: str) -> tuple[Info, ...]:
        """Verify and return all checkpoints, the newest first."""
        with self._reading() as db:
            reader = _piece_reader(db)
            return tuple(self._verified_info(db, graph, number, reader) for number in self._ids(db, graph))

    def graphs(self) -> tuple[str, ...]:
        """Return the names of the graphs that have checkpoints here."""
        # Names with "@" belong to savepoints and notes, which are stored like checkpoints.
        return tuple(name for name in self._stored_names() if "@" not in name)

    def _stored_names(self) -> tuple[str, ...]:
        with self._reading() as db:
            rows = db.execute("SELECT DISTINCT graph FROM streamweave_checkpoints ORDER BY 1").fetchall()
            return tuple(graph for (graph,) in rows)

    def _newest_ids(self, graph: str) -> tuple[int, int]:
        """Return the id of a graph's newest checkpoint from one process, and the newest from workers; 0 for none.

        On workers, each shard (a copy of the graph) writes under the name "GRAPH.shard-N".
        """
        with self._reading() as db:
            return self._newest_ids_in(db, graph)

    def _newest_ids_in(self, db: Database, graph: str) -> tuple[int, int]:
        newest = dict(db.execute("SELECT graph, max(id) FROM streamweave_checkpoints GROUP BY graph").fetchall())
        shard_ids = [id_ for name, id_ in newest.items() if re.fullmatch(rf"{re.escape(graph)}\.shard-\d+", name)]
        return newest.get(graph, 0), max(shard_ids, default=0)

    def verify(self, graph: str, id: int) -> tuple[str, ...]:  # noqa: A002 - as in Store
        """Return a sentence for everything that is wrong with a checkpoint; () if it is intact."""
        with self._reading() as db:
            return self._verified_info(db, graph, id, _piece_reader(db)).problems

    def prune(self, graph: str, keep: int) -> tuple[int, ...]:
        """Delete the checkpoints older than the newest `keep` intact ones, and return their ids."""
        with self._writing("pruned") as db:
            ids = self._ids(db, graph)
            _, uses = self._ids_and_uses(db, graph)
            reader = _piece_reader(db)

            def is_intact(number: int) -> bool:
                return not self._verified_info(db, graph, number, reader).problems

            to_delete = ids_to_prune(ids, check_keep(keep), is_intact, uses)
            self._delete(db, to_delete)
        return to_delete

    @abstractmethod
    def hold(self, graph: str, alive: Callable[[], bool] = always) -> Lease:
        """Take the lease on a graph. `alive` returns whether the run still runs. Raises: StoreHeldError."""

    def held(self, graph: str) -> StoreHeldError | None:
        """Return the StoreHeldError that `hold` would raise now, or None. Raises: StateError, OSError."""
        return self._lease(graph, always).taken()  # only asks whether another run has it

    @abstractmethod
    def close(self) -> None:
        """Close the database."""

    # --- Each database in its own way ---

    def _lease(self, graph: str, alive: Callable[[], bool]) -> Lease:
        """Return the lease on a graph, not yet taken. A user's subclass may define `held` instead."""
        raise NotImplementedError(f"{type(self).__name__} must define held()")

    @abstractmethod
    def _reading(self) -> AbstractContextManager[Database]:
        """Read everything as of one moment, whatever another process writes and prunes meanwhile."""

    @abstractmethod
    def _writing(self, action: str, *, alone: bool = False) -> AbstractContextManager[Database]:
        """Write everything or nothing. `action`, such as "written", completes the message "the store cannot be …".

        If `alone`, no other transaction of this store runs at the same time, in any process.
        """

    @abstractmethod
    def _new_id(self, db: Database, given: int) -> int:
        """Return `given`, or the next id if that is 0. Raises: StateError if `given` is not greater than the last."""

    @abstractmethod
    def _ids(self, db: Database, graph: str) -> Sequence[int]:
        """Return the ids of a graph's checkpoints, the newest first."""

    # --- Inside a transaction ---

    def _has_predecessor(self, db: Database, graph: str) -> bool:
        times = (self._manifest(db, graph, number)["taken_at"] for number in self._ids(db, graph))
        try:
            return any(time in PREDECESSORS.get() for time in times)
        except StateError:  # a damaged checkpoint must not keep the next one from being written
            return True

    def _check_id_grows(self, given: int, last: int) -> None:
        if given <= last:
            raise StateError(old_id_text(self._where, given, last))

    def _describe(self, number: int) -> str:
        return f"checkpoint {number} in {self._where}"

    def read_in(self, db: Database, graph: str, number: int) -> Checkpoint:
        """Read and verify a checkpoint in a transaction that is under way."""
        return self._read_with(_piece_reader(db), db, graph, number)

    def _read_nodes(self, db: Database, graph: str, number: int, nodes: Collection[str]) -> Checkpoint:
        """Read and verify only some nodes of a checkpoint, so that others may be large or damaged."""
        if overrides(self, "read_in"):
            return self.read_in(db, graph, number)
        manifest = self._manifest(db, graph, number)
        manifest["nodes"] = {name: entry for name, entry in manifest["nodes"].items() if name in nodes}
        query = "SELECT data FROM streamweave_states WHERE checkpoint = ? AND node = ?"
        rows = {name: db.execute(query, (number, name)).fetchone() for name in manifest["nodes"]}
        tails = {name: None if row is None else as_bytes(row[0]) for name, row in rows.items()}
        data, problems = _piece_reader(db).read_whole(manifest, tails)
        return to_checkpoint(manifest, data, problems, what=self._describe(number))

    def _read_with(self, reader: PieceReader, db: Database, graph: str, number: int) -> Checkpoint:
        try:
            manifest = self._manifest(db, graph, number)
            data, problems = reader.read_whole(manifest, self._read_tails(db, number))
        except self._damage_errors as error:
            if not means_damage(error):
                raise
            raise StateError(f"{self._describe(number)} is damaged: {error}", code="damaged") from error
        return to_checkpoint(manifest, data, problems, what=self._describe(number))

    def _verified_info(self, db: Database, graph: str, number: int, reader: PieceReader) -> Info:
        """Read a checkpoint, and return its summary with any damage as `problems`."""
        damage_errors: tuple[type[Exception], ...] = (StateError, *self._damage_errors)
        try:
            manifest = self._manifest(db, graph, number)
            return to_info(manifest, reader.problems(manifest, self._read_tails(db, number)))
        except damage_errors as error:
            return Info(number, taken_at=0.0, bytes=0, reason="", problems=(str(error),))

    def _manifest(self, db: Database, graph: str, number: int) -> Manifest:
        """Read and verify the manifest of the checkpoint with the id `number`. Raises: StateError."""
        ids_there = self._ids(db, graph)
        if number not in ids_there:
            ids = ", ".join(map(str, ids_there)) or "none"
            raise StateError(f"{self._where} has no checkpoint {number} of graph {graph!r}; there are: {ids}")
        if (row := db.execute(_MANIFEST, (number,)).fetchone()) is None:  # another transaction has deleted it
            raise StateError(f"{self._describe(number)} was pruned just now")
        stored_as, text, digest = row
        manifest = read_manifest(as_bytes(text), digest, number, what=self._describe(number))
        if stored_as != manifest["graph"]:
            raise StateError(
                f"{self._describe(number)} is damaged: it is stored as one of graph {stored_as!r}", code="damaged"
            )
        return manifest

    def _read_tails(self, db: Database, number: int) -> dict[str, bytes | None]:
        rows = db.execute("SELECT node, data FROM streamweave_states WHERE checkpoint = ?", (number,)).fetchall()
        return {node: as_bytes(data) for node, data in rows}

    def _split_off_pieces(self, checkpoint: Checkpoint) -> tuple[Checkpoint, in_tables.Logs]:
        """Return the checkpoint with only the tail of each state, and the pieces that come before the tails."""
        if self._takes_pieces:
            return in_tables.with_large_states_cut(checkpoint)
        return without_pieces(checkpoint, self._where), {}

    def _insert_and_prune(self, db: Database, graph: str, number: int, manifest: bytes, logs: in_tables.Logs) -> None:
        """Insert the row of a checkpoint whose tails and pieces are written. Prune the oldest without reading them."""
        row = (number, graph, manifest, checksum(manifest))
        db.execute("INSERT INTO streamweave_checkpoints VALUES (?, ?, ?, ?)", row)
        in_tables.add_uses(db, graph, number, logs)
        ids, uses = self._ids_and_uses(db, graph)
        to_delete = ids_to_prune(ids, self.keep, is_intact=lambda _: True, logs=uses)
        self._delete_rows(db, to_delete)
        in_tables.delete_unused(db, graph, uses, kept=set(ids).difference(to_delete))

    def _ids_and_uses(self, db: Database, graph: str) -> tuple[Sequence[int], dict[int, set[str]]]:
        """Return the ids of a graph's checkpoints, the newest first, and the names of the logs that each uses."""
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
        rows = [(number,) for number in ids]
        execute_for_rows(db, "DELETE FROM streamweave_states WHERE checkpoint IN ({})", rows)
        execute_for_rows(db, "DELETE FROM streamweave_checkpoints WHERE id IN ({})", rows)


def _piece_reader(db: Database) -> PieceReader:
    return PieceReader(partial(in_tables.fetch_pieces, db))


def execute_for_rows(
    db: Database, sql: str, rows: Sequence[Sequence[Any]], *first: Any, at_once: int = _ROWS_AT_ONCE
) -> None:
    """Execute a statement in which `{}` stands for many rows. `first` are the parameters before them.

    Unlike `executemany`, this does not hand the GIL to a busy event loop after each row.
    """
    for start in range(0, len(rows), at_once):
        some = rows[start : start + at_once]
        one_row = "(" + ", ".join("?" * len(some[0])) + ")"  # such as (?, ?, ?)
        places = ", ".join([one_row] * len(some))
        db.execute(sql.format(places), [*first, *(value for row in some for value in row)])


def as_bytes(value: object) -> bytes:
    """Return the content of a cell; nothing if damage has changed its type."""
    return value if isinstance(value, bytes) else b""
