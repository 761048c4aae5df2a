"""Help `check_source` with a source that reads several splits, such as the files of a folder or a topic's partitions.

Such a source gets its items from a `SplitReader`, in chunks that each belong to one split. The order between splits may
differ from one reading to the next. So `watched` wraps the reader to tag each item with its split, and `difference`
compares two readings split by split. The wrapper also checks that the reader gives only the splits it was asked for.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.testing.equality import are_equal


def watched(source: SplitSource[Any], limit: int) -> SplitSource[Any]:
    """Change `source` to send (split, item), and to ask its reader for at most `limit` items at once. Return it."""

    class Watched(type(source)):  # type: ignore[misc]  # the class is only known now
        def reader(self) -> Any:
            reader = super().reader()
            return _WatchedReader(reader, limit) if isinstance(reader, SplitReader) else reader

    Watched.__name__ = type(source).__name__  # error messages name the user's class
    source.__class__ = Watched  # unlike a new object, this keeps the arguments that the user gave
    # Turn event time off, because the user's `time=` function cannot read the pairs.
    source.time = None
    source.ahead = None  # the limit on event times in the future
    return source


class _WatchedReader(SplitReader):
    """Passes all calls on to the user's reader, but `read` gives (split, item) and at most `limit` items at once."""

    def __init__(self, reader: SplitReader, limit: int) -> None:
        self._reader = reader
        self._limit = limit
        self._reads = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._reader, name)  # a source may ask its reader for more, such as the names of the splits

    def add(self, split: str, position: Any) -> None:
        self._reader.add(split, position)

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        self._reads += 1
        # Every other read leaves out the first split, as the engine does with one that is far ahead in event time.
        skips_first = len(splits) > 1 and self._reads % 2 == 1
        asked = splits[1:] if skips_first else splits
        chunks: Iterable[Any] = self._reader.read(asked, min(limit, self._limit), timeout)
        for chunk in chunks:
            if not (isinstance(chunk, Chunk) and isinstance(chunk.items, list)):
                yield chunk  # the source itself reports what is wrong with it
                continue
            if chunk.items and chunk.split in splits and chunk.split not in asked:  # the split that was left out
                raise AssertionError(
                    f"the source breaks a promise: read was asked for {list(asked)}, and gave items of "
                    f"{chunk.split!r}; without that, a split that is far ahead cannot wait"
                )
            yield chunk._replace(items=[(chunk.split, item) for item in chunk.items])

    def remove(self, split: str) -> None:
        self._reader.remove(split)

    def close(self) -> None:
        self._reader.close()


def difference(first: list[tuple[str, Any]], second: list[tuple[str, Any]], *, is_complete: bool) -> str:
    """Say how the second reading differs from the first, or return "". Each is a list of (split, item).

    `is_complete` says that both have read the source to its end. Only then must each split have equally many items.
    """
    first_by_split = grouped(first)
    second_by_split = grouped(second)
    for split in {**first_by_split, **second_by_split}:
        expected = first_by_split.get(split, [])
        found = second_by_split.get(split, [])
        for place, (one, other) in enumerate(zip(expected, found, strict=False)):
            if not are_equal(one, other):
                return f"item {place} of the split {split!r} is {other!r} instead of {one!r}"
        if is_complete and len(found) != len(expected):
            return f"the split {split!r} gave {len(found)} items instead of {len(expected)}"
    return ""
