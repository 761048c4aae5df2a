"""Incremental snapshots: save only the keys of a node's tables that have changed since the last checkpoint.

A table is the keyed state of a node, like a large dictionary that notes which keys were used. Its stored form is a log:
first a base with all keys, and then the changes of each checkpoint. When the changes outweigh the base, a new log
begins.

At a checkpoint `StateLog.taking` encodes the changes into frames, each a few keys with their values. It does so on the
event loop, over several turns; the bytes are the copy, and they go to a `FrameSpool`, a temporary file. The thread that
writes the checkpoint then packs the frames into pieces, the chunks of bytes that a store keeps as files or rows. The
"weight" of a value is an estimate of the work of copying or encoding it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from streamweave_lab.errors import StateError
from streamweave_lab.graph.copying.value_shapes import is_lighter
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.operators.deep_copies.copies import copy_state, copying_snapshot, copying_state
from streamweave_lab.operators.keyed.table import SAVED_AT_ONCE, Change, HasTables, StateTable
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.state.codec.delta_spool import FrameSpool
from streamweave_lab.state.codec.deltas import ENCODING, DeltaFrame, TableMark, last_frame, with_tables
from streamweave_lab.state.committing import Committing
from streamweave_lab.state.pieces import Pieces, pieces_of
from streamweave_lab.state.store import EncodedState

SMALL_STATE = 64_000
"""Tables up to this weight are saved whole, in the format that earlier versions read."""
_FRAME_WEIGHT = 32_000
"""A frame of this weight is encoded in about a millisecond."""
_PIECE_COST = 1000
"""A piece counts as so many bytes more, because it is a file or a row of its own."""
_SMALL_KEY_BYTES = 200
"""Up to so many stored bytes for a key with its value, noting that key takes a large share of the memory again."""
_PLAIN_KEYS = frozenset((int, str, bytes, bool, type(None)))


class _UnequalKeyError(Exception):
    """A key is not equal to itself after it was stored, as NaN is not. So a later change could not replace it."""


class _Log:
    """One base and its changes. The event loop adds frames, and the thread that writes packs them into pieces."""

    def __init__(self, keys: int, *, remembers: bool) -> None:
        self.pieces = Pieces()
        self.tables = 0
        """How many table numbers were given out."""
        self.unpacked: deque[LoggedState] = deque()
        """The snapshots whose frames are not in `pieces` yet, the oldest first."""
        self.frames = FrameSpool()
        """Takes the frames of the next snapshot."""
        self.remembers = remembers
        """Whether `frames` keeps all frames, for a node that supervision may restart from its last checkpoint."""
        self.is_broken = False
        """Whether some changes could not be saved, so that later ones are useless."""
        self._base_keys = keys
        """How many keys the base has."""
        self._base_bytes = 0
        """The size of the base; 0 until it is packed."""

    def should_be_replaced(self, tables: Sequence[StateTable]) -> bool:
        """Return whether to begin a new log: the changes outweigh the base, or most keys are gone or new."""
        keys = sum(map(len, tables))
        # A table that does not note its changes is written whole, so its keys count as new.
        tracked_keys = sum(len(table) for table in tables if table.notes_changes)
        has_grown = self._base_bytes > 0 and self._cost() > 2 * self._base_bytes
        are_most_gone = 2 * keys < self._base_keys
        are_most_new = 2 * tracked_keys < keys
        return self.is_broken or has_grown or are_most_gone or are_most_new

    def noted_share(self) -> float:
        """Return the share of its keys that a table may note as changed. Ask only after the base has its frames."""
        base_bytes = self._base_bytes or self.frames.size
        return 1 / 7 if base_bytes < _SMALL_KEY_BYTES * self._base_keys else 1 / 2

    def _cost(self) -> int:
        """Return the bytes that the log takes in the store."""
        return self.pieces.size + _PIECE_COST * self.pieces.count

    def pack_next(self) -> None:
        """Pack the frames of the oldest unpacked snapshot into pieces."""
        state = self.unpacked[0]
        self.pieces = self.pieces.followed_by(pieces_of(state.frames.encoded(state.numbers)))
        if not self._base_bytes:
            self._base_bytes = self._cost()
        state.pieces = self.pieces
        self.unpacked.popleft()


@dataclass(eq=False)
class LoggedState:
    """The `state` of a NodeSnapshot whose tables are in a log."""

    log: _Log
    snapshot: Any
    """A copy of the node's snapshot, with a `TableMark` as the placeholder for each table."""
    frames: FrameSpool
    numbers: range
    """Which of the `frames` this state adds to the log."""
    pieces: Pieces | None = None
    """The log up to and including this state; None until it is packed. Its `new` pieces are not in the store yet."""

    def encoded(self, whole: dict[str, Any], version: int) -> EncodedState:
        """Return the node's checkpoint entry `whole` for the store, with this as its "state".

        It is called in the thread that writes. Raises: StateError.
        """
        try:
            while self.pieces is None and not self.log.is_broken:
                self.log.pack_next()
        except StateError:
            self.lost()
            raise
        if self.pieces is None:
            raise StateError("the changes before these could not be saved")
        return EncodedState(version, ENCODING, last_frame(whole | {"state": self.snapshot}), self.pieces)

    def saved(self) -> None:
        """Forget the pieces, now that the store has them. Until then each checkpoint brings them again."""
        if self.pieces is not None:
            later = self.log.pieces.count - self.pieces.count
            unsaved = self.log.pieces.new[-later:] if later else ()  # those of later checkpoints
            self.log.pieces = replace(self.log.pieces, new=unsaved)
            self.pieces = replace(self.pieces, new=())
            if not self.log.remembers:
                self.frames = self.log.frames = FrameSpool()  # this frees the file

    def lost(self) -> None:
        """Note that this state was not saved, so that the next checkpoint begins a new log."""
        self.log.is_broken = True

    def value(self) -> Any:
        """Return the plain snapshot. This must be the node's newest state, in a log that remembers its frames."""
        assert self.log.remembers  # noqa: S101 - only a node that supervision restarts is asked
        return with_tables(self.snapshot, self.frames.first(self.numbers.stop))


