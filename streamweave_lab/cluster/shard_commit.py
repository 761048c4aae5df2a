"""The transaction in which a shard saves its state and publishes its blocks."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import nullcontext

from streamweave_lab.cluster.exchange import Reading
from streamweave_lab.cluster.shard_writer import Commit, StaleShardError
from streamweave_lab.state.sqlite_store import SqliteStore
from streamweave_lab.state.store import Info
from streamweave_lab.state.transactional_store import Database, TransactionalStore, execute_for_rows

_DELETE_READ = """DELETE FROM streamweave_blocks WHERE graph = ? AND receiver = ? AND EXISTS (
    SELECT 1 FROM (VALUES {}) AS done WHERE edge = done.column1 AND sender = done.column2 AND number <= done.column3)"""
_UNREAD = """SELECT edge, sender, sum(items), min(number), max(number) FROM streamweave_blocks AS block
    WHERE graph = ? AND (sender = ?{}) AND NOT EXISTS (
    SELECT 1 FROM streamweave_stopped WHERE graph = block.graph AND edge = block.edge AND receiver = block.receiver)
    GROUP BY edge, sender"""

_SURVIVED_SECONDS = 1.5
"""A shard that commits this long after its start has survived the start."""


def commit_in(
    store: TransactionalStore, graph: str, shard: int, epoch: int, commit: Commit
) -> tuple[Info, dict[str, Reading]]:
    """Save a shard's checkpoint and publish its blocks, both or neither; see `CommitLog`."""
    cut, blocks, read, stopped, watched, hurry = commit
    checkpoint = cut.encoded()
    # SQLite has one write lock, and releases the GIL several times in each statement. A busy loop would take it.
    hurry = hurry if isinstance(store, SqliteStore) else nullcontext
    with store.transaction(alone=False) as db, hurry():
        if not isinstance(store, SqliteStore):  # a worker that is cut off now must not delay its successor
            db.execute("SET LOCAL idle_in_transaction_session_timeout = '10s'")
        # This locks the row, so a run that takes the shard over waits for this commit, and continues from it.
        found = db.execute(
            "UPDATE streamweave_shards SET committed_at = ?, "
            "starts = CASE WHEN taken_at < ? THEN 0 ELSE starts END "
            "WHERE graph = ? AND shard = ? AND epoch = ? AND run > 0 RETURNING shard",
            (checkpoint.taken_at, checkpoint.taken_at - _SURVIVED_SECONDS, graph, shard, epoch),
        ).fetchone()
        if found is None:
            raise StaleShardError(graph, shard)
        info = store.write_in(db, checkpoint)
        db.execute(
            "UPDATE streamweave_shards SET checkpoint = ? WHERE graph = ? AND shard = ?",
            (info.id, graph, shard),
        )
        rows = [(graph, to, edge, shard, block.number, block.items, block.data) for edge, to, block in blocks]
        # The blocks are there already if an earlier commit succeeded although its answer was lost.
        execute_for_rows(db, "INSERT INTO streamweave_blocks VALUES {} ON CONFLICT DO NOTHING", rows)
        execute_for_rows(db, _DELETE_READ, read, graph, shard)
        for edge in stopped:
            db.execute("INSERT INTO streamweave_stopped VALUES (?, ?, ?) ON CONFLICT DO NOTHING", (graph, edge, shard))
            db.execute(
                "DELETE FROM streamweave_blocks WHERE graph = ? AND receiver = ? AND edge = ?",
                (graph, shard, edge),
            )
        return info, _readings(db, graph, shard, watched)


def _readings(db: Database, graph: str, shard: int, watched: Collection[str]) -> dict[str, Reading]:
    counts: dict[str, int] = {}
    blocks: dict[str, dict[int, tuple[int, int]]] = {}
    query = _UNREAD.format(" OR edge = ?" * len(watched))
    for edge, sender, items, oldest, newest in db.execute(query, (graph, shard, *watched)).fetchall():
        blocks.setdefault(edge, {})[sender] = oldest, newest
        if sender == shard:
            counts[edge] = int(items)
    stopped: dict[str, set[int]] = {}
    for edge, receiver in db.execute(
        "SELECT edge, receiver FROM streamweave_stopped WHERE graph = ?", (graph,)
    ).fetchall():
        stopped.setdefault(edge, set()).add(receiver)
    return {
        edge: Reading(counts.get(edge, 0), frozenset(stopped.get(edge, ())), blocks.get(edge, {}))
        for edge in (*blocks, *stopped)
    }
