"""MixedItems: the buffer of a split whose reader delivers columns as well as lists of rows.

A split is one part of a source's input, such as a file or a partition. Its buffer holds items that wait to be sent.

A `Columns` is a batch of items that is stored column by column. It is a sequence, but iterating over it builds a Python
object (a row) for each item, which is slow. So this buffer keeps each batch as it came, as one *piece*.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Any


class MixedItems:
    """A queue of items that consists of lists and Columns. It replaces the plain list in `Split.items`.

    It has only the list operations that a split needs, and only slices from the start: `items[:n]`, `del items[:n]`.
    """

    def __init__(self, rows: list[Any]) -> None:
        self._pieces: list[Sequence[Any]] = [rows] if rows else []
        self._length = len(rows)

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[Any]:
        return chain.from_iterable(self._pieces)

    def __getitem__(self, prefix: slice) -> list[Any]:
        return list(chain.from_iterable(self.first_pieces(prefix.stop)))

    def __delitem__(self, prefix: slice) -> None:
        count, pieces = prefix.stop, self._pieces
        self._length -= count
        while pieces and count >= len(pieces[0]):
            count -= len(pieces.pop(0))
        if count:
            pieces[0] = pieces[0][count:]

    def extend(self, items: Sequence[Any]) -> None:
        """Add a piece. A list is copied, because its reader may empty it."""
        self._pieces.append(items[:])
        self._length += len(items)

    def first_pieces(self, count: int) -> list[Sequence[Any]]:
        """Return the pieces that hold the first `count` items. The last one is shortened to fit."""
        pieces = []
        for piece in self._pieces:
            if count <= 0:
                break
            pieces.append(piece if len(piece) <= count else piece[:count])
            count -= len(piece)
        return pieces

    def convert_some_to_rows(self, needed: int, step_size: int, limit: int) -> bool:
        """Do one step of turning the first `needed` items into rows. Return False if they were all rows already.

        A step converts at most `step_size` items. It may go past the first `needed`, but not past the first `limit`.
        """
        offset = 0
        for index, piece in enumerate(self._pieces):
            if offset < needed and not isinstance(piece, list):
                count = min(step_size, limit - offset)
                rows, remaining_columns = list(piece[:count]), piece[count:]
                self._pieces[index : index + 1] = [part for part in (rows, remaining_columns) if len(part)]
                return True
            offset += len(piece)
        return False
