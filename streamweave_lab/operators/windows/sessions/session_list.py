"""The sessions of a key that has many of them, stored so that finding or replacing one does not move all the others."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import islice
from operator import itemgetter
from typing import Any

OpenSession = tuple[int, float, float, bool, int, Any]
"""Number, start, end, whether it was sent and is open only for late items that are allowed, how many of its items were
not sent yet, accumulator. It is a plain tuple, which never changes, so a copy of its container is a snapshot."""

LARGEST = 512
"""How many sessions a block may have."""

_start = itemgetter(1)


class SessionList:
    """Sessions that do not overlap, the earliest first, in blocks of at most `LARGEST`."""

    __slots__ = ("_blocks", "_length", "_starts")

    def __init__(self, sessions: Iterable[OpenSession] = ()) -> None:
        rest = iter(sessions)
        self._blocks = list(iter(lambda: list(islice(rest, LARGEST // 2)), []))
        self._starts = [block[0][1] for block in self._blocks]
        """The start of the first session in each block."""
        self._length = sum(map(len, self._blocks))

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[OpenSession]:
        for block in self._blocks:
            yield from block

    def after(self, time: float) -> Iterator[OpenSession]:
        """Yield the sessions that end after `time`, the earliest first."""
        blocks, number = self._blocks, max(0, bisect_right(self._starts, time) - 1)
        if number == len(blocks):
            return
        block = blocks[number]
        index = max(0, bisect_right(block, time, key=_start) - 1)
        if block[index][2] <= time:
            index += 1
        yield from islice(block, index, None)
        for later in islice(blocks, number + 1, None):
            yield from later

    def replace(self, old: Iterable[OpenSession], new: OpenSession) -> None:
        """Replace some neighbouring sessions, or none, by a new one."""
        for session in old:
            self.remove(session)
        number = max(0, bisect_right(self._starts, new[1]) - 1)
        if number == len(self._blocks):
            self._blocks, self._starts = [[]], [new[1]]
        block = self._blocks[number]
        block.insert(bisect_right(block, new[1], key=_start), new)
        self._starts[number] = block[0][1]
        self._length += 1
        if len(block) > LARGEST:
            half = len(block) // 2
            self._blocks[number : number + 1] = [block[:half], block[half:]]
            self._starts.insert(number + 1, block[half][1])

    def remove(self, session: OpenSession) -> None:
        """Remove a session, which must be in the list."""
        number = bisect_right(self._starts, session[1]) - 1
        block = self._blocks[number]
        del block[bisect_right(block, session[1], key=_start) - 1]
        if block:
            self._starts[number] = block[0][1]
        else:
            del self._blocks[number], self._starts[number]
        self._length -= 1
