"""The two stores that a deployed service can have, and its move from the folder to the SQLite file of workers."""

from __future__ import annotations

from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

from streamweave_lab.errors import StateError
from streamweave_lab.state.folder_store import FolderStore
from streamweave_lab.state.sqlite_store import SqliteStore

FOLDER_STORE, SQLITE_STORE = "checkpoints", "checkpoints.db"
"""The names that `deploy` gives to the store."""


def continue_in(place: str) -> None:
    """See to it that a service does not begin anew, or from old state, because its unit now names the other store.

    An empty SQLite file gets the newest checkpoint and the savepoints of the folder next to it, which stays as it is.

    Raises: StateError if `place` is the folder and the service has moved to the file; if the folder is in use.
    """
    path = Path(place).expanduser()
    if "://" in place or path.name not in (FOLDER_STORE, SQLITE_STORE):
        return
    folder, file = path.with_name(FOLDER_STORE), path.with_name(SQLITE_STORE)
    if path == file and folder.is_dir() and not _has_checkpoints(file):
        _copy(folder, file)
    elif path == folder and _has_checkpoints(file):
        raise StateError(
            f"this service keeps its state in {file}, not in {folder}; name that file in --checkpoint, as "
            f"`deploy systemd --sqlite` does, or move it away if it is of another service"
        )


def _has_checkpoints(file: Path) -> bool:
    """A start that was refused may have left the file with nothing but a record."""
    with closing(SqliteStore(file)) as store:
        return file.is_file() and bool(store._stored_names())


def _copy(folder: Path, file: Path) -> None:
    with closing(FolderStore(folder)) as old, closing(SqliteStore(file)) as new, ExitStack() as leases:
        for graph in old.graphs():
            leases.enter_context(old.hold(graph))
        newest = [found for name in old._stored_names() if (found := old.latest(name)) is not None]
        with new.transaction() as db:
            for checkpoint in sorted(newest, key=lambda each: each.id):
                new.write_in(db, replace(checkpoint, passed_over=()))


__all__ = ["FOLDER_STORE", "SQLITE_STORE", "continue_in"]
