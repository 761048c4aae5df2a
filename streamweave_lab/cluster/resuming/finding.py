"""Find the state that `resume=` names, whether one loop or shards have saved it."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from streamweave_lab.cluster.plan.shard_graph import shard_name
from streamweave_lab.cluster.resuming import backups
from streamweave_lab.cluster.resuming.whole_state import Head, WholeState, read_copy, read_present
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.errors import StateError
from streamweave_lab.state.savepoints import read_savepoint, shards_of
from streamweave_lab.state.store import Checkpoint, NewerFormatError, Store
from streamweave_lab.state.stores.database import Database, TransactionalStore

Wish = bool | int | str | Checkpoint
"""A value of `resume=`."""


def present_log(store: Store | None, graph: str) -> ShardLog | None:
    """Return the log of a graph if shards have saved its newest state."""
    if not isinstance(store, TransactionalStore):
        return None
    alone, divided = store._newest_ids(graph)
    return ShardLog(store, graph) if divided > alone else None


def outline(store: Store, graph: str, resume: Wish) -> Head | None:
    """Return how the state to resume from is divided, without reading that of shards. Raises: StateError."""
    if resume is True and (log := present_log(store, graph)) is not None:
        with log.store.reading() as db:
            record, commits = log.record_in(db), log.commits_in(db)
        return Head(record.shards, record.layout, commits) if record and commits else None
    if isinstance(resume, str):
        found = read_savepoint(store, graph, resume)
        return Head.of(found) if shards_of(found) else WholeState.of_one_loop(found).head
    state = find(store, graph, resume)
    return None if state is None else state.head


def find(store: Store | None, graph: str, resume: Wish) -> WholeState | None:
    """Return the state to resume from; None to begin anew. This changes nothing. Raises: StateError."""
    if isinstance(resume, Checkpoint):
        if resume.graph != graph:
            raise StateError(f"checkpoint {resume.id} is of graph {resume.graph!r}, not of {graph!r}")
        return WholeState.of_one_loop(resume)
    if store is None or not resume:
        return None
    if isinstance(resume, str):
        return _savepoint(store, graph, resume)
    if resume is not True:
        return WholeState.of_one_loop(store.read(graph, resume))
    if (log := present_log(store, graph)) is not None:
        with log.store.reading() as db:
            return _newest_intact(log, db) if log.commits_in(db) else None
    latest = store.latest(graph)
    return None if latest is None else WholeState.of_one_loop(latest)


def _savepoint(store: Store, graph: str, name: str) -> WholeState:
    found, told = read_savepoint(store, graph, name), f"savepoint {name!r}"
    if not shards_of(found):
        return replace(WholeState.of_one_loop(found, told), savepoint=found, name=name)
    assert isinstance(store, TransactionalStore)  # noqa: S101 - workers use no other
    with store.reading() as db:
        try:
            return replace(read_copy(ShardLog(store, graph), db, name, told), savepoint=found, name=name)
        except StateError as error:
            raise StateError(f"{told} of {graph} is damaged: {error}; use another one") from error


def _newest_intact(log: ShardLog, db: Database) -> WholeState:
    problems: list[str] = []
    for name in (None, *backups.names(log, db)):
        try:
            found = read_present(log, db) if name is None else backups.read(log, db, name)
        except NewerFormatError:
            raise
        except StateError as error:  # an error of the database itself is no StateError before the transaction ends
            problems.append(str(error))
        else:
            return replace(found, passed_over=tuple(problems))
    raise StateError(
        f"{log.graph}: no state of its shards is intact; resume from a savepoint, restore the store from a copy, or "
        f"start without resume= to start from nothing: {'; '.join(problems[:2])}"
    )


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


def newest_of(store: Store | None, graph: str, nodes: Collection[str]) -> WholeState | None:
    """Return the newest state of some nodes, as far as it is intact, also if that of other nodes is damaged."""
    if (log := present_log(store, graph)) is not None:
        with log.store.reading() as db:
            record, commits, parts = log.record_in(db), log.commits_in(db), {}
            for shard, id_ in commits.items():
                with suppress(StateError):
                    parts[shard] = log.store._read_nodes(db, shard_name(graph, shard), id_, nodes)
        return None if record is None else WholeState(Head(record.shards, record.layout, commits), parts)
    with suppress(StateError):
        return find(store, graph, True)
    return None
