"""Keep the checkpoint before each of the last edits of a graph's settings or code, so that a run can go back to it.

Such a *kept checkpoint* is stored as a savepoint, under a name that no user can give: "_edit-" and the time. A note
lists them, each with its edit and the settings before that. The copy is written before the note and deleted after it.
So a crash can only leave a copy that is not listed, which the next `tidy` deletes.

Earlier releases do not know these names. They neither list nor delete the copies.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from threading import RLock
from typing import Any

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import byte_size, show
from streamweave_lab.state.savepoints import (
    KEPT_PREFIX,
    Savepoint,
    erase,
    kept_names,
    read_note,
    stored_name,
    write_note,
    write_savepoint,
)
from streamweave_lab.state.store import Checkpoint, Info, Store
from streamweave_lab.state.stores.database import TransactionalStore

KEPT_EDITS = 3
KEPT_SECONDS = 24 * 3600.0
KEPT_BYTES = 500_000_000
"""The default size of all kept checkpoints of a graph together."""

_TOPIC = "edits"
"""The topic of the note {"version": 1, "all": [the fields of a KeptCheckpoint, ...]}, the newest first."""
_VERSION = 1

_locks: dict[tuple[str, str], RLock] = {}


@dataclass(frozen=True)
class Edited:
    """An edit, as the run's history has it."""

    event: str
    """The name of the event that has reported it, such as "config.applied" or "run.changed"."""
    at: float
    """The `at` of that event."""
    summary: str
    """What was changed."""
    version: int | None = None
    """The version of the configuration that it has brought; None for a start."""


@dataclass(frozen=True)
class KeptCheckpoint:
    """The copy of the checkpoint before an edit."""

    name: str
    taken_at: float
    bytes: int
    kept_until: float
    edit: Edited
    settings: Mapping[str, Any] | None
    """The public values right before the edit; None if they are those of the checkpoint."""


def lock_of(store: Store, graph: str) -> RLock:
    """Return the lock under which this process changes the kept checkpoints of a graph."""
    return _locks.setdefault((repr(store), graph), RLock())


def new_name() -> str:
    """Return the name for a checkpoint that is kept now."""
    return f"{KEPT_PREFIX}{datetime.fromtimestamp(SYSTEM_CLOCK.wall(), UTC):%Y%m%d-%H%M%S-%f}"


def check_size(size: int, limit: float) -> None:
    """Raise StateError if a state is too large to be kept."""
    if size > limit:
        raise StateError(f"it has {byte_size(size)}, and the limit is {byte_size(int(limit))}; raise it with go_back=")


def copy_checkpoint(
    store: Store, graph: str, id_: int, name: str, limit: float, taken_at: float | None = None
) -> Savepoint:
    """Copy a checkpoint of one loop to `name`, unless it has more than `limit` bytes. Raises: StateError.

    `taken_at` is given if the id may be of another store, and so stand for another state here.
    """

    def check(found: Checkpoint | Info) -> None:
        if taken_at not in (None, found.taken_at):
            raise StateError("the run has resumed from a checkpoint of another store")
        check_size(found.bytes, limit)

    if not isinstance(store, TransactionalStore):
        checkpoint = store.read(graph, id_)
        check(checkpoint)
        return write_savepoint(store, name, checkpoint)
    with store.transaction(alone=False) as db:
        info = store.copy_in(db, graph, id_, stored_name(graph, name))  # quick, because it shares large states
        check(info)
    return Savepoint(graph, name, info.taken_at, info.bytes)


def kept_checkpoints(store: Store, graph: str) -> list[KeptCheckpoint]:
    """Return the kept checkpoints whose day is not over, the newest first. Raises: StateError."""
    stored = kept_names(store, graph)
    return _usable(_listed(store, graph), stored) if stored else []


def _usable(listed: list[KeptCheckpoint], stored: Collection[str]) -> list[KeptCheckpoint]:
    return [each for each in listed if each.name in stored and each.kept_until > SYSTEM_CLOCK.wall()]


def tidy(
    store: Store, graph: str, limit: float, new: KeptCheckpoint | None = None, spared: Collection[str] = ()
) -> tuple[list[KeptCheckpoint], list[KeptCheckpoint]]:
    """List the `new` copy, and delete those that are too old, too many or too large, except the `spared` names.

    Return those that stay, and those that have gone only for lack of room. Raises: StateError.
    """
    stored = kept_names(store, graph)
    if not stored:
        return [], []
    listed = _listed(store, graph)
    wanted = _with_new(_usable(listed, stored), new)
    wanted = sorted(wanted, key=lambda each: each.name, reverse=True)[: KEPT_EDITS if limit else 0]
    staying = list(wanted)
    while sum(each.bytes for each in staying) > limit:
        staying.pop()
    if staying != listed:
        write_note(store, graph, _TOPIC, {"version": _VERSION, "all": [asdict(each) for each in staying]})
    for name in set(stored) - {each.name for each in staying} - set(spared):
        erase(store, graph, name)
    return staying, wanted[len(staying) :]


def _with_new(kept: list[KeptCheckpoint], new: KeptCheckpoint | None) -> list[KeptCheckpoint]:
    """Add `new`, unless it repeats the last start. Else an edit that crashes again and again would oust all others."""
    if new is None:
        return kept
    are_starts = bool(kept) and new.edit.version is None and kept[0].edit.version is None
    if are_starts and new.taken_at == kept[0].taken_at:
        return [replace(kept[0], edit=new.edit), *kept[1:]]
    return [new, *kept]


def _listed(store: Store, graph: str) -> list[KeptCheckpoint]:
    note = read_note(store, graph, _TOPIC)
    if note.get("version", _VERSION) != _VERSION:
        raise StateError(f"a newer release has listed the checkpoints before edits of {graph} in {show(store)}")
    return [KeptCheckpoint(**{**each, "edit": Edited(**each["edit"])}) for each in note.get("all", ())]
