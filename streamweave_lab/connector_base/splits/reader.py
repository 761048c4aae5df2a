"""SplitReader and Chunk: the interface by which a `SplitSource` of your own reads its input.

A split is one timeline of the input, such as a partition of a topic. The source calls `add` for each split, and then
`read` again and again. The reader answers with chunks: the next items of a split, and the position after them, such as
an offset. Checkpoints save these positions, and after a restart `add` gets them back.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple


class Chunk(NamedTuple):
    """The next items of one split. A chunk without items can still report a position, an end or a backlog."""

    split: str
    """The name of the split."""
    items: list[Any]
    position: Any
    """Where the split continues after these items. Checkpoints keep it, so do not change it later."""
    ended: bool = False
    """Whether the split will never have more."""
    backlog: int | None = None
    """How many more items wait on the server, if that is known. A split with a backlog never counts as idle."""
    written_at: tuple[float, float] | None = None
    """When the first and the last of these items reached the server, in seconds since 1970. This gives the lag."""
    position_after: Callable[[int], Any] | None = None
    """A function that returns the position after the first n of these items, for a checkpoint that falls between them.
    It is called on the event loop. Without it, a resumed run reads the chunk again, and skips n items."""
    gap: str | None = None
    """A sentence that says which items are missing before these. The source then fails with a GapError."""


class SplitReader:
    """Reads the splits of a source; on workers, those of one shard. Define `add` and `read`.

    All calls come from one thread that belongs to the reader, so they may block.

    After a ConnectionError, a TimeoutError, or an HTTP client's error for the status 408, 425, 429 or most 5xx, the
    reader is closed, and a new one continues at the same positions, until that succeeds. The run is not ready
    meanwhile, and shows why. Any other error fails the source.
    """

    def add(self, split: str, position: Any) -> None:
        """Begin to read a split at the `position` of an earlier chunk; at its beginning if that is None.

        From one position, a split must always give the same items. If they are gone, say so in a chunk's `gap`.
        """
        raise NotImplementedError(f"{type(self).__name__} must define add")

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterable[Chunk]:
        """Return the next items of these splits, about `limit` at most of each.

        A split is left out of `splits` while it is far ahead of the others. If no split has an item,
        return nothing: at once, or after waiting for `timeout` seconds at most.
        """
        raise NotImplementedError(f"{type(self).__name__} must define read")

    def backlogs(self) -> Mapping[str, int]:
        """Return for each split how many items wait behind those that `read` has returned.

        If this is defined, it is called every second, also while the run is paused or too busy to read. So the run
        still knows its lag then, and whether the server can be reached.
        """
        return {}

    def remove(self, split: str) -> None:
        """Release a split that has ended, or that the source no longer lists."""

    def acknowledge(self, positions: Mapping[str, Any]) -> None:
        """Confirm to the server, if it needs that, that a durable checkpoint covers all items before these positions.

        A call may be repeated or left out, so each covers all earlier ones. The last call precedes `close`.
        """

    def why_not_replayable(self, positions: Mapping[str, Any]) -> str | None:
        """Look whether the items after these positions are still there. Return None if so, and else what is missing.

        A run asks this before its sinks remove rows in order to write them again. The answer is a clause such as "the
        log begins at 40". A position of None stands for the split's beginning. Change nothing: this is called before
        `add`, and for a rollback or rehearsal on a reader of its own, while an earlier run may still be reading.

        Without this method a reader is believed, except that one with `acknowledge` counts as having forgotten what it
        has acknowledged.
        """
        return None

    def close(self) -> None:
        """Release everything."""
