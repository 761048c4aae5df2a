"""The store through which workers exchange items if the user has given none."""

from __future__ import annotations

import shutil
import sqlite3
import tempfile
import weakref
from pathlib import Path

from streamweave_lab.state.stores.sqlite import SqliteStore


class _TemporaryStore(SqliteStore):
    """Its commits do not wait for the disk. They outlast a killed worker, and after a power cut nobody needs them."""

    def __reduce__(self) -> tuple[type[SqliteStore], tuple[str, int]]:
        return _TemporaryStore, (str(self.path), self.keep)

    def _connection(self) -> sqlite3.Connection:
        is_new = self._open is None
        db = super()._connection()
        if is_new:
            db.execute("PRAGMA synchronous = OFF")
        return db


def temporary_store() -> SqliteStore:
    """Return a new store, whose file is deleted together with this object."""
    folder = tempfile.mkdtemp(prefix="streamweave-")
    store = _TemporaryStore(Path(folder) / "state.db", keep=2)
    weakref.finalize(store, shutil.rmtree, folder, ignore_errors=True)
    return store
