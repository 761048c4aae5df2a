"""Merge slices into sliding windows with about three merges for each result, however many slices a window has.

A slice is a short interval of time with an Entry, `(arrival number, accumulator)`, for each key. A window is `width`
consecutive slices, and the next one begins `stride` slices later. The slices are divided into blocks as long as a
window, so a window is the end of one block and the beginning of the next (van Herk 1992). With a width of 4:

    window 1 = slices 1 2 3 | 4       front stack: 3 2 1    back stack: 4
    window 2 = slices   2 3 | 4 5     front stack: 3 2      back stack: 4 5

Each stack knows the merge of its slices. From one window to the next, the front pops a slice, the back pushes one, and
one more merge joins the two. At the next block both are rebuilt.

The blocks are fixed. So the order of the merges, and with it the rounding of floats, depends only on the window: not on
batches, shards or a resume.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Sized
from typing import Any, TypeVar

from streamweave_lab.operators.contents.slices import chunks_of
from streamweave_lab.operators.windows.slices.slice import Entry, Slice, Slices

T = TypeVar("T")
Merge = Callable[[Entry, Entry], Entry]

_KEYS_PER_CHUNK = 128
"""How many keys to handle between two pauses."""


class Stacks:
    """Merges the windows of some slices. That is quick if each window is next to the one before.

    Its generators yield after each chunk of keys, so that the engine can pause them.
    """

    def __init__(self, slices: Slices, merge: Merge) -> None:
        self._slices = slices
        self._merge = merge
        self._front = _Stack(merge, is_front=True)
        self._back = _Stack(merge, is_front=False)
        self._border: int | None = None
        """The first slice of the later block; None before the first window."""
        self.changed: set[int] = set()
        """The slices that have got items after a window with them was merged. The caller must add these."""

    def merging(self, window: int) -> Generator[None, None, Iterator[tuple[Any, Entry]]]:
        """Return the keys of the window with this number, in arrival order, each with its Entry. Do not change them."""
        front, back = self._front, self._back
        low, border, high = self._slices.grid.slices_of(window)  # `border` is the start of a block
        if border != self._border:
            self._border = border
            yield from front.clearing()
            yield from back.clearing()
        # Pop the slices outside the window. A slice that has changed must go too, with all that lie on top of it.
        valid_from = low
        valid_until = high
        if self.changed:
            valid_from = max([low, *(number + 1 for number in self.changed if number < border)])
            valid_until = min([high, *(number for number in self.changed if number >= border)])
            self.changed.clear()
        while front.numbers and front.numbers[-1] < valid_from:
            yield from front.popping()
        while back.numbers and back.numbers[-1] >= valid_until:
            yield from back.popping()
        # Push what is missing. Both stacks grow away from the border.
        front_start = front.numbers[-1] if front.numbers else border
        for each in reversed(self._slices.between(low, front_start)):
            yield from front.pushing(each)
        back_end = back.numbers[-1] + 1 if back.numbers else border
        for each in self._slices.between(back_end, high):
            yield from back.pushing(each)
        merge = self._merge
        merged = front.merged.copy()
        for pairs in in_chunks(back.merged.items()):
            for key, later in pairs:
                earlier = merged.get(key)
                merged[key] = later if earlier is None else merge(earlier, later)
            yield
        arrivals = [arrival for arrival, _ in merged.values()]
        keys, entries = list(merged), list(merged.values())
        order = sorted(range(len(keys)), key=arrivals.__getitem__)
        return zip(map(keys.__getitem__, order), map(entries.__getitem__, order), strict=True)


class _Stack:
    """A stack of slices, and their merged entries by key.

    Popping a slice puts back the entries from before its push, because a maximum, say, cannot be subtracted.
    """

    def __init__(self, merge: Merge, *, is_front: bool) -> None:
        self._merge = merge
        self._is_front = is_front
        """Whether a slice that is pushed is earlier than the others. `merge` takes the earlier Entry first."""
        self.merged: dict[Any, Entry] = {}
        self.numbers: list[int] = []
        """The numbers of its slices; the top is last."""
        self._replaced: list[dict[Any, Entry | None]] = []
        """For each slice: what `merged` had for its keys before; None for a key that was new."""

    def pushing(self, added: Slice) -> Iterator[None]:
        merge, merged, is_front = self._merge, self.merged, self._is_front
        replaced: dict[Any, Entry | None] = {}
        self.numbers.append(added.number)
        self._replaced.append(replaced)
        for pairs in in_chunks(added.panes.items()):
            for key, entry in pairs:
                previous = replaced[key] = merged.get(key)
                if previous is None:
                    merged[key] = entry
                elif is_front:
                    merged[key] = merge(entry, previous)
                else:
                    merged[key] = merge(previous, entry)
            yield

    def popping(self) -> Iterator[None]:
        merged = self.merged
        self.numbers.pop()
        for pairs in in_chunks(self._replaced.pop().items()):
            for key, entry in pairs:
                if entry is None:
                    del merged[key]
                else:
                    merged[key] = entry
            yield

    def clearing(self) -> Iterator[None]:
        self.merged = {}
        self.numbers = []
        while self._replaced:  # one by one, because freeing them all at once could block the event loop
            self._replaced.pop()
            yield


def in_chunks(values: Iterable[T]) -> Iterable[Iterable[T]]:
    """Return the values in chunks, each of which is short work."""
    if isinstance(values, Sized) and len(values) <= _KEYS_PER_CHUNK:
        return (values,)
    return chunks_of(values, _KEYS_PER_CHUNK)
