"""Write only what has changed in a node's tables: a base with all keys, and at each checkpoint the keys used since.

The changes are encoded at the barrier, in turns. The bytes are the copy, so no large structure is built or freed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from streamweave_lab.errors import StateError
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.operators.keyed.table import SAVED_AT_ONCE, Change, HasTables, Table
from streamweave_lab.operators.values.copies import copy_state, copying_snapshot, copying_state
from streamweave_lab.operators.values.value_shapes import is_lighter
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.state.codec.deltas import ENCODING, Frame, TableMark, last_frame, with_tables
from streamweave_lab.state.committing import Committing
from streamweave_lab.state.pieces import PIECE_BYTES, Pieces
from streamweave_lab.state.store import EncodedState

SMALL_STATE = 64_000
"""Tables up to this weight are saved whole, in the format that earlier versions read."""
_FRAME_WEIGHT = 32_000
"""A frame of this weight is encoded in about a millisecond."""
_PIECE_COST = 1000
"""A piece counts as so many bytes more, because it is a file or a row of its own."""
_PLAIN_KEYS = frozenset((int, str, bytes, bool, type(None)))


class _UnequalKeyError(Exception):
    """A key is not equal to itself after it was stored, as NaN is not. So a later change could not replace it."""


class _Log:
    """One base and its changes. The event loop adds frames, and the thread that writes packs them into pieces."""

    def __init__(self, keys: int, *, remembers: bool) -> None:
        self.pieces = Pieces()
        self.tables = 0
        self.unpacked: deque[LoggedState] = deque()
        self.remembered: list[Frame] | None = [] if remembers else None
        """All frames, for a node that supervision may restart from its last checkpoint."""
        self.is_broken = False
        self._base_keys, self._base_bytes = keys, 0

    def is_worn(self, tables: Sequence[Table]) -> bool:
        """Return whether to begin a new log: the changes outweigh the base, or most keys are gone or new."""
        keys, noted = sum(map(len, tables)), sum(len(table) for table in tables if table.notes_changes)
        has_grown = self.pieces.size + _PIECE_COST * self.pieces.count > 2 * self._base_bytes > 0
        return self.is_broken or has_grown or 2 * keys < self._base_keys or 2 * noted < keys

    def pack_next(self) -> None:
        state = self.unpacked[0]
        self.pieces = self.pieces.followed_by(_packed(state.frames))
        self._base_bytes = self._base_bytes or self.pieces.size + _PIECE_COST * self.pieces.count
        state.pieces = self.pieces
        self.unpacked.popleft()


@dataclass(eq=False)
class LoggedState:
    """Stands for the state in a NodeSnapshot whose tables are in a log."""

    log: _Log
    snapshot: Any
    """A copy, with a mark in the place of each table."""
    frames: deque[Frame]
    """The frames that this state adds to the log. Packing takes them away."""
    pieces: Pieces | None = None

    def encoded(self, whole: dict[str, Any], version: int) -> EncodedState:
        """Return `whole` with this as its "state". Called in the thread that writes. Raises: StateError."""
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
            self.log.pieces = replace(self.log.pieces, new=self.log.pieces.new[-later:] if later else ())
            self.pieces = replace(self.pieces, new=())

    def lost(self) -> None:
        """Have the next checkpoint begin a new log."""
        self.log.is_broken = True

    def value(self) -> Any:
        """Return the plain snapshot. This must be the node's newest state, in a log that remembers."""
        assert self.log.remembered is not None  # noqa: S101 - only a node that supervision restarts is asked
        return with_tables(self.snapshot, self.log.remembered)


