"""The state of a whole run, and its copies in a store.

The last commits of all shards and the unread blocks, read in one transaction, fit together at any moment. A copy of
them has a head under `graph@name`, with the layout and the blocks, and each shard under `graph@name/shard`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.cluster.plan.shard_graph import shard_name
from streamweave_lab.cluster.shard.tables import Layout, ShardLog
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.resuming.resume import decoded_snapshot
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.state.savepoints import as_head_of_workers, stored_name
from streamweave_lab.state.store import Checkpoint, EncodedState, Reason
from streamweave_lab.state.stores.database import Database

_HEAD = "shards"


class StoredBlock(NamedTuple):
    """A block that its receiver has not read whole."""

    receiver: int
    edge: str
    sender: int
    number: int
    items: int
    data: bytes


@dataclass(frozen=True)
class Head:
    """All of a state but the checkpoints of its shards."""

    shards: int
    """0 for the state of one loop."""
    layout: Layout
    commits: Mapping[int, int]
    """By shard: the id that its checkpoint had when it was written."""
    blocks: Sequence[StoredBlock] = ()
    output: Mapping[str, Any] = field(default_factory=dict)
    """By sink: the lengths of its files, which savepoints from before the sinks' journals on shards have."""
    taken_at: float = field(default_factory=SYSTEM_CLOCK.wall)

    def as_checkpoint(self, graph: str) -> Checkpoint:
        """Return it in the form that stores keep and verify."""
        plain = [self.shards, self.layout, dict(self.commits), [*map(tuple, self.blocks)], dict(self.output)]
        return Checkpoint(graph, 0, self.taken_at, {_HEAD: EncodedState.of(plain)})

    @classmethod
    def of(cls, stored: Checkpoint) -> Head:
        """Return the head that `as_checkpoint` was called on."""
        shards, layout, commits, blocks, output = stored.nodes[_HEAD].value()
        return cls(shards, layout, commits, [StoredBlock(*each) for each in blocks], output, stored.taken_at)


@dataclass(frozen=True)
class WholeState:
    """All that a run needs to continue."""

    head: Head
    parts: Mapping[int, Checkpoint]
    """By shard. One loop counts as shard 0. A shard that has never committed is missing."""
    told: str = ""
    """Its name in messages, such as "savepoint 'before-1.5'"."""
    passed_over: tuple[str, ...] = ()
    """A sentence for each newer state that is damaged."""
    savepoint: Checkpoint | None = None
    """If it is a savepoint: that, or its head."""
    name: str = ""
    """The name of that savepoint."""

    @property
    def first(self) -> Checkpoint:
        """The checkpoint of the first shard, for what all have in common."""
        return self.parts[min(self.parts)]

    @property
    def reason(self) -> Reason:
        """How the run ended with this state; "interval" if it went on."""
        is_final = all(part.reason in ("suspend", "drain", "end") for part in self.parts.values())
        return self.first.reason if is_final else "interval"

    @classmethod
    def of_one_loop(cls, checkpoint: Checkpoint, told: str = "") -> WholeState:
        """Return a checkpoint of one loop as a whole state."""
        head = Head(0, {name: [0] for name in checkpoint.nodes}, {0: checkpoint.id}, taken_at=checkpoint.taken_at)
        return cls(head, {0: checkpoint}, told or f"checkpoint {checkpoint.id}", checkpoint.passed_over)


def snapshots_in(part: Checkpoint, graph: Graph, nodes: Iterable[str]) -> dict[str, NodeSnapshot]:
    """Return the snapshots of some nodes, or ends of edges, in a checkpoint. Raises: StateError."""
    return {name: decoded_snapshot(part, name, graph.nodes.get(name)) for name in nodes}


def present_head(log: ShardLog, db: Database) -> Head:
    """Return the head of the state that the shards have committed. Raises: StateError if there is none."""
    if (record := log.record_in(db)) is None:
        raise StateError(f"{log.graph}: the store does not say how its shards were divided; start without resume=")
    query = "SELECT receiver, edge, sender, number, items, data FROM streamweave_blocks WHERE graph = ? ORDER BY number"
    blocks = [StoredBlock(*row) for row in db.execute(query, (log.graph,)).fetchall()]
    return Head(record.shards, record.layout, log.commits_in(db), blocks)


def read_present(log: ShardLog, db: Database) -> WholeState:
    """Return the state that the shards have committed. Raises: StateError naming the damage."""
    head = present_head(log, db)
    parts = {shard: log.store.read_in(db, shard_name(log.graph, shard), id_) for shard, id_ in head.commits.items()}
    return WholeState(head, parts, "the state of its shards")


# --- Copies ---


def write_copy(log: ShardLog, db: Database, name: str, state: WholeState) -> None:
    """Keep a state under a name that is free."""
    for shard, part in state.parts.items():
        log.store.write_in(db, replace(part, graph=stored_name(log.graph, name, shard), id=0))
    log.store.write_in(db, state.head.as_checkpoint(stored_name(log.graph, name)))


def copy_present(log: ShardLog, db: Database, name: str, *, as_savepoint: bool = False) -> None:
    """Keep the state that the shards have committed under a name that is free. No shard may commit meanwhile."""
    head = present_head(log, db)
    for shard, id_ in head.commits.items():
        log.store.copy_in(db, shard_name(log.graph, shard), id_, stored_name(log.graph, name, shard))
    stored = head.as_checkpoint(stored_name(log.graph, name))
    log.store.write_in(db, as_head_of_workers(stored, head.shards) if as_savepoint else stored)


def id_of_copy(log: ShardLog, db: Database, name: str, shard: int | None = None) -> int | None:
    """Return the id of the head of a copy, or of one of its shards; None if there is none."""
    return next(iter(log.store._ids(db, stored_name(log.graph, name, shard))), None)


def read_part(log: ShardLog, db: Database, name: str, shard: int | None = None) -> Checkpoint:
    """Return the head of a copy, or one of its shards. Raises: StateError naming the damage."""
    stored_as = stored_name(log.graph, name, shard)
    if (id_ := id_of_copy(log, db, name, shard)) is None:
        raise StateError(f"{log.store._where} is damaged: {stored_as} is missing")
    return log.store.read_in(db, stored_as, id_)


def read_copy(log: ShardLog, db: Database, name: str, told: str) -> WholeState:
    """Return the state that is kept under a name. Raises: StateError naming the damage."""
    head = Head.of(read_part(log, db, name))
    return WholeState(head, {shard: read_part(log, db, name, shard) for shard in head.commits}, told)


def stored_under(db: Database, prefix: str) -> list[tuple[int, str]]:
    """Return id and graph name of all checkpoints whose graph name begins with `prefix`, the newest first."""
    query = "SELECT id, graph FROM streamweave_checkpoints WHERE substr(graph, 1, ?) = ? ORDER BY id DESC"
    return db.execute(query, (len(prefix), prefix)).fetchall()


def delete_copy(log: ShardLog, db: Database, name: str) -> None:
    """Delete a copy, if it exists."""
    head = stored_name(log.graph, name)
    log.store._delete(db, tuple(id_ for id_, each in stored_under(db, head) if each.partition("/")[0] == head))
