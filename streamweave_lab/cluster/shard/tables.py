"""The store's tables for a graph on several workers, and `ShardLog`, which reads and writes them.

- `streamweave_clusters`: one row for each graph, with the number of its newest run and what its shards should do.
- `streamweave_shards`: one row for each shard, with its worker, its last checkpoint and its epoch. The epoch rises at
  each takeover, and a write with an older epoch changes nothing. `run = 0` marks a row that no run uses.
- `streamweave_blocks`: items on their way between two shards, in numbered blocks. A block is deleted once it is read.
- `streamweave_stopped`: the receivers that need no more items on an edge.
- `streamweave_copies`: one row for each takeover, with the number of commits since, the progress of the splits,
  and how many items may be in flight.

The checkpoints themselves are in the store's ordinary tables, under the name of each shard. The coordinator, the
workers and the command line all use these tables. `transaction(alone=False)` lets others write at the same time.
"""
# ruff: noqa: S608 - statements are joined from our own constants

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Literal
from uuid import uuid4

from streamweave_lab.cluster.exchange import ReceiverProgress
from streamweave_lab.cluster.plan.shard_graph import shard_name
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.moving import layout_of
from streamweave_lab.cluster.shard.commit import commit_in
from streamweave_lab.cluster.shard.lineage import Lineage, lost_in
from streamweave_lab.cluster.shard.writer import Commit
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.store import Checkpoint, EncodedState, Info
from streamweave_lab.state.stores.database import Database, TransactionalStore
from streamweave_lab.state.stores.postgres.store import PostgresStore
from streamweave_lab.status.document import Status

# These types mean the same in SQLite and PostgreSQL.
_SCHEMA = (
    """CREATE TABLE IF NOT EXISTS streamweave_clusters (
        graph TEXT PRIMARY KEY, run BIGINT NOT NULL, shards BIGINT NOT NULL, config_version BIGINT NOT NULL,
        config TEXT, wanted TEXT NOT NULL, layout TEXT NOT NULL)""",
    """CREATE TABLE IF NOT EXISTS streamweave_shards (
        graph TEXT NOT NULL, shard BIGINT NOT NULL, epoch BIGINT NOT NULL, worker TEXT NOT NULL,
        taken_at DOUBLE PRECISION NOT NULL, committed_at DOUBLE PRECISION, checkpoint BIGINT, last_status TEXT,
        run BIGINT NOT NULL, starts BIGINT NOT NULL, PRIMARY KEY (graph, shard))""",
    """CREATE TABLE IF NOT EXISTS streamweave_blocks (
        graph TEXT NOT NULL, receiver BIGINT NOT NULL, edge TEXT NOT NULL, sender BIGINT NOT NULL,
        number BIGINT NOT NULL, items BIGINT NOT NULL, data BYTEA NOT NULL,
        PRIMARY KEY (graph, receiver, edge, sender, number))""",
    """CREATE TABLE IF NOT EXISTS streamweave_stopped (
        graph TEXT NOT NULL, edge TEXT NOT NULL, receiver BIGINT NOT NULL, PRIMARY KEY (graph, edge, receiver))""",
    """CREATE TABLE IF NOT EXISTS streamweave_copies (
        name TEXT PRIMARY KEY, graph TEXT NOT NULL, shard BIGINT NOT NULL, epoch BIGINT NOT NULL,
        commits BIGINT NOT NULL, progress TEXT NOT NULL, allowances TEXT NOT NULL, UNIQUE (graph, shard, epoch))""",
)
# PostgreSQL's default compression is slow for the bytes that each commit writes. lz4 came with version 14.
_COMPRESS_QUICKLY = """DO $$ DECLARE slow record; BEGIN
    FOR slow IN SELECT attrelid::regclass AS owner, attname FROM pg_attribute AS field
        WHERE attrelid IN (to_regclass('streamweave_blocks'), to_regclass('streamweave_checkpoints'),
            to_regclass('streamweave_states'), to_regclass('streamweave_pieces'))
        AND atttypid = 'bytea'::regtype AND to_jsonb(field) ->> 'attcompression' = ''
    LOOP
        EXECUTE format('LOCK %s NOWAIT; ALTER TABLE %1$s ALTER %2$I SET COMPRESSION lz4', slow.owner, slow.attname);
    END LOOP;
    EXCEPTION WHEN lock_not_available OR insufficient_privilege OR feature_not_supported THEN NULL;
    END $$"""
_KEPT_COPIES = 100
"""For each shard. A worker that has missed more takeovers than this takes the store to have gone back."""

