"""Checkpoints in pieces, and a look at what stores have made of them."""

from dataclasses import replace
from pathlib import Path

from streamweave_lab import FolderStore
from streamweave_lab.state import Checkpoint, EncodedState, Store
from streamweave_lab.state.pieces import Pieces
from streamweave_lab.state.stores.database import TransactionalStore


class Log:
    """Makes the checkpoints of a node `sums` as the engine does: a base of two pieces, and then one more each time."""

    def __init__(self, graph: str = "g") -> None:
        self.graph, self.pieces, self.joined = graph, Pieces(), b""

    def next(self) -> Checkpoint:
        numbers = [self.pieces.count] if self.pieces.count else [0, 1]
        more = [f"[piece {number} of {self.pieces.log}]".encode() for number in numbers]
        self.pieces, self.joined = replace(self.pieces, new=()).followed_by(more), self.joined + b"".join(more)
        nodes = {"sums": EncodedState(3, "tables", b"end", self.pieces), "small": EncodedState.of(1)}
        return Checkpoint(self.graph, self.pieces.count, 5.0, nodes)

    def write(self, store: Store, times: int = 1) -> list[int]:
        return [store.write(self.next()).id for _ in range(times)]

    @property
    def whole(self) -> EncodedState:
        return EncodedState(3, "tables", self.joined + b"end")


def stored(store: Store) -> dict[tuple[str, int], bytes]:
    """Return all pieces of a store by log and number."""
    if isinstance(store, TransactionalStore):
        with store.reading() as db:
            rows = db.execute("SELECT log, number, data FROM streamweave_pieces").fetchall()
        return {(log, number): data for log, number, data in rows}
    assert isinstance(store, FolderStore)
    files = store._files
    logs = [f"pieces/{graph}/{log}" for graph in files.names("pieces") for log in files.names(f"pieces/{graph}")]
    paths = [Path(log, name) for log in logs for name in files.names(log) if name.endswith(".bin")]
    return {(path.parent.name, int(path.stem)): files.read(str(path)) or b"" for path in paths}


def logs_of(store: Store) -> set[str]:
    return {log for log, _ in stored(store)}


def change(store: Store, log: Log, number: int, data: bytes | None) -> None:
    """Replace a piece as it is stored, or delete it."""
    if isinstance(store, TransactionalStore):
        with store.transaction() as db:
            db.execute("DELETE FROM streamweave_pieces WHERE log = ? AND number = ?", (log.pieces.log, number))
            if data is not None:
                db.execute("INSERT INTO streamweave_pieces VALUES (?, ?, ?)", (log.pieces.log, number, data))
        return
    assert isinstance(store, FolderStore)
    path = store._logs(log.graph)._path(log.pieces.log, number)
    if store.base.startswith("memory://"):
        import fsspec

        files = fsspec.filesystem("memory")
        files.rm(f"{store.base}/{path}") if data is None else files.pipe_file(f"{store.base}/{path}", data)
    else:
        Path(store.base, path).unlink() if data is None else Path(store.base, path).write_bytes(data)
