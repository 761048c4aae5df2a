"""Move the checkpoints of a deployed service from a folder to a SQLite file when the service gets worker processes.

A service in one process keeps its checkpoints in the folder `checkpoints`. With workers it needs the SQLite file
`checkpoints.db` next to that folder. The command `run` calls `continue_in`, which copies the state at the first such
start. The folder is out of date from then on, so commands call `refuse_if_left` before they open it.

All take `place`, the path or URL of a store as the user gave it, and ignore URLs and stores with other names.
"""

from __future__ import annotations

from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

from streamweave_lab.errors import StateError

# The stores are imported where they are used, because every command loads this file.

# The names that the command `deploy` gives to the store.
FOLDER_STORE = "checkpoints"
SQLITE_STORE = "checkpoints.db"


def continue_in(place: str) -> None:
    """If `place` is an empty SQLite store, copy the state of the folder next to it there. The folder is kept.

    Raises: StateError if the folder is in use.
    """
    file = Path(place).expanduser()
    if "://" in place or file.name != SQLITE_STORE:
        return
    folder = file.with_name(FOLDER_STORE)
    if folder.is_dir() and not _has_checkpoints(file):
        _copy_newest_checkpoints(folder, file)


def refuse_if_left(place: str) -> None:
    """Raise StateError if `place` is a folder that the service has left for the SQLite file next to it."""
    folder = Path(place).expanduser()
    if "://" in place or folder.name != FOLDER_STORE:
        return
    file = folder.with_name(SQLITE_STORE)
    if _has_checkpoints(file):
        raise StateError(
            f"this service keeps its state in {file}, not in {folder}; name that file instead (for one loop, "
            f"`deploy systemd --sqlite` does), or move it away if it is of another service"
        )


def _has_checkpoints(file: Path) -> bool:
    """Return whether the SQLite file holds any checkpoint. A refused start may have created it without one."""
    from streamweave_lab.state.stores.sqlite import SqliteStore

    with closing(SqliteStore(file)) as store:
        return file.is_file() and bool(store._stored_names())  # those of its graphs and savepoints


def _copy_newest_checkpoints(folder: Path, file: Path) -> None:
    """Copy the newest checkpoint of each graph, and all savepoints (named checkpoints), in one transaction."""
    from streamweave_lab.state.stores.folder import FolderStore
    from streamweave_lab.state.stores.sqlite import SqliteStore

    with closing(FolderStore(folder)) as old, closing(SqliteStore(file)) as new, ExitStack() as leases:
        for graph in old.graphs():
            leases.enter_context(old.hold(graph))  # no run may write meanwhile
        # The store keeps checkpoints under the name of each graph, and each savepoint under a name of its own.
        latest_by_name = [old.latest(name) for name in old._stored_names()]
        checkpoints = [checkpoint for checkpoint in latest_by_name if checkpoint is not None]
        with new.transaction() as db:
            for checkpoint in sorted(checkpoints, key=lambda each: each.id):
                # `passed_over` lists the damaged checkpoints that `latest` skipped. The new store does not have them.
                new.write_in(db, replace(checkpoint, passed_over=()))
