"""Savepoints: named copies of a checkpoint that stay until they are deleted, so that a run can go back to one.

A store only knows checkpoints, grouped by the name of their graph. So everything here is written as a checkpoint under
a made-up graph name with "@", which no real graph can have. This works in every Store, and a savepoint shares nothing
with ordinary checkpoints, which may be damaged or pruned.

    graph@name          the head of a savepoint; for a run in one process, that is the whole state
    graph@name/SHARD    for a run on workers, the state of each shard (a copy of the graph for some of the keys)
    graph@_edit-TIME    a checkpoint that is kept before an edit; see `before_edits.py`
    graph@/topic        a note: a small JSON document, in the field `config`
    graph@              in a user's own store, the index of savepoint names, as the keys of `positions`
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from threading import RLock
from typing import Any, cast

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.codec import deltas
from streamweave_lab.state.find_store import StoreOrPlace, as_store
from streamweave_lab.state.pieces import cut_up, takes_pieces
from streamweave_lab.state.spool import SpoolSpan
from streamweave_lab.state.store import Checkpoint, EncodedState, Info, Reason, Store
from streamweave_lab.state.stores.database import Database, TransactionalStore
from streamweave_lab.state.stores.folder import FolderStore

# `Checkpoint.reason` says why a checkpoint was taken. These further values mark what this module writes.
RESTORED = cast("Reason", "savepoint")
"""The reason of a checkpoint that is a copy of a savepoint."""
_OF_WORKERS = cast("Reason", "workers")
"""The reason of the head of a savepoint of workers. Its field `epoch` is reused for the number of shards."""
_DELETED = cast("Reason", "deleted")
"""The reason of an empty checkpoint that replaces a savepoint, because a Store cannot delete its newest one."""

LEFT_BEHIND = "before-beginning-anew"
"""The automatic savepoint of the old state when workers start without resuming. Sinks keep no undo data for it."""

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")

KEPT_PREFIX = "_edit-"
"""Begins the name of a checkpoint that is kept before an edit. No savepoint of a user can have such a name."""
_KEPT_NAME = re.compile(rf"{KEPT_PREFIX}[0-9-]{{1,40}}")

_SMALL_BYTES = 1_000_000
"""A run encodes a state up to this size anew for a savepoint. `restore_savepoint` does so with larger ones."""

_change_lock = RLock()
"""Stands in for a transaction in stores that have none."""


@dataclass(frozen=True, slots=True)
class Savepoint:
    """A named state of a whole run. A run never continues from one with `problems`.

    `taken_at` is seconds since 1970-01-01 UTC, or 0.0 if it cannot be read. `shards` is 0 for a run without workers.
    """

    graph: str
    name: str
    taken_at: float
    bytes: int
    shards: int = 0
    problems: tuple[str, ...] = ()


def check_name(name: object) -> str:
    """Return `name` if a savepoint can have it. Raises: StateError."""
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        raise StateError(
            f"{show(name, 80)} cannot be the name of a savepoint; use up to 64 letters A to Z, digits, '_', '.' and "
            f"'-', beginning with a letter or digit, as in 'before-1.5'"
        )
    if name.isdigit():
        raise StateError(f"{name!r} would be taken for the id of a checkpoint; add a word, as in 'before-{name}'")
    if name.lower() in ("true", "false", "latest", "newest"):
        raise StateError(
            f"{name!r} cannot be the name of a savepoint; use a name such as 'before-1.5', or resume=True for the "
            f"newest checkpoint"
        )
    return name


def check_stored_name(name: object) -> str:
    """Return `name` if a savepoint, or a checkpoint that is kept before an edit, can have it. Raises: StateError."""
    return name if isinstance(name, str) and _KEPT_NAME.fullmatch(name) else check_name(name)


def _check_graph(graph: object) -> str:
    if not isinstance(graph, str):
        raise TypeError(f"savepoints are found by a graph's name, such as graph.name, not by {show(graph, 80)}")
    return graph


def stored_name(graph: str, name: str, shard: int | None = None) -> str:
    """Return the graph name under which a store has a savepoint, or one shard of it."""
    return f"{graph}@{name}" if shard is None else f"{graph}@{name}/{shard}"


# --- Writing ---


def check_free(store: Store, graph: str, name: str) -> None:
    """Raise StateError unless `name` is valid and no savepoint of `graph` has it."""
    if _head_info(store, graph, check_stored_name(name)) is not None:
        raise _name_taken_error(graph, name)


def write_savepoint(store: Store, name: str, checkpoint: Checkpoint) -> Savepoint:
    """Save a whole checkpoint of a run in one process under `name`. This is slow. Raises: StateError."""
    graph = checkpoint.graph
    check_free(store, graph, name)
    copy = _copy(store, in_oldest_encoding(checkpoint, up_to=_SMALL_BYTES), stored_name(graph, name))
    if isinstance(store, TransactionalStore):
        with store.transaction() as db:
            _check_free_in(store, db, graph, name)
            store.write_in(db, copy)
    else:
        with _change_lock:
            check_free(store, graph, name)
            _add_to_name_index(store, graph, name)
            store.write(copy)
            store.prune(copy.graph, 1)  # drops the _DELETED checkpoint of an earlier savepoint of this name
    return Savepoint(graph, name, copy.taken_at, copy.bytes)


def write_of_workers(
    store: TransactionalStore, db: Database, name: str, head: Checkpoint, parts: Mapping[int, Checkpoint], shards: int
) -> Savepoint:
    """Save the state of a run on workers, inside a transaction `db` that excludes all others.

    `parts` are the checkpoints by shard. `head` names the graph, and has the state that belongs to no shard. Raises:
    StateError.
    """
    graph = head.graph
    _check_free_in(store, db, graph, check_name(name))
    for shard, part in parts.items():
        store.write_in(db, _copy(store, part, stored_name(graph, name, shard)))
    store.write_in(db, as_head_of_workers(_copy(store, head, stored_name(graph, name)), shards))
    return Savepoint(graph, name, head.taken_at, head.bytes + sum(part.bytes for part in parts.values()), shards)


def as_head_of_workers(head: Checkpoint, shards: int) -> Checkpoint:
    """Return a checkpoint as the head of a savepoint that is divided among so many shards."""
    return replace(head, reason=_OF_WORKERS, epoch=shards)


def _copy(store: Store, checkpoint: Checkpoint, stored_as: str) -> Checkpoint:
    """Return a checkpoint to be written under another graph name. The store will give it a new id."""
    nodes = dict(checkpoint.nodes)
    for node, state in checkpoint.nodes.items():
        if isinstance(state._content, SpoolSpan) and takes_pieces(store):  # so only one piece at a time is in memory
            nodes[node] = EncodedState(state.version, state.encoding, b"", cut_up(state._content))
    return replace(checkpoint, graph=stored_as, id=0, nodes=nodes, passed_over=())


def in_oldest_encoding(checkpoint: Checkpoint, *, up_to: int) -> Checkpoint:
    """Return a checkpoint in the encoding that every release can read: whole, not as a series of changes.

    That takes twice the memory of a state. A state of more than `up_to` bytes stays as it is.
    """
    nodes = dict(checkpoint.nodes)
    for node, state in checkpoint.nodes.items():
        if state.encoding == deltas.ENCODING and state._size <= up_to:
            with suppress(StateError):  # this process may lack the classes in the state; then copy it as it is
                nodes[node] = EncodedState.of(state.value(), state.version)
    return replace(checkpoint, nodes=nodes)


def _check_free_in(store: TransactionalStore, db: Database, graph: str, name: str) -> None:
    if store._ids(db, stored_name(graph, name)):  # the ids of the checkpoints under that name
        raise _name_taken_error(graph, name)


def _name_taken_error(graph: str, name: str) -> StateError:
    return StateError(f"{graph} has a savepoint {name!r} already; choose another name, or delete that one first")


# --- Reading ---


def read_savepoint(store: Store, graph: str, name: str) -> Checkpoint:
    """Return a savepoint as a checkpoint of `graph`. For one of workers, return its head.

    Raises: StateError naming the damage, or the savepoints that exist.
    """
    head = _head_info(store, graph, check_stored_name(name))
    if head is None:
        raise _missing_error(store, graph, name)
    if head.problems:
        why = "; ".join(head.problems)
        raise StateError(
            f"savepoint {name!r} of {graph} is damaged: {why}; use another one, or a copy of the store", code="damaged"
        )
    return replace(store.read(stored_name(graph, name), head.id), graph=graph)


def shards_of(head: Checkpoint | Info) -> int:
    """Return among how many shards the state of a savepoint is divided; 0 if the run had no workers."""
    return head.epoch if head.reason == _OF_WORKERS else 0


def list_savepoints(store: StoreOrPlace, graph: str) -> tuple[Savepoint, ...]:
    """Verify and return the savepoints of the graph named `graph`, the newest first.

    `store` may be given as its path or URL. Raises: StateError.
    """
    store = as_store(store, must_exist=True)
    stored = _stored_names(store, _check_graph(graph))
    found = []
    for name in _savepoint_names_in(stored, graph):
        if (head := _head_info(store, graph, name)) is not None:
            infos = [head, *(info for part in _shard_names_in(stored, graph, name) for info in store.list(part))]
            size = sum(info.bytes for info in infos)
            problems = tuple(problem for info in infos for problem in info.problems)
            found.append((head.id, Savepoint(graph, name, head.taken_at, size, shards_of(head), problems)))
    found.sort(key=lambda id_and_savepoint: id_and_savepoint[0], reverse=True)
    return tuple(savepoint for _, savepoint in found)


def has_savepoint(store: Store, graph: str, name: str | None = None) -> bool:
    """Return whether a graph has the savepoint `name`, or any for which sinks keep undo data. Raises: StateError."""
    all_names = _stored_names(store, graph)
    stored = [*_savepoint_names_in(all_names, graph), *_savepoint_names_in(all_names, graph, _KEPT_NAME)]
    if name is None:
        names = [each for each in stored if each != LEFT_BEHIND]
    else:
        names = [each for each in stored if each == name]
    if isinstance(store, TransactionalStore):  # it really deletes, whereas other stores keep a _DELETED checkpoint
        return bool(names)
    return any(_head_info(store, graph, each) for each in names)


def kept_names(store: Store, graph: str) -> list[str]:
    """Return the names of the checkpoints that are kept before edits. Raises: StateError."""
    return _savepoint_names_in(_stored_names(store, graph), graph, _KEPT_NAME)


def _head_info(store: Store, graph: str, name: str) -> Info | None:
    """Return the summary of a savepoint's head or of a note, also if it is damaged; None if there is none."""
    stored_as = stored_name(graph, name)
    if isinstance(store, FolderStore) and stored_as not in store._stored_names():
        return None  # its `list` would add all checkpoints that are too damaged to say their graph
    infos = store.list(stored_as)  # the newest first
    if not infos:
        return None
    intact = [info for info in infos if not info.problems]
    newest = intact[0] if intact else infos[0]
    return None if newest.reason == _DELETED else newest


