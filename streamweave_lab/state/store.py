"""Checkpoints, and the Store protocol that every place for them implements.

A checkpoint is the saved state of all nodes of a graph at one point of the stream, from which a later run can resume. A
run takes the graph's lease with `Store.hold`, so that no other run writes meanwhile, and writes its checkpoints through
that lease. The store numbers them, verifies them on reading, and prunes the old ones.

In this package's stores a large state may begin with pieces: chunks in an append-only log that successive checkpoints
share, so that each writes only what is new. A user's own store never sees pieces.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Literal, Protocol, cast, runtime_checkable

from streamweave_lab.errors import StateError
from streamweave_lab.state.codec import deltas
from streamweave_lab.state.codec.codec import decode, decode_pickled, encode, encode_pickled
from streamweave_lab.state.pieces import Pieces, is_shared
from streamweave_lab.state.spool import SpoolSpan

FORMAT_VERSION = 1
"""The version of the layout in which checkpoints are written, and the newest that can be read."""

Reason = Literal["start", "interval", "demand", "suspend", "drain", "end", "failure"]


@dataclass(frozen=True, slots=True)
class EncodedState:
    """One node's snapshot as bytes. `version` is the node's `state_version`.

    `encoding` is "msgpack", "pickle" or "tables" (large keyed state, as a series of changes).
    """

    version: int
    encoding: str
    data: bytes = field(repr=False)
    _before: Pieces | None = field(default=None, repr=False)
    """The pieces that come before `data`. Only for writing: a store always returns the whole state in `data`."""

    @classmethod
    def of(cls, value: Any, version: int = 1, *, pickled: bool = False) -> EncodedState:
        """Encode the snapshot `value`, with pickle if `pickled`. Raises: StateError."""
        if pickled:
            return cls(version, "pickle", encode_pickled(value))
        return cls(version, "msgpack", encode(value))

    def value(self, *, pickled: bool = False) -> Any:
        """Return the snapshot. Pickled state is read only if `pickled` is true. Raises: StateError."""
        if self.encoding == "pickle" and pickled:
            return decode_pickled(self.data)
        if self.encoding in ("msgpack", "pickle"):
            return decode(self.data)
        if self.encoding == deltas.ENCODING:
            return deltas.decode_tables(self._content)
        raise StateError(f"this state has an unknown encoding: {self.encoding!r}")

    @property
    def _content(self) -> bytes | SpoolSpan:
        """The `data`, without bringing it into memory."""
        return self.data

    @property
    def _size(self) -> int:
        """The bytes of the whole state."""
        return len(self._content) + (self._before.size if self._before else 0)


class _SpooledState(EncodedState):
    """A large state that a store has read. It is in a temporary file, from which each use of `data` reads it."""

    _content: bytes | SpoolSpan = b""

    @property
    def data(self) -> bytes:
        return bytes(self._content)

    @data.setter
    def data(self, content: bytes | SpoolSpan) -> None:
        vars(self)["_content"] = content

    def _fields(self) -> tuple[Any, ...]:
        return self.version, self.encoding, self.data, self._before

    def __eq__(self, other: object) -> bool:
        return EncodedState(*self._fields()) == other

    def __hash__(self) -> int:
        return hash(self._fields())

    def __reduce__(self) -> tuple[Any, ...]:
        return EncodedState, self._fields()


def stored_state(version: int, encoding: str, content: bytes | SpoolSpan) -> EncodedState:
    """Return a state that a store has read."""
    kind = _SpooledState if isinstance(content, SpoolSpan) else EncodedState
    return kind(version, encoding, cast("bytes", content))


@dataclass(frozen=True, slots=True)
class Checkpoint:
    """Everything that a graph needs to continue: the state of all its nodes at one point of the stream.

    `epoch` is the number of the barrier, the marker that passed through the graph and made each node take its snapshot.
    `taken_at` is seconds since 1970-01-01 UTC. `positions` has for each source the number of items it had brought in.
    `config` has public values only, ready for JSON. With an `id` of 0 the store assigns the next one.
    """

    graph: str
    epoch: int
    taken_at: float
    nodes: Mapping[str, EncodedState] = field(default_factory=dict)
    positions: Mapping[str, int] = field(default_factory=dict)
    config: Mapping[str, Any] | None = None
    config_sha256: str | None = None
    reason: Reason = "demand"
    id: int = 0
    format_version: int = FORMAT_VERSION
    passed_over: tuple[str, ...] = ()
    """A sentence for each newer checkpoint that is damaged. `Store.latest` sets this; it is not stored."""
    lasting_values: Mapping[str, Any] = field(default_factory=dict)
    """The engine's notes on the values from `configure` and `tune`, ready for JSON. A resume takes these values over;
    with a store that does not keep this field, it begins with those of the code."""

    def __setstate__(self, values: list[Any]) -> None:
        """Unpickle also a checkpoint of an earlier release, which has fewer fields. Users' stores may have these."""
        Checkpoint.__init__(self, *values)

    @property
    def bytes(self) -> int:
        """The size of the state of all nodes, in bytes."""
        return sum(state._size for state in self.nodes.values())


@dataclass(frozen=True, slots=True)
class Info:
    """The summary of a stored checkpoint. A run never continues from one with `problems`.

    `taken_at` is seconds since 1970-01-01 UTC, or 0.0 if it cannot be read; `bytes` is the size of the state of all
    nodes.
    """

    id: int
    taken_at: float
    bytes: int
    reason: str
    epoch: int = 0
    problems: tuple[str, ...] = ()


