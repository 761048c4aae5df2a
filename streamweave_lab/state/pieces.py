"""Large state is stored in pieces, which later checkpoints share. To a store they are only bytes."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from hashlib import sha256
from uuid import uuid4

from streamweave_lab.errors import StateError

PIECE_BYTES = 4_000_000
"""About the largest size of a piece."""
_OF_ONE_CHECKPOINT = "whole-"
"""How the name of a log begins that a store has made of a large state."""


class LostPiecesError(StateError):
    """A store lacks pieces that it had been given before. The next checkpoint must begin a new log."""


@dataclass(frozen=True, slots=True)
class Pieces:
    """The first `count` pieces of a log. A log only grows, and a piece in it never changes."""

    log: str = field(default_factory=lambda: uuid4().hex)
    count: int = 0
    size: int = 0
    """The bytes of all these pieces."""
    sha256: str = ""
    """Of all these pieces: for each in turn, the sha256 of the value so far, in hexadecimal, followed by the piece."""
    new: tuple[bytes | memoryview, ...] = field(default=(), repr=False)
    """The last of these pieces. A store has all others, and may have some of these from a write that seemed to fail."""

    def followed_by(self, pieces: Iterable[bytes | memoryview]) -> Pieces:
        """Return the log with further pieces, which are new."""
        more, digest = tuple(pieces), self.sha256
        for piece in more:
            digest = chained(digest, piece)
        size = self.size + sum(map(len, more))
        return replace(self, count=self.count + len(more), size=size, sha256=digest, new=self.new + more)


def chained(digest: str, piece: bytes | memoryview) -> str:
    """Return the sha256 of a log after a further piece."""
    both = sha256(digest.encode())
    both.update(piece)
    return both.hexdigest()


def cut_up(data: bytes) -> Pieces:
    """Return bytes as a log that no later checkpoint continues. Nothing is copied."""
    parts = (memoryview(data)[start : start + PIECE_BYTES] for start in range(0, len(data), PIECE_BYTES))
    return Pieces(_OF_ONE_CHECKPOINT + uuid4().hex).followed_by(parts)


def is_shared(log: str) -> bool:
    """Return whether several checkpoints of a graph may use a log."""
    return not log.startswith(_OF_ONE_CHECKPOINT)


def takes_pieces(store: object) -> bool:
    """Return whether a store can be given state in pieces. This never blocks.

    The answer turns to False when a PostgresStore finds that its user may not use the tables for pieces.
    """
    # Ask the class, because a user's wrapper may pass on every attribute of one of our stores.
    if not hasattr(type(store), "_takes_pieces") or any(overrides(store, m) for m in ("write", "write_in", "hold")):
        return False
    return getattr(store, "_takes_pieces", False) is True


def overrides(store: object, method: str) -> bool:
    """Return whether a user has replaced a method of a store."""
    owner = next((kind for kind in type(store).__mro__ if method in vars(kind)), None)
    return method in vars(store) or (owner is not None and not owner.__module__.startswith("streamweave_lab."))
