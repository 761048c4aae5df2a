"""Watch the reader of a source in splits for `check_source`, and compare what two readings gave of each split."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.testing.equality import are_equal


def watched(source: SplitSource[Any], limit: int) -> SplitSource[Any]:
    """Return a source that sends (split, item), and whose reader is asked for at most `limit` items at once."""

    class Watched(type(source)):  # type: ignore[misc]  # the class is only known now
        def reader(self) -> Any:
            reader = super().reader()
            return _WatchedReader(reader, limit) if isinstance(reader, SplitReader) else reader

    Watched.__name__ = type(source).__name__
    source.__class__, source.time, source.ahead = Watched, None, None
    return source


class _WatchedReader(SplitReader):
    def __init__(self, reader: SplitReader, limit: int) -> None:
        self._reader, self._limit, self._reads = reader, limit, 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._reader, name)  # a source may ask its reader for more, such as the names of the splits

    def add(self, split: str, position: Any) -> None:
        self._reader.add(split, position)

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        self._reads += 1
        asked = splits[1:] if splits[1:] and self._reads % 2 else splits  # as if the first were far ahead
        chunks: Iterable[Any] = self._reader.read(asked, min(limit, self._limit), timeout)
        for chunk in chunks:
            is_chunk = isinstance(chunk, Chunk) and isinstance(chunk.items, list)  # if not, the source says so
            if is_chunk and chunk.items and chunk.split in splits and chunk.split not in asked:
                raise AssertionError(
                    f"the source breaks a promise: read was asked for {list(asked)}, and gave items of "
                    f"{chunk.split!r}; without that, a split that is far ahead cannot wait"
                )
            yield chunk._replace(items=[(chunk.split, item) for item in chunk.items]) if is_chunk else chunk

    def remove(self, split: str) -> None:
        self._reader.remove(split)

    def close(self) -> None:
        self._reader.close()


def difference(first: list[tuple[str, Any]], second: list[tuple[str, Any]], *, is_complete: bool) -> str:
    """Say how the second reading differs from the first, or return "". Unless both are complete, either may go on."""
    splits: dict[str, tuple[list[Any], list[Any]]] = {}
    for side, items in enumerate((first, second)):
        for split, item in items:
            splits.setdefault(split, ([], []))[side].append(item)
    for split, (expected, found) in splits.items():
        for place, (one, other) in enumerate(zip(expected, found, strict=False)):
            if not are_equal(one, other):
                return f"item {place} of the split {split!r} is {other!r} instead of {one!r}"
        if is_complete and len(found) != len(expected):
            return f"the split {split!r} gave {len(found)} items instead of {len(expected)}"
    return ""
