"""The saved state of a whole run, as it was read from a store and before it is decoded.

A run on workers is divided into shards, which are copies of the graph that each handle some of the keys. Its state is
one checkpoint for each shard, and a `Head` with what belongs to no single shard. The state of a run on one event loop
has the same form, with its only checkpoint as shard 0, so that one function can find both kinds.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from streamweave_lab.engine.core.event_time.downtime import with_active_until_mark
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.marks.aggregates import with_todays_aggregates
from streamweave_lab.errors import StateError
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.store import Checkpoint, EncodedState, Reason

_HEAD_ENTRY = "shards"
"""A head is stored as a checkpoint with a single node of this name."""
_FINAL_REASONS = ("suspend", "drain", "end", "failure")
"""The reasons of the checkpoints with which a run ends."""


class StoredBlock(NamedTuple):
    """Encoded items that one shard has sent to another on an edge, and that the receiver has not read to their end."""

    receiver: int
    edge: str
    sender: int
    number: int
    """The position of the block among those from this sender to this receiver."""
    items: int
    data: bytes


@dataclass(frozen=True)
class Head:
    """All of a saved state but the checkpoints of its shards."""

    shards: int
    """The number of shards; 0 for the state of one loop."""
    layout: dict[str, list[int]]
    """By node: the shards on which it ran. Entries with an empty list stand for edges or key functions."""
    commits: Mapping[int, int]
    """By shard: the id that its checkpoint had when it was written."""
    blocks: Sequence[StoredBlock] = ()
    output: Mapping[str, Any] = field(default_factory=dict)
    """By sink: the lengths of its files. Only savepoints of earlier releases have these."""
    taken_at: float = field(default_factory=SYSTEM_CLOCK.wall)

    @property
    def nodes(self) -> list[str]:
        """The names of the nodes that ran."""
        return [name for name, shards in self.layout.items() if shards]

    def as_checkpoint(self, graph: str) -> Checkpoint:
        """Wrap the head in a checkpoint, because that is the form that stores keep and verify."""
        blocks = [tuple(block) for block in self.blocks]
        values = [self.shards, self.layout, dict(self.commits), blocks, dict(self.output)]
        return Checkpoint(graph, epoch=0, taken_at=self.taken_at, nodes={_HEAD_ENTRY: EncodedState.of(values)})

    @classmethod
    def of(cls, stored: Checkpoint) -> Head:
        """Unwrap a head that `as_checkpoint` has wrapped."""
        shards, layout, commits, blocks, output = stored.nodes[_HEAD_ENTRY].value()
        return cls(shards, layout, commits, [StoredBlock(*block) for block in blocks], output, stored.taken_at)


@dataclass(frozen=True)
class WholeState:
    """Everything that a run needs to continue."""

    head: Head
    parts: Mapping[int, Checkpoint]
    """The checkpoint of each shard. A shard that has never committed is missing."""
    label: str = ""
    """How messages call this state, such as "checkpoint 7" or "savepoint 'before-1.5'"."""
    passed_over: tuple[str, ...] = ()
    """A sentence for each newer state that was skipped because it is damaged."""
    savepoint: Checkpoint | None = None
    """Of a savepoint (a state kept under a name): its checkpoint, or its wrapped head if shards have saved it."""
    savepoint_name: str = ""
    shards_ran_later: bool = False
    """Whether one loop has saved this state, and shards have committed to the same store since."""

    @classmethod
    def of_one_loop(cls, checkpoint: Checkpoint) -> WholeState:
        """Return a checkpoint of one loop as a whole state."""
        layout = {name: [0] for name in checkpoint.nodes}
        head = Head(shards=0, layout=layout, commits={0: checkpoint.id}, taken_at=checkpoint.taken_at)
        return cls(head, {0: checkpoint}, f"checkpoint {checkpoint.id}", checkpoint.passed_over)

    @property
    def first(self) -> Checkpoint:
        """The checkpoint of the first shard. It stands for all in what they share, such as the configuration."""
        return self.parts[min(self.parts)]

    @property
    def needs_move(self) -> bool:
        """Whether one loop can use the state only after a conversion: shards saved it, or wrote output after it."""
        return self.head.shards > 0 or self.shards_ran_later

    @property
    def reason(self) -> Reason:
        """Why the state was saved: how the run ended, or "interval" (a periodic checkpoint) if any shard went on."""
        has_ended = all(part.reason in _FINAL_REASONS for part in self.parts.values())
        return self.first.reason if has_ended else "interval"

    @property
    def is_final(self) -> bool:
        """Whether the earlier run ended with this state. Never for a savepoint: runs may have worked since."""
        return self.reason != "interval" and self.savepoint is None


def decoded_snapshot(checkpoint: Checkpoint, name: str, node: Node | None) -> NodeSnapshot:
    """Decode the snapshot of a node, and convert it to the node's present aggregates. Raises: StateError.

    `node` is None for the end of an edge between shards.
    """
    stored = checkpoint.nodes[name]
    pickled = node is not None and node.pickled_state
    try:
        values: dict[str, Any] = stored.value(pickled=pickled)
    except StateError as error:
        raise StateError(f"{name}: {error}") from error
    # Marks are what the engine saves beside the state. Earlier releases did not save until when the node has run,
    # so that mark gets a default.
    marks = with_active_until_mark(values["marks"], node, checkpoint.taken_at)
    snapshot = NodeSnapshot(stored.version, values["state"], marks, values["position"], pickled)
    return with_todays_aggregates(node, snapshot)
