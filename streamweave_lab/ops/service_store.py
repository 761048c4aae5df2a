"""The two stores that a deployed service can have, and its move from the folder to the SQLite file of workers."""

from __future__ import annotations

from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

from streamweave_lab.errors import StateError

# The stores are imported where they are used, because every command loads this file.

FOLDER_STORE, SQLITE_STORE = "checkpoints", "checkpoints.db"
"""The names that `deploy` gives to the store."""


def continue_in(place: str) -> None:
    """Give an empty SQLite store the newest checkpoint and the savepoints of the folder next to it, which stays.

    So a service does not begin anew because it now has workers. Raises: StateError if the folder is in use.
    """
    file = Path(place).expanduser()
    if "://" not in place and file.name == SQLITE_STORE:
        folder = file.with_name(FOLDER_STORE)
        if folder.is_dir() and not _has_checkpoints(file):
            _copy(folder, file)


def refuse_if_left(place: str) -> None:
    """Raise StateError if `place` is the folder of a service that has moved on, because its state is out of date."""
    folder = Path(place).expanduser()
    if "://" not in place and folder.name == FOLDER_STORE and _has_checkpoints(file := folder.with_name(SQLITE_STORE)):
        raise StateError(
            f"this service keeps its state in {file}, not in {folder}; name that file instead (for one loop, "
            f"`deploy systemd --sqlite` does), or move it away if it is of another service"
        )


def _has_checkpoints(file: Path) -> bool:
    """A start that was refused may have left the file with nothing but a record."""
    from streamweave_lab.state.stores.sqlite import SqliteStore

    with closing(SqliteStore(file)) as store:
        return file.is_file() and bool(store._stored_names())


def _copy(folder: Path, file: Path) -> None:
    from streamweave_lab.state.stores.folder import FolderStore
    from streamweave_lab.state.stores.sqlite import SqliteStore

    with closing(FolderStore(folder)) as old, closing(SqliteStore(file)) as new, ExitStack() as leases:
        for graph in old.graphs():
            leases.enter_context(old.hold(graph))
        newest = [found for name in old._stored_names() if (found := old.latest(name)) is not None]
        with new.transaction() as db:
            for checkpoint in sorted(newest, key=lambda each: each.id):
                new.write_in(db, replace(checkpoint, passed_over=()))


__all__ = ["FOLDER_STORE", "SQLITE_STORE", "continue_in", "refuse_if_left"]
