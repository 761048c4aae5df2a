"""Lane: sorts items by their receiving shards, into as few batches as the watermarks between them allow."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import repeat
from typing import Any, Protocol

from streamweave_lab.cluster.exchange.blocks import Carried, Entry
from streamweave_lab.graph.batch import Batch, Watermark


class Pile(Protocol):
    """Items that will become one batch for each receiver."""

    def entries(self) -> Iterator[tuple[int, Entry]]:
        """Yield each receiver that has items, with their entries."""


class RowPile:
    """A Pile of Python objects. It has a list for the items, and perhaps one each for their times and watermarks."""

    def __init__(self, list_count: int) -> None:
        self._lists: list[dict[int, list[Any]]] = [defaultdict(list) for _ in range(list_count)]

    def add(self, shards: Sequence[int] | int, lists: Sequence[Sequence[Any]]) -> None:
        """Add items. `shards` has the receiver of each, or is that of all."""
        for by_shard, values in zip(self._lists, lists, strict=True):
            if isinstance(shards, int):
                by_shard[shards] += values
            else:
                any(map(list.append, map(by_shard.__getitem__, shards), values))  # a loop that runs in C

    def entries(self) -> Iterator[tuple[int, Entry]]:
        """Yield each receiver that has items, with their entries."""
        for shard in self._lists[0]:
            lists = [by_shard[shard] for by_shard in self._lists]
            yield from zip(repeat(shard), [*map(Carried, lists[2:]), Batch(*lists[:2])])


class Lane:
    """The entries for the next block of each receiver, in order."""

    def __init__(self, receivers: Sequence[int]) -> None:
        self._entries: dict[int, list[Entry]] = {receiver: [] for receiver in receivers}
        self._pile: Pile | None = None
        self._form: object = None
        """What the items of the pile have in common. Others cannot be in one batch with them."""
        self._watermark: Watermark | None = None
        """The watermark after the entries, and before the pile. A newer one replaces it while no items follow."""

    def pile(self, kind: Any, form: object) -> Any:
        """Return the pile for the next items. It is a new `kind(form)`, unless the last items had that form too."""
        if self._pile is None or form != self._form:
            self._close()
            self._pile = kind(form)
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
