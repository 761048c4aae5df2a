"""Encode the checkpoints of a run, write them to its store, and count them.

The checkpoint scheduler collects a snapshot of each node in a `Cut`, and passes it to a `CheckpointWriter` in a thread.
`StoreWriter` serves a run on one event loop; the shards of a cluster have another subclass. A run writes only through
the store's lease, an exclusive lock on the graph's name, so that two runs never mix their checkpoints.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from streamweave_lab.config.model import Config, lasting_values
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.changed_keys import LoggedState
from streamweave_lab.errors import StateError, StoreHeldError, user_failure
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show, show_text
from streamweave_lab.state.before_edits import check_size, copy_checkpoint
from streamweave_lab.state.outages import is_locked_or_away
from streamweave_lab.state.pieces import takes_pieces
from streamweave_lab.state.savepoints import Savepoint, has_savepoint
from streamweave_lab.state.store import Checkpoint, EncodedState, GraphLease, Info, Reason, Store
from streamweave_lab.state.stores.database import PREDECESSORS
from streamweave_lab.status.signals.figures import CheckpointRecord

_CHECK_SAVEPOINTS_EVERY = 100
"""After how many checkpoints to look again for savepoints, which other processes can make and delete."""


class UnkeptError(StateError):
    """A node's snapshot cannot be encoded. The message may quote items and keys."""

    def __init__(self, node: str, error: StateError) -> None:
        self.node = node
        super().__init__(f"{node}: {error}")


@dataclass
class Cut:
    """The snapshots of all nodes at the same point between two items. `epoch` numbers these points within a run."""

    graph: str
    epoch: int
    reason: Reason
    snapshots: Mapping[str, NodeSnapshot]
    config: Config | None = None
    _encoded: Checkpoint | None = field(default=None, repr=False)

    @property
    def positions(self) -> dict[str, int]:
        """How many items each source had brought in."""
        return {name: each.position for name, each in self.snapshots.items() if each.position is not None}

    def encoded(self) -> Checkpoint:
        """Return the snapshots as a checkpoint. This is slow the first time. Raises: UnkeptError."""
        if self._encoded is None:
            nodes = {name: encode_snapshot(name, each) for name, each in self.snapshots.items()}
            self._encoded = self.as_checkpoint(nodes)
        return self._encoded

    def as_checkpoint(self, nodes: Mapping[str, EncodedState]) -> Checkpoint:
        """Return the checkpoint of this cut, given its encoded snapshots by the name of the node."""
        return Checkpoint(
            graph=self.graph,
            epoch=self.epoch,
            taken_at=SYSTEM_CLOCK.wall(),  # the real time, even if the run's time is virtual: people read it
            reason=self.reason,
            nodes=nodes,
            positions=self.positions,
            config=None if self.config is None else self.config.public(),
            config_sha256=None if self.config is None else self.config.fingerprint(),
            lasting_values=lasting_values(self.config),
        )

    def incremental_states(self) -> list[LoggedState]:
        """Return the states that have only the keys which have changed since the last checkpoint."""
        return [each.state for each in self.snapshots.values() if isinstance(each.state, LoggedState)]


def encode_snapshot(name: str, snapshot: NodeSnapshot) -> EncodedState:
    """Return the snapshot of the node `name` as bytes. Raises: UnkeptError."""
    values = snapshot.as_whole()  # the node's state, and what the engine saves beside it
    try:
        if isinstance(snapshot.state, LoggedState):
            return snapshot.state.encoded(values, snapshot.version)
        return EncodedState.of(values, snapshot.version, pickled=snapshot.pickled)
    except StateError as error:
        raise UnkeptError(name, error) from error


@dataclass
class CheckpointWriter(ABC):
    """Counts the checkpoints of a run. A subclass writes them."""

    every: float | None = None
    """Seconds between two checkpoints. None: only on request, at a suspend and at the end."""
    committed: int = 0
    """How many checkpoints were written."""
    failed: int = 0
    last_id: int | None = None
    last_whole_id: int | None = None
    """The last checkpoint that is no regular one with waiting items, which a corrected node would not get again."""
    problem: str | None = None
    """Why the last checkpoint was not written; None if it was."""
    last_at: float | None = None
    """Wall time of the last checkpoint that was written."""
    positions: Mapping[str, int] = field(default_factory=dict)
    """How many items of each source the last checkpoint contains."""
    problem_code: str | None = None
    """The `ProblemCode` of `problem`."""
    history: tuple[CheckpointRecord, ...] = ()
    """The last attempts, the newest first."""

    @property
    @abstractmethod
    def lost(self) -> bool:
        """Whether another run has taken over. Then no checkpoint can be written any more."""

    @abstractmethod
    def write(self, cut: Cut) -> Info:
        """Write a checkpoint. Called in a worker thread. Raises: StateError, OSError."""

    @property
    def takes_pieces(self) -> bool:
        """Whether checkpoints may be incremental: a "piece" has only what has changed since the checkpoint before."""
        return False

    @property
    def has_lease(self) -> bool:
        """Whether the run is known to hold the lease. A writer that needs none always does."""
        return True

    def take_lease(self, graph: str) -> object:  # noqa: B027 - only a store has a lease
        """Take the lease, unless the run has it. Called in a worker thread. Raises: StateError."""

    def earlier(self, graph: str) -> Checkpoint | None:
        """Return the newest checkpoint of earlier runs, for a run that does not resume. Called in a thread."""
        return None

    def leave(self) -> None:  # noqa: B027 - only a store has a lease
        """Release the store for other runs, when the checkpoint that is being written is done."""