def _missing_error(store: Store, graph: str, name: str) -> StateError:
    there = ", ".join(repr(each.name) for each in list_savepoints(store, graph))
    return StateError(f"{graph} has no savepoint {name!r} in {show(store)}; there are: {there or 'none'}")


# --- Deleting ---


def delete_savepoint(store: StoreOrPlace, graph: str, name: str) -> None:
    """Delete a savepoint of the graph named `graph`, also a damaged one.

    `store` may be given as its path or URL. Raises: StateError if there is no such savepoint.
    """
    store = as_store(store, must_exist=True)
    if _head_info(store, _check_graph(graph), check_stored_name(name)) is None:
        raise _missing_error(store, graph, name)
    erase(store, graph, name)


def erase(store: Store, graph: str, name: str) -> None:
    """Delete whatever is stored under the name of a savepoint. Raises: StateError."""
    head = stored_name(graph, name)
    if isinstance(store, TransactionalStore):
        parts = _shard_names_in(store._stored_names(), graph, name)
        with store.transaction() as db:
            store._delete(db, tuple(id_ for each in (head, *parts) for id_ in store._ids(db, each)))
    else:
        with _change_lock:
            store.write(Checkpoint(head, 0, SYSTEM_CLOCK.wall(), reason=_DELETED))
            store.prune(head, 1)
            if name.startswith(KEPT_PREFIX):  # each edit has a new name, so their remains would pile up
                _forget_name(store, graph, head)


