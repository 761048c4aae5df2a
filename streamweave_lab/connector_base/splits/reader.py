"""SplitReader and Chunk: what a source in splits of your own reads with."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple


class Chunk(NamedTuple):
    """The next items of one split. It may have none, and tell only of a position, an end or a backlog."""

    split: str
    items: list[Any]
    position: Any
    """Where the split continues after these items. Checkpoints keep it, so do not change it later."""
    ended: bool = False
    """Whether the split will never have more."""
    backlog: int | None = None
    """How many items wait behind these, if that is known. A split with a backlog is never idle."""
    written_at: tuple[float, float] | None = None
    """When the first and the last of these items reached their system, in seconds since 1970. This gives the lag."""
    position_after: Callable[[int], Any] | None = None
    """Returns the position after so many of these items, for a checkpoint that falls between them. It is called on the
    event loop. Without it, a resumed run reads the chunk again and skips by counting."""
    gap: str | None = None
    """A sentence that says which items are missing before these. The source then fails with a GapError."""


class SplitReader:
    """Reads the splits of one loop or shard. Define `add` and `read`. All calls come from one thread, and may block.

    After a ConnectionError or TimeoutError the reader is closed, and a new one continues at the same positions, until
    that succeeds. The run is not ready meanwhile, and shows why. Any other error fails the source.
    """

    def add(self, split: str, position: Any) -> None:
        """Begin to read a split at the `position` of an earlier chunk; at its beginning if that is None.

        From one position, a split must always give the same items. If they are gone, say so in a chunk's `gap`.
        """
        raise NotImplementedError(f"{type(self).__name__} must define add")

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterable[Chunk]:
        """Return the next items of these splits, about `limit` at most of each. The others are far ahead, and wait.

        If none has an item, return nothing: at once, or after waiting for `timeout` seconds at most.
        """
        raise NotImplementedError(f"{type(self).__name__} must define read")

    def backlogs(self) -> Mapping[str, int]:
        """Return for each split how many items wait behind those that `read` has returned.

        If this is defined, it is called every second, also in a pause and under backpressure. So the run still knows
        its lag then, and whether the system is away.
        """
        return {}

    def remove(self, split: str) -> None:
        """Release a split that has ended, or that the source no longer lists."""

    def acknowledge(self, positions: Mapping[str, Any]) -> None:
        """Act on a durable checkpoint, which has all items before these positions. The last call precedes `close`.

        A call may be repeated or left out, so each covers all earlier ones.
        """

    def close(self) -> None:
        """Release everything."""


__all__ = ["Chunk", "SplitReader"]
