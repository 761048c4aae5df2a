"""Read the state that the shards of a run on workers have saved, and cope with damage.

A shard is a copy of the graph that handles some of the keys, and commits its own checkpoints. `ShardLog` gives access
to the tables that list the last commit of each shard. `finding.find` calls the two `read_` functions; the others serve
a start on workers. Nothing here changes the store.

A `WholeState` is a `Head` (the number of shards, the shards of each node, and the id of each shard's checkpoint) with
those checkpoints. The argument `resume` is True for the newest state, and a text for a savepoint.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from streamweave_lab.cluster.plan.shard_graph import shard_name
from streamweave_lab.cluster.resuming import backups
from streamweave_lab.cluster.resuming.copies import read_copy, read_current
from streamweave_lab.cluster.resuming.finding import find, shards_saved_last
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.resuming.resume import ResumeChoice, check_same_graph
from streamweave_lab.engine.resuming.stored_state import Head, WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.state.savepoints import read_savepoint, shards_of
from streamweave_lab.state.store import NewerFormatError, Store
from streamweave_lab.state.stores.database import TransactionalStore

_PROBLEMS_SHOWN = 2


def current_shard_log(store: Store | None, graph: str) -> ShardLog | None:
    """Return the log of a graph's shards if they have saved its newest state; otherwise None."""
    if isinstance(store, TransactionalStore) and shards_saved_last(store, graph):
        return ShardLog(store, graph)
    return None


def read_newest_intact(store: TransactionalStore, graph: str) -> WholeState | None:
    """Return the last commits of the shards, or the newest intact backup if one of these is damaged.

    Returns None if the last run began anew and has committed nothing. Raises: StateError if no state is intact.
    """
    log = ShardLog(store, graph)
    problems: list[str] = []
    with store.reading() as db:
        if not log.commits_in(db):
            return None
        for backup in (None, *backups.names(log, db)):  # None stands for the last commits themselves
            try:
                state = read_current(log, db) if backup is None else backups.read(log, db, backup)
            except NewerFormatError:
                raise
            except StateError as error:  # damage; an error of the database becomes a StateError only outside `reading`
                problems.append(str(error))
            else:
                return replace(state, passed_over=tuple(problems))
        raise StateError(
            f"{graph}: no state of its shards is intact; resume from a savepoint, restore the store from a copy, or "
            f"start without resume= to start from nothing: {'; '.join(problems[:_PROBLEMS_SHOWN])}",
            code="damaged",
        )


def read_savepoint_of_shards(store: TransactionalStore, graph: str, name: str) -> WholeState:
    """Return the state that shards have saved as the savepoint `name`. Raises: StateError naming the damage."""
    with store.reading() as db:
        try:
            return read_copy(ShardLog(store, graph), db, name)
        except StateError as error:
            raise StateError(
                f"savepoint {name!r} of {graph} is damaged: {error}; use another one", code="damaged"
            ) from error


def find_head(store: Store, graph: str, resume: ResumeChoice) -> Head | None:
    """Return how the state that `resume` names is divided, without reading the shards' checkpoints, which may be large.

    Returns None if there is no state. Raises: StateError.
    """
    log = current_shard_log(store, graph) if resume is True else None
    if log is not None:
        with log.store.reading() as db:
            record = log.record_in(db)  # describes the last run on workers
            commits = log.commits_in(db)
        return Head(record.shards, record.layout, commits) if record and commits else None
    if isinstance(resume, str):
        savepoint = read_savepoint(store, graph, resume)
        if shards_of(savepoint):  # workers have saved it, and what was read is only its head
            return Head.of(savepoint)
        return WholeState.of_one_loop(savepoint).head  # a run without workers has saved it
    state = find(store, graph, resume)
    if state is None:
        return None
    check_same_graph(state, graph)
    return state.head


def is_damaged(log: ShardLog, shards: Collection[int]) -> bool:
    """Return whether the last commit of one of these shards is damaged. Raises: StateError if that is not known."""
    with log.store.reading() as db:
        commits = log.commits_in(db)
        for shard in commits.keys() & shards:
            try:
                log.store.read_in(db, shard_name(log.graph, shard), commits[shard])
            except StateError:
                return True
    return False


def newest_state_of_nodes(store: Store | None, graph: str, nodes: Collection[str]) -> WholeState | None:
    """Return the newest state of some nodes, as far as it is intact; None if none is known.

    If shards have saved it, only these nodes are read, so damage in the state of other nodes does not matter.
    """
    log = current_shard_log(store, graph)
    if log is None:
        try:
            return find(store, graph, resume=True)
        except StateError:
            return None
    parts = {}
    with log.store.reading() as db:
        record = log.record_in(db)
        commits = log.commits_in(db)
        for shard, checkpoint_id in commits.items():
            with suppress(StateError):
                parts[shard] = log.store._read_nodes(db, shard_name(graph, shard), checkpoint_id, nodes)
    return None if record is None else WholeState(Head(record.shards, record.layout, commits), parts)
