"""SplitReader and Chunk: what a source in splits of your own reads with."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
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


class SplitReader:
    """Reads the splits of one loop or shard. Define `add` and `read`. All calls come from one thread, and may block.

    After a ConnectionError or TimeoutError the reader is closed, and a new one continues at the same positions, until
    that succeeds. The run is not ready meanwhile, and shows why. Any other error fails the source.
    """

    def add(self, split: str, position: Any) -> None:
        """Begin to read a split at the `position` of an earlier chunk; at its beginning if that is None.

        From one position, a split must always give the same items. If they are gone, raise an error that says so.
        """
        raise NotImplementedError(f"{type(self).__name__} must define add")

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterable[Chunk]:
        """Return the next items of these splits, about `limit` at most of each. The others are far ahead, and wait.

        If none has an item, return nothing: at once, or after waiting for `timeout` seconds at most.
        """
        raise NotImplementedError(f"{type(self).__name__} must define read")

    def remove(self, split: str) -> None:
        """Release a split that has ended, or that the source no longer lists."""

    def acknowledge(self, positions: Mapping[str, Any]) -> None:
        """Act on a durable checkpoint, which has all items before these positions. The last call precedes `close`.

        A call may be repeated or left out, so each covers all earlier ones.
        """

    def close(self) -> None:
        """Release everything."""


__all__ = ["Chunk", "SplitReader"]
