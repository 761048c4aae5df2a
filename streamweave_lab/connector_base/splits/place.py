"""Place: where a split of a SplitSource continues, in this run and after a checkpoint."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.reader import Chunk
from streamweave_lab.connector_base.splits.split import Refused, Split


@dataclass(eq=False)
class Place:
    """Where one split continues after the items that it has got."""

    split: Split
    position: Any = None
    skip: int = 0
    """How many items after `position` were sent before."""
    is_over: bool = False
    is_listed: bool = False
    taken: int = 0
    """How many items the reader has given since the split began, or was last listed again."""

    def saved(self) -> list[Any]:
        """Return what a checkpoint keeps: the place after the items that were sent."""
        position, skip = self.position, self.skip
        if (unsent := self.split.unsent()) is not None:
            (position, skip, position_after), sent = unsent
            skip += sent
            if skip and position_after is not None:
                position, skip = position_after(skip), 0
        return [position, skip, self.is_over and unsent is None, self.split.marks()]

    def take(self, chunk: Chunk, *, may_refuse: bool) -> None:
        """Give the items of a chunk to the split, without those that were sent before."""
        split, items = self.split, chunk.items
        if chunk.gap is not None:
            self.skip = 0
        skipped = min(self.skip, len(items))
        split.put(
            items[skipped:] if skipped else items,
            (self.position, skipped, chunk.position_after),
            has_refused=may_refuse and Refused in set(map(type, items)),
            written_at=chunk.written_at,
        )
        self.taken += len(items)
        if chunk.position is not None:
            self.position, self.skip = chunk.position, self.skip - skipped
        if chunk.written_at is not None:
            split.caught_up_at = chunk.written_at[1]
        self.is_over = split.has_ended = self.is_over or chunk.ended

    def note_backlog(self, backlog: int | None) -> None:
        """Note how many items wait behind those that were taken."""
        split = self.split
        split.backlog = 0 if split.has_ended else backlog
        if split.backlog == 0:
            split.caught_up_at = SYSTEM_CLOCK.wall()