class StoreWriter(CheckpointWriter):
    """Writes checkpoints to a store, through its lease."""

    def __init__(self, store: Store, every: float | None) -> None:
        super().__init__(every)
        self.store = store
        self._lease: GraphLease | None = None
        """None until the lease is taken."""
        self._hold: Callable[[], GraphLease]
        """Asks the store for the lease. Made by `take`."""
        self._has_left = False
        self.taken_at = 0.0
        """The wall time in the last checkpoint that was written."""
        self.predecessors: set[float] = set()
        """The times of the last checkpoint, and of later ones that may be written although their answer was lost."""
        self.last_bytes = 0
        """The size of the last checkpoint."""
        self.has_savepoints = True
        """Whether the store may have a savepoint (a named checkpoint) of the graph; True until that was looked up."""
        self.has_kept: Callable[[], bool] = lambda: False
        """Whether this run keeps a checkpoint before an edit, of which `has_savepoints` learns only later."""
        self.resumed: tuple[int, float] | None = None
        """The id and the time of the checkpoint from which the run has resumed."""

    def take(self, graph: str, alive: Callable[[], bool]) -> None:
        """Take the store's lease for this graph. Call this at the start, before anything is read from the store.

        `alive` tells the store whether this run still works, when another run of this process wants the lease.
        If the lease cannot be written, the first checkpoint tries again with `take_lease`, and reports the problem.

        Raises: StoreHeldError; StateError if the store is locked or away for now.
        """
        self._hold = partial(self.store.hold, graph, alive)
        try:
            if self._lease is None:
                self._lease = self._hold()
        except StateError as error:
            if isinstance(error, StoreHeldError) or is_locked_or_away(error):
                raise

    @property
    def lost(self) -> bool:
        """Whether another run has the lease, or its file is gone."""
        return self._lease is not None and self._lease.is_lost

    @property
    def takes_pieces(self) -> bool:
        """Whether the store can save only the changes of a state, as the built-in stores can."""
        return takes_pieces(self.store)

    def write(self, cut: Cut) -> Info:
        """Encode and write a checkpoint. Called in a worker thread. Raises: StateError, OSError."""
        checkpoint = cut.encoded()
        self.last_bytes = checkpoint.bytes
        if self.predecessors:
            self.predecessors.add(checkpoint.taken_at)
        token = PREDECESSORS.set(self.predecessors)
        try:
            info = self.take_lease(cut.graph).write(checkpoint)
        except (StateError, OSError):
            raise
        except user_failure() as error:  # an error of a user's own store: the run continues without this checkpoint
            raise StateError(f"{show(self.store)}: {type(error).__name__}: {show_text(error)}") from error
        finally:
            PREDECESSORS.reset(token)
        self.predecessors = {checkpoint.taken_at}
        self.taken_at = checkpoint.taken_at
        if self.committed % _CHECK_SAVEPOINTS_EVERY == 0:
            with suppress(Exception):  # the checkpoint is written all the same
                self.has_savepoints = has_savepoint(self.store, cut.graph)
        return info

    def copier(self, graph: str, limit: float, *, is_for_start: bool = False) -> Callable[[str], Savepoint]:
        """Return a call that copies the checkpoint which is the newest now, or the resumed one, to a given name."""
        store, resumed = self.store, self.resumed
        own_id, size = (None, 0) if is_for_start else (self.last_id, self.last_bytes)

        def copy(name: str) -> Savepoint:
            check_size(size, limit)  # before a large state is read
            if own_id is not None:
                return copy_checkpoint(store, graph, own_id, name, limit)
            if resumed is None:
                raise StateError("the run has no checkpoint yet")
            return copy_checkpoint(store, graph, resumed[0], name, limit, taken_at=resumed[1])

        return copy

    def earlier(self, graph: str) -> Checkpoint | None:
        """Return the newest checkpoint, if it can be read."""
        try:
            return self.store.latest(graph)
        except user_failure():  # a damaged store must not keep a run from starting anew
            return None

    def leave(self) -> None:
        """Release the lease."""
        self._has_left = True
        if self._lease is not None:
            self._lease.leave()

    @property
    def has_lease(self) -> bool:
        """Whether the run has taken the lease."""
        return self._lease is not None

    def take_lease(self, graph: str) -> GraphLease:
        """Return the lease, and take it first if that has failed so far. Raises: StateError."""
        if self._lease is None:
            if self._has_left:
                raise StateError(f"{graph}: the run ended before it could lock its store")
            self._lease = self._hold()
        return self._lease
