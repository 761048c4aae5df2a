"""Pieces: the items of a split that has been given columns."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Any


class Pieces:
    """Lists and Columns that follow each other. It does as much as a split needs of a list."""

    def __init__(self, rows: list[Any]) -> None:
        self._pieces: list[Sequence[Any]] = [rows] if rows else []
        self._length = len(rows)

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[Any]:
        return chain.from_iterable(self._pieces)

    def __getitem__(self, first: slice) -> list[Any]:
        return list(chain.from_iterable(self.first(first.stop)))

    def __delitem__(self, first: slice) -> None:
        count, pieces = first.stop, self._pieces
        self._length -= count
        while pieces and count >= len(pieces[0]):
            count -= len(pieces.pop(0))
        if count:
            pieces[0] = pieces[0][count:]

    def extend(self, items: Sequence[Any]) -> None:
        """Add a piece. A list is copied, because its reader may empty it."""
        self._pieces.append(items[:])
        self._length += len(items)

    def first(self, count: int) -> list[Sequence[Any]]:
        """Return the pieces of the first `count` items."""
        found = []
        for piece in self._pieces:
            if count <= 0:
                break
            found.append(piece if len(piece) <= count else piece[:count])
            count -= len(piece)
        return found

    def make_rows(self, count: int, step: int, most: int) -> bool:
        """Turn up to `step` more of the first `most` items into rows. Return False if the first `count` are rows."""
        before = 0
        for index, piece in enumerate(self._pieces):
            if before < count and not isinstance(piece, list):
                step = min(step, most - before)
                self._pieces[index : index + 1] = filter(len, (list(piece[:step]), piece[step:]))
                return True
            before += len(piece)
        return False
