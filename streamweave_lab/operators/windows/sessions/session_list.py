"""SessionList: the open session windows of a key that has many of them, sorted by time.

In one long list, each insertion would move all later sessions. So the list is cut into blocks, and a session is found
by two binary searches: for its block, and within that block.

    _blocks = [[0-10, 20-30], [50-60, 70-80]]    (start-end of each session)
    _starts = [0, 50]

A block that grows too long is halved, and an empty one is removed. `SessionState` uses a tuple for few sessions.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Final

from streamweave_lab.operators.contents.slices import chunks_of

OpenSession = tuple[int, float, float, bool, int, Any]
"""One session: its serial number; start; end; whether it was sent, and is open only for late items that are allowed;
how many of its items were not sent yet; the accumulator of its aggregate.

It is a plain tuple, as checkpoints store it. It never changes, so a copy of its container is a snapshot.
"""

# The positions in an OpenSession.
SERIAL: Final = 0
START: Final = 1
END: Final = 2
IS_SENT: Final = 3
UNSENT_ITEMS: Final = 4
ACCUMULATOR: Final = 5

MAX_BLOCK_LENGTH = 512
"""How many sessions a block may have."""

start_of = itemgetter(START)


class SessionList:
    """Sessions that do not overlap, the earliest first, in blocks of at most `MAX_BLOCK_LENGTH`."""

    __slots__ = ("_blocks", "_length", "_starts")

    def __init__(self, sessions: Iterable[OpenSession] = ()) -> None:
        # Half full, to leave room.
        self._blocks: list[list[OpenSession]] = list(chunks_of(sessions, MAX_BLOCK_LENGTH // 2))
        self._starts = [block[0][START] for block in self._blocks]
        """The start of the first session in each block."""
        self._length = sum(map(len, self._blocks))

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[OpenSession]:
        return chain.from_iterable(self._blocks)

    def after(self, time: float) -> Iterator[OpenSession]:
        """Yield the sessions that end after `time`, the earliest first."""
        blocks = self._blocks
        # Find the last session that starts by `time`, or else the very first. All before it have ended by `time`.
        block_index = max(0, bisect_right(self._starts, time) - 1)
        if not blocks:
            return
        block = blocks[block_index]
        index = max(0, bisect_right(block, time, key=start_of) - 1)
        if block[index][END] <= time:
            index += 1
        yield from islice(block, index, None)
        for later in islice(blocks, block_index + 1, None):
            yield from later

    def replace(self, old: Iterable[OpenSession], new: OpenSession) -> None:
        """Replace some neighbouring sessions, or none, by a new one."""
        for session in old:
            self.remove(session)
        block_index = max(0, bisect_right(self._starts, new[START]) - 1)
        if not self._blocks:
            self._blocks = [[]]
            self._starts = [new[START]]
        block = self._blocks[block_index]
        block.insert(bisect_right(block, new[START], key=start_of), new)
        self._starts[block_index] = block[0][START]
        self._length += 1
        if len(block) > MAX_BLOCK_LENGTH:
            half = len(block) // 2
            self._blocks[block_index : block_index + 1] = [block[:half], block[half:]]
            self._starts.insert(block_index + 1, block[half][START])

    def remove(self, session: OpenSession) -> None:
        """Remove a session, which must be in the list."""
        block_index = bisect_right(self._starts, session[START]) - 1
        block = self._blocks[block_index]
        del block[bisect_right(block, session[START], key=start_of) - 1]
        if block:
            self._starts[block_index] = block[0][START]
        else:
            del self._blocks[block_index], self._starts[block_index]
        self._length -= 1
