"""Large state is stored in pieces, which later checkpoints share. To a store they are only bytes."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from hashlib import sha256
from uuid import uuid4

from streamweave_lab.errors import StateError

PIECE_BYTES = 4_000_000
"""About the largest size of a piece."""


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
    new: tuple[bytes, ...] = field(default=(), repr=False)
    """The last of these pieces. A store has all others, and may have some of these from a write that seemed to fail."""

    def followed_by(self, pieces: Iterable[bytes]) -> Pieces:
        """Return the log with further pieces, which are new."""
        more, digest = tuple(pieces), self.sha256
        for piece in more:
            chained = sha256(digest.encode())
            chained.update(piece)
            digest = chained.hexdigest()
        size = self.size + sum(map(len, more))
        return replace(self, count=self.count + len(more), size=size, sha256=digest, new=self.new + more)


def takes_pieces(store: object) -> bool:
    """Return whether a store can be given state in pieces."""
    return getattr(store, "_takes_pieces", False) is True