@runtime_checkable
class Store(Protocol):
    """Keeps the checkpoints of graphs. All methods block, and may be called from any thread.

    Ids grow over the whole life of a store. None is used twice, even after its checkpoint was pruned.
    """

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint durably, and then prune the oldest ones beyond the number to keep.

        The checkpoint is complete when this returns. If this raises, or the process dies, it does not exist. An id
        other than 0 must be greater than all earlier ones.

        Raises: StateError if it cannot be written.
        """

    def latest(self, graph: str) -> Checkpoint | None:
        """Return the newest intact checkpoint of `graph`; None if none was ever completed.

        Raises: StateError if there are checkpoints and all are damaged, because starting from nothing must be a
        decision; and if one cannot be read now (disk, lock, permission), because it may be intact.
        """

    def read(self, graph: str, id: int) -> Checkpoint:  # noqa: A002 - a public name
        """Return the checkpoint with that id. Raises: StateError naming the damage, or the ids that exist."""

    def list(self, graph: str) -> tuple[Info, ...]:
        """Verify and return all checkpoints of `graph`, the newest first."""

    def verify(self, graph: str, id: int) -> tuple[str, ...]:  # noqa: A002 - a public name
        """Return a sentence for everything that is wrong with a checkpoint, also if it is missing; () if it is fine."""

    def prune(self, graph: str, keep: int) -> tuple[int, ...]:
        """Delete the checkpoints older than the newest `keep` (at least 1) intact ones, and return their ids.

        If those all share the pieces of a large state, the stores of this package also keep one that does not.
        """

    def hold(self, graph: str, alive: Callable[[], bool] = ...) -> GraphLease:
        """Give the caller's run a lease: until it is left, no other run can take one for `graph` in this store.

        A run writes through its lease. `alive` returns whether the run still runs. A run that has ended loses its lease
        at once, and so does one whose process has ended if that can be known, or else after a documented time.

        Raises: StoreHeldError naming the owner while another run has the lease; StateError if it cannot be written.
        """

    def close(self) -> None:
        """Close open files. Checkpoints stay."""


class GraphLease(Protocol):
    """The right of one run to write the checkpoints of one graph. `Store.hold` returns it."""

    is_lost: bool
    """Whether another run has the lease now, or its file is gone."""

    def __enter__(self) -> GraphLease: ...
    def __exit__(self, *_: object) -> None: ...

    def write(self, checkpoint: Checkpoint) -> Info:
        """Write a checkpoint as `Store.write` does. Raises: StoreHeldError if the lease is lost; StateError."""

    def leave(self) -> None:
        """Release the lease for other runs. Safe to call twice."""


# --- Helpers for stores ---


class UncommittedError(StateError):
    """A checkpoint in a folder lacks the file COMMITTED, which is written last. It was deleted, or never written."""


class UnfinishedError(UncommittedError):
    """A checkpoint that was never completed, because its writing was interrupted."""


class NewerFormatError(StateError):
    """A checkpoint that a later release has written. It is not damaged, so no run goes back to an older one."""


def newest_intact(ids: Iterable[int], read: Callable[[int], Checkpoint], *, what: str) -> Checkpoint | None:
    """Return the first of `ids` (the newest first) that can be read, with the damaged ones in `passed_over`.

    Return None if none was ever completed. `read` raises StateError for a damaged checkpoint. Its other errors, of a
    disk or a network, may be temporary. They are raised here too, so that no run continues from an older checkpoint.

    Raises: StateError if all are damaged, or if the newest that is not has a format that is too new.
    """
    problems: list[StateError] = []
    for id_ in ids:
        try:
            return replace(read(id_), passed_over=tuple(map(str, problems)))
        except NewerFormatError:
            raise
        except StateError as error:
            problems.append(error)
    if all(isinstance(problem, UnfinishedError) for problem in problems):
        return None
    named = "; ".join(map(str, problems[:2]))
    more = f"; and {len(problems) - 2} more" if len(problems) > 2 else ""
    raise StateError(
        f"{what}: no checkpoint is intact; restore the store from a copy, or start without resume= to start from "
        f"nothing: {named}{more}",
        code="damaged",
    )


def ids_to_prune(
    ids: Iterable[int], keep: int, is_intact: Callable[[int], bool], logs: Mapping[int, Collection[str]] | None = None
) -> tuple[int, ...]:
    """Return those of `ids` (the newest first) that are older than the newest `keep` intact ones.

    `logs` names the logs of pieces that each checkpoint uses. One damaged log must not ruin all checkpoints. So if all
    kept checkpoints use the same log, the newest intact checkpoint without that log stays too.
    """
    logs = logs or {}
    remaining = iter(ids)
    kept: list[int] = []
    while len(kept) < keep:
        id_ = next(remaining, None)
        if id_ is None:
            return ()
        if is_intact(id_):
            kept.append(id_)
    # `is_shared` leaves out the logs that only one checkpoint may use.
    used_by_all_kept = {log for log in logs.get(kept[0], ()) if is_shared(log)}
    for id_ in kept:
        used_by_all_kept.intersection_update(logs.get(id_, ()))
    to_prune = []
    for id_ in remaining:
        own_logs = logs.get(id_, ())
        is_independent = not used_by_all_kept.issubset(own_logs)
        if is_independent and is_intact(id_):  # keep it, as a fallback for the logs that it does not use
            used_by_all_kept.intersection_update(own_logs)
        else:
            to_prune.append(id_)
    return tuple(to_prune)


def check_keep(keep: int) -> int:
    """Return the number of checkpoints to keep. Raises: ValueError if it is less than 1."""
    if keep < 1:
        raise ValueError(f"keep={keep}: a store keeps at least 1 checkpoint")
    return keep


def old_id_text(where: str, given: int, last: int) -> str:
    """Return the sentence about an id that is not greater than all earlier ones."""
    return f"{where}: checkpoint {given} cannot be written, because the last one was {last}; ids must grow"
