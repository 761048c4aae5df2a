"""Make a checkpoint store from the path or URL that a user gives: a SQLite file, a folder or PostgreSQL.

Each kind of store is imported only when it is needed, so that starting the program stays fast.
"""

from __future__ import annotations

import os
from pathlib import Path

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.store import Store

PLACES = (
    "a SQLite file (state.db), a folder (state/), a database (postgresql://user@host/name) or a URL of a filesystem "
    "that fsspec knows (s3://bucket/state)"
)
"""What a user may name as a store, for messages and help texts."""
KEEP = 10
"""How many checkpoints of a graph are kept by default."""

StoreOrPlace = Store | str | os.PathLike[str]


def as_store(store: StoreOrPlace, *, must_exist: bool = False) -> Store:
    """Return the store at a path or URL, and anything else as it is. Raises: StateError; MissingExtraError."""
    if not isinstance(store, str | os.PathLike):
        return store
    place = os.fspath(store)
    if must_exist and "://" not in place and not Path(place).expanduser().exists():
        raise StateError(f"there is no store at {place}")
    return store_at(place)


def store_at(place: str, keep: int = KEEP) -> Store:
    """Return the store at a path or URL, without opening it. It keeps the newest `keep` checkpoints of a graph.

    Where nothing is yet, a path with a suffix is a SQLite file, and one without is a folder.

    Raises: StateError for a place that cannot be a store; MissingExtraError.
    """
    if not place:
        raise StateError(f"{show(place)} cannot be a store; name {PLACES}")
    if place.startswith(("postgresql://", "postgres://")):
        return _database_at(place, keep)
    if "://" in place:
        return _folder_at(place, keep)
    local = os.path.expanduser(place)  # noqa: PTH111 - a Path would drop the slash at the end
    if _is_folder(local):
        return _folder_at(local, keep)
    from streamweave_lab.state.stores.sqlite import SqliteStore

    return SqliteStore(local, keep)


def _is_folder(place: str) -> bool:
    """Return whether a local path names a folder store rather than a SQLite file."""
    path = Path(place)
    if place.endswith(("/", os.sep)) or path.is_dir():
        return True
    return not path.exists() and not path.suffix and place != ":memory:"


def _folder_at(place: str, keep: int) -> Store:
    from streamweave_lab.state.stores.folder import FolderStore

    try:
        return FolderStore(place, keep)
    except ValueError as error:
        raise StateError(f"{place} cannot be a store: {error}; name {PLACES}") from None


def _database_at(url: str, keep: int) -> Store:
    from streamweave_lab.state.stores.postgres.store import PostgresStore

    try:
        return PostgresStore(url, keep)
    except ValueError as error:
        raise StateError(f"the URL of the store cannot be used: {error}") from None