class StateLog:
    """Takes the snapshots of one node, whose store can keep state in pieces."""

    def __init__(self, node: Node, *, may_restart: bool, is_taken: Callable[[], bool] = lambda: True) -> None:
        self._node, self._may_restart = node, may_restart
        self._is_taken = is_taken
        """Whether the store still takes pieces. That a database refuses them is known only when it has answered."""
        self._log: _Log | None = None

    @staticmethod
    def suits(node: Node) -> bool:
        """Return whether every change in a node's tables is known, and nobody else needs its whole snapshots."""
        if not isinstance(node, HasTables) or node.pickled_state:
            return False
        hears_of_commits = isinstance(node, Committing) or hasattr(node, "after_commit")
        return not hears_of_commits and users_hook(node, ("snapshot", *node._hooks_that_touch)) is None

    def taking(self) -> Generator[None, None, Any]:
        """Return a LoggedState, or a copy of a small snapshot. Yield after each piece of the work."""
        assert isinstance(self._node, HasTables)  # noqa: S101 - see `suits`
        tables = self._node._state_tables()
        log, self._log = self._log, None  # if this work is dropped halfway, some changes are in no log
        if self._is_taken() and not is_lighter((part for table in tables for part in table.parts()), SMALL_STATE):
            if log is None or log.is_worn(tables):
                log = _Log(sum(map(len, tables)), remembers=self._may_restart)
            try:
                return (yield from self._logging(log, tables))
            except (StateError, RuntimeError, LookupError):
                # A value cannot be stored, and the whole snapshot says where it is. Or a cell has changed `items`.
                pass
        for table in tables:
            table.forget_changes()
        return (yield from copying_snapshot(self._node))

    def _logging(self, log: _Log, tables: Sequence[Table]) -> Generator[None, None, LoggedState]:
        frames: deque[Frame] = deque()
        marks = {}
        for table in tables:
            marks[id(table)] = TableMark((yield from _adding(log, table, frames)), table.form)
            yield
        state = LoggedState(log, (yield from copying_snapshot(self._node, marks)), frames)
        if log.remembered is not None:
            log.remembered += frames
        log.unpacked.append(state)
        self._log = log
        return state


def _adding(log: _Log, table: Table, frames: deque[Frame]) -> Generator[None, None, int]:
    """Add the frames for what has changed in a table, and return its number in the log."""
    name, number = table.stored_as or ("", 0)
    if name == log.pieces.log and (changes := table.changes()) is not None:
        try:
            yield from _encoding(table, number, _checked(changes), frames)
            return number
        except _UnequalKeyError:
            pass
    log.tables += 1
    table.stored_as = log.pieces.log, log.tables
    yield from _encoding(table, log.tables, table.everything(), frames)
    return log.tables


def _checked(changes: Iterable[Change]) -> Iterator[Change]:
    for kind, keys in changes:
        if not _PLAIN_KEYS.issuperset(map(type, keys)) and decode(encode(keys)) != keys:
            raise _UnequalKeyError
        yield kind, keys


def _encoding(table: Table, number: int, changes: Iterable[Change], frames: deque[Frame]) -> Generator[None]:
    most = 64
    for kind, keys in changes:
        done = 0
        while done < len(keys):
            some = [*keys[done : done + most]]
            values = [] if kind == "remove" else table.values_of(some)
            if table.save is not None:
                for at in range(0, len(values), SAVED_AT_ONCE):  # a user's `save` may be slow, also for light values
                    values[at : at + SAVED_AT_ONCE] = map(table.save, values[at : at + SAVED_AT_ONCE])
                    yield
            if is_lighter((some, values), _FRAME_WEIGHT):
                frames.append(Frame(kind, number, encode([some, values])))
                most = max(most, len(some) + 1 + len(some) // 4)
            elif len(some) > 1:
                most = len(some) // 2
                yield
                continue
            else:  # one large value: it is copied in turns, and encoded in the thread that writes
                frames.append(Frame(kind, number, (yield from copying_state([some, values]))))
            done += len(some)
            yield
        yield


def _packed(frames: deque[Frame]) -> Iterator[bytes]:
    """Take the frames away, and yield them in pieces."""
    piece = bytearray()
    while frames:
        piece += frames.popleft().encoded()
        while len(piece) >= PIECE_BYTES:
            yield bytes(piece[:PIECE_BYTES])
            del piece[:PIECE_BYTES]
    if piece:
        yield bytes(piece)


def plain_copy(state: Any) -> Any:
    """Return a copy of the state in a node's newest NodeSnapshot, as `restore` takes it."""
    return copy_state(state.value() if isinstance(state, LoggedState) else state)
