"""Store a converted state next to the current one, and switch over to it once all shards have opened it.

A shard is a copy of the graph on a worker. When the graph or the number of shards has changed, a start converts the
saved state, but must not replace it before it knows that the new run can begin:

1. The starting process calls `stage`, which stores the converted state under a name of its own.
2. Each shard calls `first_state` and `resume_of_shard`, and opens its nodes with the result.
3. The starting process calls `switch`, in the transaction that begins the new run.

So a crash leaves either the old state or the new one. `log` knows the store and the graph's name.

The staged state is stored as a *copy*: one checkpoint for each shard, and a *head*. The head lists these shards, and
has the *blocks*, which are the items that were on their way between shards.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from streamweave_lab.cluster.plan.shard_graph import graph_in, shard_name
from streamweave_lab.cluster.resuming.copies import delete_copy, id_of_copy, read_part, stored_under, write_copy
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.core.event_time.downtime import AWAKE
from streamweave_lab.engine.core.snapshots.marks.made_with import changes, check_made_with
from streamweave_lab.engine.execution_parts import Resume
from streamweave_lab.engine.resuming.edits.other_kinds import check_none_dropped, dropped_states
from streamweave_lab.engine.resuming.resume import changed_nodes, resume_from
from streamweave_lab.engine.resuming.stored_state import Head, WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.savepoints import stored_name
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.state.stores.database import Database, execute_for_rows

_STAGED = "+next"
"""The name of the staged state. No savepoint has such a name."""


class FirstState(NamedTuple):
    """The state that a shard opens before the store has switched to its run."""

    checkpoint: Checkpoint | None
    """None if the shard begins without state."""
    is_staged: bool


def stage(log: ShardLog, state: WholeState | None) -> None:
    """Have the shards of the next run open `state`. With None, only remove what was staged. Raises: StateError."""
    with log.store.reading() as db:
        if state is None and not stored_under(db, stored_name(log.graph, _STAGED)):
            return
    with log.store.transaction(alone=False) as db:  # shards of an earlier run may go on committing meanwhile
        delete_copy(log, db, _STAGED)
        if state is not None:
            write_copy(log, db, _STAGED, state)


def first_state(log: ShardLog, run: int, shard: int, resume: bool) -> FirstState | None:
    """Return what a shard of the run with the number `run` opens; None if that run has begun. Raises: StateError."""
    name = shard_name(log.graph, shard)
    with log.store.reading() as db:
        record = log.record_in(db)  # describes the newest run that has begun
        if record is not None and record.run >= run:
            return None
        if id_of_copy(log, db, _STAGED) is not None:  # without a shard, this looks for the head
            if id_of_copy(log, db, _STAGED, shard) is None:
                return FirstState(None, is_staged=True)
            staged = read_part(log, db, _STAGED, shard)
            return FirstState(replace(staged, graph=name), is_staged=True)
        last_id = log.commits_in(db).get(shard) if resume else None  # the id of its newest checkpoint
        last_commit = None if last_id is None else log.store.read_in(db, name, last_id)
        return FirstState(last_commit, is_staged=False)


def resume_of_shard(
    last: Checkpoint | None, graph: Graph, *, allow_changed: bool, confirmed_at: float | None = None
) -> Resume | None:
    """Return how a shard continues from its `last` checkpoint. Raises: StateError.

    An idle shard writes no new checkpoints. `confirmed_at` is when its checkpoint was last known to be up to date.
    """
    if last is None:
        return None
    # The start has compared the nodes already, and a new node has no state on a shard until its first commit there.
    resume = resume_from(last, graph, allow_changed=True)
    snapshots = resume.kept  # by node
    if not allow_changed:
        check_none_dropped(graph, snapshots)
    check_made_with(graph, snapshots, allow_changed=allow_changed)  # refuses other arguments, such as another key
    # AWAKE is the time until which a node is known to have run. The idle time must not count as downtime.
    idle_seconds = max(0.0, (confirmed_at or 0.0) - last.taken_at)
    for snapshot in snapshots.values():
        if AWAKE in snapshot.marks:
            snapshot.marks[AWAKE] += idle_seconds
    is_migrated = any(snapshot.version != graph[name].state_version for name, snapshot in snapshots.items())
    has_other_arguments = any(changes(graph, snapshots))
    is_changed = is_migrated or has_other_arguments or bool(changed_nodes(last, graph) or dropped_states(snapshots))
    # A shard that is not `secured` saves a checkpoint before its first item.
    return replace(resume, secured=not is_changed, allow_changed=allow_changed)


def switch(log: ShardLog, db: Database) -> None:
    """Make the staged state that of the shards, in the transaction that has just cleared their commits and blocks."""
    store, graph = log.store, log.graph
    head = Head.of(read_part(log, db, _STAGED))
    # The shards' checkpoints so far. The prefix may also match those of another graph, so check each name.
    old_ids = tuple(id_ for id_, name in stored_under(db, f"{graph}.shard-") if graph_in(name) == graph)
    for shard in head.commits:
        staged_id = id_of_copy(log, db, _STAGED, shard)
        if staged_id is None:
            raise StateError(f"{graph}: the state that was prepared for shard {shard} is gone; start the run again")
        info = store.copy_in(db, stored_name(graph, _STAGED, shard), staged_id, shard_name(graph, shard))
        db.execute(
            "UPDATE streamweave_shards SET checkpoint = ? WHERE graph = ? AND shard = ?", (info.id, graph, shard)
        )
    insert = "INSERT INTO streamweave_blocks (graph, receiver, edge, sender, number, items, data) VALUES {}"
    execute_for_rows(db, insert, [(graph, *block) for block in head.blocks])
    store._delete(db, old_ids)
    delete_copy(log, db, _STAGED)
