"""Copy the newest state of a graph on workers ahead of an edit. The engine's `EditKeeper` then lists the copy."""

from __future__ import annotations

from streamweave_lab.cluster.resuming.copies import copy_current
from streamweave_lab.cluster.resuming.finding import shards_saved_last
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.state.before_edits import check_size, copy_checkpoint
from streamweave_lab.state.savepoints import Savepoint


def copy_newest(log: ShardLog, limit: float, name: str) -> Savepoint:
    """Copy the shards' last commits, or the checkpoint of one loop if that is newer. Raises: StateError."""
    if not shards_saved_last(log.store, log.graph):
        newest_of_one_loop, _ = log.store._newest_ids(log.graph)
        return copy_checkpoint(log.store, log.graph, newest_of_one_loop, name, limit)
    with log.store.transaction() as db:
        saved = copy_current(log, db, name, as_savepoint=True)
        check_size(saved.bytes, limit)
    return saved