_WHERE_SHARD = "graph = ? AND shard = ?"
_WHERE_EPOCH = f"{_WHERE_SHARD} AND epoch = ? AND run > 0"
"""Matches a shard only while it is in use, and nobody has taken it over since the given epoch."""
_SHARD_COLUMNS = "shard, epoch, worker, taken_at, committed_at, checkpoint, last_status, run, starts"

Wanted = Literal["run", "pause", "drain", "suspend", "stop"]
"""The state in which the coordinator wants all shards to be."""
Layout = dict[str, list[int]]
"""The shards of each node, and the edges between shards; see `layout_of`."""


@dataclass(frozen=True)
class ClusterRecord:
    """The row of a graph in `streamweave_clusters`."""

    run: int
    """The number of the newest run, which is how often the graph was started."""
    shards: int
    config_version: int
    config: dict[str, Any] | None
    """The public values of a configuration that was applied during the run."""
    wanted: Wanted
    layout: Layout


@dataclass(frozen=True)
class ShardRecord:
    """The row of a shard in `streamweave_shards`. It can be read also while the shard's worker does not answer."""

    shard: int
    epoch: int
    """How often it was taken over."""
    worker: str
    taken_at: float
    """The wall time of the last takeover."""
    committed_at: float | None
    checkpoint: int | None
    """The id of the checkpoint of its last commit; None before the first."""
    last_status: str | None
    """Its final Status as JSON; None until the shard has ended."""
    run: int
    """The run that it belongs to; 0 if the newest run does not use it."""
    starts: int
    """How often it was started since it last lived long enough to commit. A high number means a crash loop."""


