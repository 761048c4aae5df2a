"""Ranking, which a TopK sends, and Standings, from which one with `unique=` takes it: the newest item of each player.

A *player* is a value of `unique`. All are kept, because any may be among the best once others have fallen back. The
order is a sorted list in short pieces, so a change takes two binary searches and moves only the entries of one piece.
A minimum or a maximum of changing rows keeps its plain values in the same way.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator
from itertools import chain
from operator import itemgetter
from typing import Any, Generic, NamedTuple

from typing_extensions import TypeVar

T = TypeVar("T", bound=Any, default=Any)
K = TypeVar("K", bound=Any, default=Any)

Entry = tuple[Any, int, Any, Any]
"""A score, a number that is smaller for later items, the player and the item. The first two decide the order."""

_HALF_PIECE = 256


class Ranking(NamedTuple, Generic[K, T]):
    """The best items of one key so far, the best first."""

    key: K
    items: tuple[T, ...]


class Standings:
    """Entries in order. Iterating gives the best first."""

    def __init__(self) -> None:
        self._pieces: list[list[Entry]] = [[]]
        """The entries, worst first. Only the first piece may be empty."""

    def __len__(self) -> int:
        return sum(map(len, self._pieces))

    def __iter__(self) -> Iterator[Entry]:
        return chain.from_iterable(map(reversed, reversed(self._pieces)))

    def __reversed__(self) -> Iterator[Entry]:
        return chain.from_iterable(self._pieces)

    def add(self, entry: Entry) -> None:
        """Put an entry in its place. If its score cannot be compared with the others, raise and change nothing."""
        index, piece = self._piece_for(entry)
        insort(piece, entry)
        if len(piece) == 2 * _HALF_PIECE:
            self._pieces[index : index + 1] = piece[:_HALF_PIECE], piece[_HALF_PIECE:]

    def remove(self, entry: Entry) -> None:
        """Remove an entry that was added."""
        index, piece = self._piece_for(entry)
        del piece[bisect_left(piece, entry)]
        if index and not piece:
            del self._pieces[index]

    def _piece_for(self, entry: Entry) -> tuple[int, list[Entry]]:
        index = bisect_right(self._pieces, entry, lo=1, key=itemgetter(0)) - 1
        return index, self._pieces[index]
