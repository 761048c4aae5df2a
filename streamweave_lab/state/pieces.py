"""Large state is stored in pieces, so that a checkpoint writes only what is new.

A piece is a chunk of a few megabytes. A log is a named, append-only list of pieces. The encoded state of a node is then
the first `count` pieces of a log, followed by a few bytes of the checkpoint's own. The next checkpoint appends the
changes to the same log, and shares all earlier pieces:

    checkpoint 7: pieces 0 to 2 of log "ab12", and its own bytes
    checkpoint 8: pieces 0 to 3 of log "ab12", and its own bytes

The engine makes the pieces. To a store they are only bytes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from hashlib import sha256
from uuid import uuid4

from streamweave_lab.errors import StateError
from streamweave_lab.state.spool import SpoolSpan

PIECE_BYTES = 4_000_000
"""About the largest size of a piece."""
_UNSHARED_PREFIX = "whole-"
"""Begins the name of a log that only one checkpoint uses. `cut_up` makes these, of large states."""


class LostPiecesError(StateError):
    """A store lacks pieces that it had been given before. The next checkpoint must begin a new log."""


@dataclass(frozen=True, slots=True)
class Pieces:
    """The first `count` pieces of a log. A log only grows, and a piece in it never changes."""

    log: str = field(default_factory=lambda: uuid4().hex)
    """The name of the log."""
    count: int = 0
    size: int = 0
    """The bytes of all these pieces."""
    sha256: str = ""
    """The running checksum of all these pieces, as `chained` computes it."""
    new: tuple[bytes | memoryview | SpoolSpan, ...] = field(default=(), repr=False)
    """The last pieces, which are still to be written. A write that seemed to fail may have stored some of them."""

    def followed_by(self, pieces: Iterable[bytes | memoryview | SpoolSpan]) -> Pieces:
        """Return the log with further pieces, which are new."""
        added = tuple(pieces)
        digest = self.sha256
        for piece in added:
            digest = chained(digest, bytes(piece))
        size = self.size + sum(map(len, added))
        return replace(self, count=self.count + len(added), size=size, sha256=digest, new=self.new + added)


def chained(digest: str, piece: bytes | memoryview) -> str:
    """Return the running checksum of a log after a further piece, given the `digest` before it."""
    hasher = sha256(digest.encode())
    hasher.update(piece)
    return hasher.hexdigest()


def pieces_of(data: SpoolSpan) -> Iterator[SpoolSpan]:
    """Cut spooled bytes into pieces. A store makes several copies of a piece, so each is a small share of all."""
    size = min(PIECE_BYTES, max(PIECE_BYTES // 4, len(data) // 50))
    return (data[start : start + size] for start in range(0, len(data), size))


def cut_up(data: bytes | SpoolSpan) -> Pieces:
    """Return bytes as a log that no later checkpoint continues. Nothing is copied."""
    log = Pieces(_UNSHARED_PREFIX + uuid4().hex)
    if isinstance(data, SpoolSpan):
        return log.followed_by(pieces_of(data))
    return log.followed_by(memoryview(data)[start : start + PIECE_BYTES] for start in range(0, len(data), PIECE_BYTES))


def is_shared(log: str) -> bool:
    """Return whether several checkpoints of a graph may use a log."""
    return not log.startswith(_UNSHARED_PREFIX)


def takes_pieces(store: object) -> bool:
    """Return whether a store can be given state in pieces. This never blocks.

    The answer turns to False when a PostgresStore finds that its user may not use the tables for pieces.
    """
    # Our stores have the flag `_takes_pieces`. Look for it on the class, because a user's wrapper may forward every
    # attribute to one of our stores.
    if not hasattr(type(store), "_takes_pieces"):
        return False
    if any(overrides(store, method) for method in ("write", "write_in", "hold")):  # a user's code expects whole states
        return False
    return getattr(store, "_takes_pieces", False) is True


def overrides(store: object, method: str) -> bool:
    """Return whether a user has replaced a method of a store, in a subclass or on the object itself."""
    owner = next((kind for kind in type(store).__mro__ if method in vars(kind)), None)
    return method in vars(store) or (owner is not None and not owner.__module__.startswith("streamweave_lab."))
