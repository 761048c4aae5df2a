"""Find the state that `resume=` names. Every start of a run does that here, on one event loop or on workers.

A run on one loop saves one checkpoint at a time. A run on workers is divided into shards, which are copies of the graph
that each save their own checkpoints. Both kinds may take turns in one database, whose checkpoint ids tell which came
last. Other stores, such as a folder, can hold only the state of one loop.

The code that reads the state of shards takes a while to import, so it is imported only when there is such state.
"""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.engine.resuming.resume import ResumeChoice
from streamweave_lab.engine.resuming.stored_state import WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.savepoints import read_savepoint, shards_of
from streamweave_lab.state.store import Checkpoint, Store
from streamweave_lab.state.stores.database import TransactionalStore


def find(store: Store | None, graph: str, resume: ResumeChoice) -> WholeState | None:
    """Return the state to resume from; None to begin anew. This changes nothing. Raises: StateError.

    `resume` is True for the newest state, a checkpoint or its id, or the name of a savepoint (a named checkpoint). A
    WholeState has the checkpoints of all shards, or the single one of a loop.
    """
    if isinstance(resume, Checkpoint):
        return WholeState.of_one_loop(resume)
    if store is None or resume is False:
        return None
    if resume is True:
        return _find_newest(store, graph)
    if isinstance(resume, str):
        return _find_savepoint(store, graph, resume)
    return _state_of_one_loop(store, store.read(graph, resume))


def find_existing(store: Store | None, graph: str, resume: ResumeChoice) -> WholeState:
    """Return the state that `resume` names. Raises: StateError if there is none, or it is damaged."""
    state = find(store, graph, resume)
    if state is None:
        raise StateError(f"{show(store)} has no checkpoint of graph {graph!r}")
    return state


def shards_saved_last(store: TransactionalStore, graph: str) -> bool:
    """Return whether the newest checkpoint of a graph is one of a shard."""
    newest_of_one_loop, newest_of_shards = store._newest_ids(graph)
    return newest_of_shards > newest_of_one_loop


def shards_saved_after(store: Store | None, graph: str, checkpoint_id: int) -> bool:
    """Return whether shards have committed since the store got the checkpoint with this id."""
    if not isinstance(store, TransactionalStore):
        return False
    _, newest_of_shards = store._newest_ids(graph)
    return newest_of_shards > checkpoint_id


def _find_newest(store: Store, graph: str) -> WholeState | None:
    if isinstance(store, TransactionalStore) and shards_saved_last(store, graph):
        from streamweave_lab.cluster.resuming.shard_state import read_newest_intact

        return read_newest_intact(store, graph)
    checkpoint = store.latest(graph)
    return None if checkpoint is None else WholeState.of_one_loop(checkpoint)


def _find_savepoint(store: Store, graph: str, name: str) -> WholeState:
    savepoint = read_savepoint(store, graph, name)
    if shards_of(savepoint):  # a run on workers has saved it
        from streamweave_lab.cluster.resuming.shard_state import read_savepoint_of_shards

        assert isinstance(store, TransactionalStore)  # noqa: S101 - workers use no other kind of store
        state = read_savepoint_of_shards(store, graph, name)
    else:
        state = _state_of_one_loop(store, savepoint)
    return replace(state, label=f"savepoint {name!r}", savepoint=savepoint, savepoint_name=name)


def _state_of_one_loop(store: Store, checkpoint: Checkpoint) -> WholeState:
    """Return the state in a checkpoint of one loop, noting whether shards have saved a newer state since."""
    shards_ran_later = shards_saved_after(store, checkpoint.graph, checkpoint.id)
    return replace(WholeState.of_one_loop(checkpoint), shards_ran_later=shards_ran_later)
