"""The transaction in which a shard saves its checkpoint and publishes its blocks (the items for other shards).

A shard is a copy of the graph that handles some of the keys. `ShardLog` in tables.py, which defines the tables, calls
`commit_in` for each of its checkpoints. A shard with nothing to save uses `confirm_in` instead.

Both write only if the shard's row is in use (`run > 0`) and still has the caller's epoch. The epoch rises whenever a
worker takes the shard over, so the previous worker can change nothing. Both also name the commits that they build
on, so a store that has gone back is noticed (see lineage.py).

The statements run on SQLite and PostgreSQL. A `{}` in them is filled in before they run.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping
from contextlib import nullcontext, suppress
from typing import NamedTuple

from streamweave_lab.cluster.exchange import ReceiverProgress
from streamweave_lab.cluster.exchange.split_progress import SplitProgress
from streamweave_lab.cluster.shard.lineage import WENT_BACK, Lineage, lost_in
from streamweave_lab.cluster.shard.writer import Commit, StaleShardError
from streamweave_lab.errors import StateError, WentBackError
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.state.store import Info
from streamweave_lab.state.stores.database import Database, TransactionalStore, execute_for_rows
from streamweave_lab.state.stores.sqlite import SqliteStore

_DELETE_READ_BLOCKS = """DELETE FROM streamweave_blocks WHERE graph = ? AND receiver = ? AND EXISTS (
    SELECT 1 FROM (VALUES {}) AS done WHERE edge = done.column1 AND sender = done.column2 AND number <= done.column3)"""
# `streamweave_stopped` lists the receivers that need no more items on an edge.
_SELECT_UNREAD = """SELECT edge, sender, sum(items), min(number), max(number) FROM streamweave_blocks AS block
    WHERE graph = ? AND (sender = ?{}) AND NOT EXISTS (
    SELECT 1 FROM streamweave_stopped WHERE graph = block.graph AND edge = block.edge AND receiver = block.receiver)
    GROUP BY edge, sender"""
# `starts` counts the starts since the shard last survived one. A shard with many waits before its next start.
# `taken_at` is the time of the last start, when a worker took the shard.
_MARK_ALIVE = "UPDATE streamweave_shards SET committed_at = ?, starts = CASE WHEN taken_at < ? THEN 0 ELSE starts END"
_CONFIRM = """{} WHERE graph = ? AND shard IN (
    SELECT shard FROM streamweave_shards WHERE graph = ? AND run > 0 AND (shard, epoch) IN (VALUES {}) {})
    RETURNING shard"""

_SURVIVED_SECONDS = 1.5
"""A shard that commits this long after its start has survived the start."""


class Unread(NamedTuple):
    """The blocks of one sender on one edge that still wait for a receiver."""

    edge: str
    sender: int
    items: int
    oldest: int
    newest: int
    """`oldest` and `newest` are block numbers."""


def commit_in(
    store: TransactionalStore, graph: str, shard: int, epoch: int, commit: Commit
) -> tuple[Info, dict[str, ReceiverProgress]]:
    """Save a shard's checkpoint, publish its blocks and delete those that it has read, all in one transaction.

    Returns: the checkpoint's entry in the store, and by edge how far other shards have read this shard's blocks.
    Raises: StaleShardError if the shard was taken over; WentBackError; StateError if the store cannot be written.
    """
    checkpoint = commit.cut.encoded()
    # SQLite has one write lock, and releases the GIL several times in each statement. A busy event loop would take the
    # GIL each time, while all other shards wait for the lock. So the shard's event loop is made to wait.
    pausing_loop = commit.hold_event_loop if isinstance(store, SqliteStore) else nullcontext
    with store.transaction(alone=False) as db, pausing_loop():  # not `alone`: other shards may write meanwhile
        # This locks the row, so a run that takes the shard over waits for this commit, and continues from it.
        own_row = db.execute(
            f"{_MARK_ALIVE} WHERE graph = ? AND shard = ? AND epoch = ? AND run > 0 RETURNING shard",
            (checkpoint.taken_at, checkpoint.taken_at - _SURVIVED_SECONDS, graph, shard, epoch),
        ).fetchone()
        if own_row is None:
            raise StaleShardError(graph, shard)
        if lost_in(db, commit.predecessors):
            raise WentBackError(WENT_BACK)
        db.execute(
            "UPDATE streamweave_copies SET commits = ?, progress = ?, allowances = ? WHERE name = ?",
            (
                commit.predecessors[commit.copy] + 1,
                json.dumps(commit.progress),
                json.dumps(commit.allowances),
                commit.copy,
            ),
        )
        info = store.write_in(db, checkpoint)
        db.execute(
            "UPDATE streamweave_shards SET checkpoint = ? WHERE graph = ? AND shard = ?",
            (info.id, graph, shard),
        )
        rows = [
            (graph, receiver, edge, shard, block.number, block.items, block.data)
            for edge, receiver, block in commit.blocks
        ]
        # The blocks are there already if an earlier commit succeeded although its answer was lost.
        execute_for_rows(db, "INSERT INTO streamweave_blocks VALUES {} ON CONFLICT DO NOTHING", rows)
        execute_for_rows(db, _DELETE_READ_BLOCKS, commit.read, graph, shard)
        for edge in commit.stopped:
            db.execute("INSERT INTO streamweave_stopped VALUES (?, ?, ?) ON CONFLICT DO NOTHING", (graph, edge, shard))
            db.execute(
                "DELETE FROM streamweave_blocks WHERE graph = ? AND receiver = ? AND edge = ?",
                (graph, shard, edge),
            )
        return info, _query_readings(db, graph, shard, commit.watched)


def confirm_in(store: TransactionalStore, graph: str, epochs: Mapping[int, int], last: Lineage, at: float) -> set[int]:
    """Note that the last checkpoints of some shards were still up to date at the wall time `at`. Raises: StateError.

    `epochs` is by shard. Returns: the confirmed shards. Missing are those that were taken over or whose row is locked.
    None is confirmed if the store lacks one of their `last` commits.
    """
    without_waiting = "" if isinstance(store, SqliteStore) else "FOR UPDATE SKIP LOCKED"
    query = _CONFIRM.format(_MARK_ALIVE, ", ".join(["(?, ?)"] * len(epochs)), without_waiting)
    pairs = [value for pair in epochs.items() for value in pair]
    with store.transaction(alone=False) as db:
        if lost_in(db, last):
            return set()
        return {shard for (shard,) in db.execute(query, (at, at - _SURVIVED_SECONDS, graph, graph, *pairs)).fetchall()}


def publish_progress(store: TransactionalStore, copy: str, number: int, progress: SplitProgress) -> None:
    """Replace the progress in the commit `number` of a copy, if that is its last and the store can be written."""
    with suppress(StateError), store.transaction(alone=False) as db:  # commits and confirmations report an outage
        db.execute(
            "UPDATE streamweave_copies SET progress = ? WHERE name = ? AND commits = ?",
            (json.dumps(progress), copy, number),
        )


def readings_from(
    unread: Iterable[Unread], stopped: Iterable[tuple[str, int]], shard: int
) -> dict[str, ReceiverProgress]:
    """Summarize by edge what is still unread: the items that `shard` has sent, and the block numbers of each sender.

    `stopped` has pairs of an edge and a receiver that needs no more items on it.
    """
    own_unread_items: dict[str, int] = {}
    blocks: dict[str, dict[int, tuple[int, int]]] = {}
    for edge, sender, items, oldest, newest in unread:
        # Some blocks have only watermarks, as on an edge to an idle sink; no sender should wait for them.
        if not items:
            continue
        blocks.setdefault(edge, {})[sender] = oldest, newest
        if sender == shard:
            own_unread_items[edge] = int(items)
    stopped_by_edge = grouped(stopped)
    return {
        edge: ReceiverProgress(
            own_unread_items.get(edge, 0), frozenset(stopped_by_edge.get(edge, ())), blocks.get(edge, {})
        )
        for edge in (*blocks, *stopped_by_edge)
    }


def _query_readings(db: Database, graph: str, shard: int, watched: Collection[str]) -> dict[str, ReceiverProgress]:
    """Return how far the blocks of `shard` have been read; on the `watched` edges, the blocks of all senders."""
    unread = db.execute(_SELECT_UNREAD.format(" OR edge = ?" * len(watched)), (graph, shard, *watched)).fetchall()
    stopped = db.execute("SELECT edge, receiver FROM streamweave_stopped WHERE graph = ?", (graph,)).fetchall()
    return readings_from(unread, stopped, shard)
