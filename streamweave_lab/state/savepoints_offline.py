"""Make or restore a savepoint directly in a store, while no run is active. The command line uses this.

A savepoint is a named copy of a checkpoint that stays until it is deleted. Each function first takes the graph's lease,
the lock that an active run holds, and so fails if there is such a run. Saving and restoring here is for runs in one
process, not for runs whose state is divided into shards on workers.
"""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.savepoint_returns import given_up_by, note_return, returns_of
from streamweave_lab.state.savepoints import (
    RESTORED,
    Savepoint,
    check_name,
    in_oldest_encoding,
    read_savepoint,
    shards_of,
    write_savepoint,
)
from streamweave_lab.state.store import GraphLease, Info, Store
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.state.stores.piece_logs.in_tables import LARGE_BYTES


def save_newest(store: Store, graph: str, name: str) -> Savepoint:
    """Copy the newest checkpoint to a savepoint. Raises: StateError, also while a run has the store."""
    with held_to_save(store, graph, name):
        newest = store.latest(graph)
        if newest is None:
            raise StateError(f"the store has no checkpoint of graph {graph!r} to make a savepoint of")
        if newest.reason == RESTORED:  # that reason marks only checkpoints that were copied from a savepoint
            newest = replace(newest, reason="demand")  # the reason of a checkpoint that the user has asked for
        return write_savepoint(store, name, newest)


def held_to_save(store: Store, graph: str, name: str) -> GraphLease:
    """Check the savepoint's `name`, and return the graph's lease, a context manager. Raises: StateError."""
    return _take_lease(store, graph, f"ask that run with `streamweave-lab savepoint {check_name(name)}`")


def restore_savepoint(store: Store, graph: str, name: str, *, allow_changed: bool = False) -> Info:
    """Write a savepoint as the newest checkpoint, so that the next resume continues from it.

    `allow_changed` accepts a savepoint whose work an earlier rollback has discarded.

    Raises: StateError, also while a run has the store.
    """
    with _take_lease(store, graph, "end that run first") as lease:
        savepoint = read_savepoint(store, graph, name)
        newest_shard_id = 0
        if isinstance(store, TransactionalStore):  # only such a store can serve workers
            _, newest_shard_id = store._newest_ids(graph)  # of the newest checkpoint from workers; 0 for none
        was_taken_on_workers = shards_of(savepoint) > 0
        has_run_on_workers_since = newest_shard_id > savepoint.id  # ids grow over the whole store
        if was_taken_on_workers or has_run_on_workers_since:
            raise StateError(f"{graph} has run on workers, so only a start can go back; give it --resume {name} once")
        # A "return" is an earlier rollback to a savepoint. `undone` is a return that has discarded this work.
        if not allow_changed and (undone := given_up_by(returns_of(store, graph), savepoint)):
            raise StateError(
                f"savepoint {name!r} of {graph!r} belongs to work that was given up by going back to savepoint "
                f"{undone.name!r}, so rows may be missing or there twice; pass allow_changed=True to accept that"
            )
        readable = in_oldest_encoding(savepoint, up_to=LARGE_BYTES)
        info = lease.write(replace(readable, id=0, reason=RESTORED))  # with id 0 the store assigns the next
        note_return(store, name, savepoint, SYSTEM_CLOCK.wall())  # remember the rollback
        return info


def _take_lease(store: Store, graph: str, remedy: str) -> GraphLease:
    try:
        return store.hold(graph)
    except StoreHeldError as error:
        raise StateError(f"a run of {graph!r} is using the store; {remedy}") from error
