"""SplitPlace: the read position of one split of a `SplitSource`, in memory and in a checkpoint.

A split is one timeline of a source, such as a partition. The user's reader returns its items in chunks, each with the
position after it, such as an offset. The items then wait in the split's buffer until the source sends them. So a
checkpoint may fall in the middle of a chunk. It then saves the position before that chunk, and how many items to skip.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from streamweave_lab.connector_base.splits.reader import Chunk
from streamweave_lab.connector_base.splits.split import Split, UndecodedInput
from streamweave_lab.helpers.clock import SYSTEM_CLOCK


@dataclass(eq=False)
class SplitPlace:
    """Where the reader continues with one split."""

    split: Split
    """The buffer of items that were read and not sent."""
    position: Any = None
    """The reader's position after the last chunk; None at the beginning."""
    skip: int = 0
    """How many items after `position` were sent by an earlier run, and must be dropped when they are read again."""
    is_over: bool = False
    """Whether the reader has said that the split will never have more items."""
    is_listed: bool = False
    """Whether the last answer of `SplitSource.splits` had this split."""
    taken: int = 0
    """How many items the reader has returned since the split began, or was last listed again."""

    def snapshot(self) -> list[Any]:
        """Return the place after the items that were sent, as [position, skip, is_over, the split's counters]."""
        unsent = self.split.unsent()  # None if the buffer is empty
        if unsent is None:
            return [self.position, self.skip, self.is_over, self.split.marks()]
        chunk_start, sent_of_chunk = unsent
        position, skipped, position_after = chunk_start  # the tuple that `add_chunk` has put into the buffer
        skip = skipped + sent_of_chunk
        if skip and position_after is not None:  # the reader can name the exact position inside the chunk
            position, skip = position_after(skip), 0
        return [position, skip, False, self.split.marks()]

    def add_chunk(self, chunk: Chunk, *, may_refuse: bool) -> None:
        """Put the items of a chunk into the split's buffer, except those to skip, and advance the position.

        `may_refuse` says whether the chunk may contain `UndecodedInput` entries, which stand for undecodable input.
        """
        split, items = self.split, chunk.items
        if chunk.gap is not None:  # the server has lost items before this chunk, and those to skip are among them
            self.skip = 0
        skipped = min(self.skip, len(items))
        chunk_start = (self.position, skipped, chunk.position_after)
        split.put(
            items[skipped:] if skipped else items,
            chunk_start,
            has_refused=may_refuse and UndecodedInput in set(map(type, items)),
            written_at=chunk.written_at,
        )
        self.taken += len(items)
        if chunk.position is not None:
            self.position = chunk.position
            self.skip -= skipped
        if chunk.written_at is not None:
            _, split.caught_up_at = chunk.written_at  # when the chunk's last item reached the server
        self.is_over = self.is_over or chunk.ended
        split.has_ended = self.is_over

    def note_backlog(self, backlog: int | None) -> None:
        """Record how many items wait on the server, behind those that were read; None if that is not known."""
        split = self.split
        split.backlog = 0 if split.has_ended else backlog
        if split.backlog == 0:
            split.caught_up_at = SYSTEM_CLOCK.wall()