@dataclass(eq=False, repr=False)
class ShardLog:
    """Reads and writes the rows of one graph. Every method waits for the database, so call it outside event loops."""

    store: TransactionalStore
    graph: str

    # --- The whole cluster ---

    def next_run(self) -> int:
        """Create the tables unless they exist, and return the number that `begin` will give. Raises: StateError."""
        with self.store.transaction(alone=False) as db:
            for statement in _SCHEMA:
                db.execute(statement)
            if isinstance(self.store, PostgresStore):
                db.execute(_COMPRESS_QUICKLY)
            before = self.record_in(db)
        return 1 if before is None else before.run + 1

    def newest(self) -> Checkpoint | None:
        """Return the graph's newest checkpoint, of a run without workers or of any shard; None if it is unreadable."""
        with suppress(StateError), self.store.reading() as db:
            newest = max(self.store._newest_ids_in(db, self.graph))  # of two ids: without workers, and of any shard
            row = db.execute("SELECT graph FROM streamweave_checkpoints WHERE id = ?", (newest,)).fetchone()
            if row is not None:
                (saved_under,) = row  # the name of the graph, or of one of its shards
                return self.store.read_in(db, saved_under, newest)
        return None

    def begin(
        self, plan: SpreadPlan, resume: bool, config_version: int, also: Callable[[Database], None] | None = None
    ) -> int:
        """Begin a new run of the graph and return its number. No shard of an earlier run can commit afterwards.

        With `resume` the shards continue from their last commits. `also` is called last in the same transaction.
        """
        graph = self.graph
        with self.store.transaction(alone=False) as db:
            # This comes first, because it locks the shards' rows, and so waits for commits that are under way.
            db.execute("UPDATE streamweave_shards SET run = 0 WHERE graph = ?", (graph,))
            before = self.record_in(db)
            run = 1 if before is None else before.run + 1
            if not resume:
                db.execute("DELETE FROM streamweave_blocks WHERE graph = ?", (graph,))
                db.execute(
                    "UPDATE streamweave_shards SET checkpoint = NULL, committed_at = NULL WHERE graph = ?", (graph,)
                )
            db.execute("DELETE FROM streamweave_stopped WHERE graph = ?", (graph,))
            db.execute("DELETE FROM streamweave_copies WHERE graph = ?", (graph,))
            db.execute("DELETE FROM streamweave_clusters WHERE graph = ?", (graph,))
            db.execute(
                "INSERT INTO streamweave_clusters VALUES (?, ?, ?, ?, NULL, 'run', ?)",
                (graph, run, plan.shards, config_version, json.dumps(layout_of(plan))),
            )
            # A row for each shard on which any node runs (`places` has the shards of each node).
            db.executemany(
                "INSERT INTO streamweave_shards VALUES (?, ?, 0, '', 0, NULL, NULL, NULL, ?, 0) "
                "ON CONFLICT (graph, shard) DO UPDATE SET run = excluded.run, epoch = streamweave_shards.epoch + 1, "
                "starts = 0, last_status = NULL",
                [(graph, shard, run) for shard in frozenset[int]().union(*plan.places.values())],
            )
            if also is not None:
                also(db)
        return run

    def order_in(self, db: Database, run: int, wanted: Wanted, version: int, values: Mapping[str, Any] | None) -> None:
        """Save what shards that start later should do, and their configuration without its secrets. A stop is final."""
        db.execute(
            "UPDATE streamweave_clusters SET wanted = ?, config_version = ?, config = ? "
            "WHERE graph = ? AND run = ? AND wanted <> 'stop'",
            (wanted, version, None if values is None else json.dumps(values), self.graph, run),
        )

    def end(self, run: int) -> None:
        """End a run: shards that have not reported their end can commit nothing any more."""
        with self.store.transaction(alone=False) as db:  # by itself, because the next one may have to wait
            db.execute("UPDATE streamweave_clusters SET wanted = 'stop' WHERE graph = ? AND run = ?", (self.graph, run))
        with self.store.transaction(alone=False) as db:
            db.execute(
                "UPDATE streamweave_shards SET epoch = epoch + 1 WHERE graph = ? AND run = ? AND last_status IS NULL",
                (self.graph, run),
            )

    def record(self) -> ClusterRecord | None:
        """Return what is known of the graph; None if it never ran on several shards."""
        with self.store.reading() as db:
            return self.record_in(db)

    def commits(self) -> dict[int, int]:
        """Return by shard the id of the checkpoint of its last commit."""
        with self.store.reading() as db:
            return self.commits_in(db)

    def commits_in(self, db: Database) -> dict[int, int]:
        """As `commits`, in a transaction that is under way."""
        query = "SELECT shard, checkpoint FROM streamweave_shards WHERE graph = ? AND checkpoint IS NOT NULL ORDER BY 1"
        return dict(db.execute(query, (self.graph,)).fetchall())

    def description(self) -> Checkpoint | None:
        """Return the last commit of the first shard, without the state of its nodes. Raises: StateError."""
        with self.store.reading() as db:
            first = next(iter(self.commits_in(db).items()), None)
            if first is None:
                return None
            shard, checkpoint = first
            return self.store._read_nodes(db, shard_name(self.graph, shard), checkpoint, ())  # (): of no node

    def shards(self) -> tuple[ShardRecord, ...]:
        """Return what is known of every shard of the newest run."""
        return self._select_shards("graph = ? AND run > 0 ORDER BY shard")

    def states(self, run: int, node: str) -> list[EncodedState]:
        """Return the state of a node at the last commit of each of its shards. Raises: StateError."""
        with self.store.reading() as db:
            record = self.record_in(db)
            if record is None or record.run != run:
                raise StateError(f"{self.graph}: a newer run has replaced the state of this one; ask that run instead")
            parts = (
                self.store._read_nodes(db, shard_name(self.graph, shard), checkpoint, [node])
                for shard, checkpoint in self.commits_in(db).items()
                if shard in record.layout[node]
            )
            return [part.nodes[node] for part in parts if node in part.nodes]  # a new node has no state yet

    def waiting(self) -> dict[int, int]:
        """Return how many items that other shards have sent wait for each shard."""
        with self.store.reading() as db:
            rows = db.execute(
                "SELECT receiver, sum(items) FROM streamweave_blocks WHERE graph = ? GROUP BY receiver", (self.graph,)
            ).fetchall()
        return {receiver: int(items) for receiver, items in rows}

    # --- One shard ---

    def shard(self, number: int) -> ShardRecord | None:
        """Return what is known of one shard."""
        return next(iter(self._select_shards(_WHERE_SHARD, number)), None)

    def last_commit(self, shard: ShardRecord) -> Checkpoint | None:
        """Return the checkpoint of a shard's last commit; None before the first.

        Raises: StateError if it is damaged. An older one is no substitute: the blocks read since then are deleted.
        """
        if shard.checkpoint is None:
            return None
        with self.store.reading() as db:
            try:
                return self.store.read_in(db, shard_name(self.graph, shard.shard), shard.checkpoint)
            except StateError as error:  # damage; errors of the database become StateErrors only outside `reading`
                remedy = "start the run again and resume, which takes all shards back to their newest intact state"
                raise StateError(f"{error}; {remedy}") from error

    def allowances(self, shard: int) -> dict[str, int]:
        """Return by edge how many items a shard could have in flight at its last commit in this run."""
        query = f"SELECT allowances FROM streamweave_copies WHERE {_WHERE_SHARD} AND commits > 0 ORDER BY epoch DESC"
        with self.store.reading() as db:
            row = db.execute(query, (self.graph, shard)).fetchone()
        return {} if row is None else dict(json.loads(row[0]))

    def take_over(self, before: ShardRecord, worker: str, copy: str = "") -> ShardRecord | None:
        """Begin the epoch after that of `before`, in which older copies cannot commit. None if another was faster.

        `copy` is the name of the new copy. With the same name, the call can be repeated after its answer was lost.
        """
        epoch = before.epoch + 1
        shard = (self.graph, before.shard)
        with self.store.transaction(alone=False) as db:
            row = db.execute(
                "UPDATE streamweave_shards SET epoch = ?, starts = ?, worker = ?, taken_at = ? "
                f"WHERE {_WHERE_SHARD} AND run = ? AND last_status IS NULL "
                "AND (epoch < ? OR epoch = (SELECT epoch FROM streamweave_copies WHERE name = ?)) "
                f"RETURNING {_SHARD_COLUMNS}",
                (epoch, before.starts + 1, worker, SYSTEM_CLOCK.wall(), *shard, before.run, epoch, copy),
            ).fetchone()
            if row is None:
                return None
            db.execute(
                "INSERT INTO streamweave_copies VALUES (?, ?, ?, ?, 0, '{}', '{}') ON CONFLICT DO NOTHING",
                (copy or uuid4().hex, *shard, epoch),
            )
            db.execute(
                f"DELETE FROM streamweave_copies WHERE {_WHERE_SHARD} AND epoch < ?", (*shard, epoch - _KEPT_COPIES)
            )
        return ShardRecord(*row)

    def save_end(self, shard: int, epoch: int, status: Status, predecessors: Lineage) -> bool:
        """Save the last Status of a shard, so that nobody starts it again.

        Return False if it was taken over, or the store lacks one of the commits that have led to this end.
        """
        with self.store.transaction(alone=False) as db:
            if lost_in(db, predecessors):
                return False
            row = db.execute(
                f"UPDATE streamweave_shards SET last_status = ? WHERE {_WHERE_EPOCH} RETURNING shard",
                (status.model_dump_json(), self.graph, shard, epoch),
            ).fetchone()
        return row is not None

    def commit(self, shard: int, epoch: int, commit: Commit) -> tuple[Info, dict[str, ReceiverProgress]]:
        """Save a shard's checkpoint and publish its blocks, both or neither. Raises: StaleShardError, StateError."""
        return commit_in(self.store, self.graph, shard, epoch, commit)

    def amend(self, shard: int, epoch: int, change: Callable[[Checkpoint], Checkpoint]) -> None:
        """Put `change(checkpoint)` in the place of a shard's last commit, unless the shard was taken over.

        The change must keep the checkpoint consistent with those of the other shards. Raises: StateError.
        """
        query = f"UPDATE streamweave_shards SET checkpoint = coalesce(?, checkpoint) WHERE {_WHERE_EPOCH}"
        with self.store.transaction(alone=False) as db:
            row = db.execute(f"{query} RETURNING checkpoint", (None, self.graph, shard, epoch)).fetchone()  # locks it
            if row is not None and row[0] is not None:
                changed = change(self.store.read_in(db, shard_name(self.graph, shard), row[0]))
                db.execute(query, (self.store.write_in(db, replace(changed, id=0)).id, self.graph, shard, epoch))

    def record_in(self, db: Database) -> ClusterRecord | None:
        """As `record`, in a transaction that is under way."""
        row = db.execute(
            "SELECT run, shards, config_version, config, wanted, layout FROM streamweave_clusters WHERE graph = ?",
            (self.graph,),
        ).fetchone()
        if row is None:
            return None
        run, shards, version, config, wanted, layout = row
        return ClusterRecord(run, shards, version, config and json.loads(config), wanted, json.loads(layout))

    def _select_shards(self, where: str, *values: object) -> tuple[ShardRecord, ...]:
        """Return the shards that match `where`. Its first `?` is the graph, and `values` fill the others."""
        with self.store.reading() as db:
            rows = db.execute(f"SELECT {_SHARD_COLUMNS} FROM streamweave_shards WHERE {where}", (self.graph, *values))
            return tuple(ShardRecord(*row) for row in rows.fetchall())
