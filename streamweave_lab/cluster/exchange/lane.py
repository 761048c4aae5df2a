"""Lane: sorts items by their receiving shards, into as few batches as the watermarks between them allow."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, Protocol, TypeVar

from streamweave_lab.cluster.exchange.blocks import CarriedWatermarks, Entry
from streamweave_lab.cluster.exchange.texts import SEPARATOR, JoinedTexts
from streamweave_lab.graph.batch import Batch, Watermark


class Pile(Protocol):
    """Items that will become one batch for each receiver."""

    def entries(self) -> Iterator[tuple[int, Entry]]:
        """Yield each receiver that has items, with their entries."""


class RowPile:
    """A Pile of Python objects."""

    def __init__(self) -> None:
        self._items: dict[int, list[Any]] = defaultdict(list)
        self._times: dict[int, list[float]] = defaultdict(list)
        self._watermarks: dict[int, list[float]] = defaultdict(list)

    def add(self, shards: Sequence[int] | int, lists: Sequence[Sequence[Any]]) -> None:
        """Add a list of items, and perhaps one each of their times and watermarks. `shards` has their receivers."""
        for by_shard, values in zip((self._items, self._times, self._watermarks), lists, strict=False):
            if isinstance(shards, int):
                by_shard[shards] += values
            else:
                any(map(list.append, map(by_shard.__getitem__, shards), values))  # a loop that runs in C

    def entries(self) -> Iterator[tuple[int, Entry]]:
        """Yield each receiver that has items, with their entries."""
        for shard, items in self._items_by_shard().items():
            if self._watermarks:
                yield shard, CarriedWatermarks(self._watermarks[shard])
            yield shard, Batch(items, self._times.get(shard))

    def _items_by_shard(self) -> dict[int, Any]:
        return self._items


class TextPile(RowPile):
    """A Pile of items that `are_texts`."""

    def __init__(self) -> None:
        super().__init__()
        self._joined: dict[int, list[str]] = defaultdict(list)
        self._lengths: dict[int, int] = defaultdict(int)

    def add(self, shards: Sequence[int] | int, lists: Sequence[Sequence[Any]]) -> None:
        """Add items, and join them at once."""
        super().add(shards, lists)
        for shard, texts in self._items.items():
            self._joined[shard].append(SEPARATOR.join(texts))
            self._lengths[shard] += len(texts)
        self._items.clear()

    def _items_by_shard(self) -> dict[int, Any]:
        return {
            shard: JoinedTexts(SEPARATOR.join(parts), self._lengths[shard]) for shard, parts in self._joined.items()
        }


P = TypeVar("P", bound=Pile)


class Lane:
    """The entries for the next block of each receiver, in order."""

    def __init__(self, receivers: Sequence[int]) -> None:
        self._entries: dict[int, list[Entry]] = {receiver: [] for receiver in receivers}
        self._pile: Pile | None = None
        self._form: object = None
        """Describes the pile's items, such as the types of their columns. A batch has items of only one form."""
        self._watermark: Watermark | None = None
        """The watermark after the entries, and before the pile. A newer one replaces it while no items follow."""

    def pile(self, kind: type[P], form: object) -> P:
        """Return the pile for the next items. It is a new one unless the last items had this kind and form too."""
        if type(self._pile) is not kind or form != self._form:
            self._close()
            self._pile = kind()
            self._form = form
        return self._pile

    def add_watermark(self, mark: Watermark) -> None:
        """Send all receivers a watermark with a time, after the items so far."""
        if self._pile is not None:
            self._close()
        self._watermark = mark

    def add_to_all(self, entry: Entry) -> None:
        """Send all receivers an entry, after the items so far."""
        self._close()
        for entries in self._entries.values():
            entries.append(entry)

    def extend(self, other: Lane) -> None:
        """Move all that another lane has to the end of this one."""
        self._close()
        for receiver, entries in other.take().items():
            self._entries[receiver] += entries

    def take(self) -> dict[int, list[Entry]]:
        """Return all entries by receiver, and begin again."""
        self._close()
        taken = self._entries
        self._entries = {receiver: [] for receiver in taken}
        return taken

    def _close(self) -> None:
        if self._watermark is not None:
            for entries in self._entries.values():
                while entries and type(entries[-1]) is Watermark:  # the newer one replaces them
                    entries.pop()
                entries.append(self._watermark)
        if self._pile is not None:
            for receiver, entry in self._pile.entries():
                self._entries[receiver].append(entry)
        self._pile = self._watermark = None
