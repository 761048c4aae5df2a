"""Read the current state of all shards of a graph, and keep named copies of such a state in the store's database.

A shard is a run of the graph that handles some of the keys. The last checkpoints of all shards and the unread blocks
(items on their way between shards) fit together at any moment, if they are read in one transaction. So each function
takes `db`, a transaction that is under way, and `log`, which knows the store and the graph's name.

Savepoints, backups and the state that is staged for the next run are all such copies. A copy is stored as ordinary
checkpoints under special graph names: `graph@name/shard` for each shard, and `graph@name` for the head, which has the
blocks and says where each node ran.
"""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.cluster.plan.shard_graph import shard_name
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.engine.resuming.stored_state import Head, StoredBlock, WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.state.savepoints import Savepoint, as_head_of_workers, stored_name
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.state.stores.database import Database


def read_current(log: ShardLog, db: Database) -> WholeState:
    """Return the state that the shards have committed. Raises: StateError naming the damage."""
    head = _read_current_head(log, db)
    parts = {shard: log.store.read_in(db, shard_name(log.graph, shard), id_) for shard, id_ in head.commits.items()}
    return WholeState(head, parts, "the state of its shards")  # the text names this state in messages


def _read_current_head(log: ShardLog, db: Database) -> Head:
    """Return the layout of the shards, the checkpoint id of each one's last commit, and the unread blocks."""
    record = log.record_in(db)
    if record is None:
        raise StateError(f"{log.graph}: the store does not say how its shards were divided; start without resume=")
    query = "SELECT receiver, edge, sender, number, items, data FROM streamweave_blocks WHERE graph = ? ORDER BY number"
    blocks = [StoredBlock(*row) for row in db.execute(query, (log.graph,)).fetchall()]
    return Head(record.shards, record.layout, log.commits_in(db), blocks)


def write_copy(log: ShardLog, db: Database, name: str, state: WholeState) -> None:
    """Store a state under a name that is not in use."""
    for shard, part in state.parts.items():
        log.store.write_in(db, replace(part, graph=stored_name(log.graph, name, shard), id=0))  # it gets a new id
    log.store.write_in(db, state.head.as_checkpoint(stored_name(log.graph, name)))


def copy_current(log: ShardLog, db: Database, name: str, *, as_savepoint: bool = False) -> Savepoint:
    """Copy the state that the shards have committed to a name that is not in use. No shard may commit meanwhile."""
    head = _read_current_head(log, db)
    size = 0
    for shard, id_ in head.commits.items():
        size += log.store.copy_in(db, shard_name(log.graph, shard), id_, stored_name(log.graph, name, shard)).bytes
    stored = head.as_checkpoint(stored_name(log.graph, name))
    if as_savepoint:
        stored = as_head_of_workers(stored, head.shards)  # marks it as a savepoint that is divided among shards
    log.store.write_in(db, stored)
    return Savepoint(log.graph, name, head.taken_at, size + stored.bytes, head.shards)


def id_of_copy(log: ShardLog, db: Database, name: str, shard: int | None = None) -> int | None:
    """Return the checkpoint id of one shard of a copy, or without `shard` that of its head; None if there is none."""
    ids = log.store._ids(db, stored_name(log.graph, name, shard))
    return next(iter(ids), None)


def read_part(log: ShardLog, db: Database, name: str, shard: int | None = None) -> Checkpoint:
    """Return one shard of a copy, or without `shard` its head. Raises: StateError naming the damage."""
    stored_as = stored_name(log.graph, name, shard)
    id_ = id_of_copy(log, db, name, shard)
    if id_ is None:
        raise StateError(f"{log.store._where} is damaged: {stored_as} is missing", code="damaged")
    return log.store.read_in(db, stored_as, id_)


def read_copy(log: ShardLog, db: Database, name: str) -> WholeState:
    """Return the whole copy with this name. Raises: StateError naming the damage."""
    head = Head.of(read_part(log, db, name))
    return WholeState(head, {shard: read_part(log, db, name, shard) for shard in head.commits})


def stored_under(db: Database, prefix: str) -> list[tuple[int, str]]:
    """Return id and graph name of all checkpoints whose graph name begins with `prefix`, the newest first."""
    query = "SELECT id, graph FROM streamweave_checkpoints WHERE substr(graph, 1, ?) = ? ORDER BY id DESC"
    return db.execute(query, (len(prefix), prefix)).fetchall()


def delete_copy(log: ShardLog, db: Database, name: str) -> None:
    """Delete a copy, if it exists."""
    head_name = stored_name(log.graph, name)
    # The prefix also matches copies with longer names, such as "v10" for "v1".
    ids = [id_ for id_, stored_as in stored_under(db, head_name) if stored_as.partition("/")[0] == head_name]
    log.store._delete(db, tuple(ids))
