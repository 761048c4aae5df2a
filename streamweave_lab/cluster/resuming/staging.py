"""Put a moved state next to the present one, and switch over to it once all shards have opened it."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from streamweave_lab.cluster.plan.shard_graph import graph_in, shard_name
from streamweave_lab.cluster.resuming.whole_state import (
    Head,
    WholeState,
    delete_copy,
    id_of_copy,
    read_part,
    stored_under,
    write_copy,
)
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.core.event_time.downtime import AWAKE
from streamweave_lab.engine.core.snapshots.made_with import changes, check_made_with
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.resume import changed_nodes, resume_from
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.savepoints import stored_name
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.state.stores.database import Database, execute_for_rows

_NAME = "+next"
"""No savepoint has such a name."""


class FirstState(NamedTuple):
    """What a shard opens before the store has made way for its run."""

    checkpoint: Checkpoint | None
    is_staged: bool


def stage(log: ShardLog, state: WholeState | None) -> None:
    """Have the shards of the next run open `state`; with None, their own last commits. Raises: StateError."""
    with log.store.reading() as db:
        if state is None and not stored_under(db, stored_name(log.graph, _NAME)):
            return
    with log.store.transaction(alone=False) as db:
        delete_copy(log, db, _NAME)
        if state is not None:
            write_copy(log, db, _NAME, state)


def first_state(log: ShardLog, run: int, shard: int, resume: bool) -> FirstState | None:
    """Return what a shard of a new run opens; None if the run has begun already. Raises: StateError."""
    name = shard_name(log.graph, shard)
    with log.store.reading() as db:
        if (record := log.record_in(db)) is not None and record.run >= run:
            return None
        if id_of_copy(log, db, _NAME) is not None:
            has_part = id_of_copy(log, db, _NAME, shard) is not None
            return FirstState(replace(read_part(log, db, _NAME, shard), graph=name) if has_part else None, True)
        last = log.commits_in(db).get(shard) if resume else None
        return FirstState(None if last is None else log.store.read_in(db, name, last), False)


def resume_of_shard(
    last: Checkpoint | None, graph: Graph, *, allow_changed: bool, confirmed_at: float | None = None
) -> Resume | None:
    """Return how a shard continues. New nodes have no state there until its first commit. Raises: StateError.

    A shard at rest saves nothing. `confirmed_at` is when its checkpoint was last known to be up to date.
    """
    if last is None:
        return None
    resume = resume_from(last, graph, allow_changed=True)
    check_made_with(graph, resume.kept, allow_changed=allow_changed)
    rested = max(0.0, (confirmed_at or 0.0) - last.taken_at)
    for marks in (each.marks for each in resume.kept.values() if AWAKE in each.marks):
        marks[AWAKE] += rested
    is_migrated = any(each.version != graph[name].state_version for name, each in resume.kept.items())
    is_changed = is_migrated or changed_nodes(last, graph) or any(changes(graph, resume.kept))
    return replace(resume, secured=not is_changed)


def switch(log: ShardLog, db: Database) -> None:
    """Make the staged state that of the shards, in the transaction that begins a run without commits and blocks."""
    store, graph, head = log.store, log.graph, Head.of(read_part(log, db, _NAME))
    former = tuple(id_ for id_, name in stored_under(db, f"{graph}.shard-") if graph_in(name) == graph)
    for shard in head.commits:
        if (staged := id_of_copy(log, db, _NAME, shard)) is None:
            raise StateError(f"{graph}: the state that was prepared for shard {shard} is gone; start the run again")
        info = store.copy_in(db, stored_name(graph, _NAME, shard), staged, shard_name(graph, shard))
        db.execute(
            "UPDATE streamweave_shards SET checkpoint = ? WHERE graph = ? AND shard = ?", (info.id, graph, shard)
        )
    insert = "INSERT INTO streamweave_blocks (graph, receiver, edge, sender, number, items, data) VALUES {}"
    execute_for_rows(db, insert, [(graph, *block) for block in head.blocks])
    store._delete(db, former)
    delete_copy(log, db, _NAME)