def _forget_name(store: Store, graph: str, head: str) -> None:
    """Remove what is left of a deleted savepoint, as far as the store allows."""
    if isinstance(store, FolderStore):
        write_note(store, graph, "deleted", {})  # takes a higher id, so that the one below is not used again
        for info in store.list(head):
            if info.reason == _DELETED:
                store._withdraw(info.id)
    else:
        names = dict.fromkeys((each for each in _stored_names(store, graph) if each != head), 0)
        store.write(Checkpoint(stored_name(graph, ""), 0, SYSTEM_CLOCK.wall(), positions=names))


# --- Notes: small facts about a graph, under `graph@/topic` ---


def read_note(store: Store, graph: str, topic: str) -> Mapping[str, Any]:
    """Return a note; nothing if there is none, or it is damaged. Raises: StateError."""
    stored_as = stored_name(graph, f"/{topic}")
    head = _head_info(store, graph, f"/{topic}")
    if head is None or head.problems:
        return {}
    note = store.latest(stored_as)
    return note.config if note is not None and note.graph == stored_as and note.config else {}


def write_note(store: Store, graph: str, topic: str, content: Mapping[str, Any]) -> None:
    """Replace a note with `content`, which is ready for JSON. Raises: StateError."""
    stored_as = stored_name(graph, f"/{topic}")
    store.write(Checkpoint(stored_as, 0, SYSTEM_CLOCK.wall(), config=content))
    store.prune(stored_as, 2)  # keeps the newest two


