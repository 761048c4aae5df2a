"""Open the checkpoint store that a command line names: a folder, a SQLite file or a PostgreSQL URL.

`state/find_store.py` chooses the kind of store. This file adds the checks that a command needs, and finds out which
graph is meant. A store can hold several graphs. A graph that ran on several workers is divided into "shards", and each
shard has its checkpoints under a name of its own, such as "plant.shard-3".

`KEEP` (the default number of checkpoints to keep) and `PLACES` (the kinds of store, in words) are for help texts.
"""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

import click

from streamweave_lab.errors import StateError
from streamweave_lab.ops.service_store import refuse_if_left
from streamweave_lab.state import find_store as state_stores
from streamweave_lab.state.find_store import KEEP, PLACES
from streamweave_lab.state.store import Store


def store_at(path: str, keep: int = KEEP) -> Store:
    """Return the store at `path`, which may still be missing. It keeps the newest `keep` checkpoints of a graph.

    Raises: StateError for a file that is not a SQLite file, a path that cannot be a store, an outdated folder, or a URL
    with a password; MissingExtraError.
    """
    refuse_if_left(path)  # refuses an outdated folder: one whose service now uses a SQLite file next to it
    store = state_stores.store_at(path, keep)
    if path.startswith(("postgresql://", "postgres://")) and (urlsplit(path).password or "password=" in path):
        raise StateError(
            "the URL of the store has a password, which everybody on this machine could read in the list of processes; "
            "set PGPASSWORD instead, or write it to ~/.pgpass"
        )
    if "://" not in path and Path(path).is_file():
        _has_checkpoint_table(Path(path))  # finds a damaged file now, and not when the first checkpoint is written
    return store


def existing_store(path: str) -> Store:
    """Return the store at `path`, without creating anything. Raises: StateError if there is none."""
    file = Path(path)
    if "://" not in path and not file.exists():
        raise StateError(f"there is no store at {path}")
    if file.is_file() and not _has_checkpoint_table(file):
        raise StateError(f"{path} has no checkpoints: no run has used it as its store")
    return store_at(path)


def graphs_in(store: Store, path: str) -> tuple[str, ...]:
    """Return the names of the graphs that have checkpoints in the store. Raises: StateError if there are none."""
    names: tuple[str, ...] = store.graphs() if hasattr(store, "graphs") else ()  # not every store can list them
    if not names:
        raise StateError(f"{path} has no checkpoints")
    return names


def whole_graphs(graphs: Iterable[str]) -> list[str]:
    """Return the sorted names of the graphs, where "plant.shard-0" and "plant.shard-1" count as one "plant"."""
    return sorted({re.sub(r"\.shard-\d+$", "", graph) for graph in graphs})


def only_graph(store: Store, path: str, *, whole: bool = False) -> str:
    """Return the name of the only graph in the store. With `whole`, shards count as their graph. Raises: UsageError."""
    graphs = whole_graphs(graphs_in(store, path)) if whole else graphs_in(store, path)
    if len(graphs) > 1:
        names = ", ".join(map(repr, graphs))
        raise click.UsageError(f"{path} has checkpoints of several graphs; add --graph with one of {names}")
    return graphs[0]


def _has_checkpoint_table(path: Path) -> bool:
    """Return whether a SQLite file has our table of checkpoints. Raises: StateError if it cannot be read."""
    query = "SELECT 1 FROM sqlite_master WHERE name = 'streamweave_checkpoints'"
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True)) as db:
            return db.execute(query).fetchone() is not None
    except sqlite3.OperationalError as error:
        raise StateError(f"{path} cannot be read: {error}") from error
    except (sqlite3.DatabaseError, UnicodeDecodeError) as error:
        raise StateError(f"{path} is damaged, or not a SQLite file: {error}", code="damaged") from error


__all__ = ["KEEP", "PLACES", "existing_store", "graphs_in", "only_graph", "store_at", "whole_graphs"]
