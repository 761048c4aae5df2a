"""Turn the newest checkpoint into a savepoint, and a savepoint into the newest checkpoint, while no run works."""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.state.savepoint_returns import given_up_by, note_return, returns_of
from streamweave_lab.state.savepoints import RESTORED, Savepoint, check_name, read_savepoint, shards_of, write_savepoint
from streamweave_lab.state.store import GraphLease, Info, Store
from streamweave_lab.state.stores.database import TransactionalStore


def save_newest(store: Store, graph: str, name: str) -> Savepoint:
    """Keep the newest checkpoint of one loop as a savepoint. Raises: StateError, also while a run has the store."""
    with held_to_save(store, graph, name):
        newest = store.latest(graph)
        if newest is None:
            raise StateError(f"the store has no checkpoint of graph {graph!r} to make a savepoint of")
        return write_savepoint(store, name, replace(newest, reason="demand") if newest.reason == RESTORED else newest)


def held_to_save(store: Store, graph: str, name: str) -> GraphLease:
    """Take the lease on a graph, to save its state under `name`. Raises: StateError."""
    return _held(store, graph, f"ask that run with `streamweave-lab savepoint {check_name(name)}`")


def restore_savepoint(store: Store, graph: str, name: str, *, allow_changed: bool = False) -> Info:
    """Write a savepoint of one loop as the newest checkpoint. Raises: StateError, also while a run has the store."""
    with _held(store, graph, "end that run first") as lease:
        savepoint = read_savepoint(store, graph, name)
        of_shards = store._newest_ids(graph)[1] if isinstance(store, TransactionalStore) else 0
        if shards_of(savepoint) or of_shards > savepoint.id:
            raise StateError(f"{graph} has run on workers, so only a start can go back; give it --resume {name} once")
        if not allow_changed and (undone := given_up_by(returns_of(store, graph), savepoint)):
            raise StateError(
                f"savepoint {name!r} of {graph!r} belongs to work that was given up by going back to savepoint "
                f"{undone.name!r}, so rows may be missing or there twice; pass allow_changed=True to accept that"
            )
        info = lease.write(replace(savepoint, id=0, reason=RESTORED))
        note_return(store, name, savepoint, SYSTEM_CLOCK.wall())
        return info


def _held(store: Store, graph: str, remedy: str) -> GraphLease:
    try:
        return store.hold(graph)
    except StoreHeldError as error:
        raise StateError(f"a run of {graph!r} is using the store; {remedy}") from error