# --- Which names are in use ---


def _stored_names(store: Store, graph: str) -> Sequence[str]:
    """Return graph names in the store, among which are the made-up names of all savepoints of `graph`."""
    if isinstance(store, TransactionalStore | FolderStore):
        return store._stored_names()
    index = store.latest(stored_name(graph, ""))
    return () if index is None else tuple(index.positions)


def _add_to_name_index(store: Store, graph: str, name: str) -> None:
    """Add a name to the index that is kept in a user's store, because the protocol has no way to list graphs."""
    if not isinstance(store, FolderStore):
        names = dict.fromkeys((*_stored_names(store, graph), stored_name(graph, name)), 0)
        store.write(Checkpoint(stored_name(graph, ""), 0, SYSTEM_CLOCK.wall(), positions=names))


def _savepoint_names_in(stored: Iterable[str], graph: str, pattern: re.Pattern[str] = _NAME) -> list[str]:
    prefix = f"{graph}@"
    suffixes = [each.removeprefix(prefix) for each in stored if each.startswith(prefix)]
    return [suffix for suffix in suffixes if pattern.fullmatch(suffix)]  # not shards, notes or the index


def _shard_names_in(stored: Iterable[str], graph: str, name: str) -> list[str]:
    return [each for each in stored if each.startswith(f"{stored_name(graph, name)}/")]