class StateLog:
    """Takes the snapshots of one node, whose store can keep state in pieces."""

    def __init__(self, node: Node, *, may_restart: bool, is_taken: Callable[[], bool] = lambda: True) -> None:
        self._node = node
        self._may_restart = may_restart
        self._store_takes_pieces = is_taken
        """Says whether the store still accepts pieces. That a database refuses them is known only when it has answered.
        """
        self._log: _Log | None = None

    @staticmethod
    def suits(node: Node) -> bool:
        """Return whether every change in a node's tables is known, and nobody else needs its whole snapshots."""
        if not isinstance(node, HasTables) or node.pickled_state:
            return False
        follows_commits = isinstance(node, Committing) or hasattr(node, "after_commit")
        # In these hooks, a user's own code could change a table without noting the key.
        return not follows_commits and users_hook(node, ("snapshot", *node._hooks_that_touch)) is None

    def taking(self) -> Generator[None, None, Any]:
        """Return a LoggedState, or a plain copy if the state is small. Yield often, so that the caller can pause."""
        assert isinstance(self._node, HasTables)  # noqa: S101 - see `suits`
        tables = self._node._state_tables()
        log = self._log
        self._log = None  # if this work is dropped halfway, some changes are in no log
        # `parts` are the containers in which a table keeps its keys and values.
        parts = (part for table in tables for part in table.parts())
        if self._store_takes_pieces() and not is_lighter(parts, SMALL_STATE):
            if log is None or log.should_be_replaced(tables):
                log = _Log(sum(map(len, tables)), remembers=self._may_restart)
            try:
                return (yield from self._log_tables(log, tables))
            except (StateError, RuntimeError, LookupError):
                # Fall back to a whole snapshot. If a value cannot be stored, its error then says where that is.
                # The other errors mean that a notebook's cell has changed the table meanwhile.
                pass
        for table in tables:
            table.forget_changes()
        return (yield from copying_snapshot(self._node))

    def _log_tables(self, log: _Log, tables: Sequence[StateTable]) -> Generator[None, None, LoggedState]:
        """Add the changes of all tables to `log`, and return the snapshot that refers to them."""
        frames = log.frames
        first = frames.count
        placeholders = {}
        for table in tables:
            number = yield from frames.paced(_add_table(log, table, frames))
            placeholders[id(table)] = TableMark(number, table.form)
            yield
        for table in tables:
            table.noted_share = log.noted_share()
        snapshot = yield from copying_snapshot(self._node, placeholders)
        state = LoggedState(log, snapshot, frames, range(first, frames.count))
        log.unpacked.append(state)
        self._log = log
        return state


def _add_table(log: _Log, table: StateTable, frames: FrameSpool) -> Generator[None, None, int]:
    """Add the frames for what has changed in a table, and return its number in the log."""
    name, number = table.stored_as or ("", 0)  # the log that the table was last written to, and its number there
    if name == log.pieces.log and (changes := table.changes()) is not None:
        try:
            yield from _encode_changes(table, number, _checked(changes), frames)
            return number
        except _UnequalKeyError:
            pass
    # The table is new to this log, or its changes are of no use: write all of it under a new number.
    log.tables += 1
    table.stored_as = log.pieces.log, log.tables
    yield from _encode_changes(table, log.tables, table.everything(), frames)
    return log.tables


def _checked(changes: Iterable[Change]) -> Iterator[Change]:
    """Yield the changes. Raises: _UnequalKeyError if a key differs from itself after encoding and decoding."""
    for kind, keys in changes:
        if not _PLAIN_KEYS.issuperset(map(type, keys)) and decode(encode(keys)) != keys:
            raise _UnequalKeyError
        yield kind, keys


def _encode_changes(table: StateTable, number: int, changes: Iterable[Change], frames: FrameSpool) -> Generator[None]:
    """Encode the changes of the table with this number into `frames`, and yield after each frame."""
    keys_per_frame = 64  # adapts, so that each frame stays just below _FRAME_WEIGHT
    for kind, keys in changes:
        done = 0
        while done < len(keys):
            frame_keys = [*keys[done : done + keys_per_frame]]
            values = [] if kind == "remove" else table.values_of(frame_keys)
            if table.save is not None:  # it turns a value into plain data
                for at in range(0, len(values), SAVED_AT_ONCE):  # a user's `save` may be slow, also for light values
                    values[at : at + SAVED_AT_ONCE] = map(table.save, values[at : at + SAVED_AT_ONCE])
                    yield
            if is_lighter((frame_keys, values), _FRAME_WEIGHT):
                frames.add(DeltaFrame(kind, number, encode([frame_keys, values])))
                keys_per_frame = max(keys_per_frame, len(frame_keys) + 1 + len(frame_keys) // 4)  # a quarter more
            elif len(frame_keys) > 1:  # too heavy, so try again with fewer keys
                keys_per_frame = len(frame_keys) // 2
                yield
                continue
            else:  # one large value: it is copied in turns, and encoded in a thread
                frames.add(DeltaFrame(kind, number, (yield from copying_state([frame_keys, values]))))
            done += len(frame_keys)
            yield
        yield


def plain_copy(state: Any) -> Any:
    """Return a copy of the state in a node's newest NodeSnapshot, as `restore` takes it."""
    return copy_state(state.value() if isinstance(state, LoggedState) else state)
