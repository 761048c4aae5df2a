"""Merge slices into windows with about three merges for each result, however many slices a window has.

Time is divided into blocks as long as a window. So a window is the end of one block and the beginning of the next. Each
of these parts is a stack of slices, which grows or shrinks by a slice from one window to the next (van Herk 1992).

The blocks are fixed. So the order of the merges, and with it the rounding of floats, depends only on the window: not on
batches, shards or a resume.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from itertools import islice
from typing import Any, TypeVar

from streamweave_lab.operators.windows.slices.slice import Entry, Slice, Slices

T = TypeVar("T")
Merge = Callable[[Entry, Entry], Entry]

_PIECE = 128
"""How many keys to handle between two pauses."""


class Stacks:
    """Merges the windows of some slices. That is quick if each window is next to the one before.

    Its generators yield after each piece of the work.
    """

    def __init__(self, slices: Slices, merge: Merge) -> None:
        self._slices, self._merge = slices, merge
        self._front, self._back = _Stack(merge, is_front=True), _Stack(merge, is_front=False)
        self._border: int | None = None
        """The first slice of the later block."""
        self.changed: set[int] = set()
        """The slices that have got items after a window with them was merged. The caller must add these."""

    def merging(self, window: int) -> Generator[None, None, list[tuple[Any, Entry]]]:
        """Return the keys of a window in the order in which they arrived, each with its Entry. Do not change these."""
        grid, front, back = self._slices.grid, self._front, self._back
        low = window * grid.stride
        high, border = low + grid.width, low + -low % grid.width
        if border != self._border:
            self._border = border
            yield from front.clearing()
            yield from back.clearing()
        valid_from, valid_until = low, high
        if self.changed:
            valid_from = max([low, *(number + 1 for number in self.changed if number < border)])
            valid_until = min([high, *(number for number in self.changed if number >= border)])
            self.changed.clear()
        while front.numbers and front.numbers[-1] < valid_from:
            yield from front.popping()
        while back.numbers and back.numbers[-1] >= valid_until:
            yield from back.popping()
        for each in reversed(self._slices.between(low, front.numbers[-1] if front.numbers else border)):
            yield from front.pushing(each)
        for each in self._slices.between(back.numbers[-1] + 1 if back.numbers else border, high):
            yield from back.pushing(each)
        merge, merged = self._merge, front.merged.copy()
        for pairs in in_pieces(back.merged.items()):
            for key, later in pairs:
                earlier = merged.get(key)
                merged[key] = later if earlier is None else merge(earlier, later)
            yield
        return sorted(merged.items(), key=_arrival)


class _Stack:
    """The merged entries of slices, of which the one that was added last can be taken away. Nothing is subtracted."""

    def __init__(self, merge: Merge, *, is_front: bool) -> None:
        self._merge, self._is_front = merge, is_front
        self.merged: dict[Any, Entry] = {}
        self.numbers: list[int] = []
        self._replaced: list[dict[Any, Entry | None]] = []
        """For each slice: what `merged` had for its keys before."""

    def pushing(self, added: Slice) -> Iterator[None]:
        merge, merged, is_front = self._merge, self.merged, self._is_front
        replaced: dict[Any, Entry | None] = {}
        self.numbers.append(added.number)
        self._replaced.append(replaced)
        for pairs in in_pieces(added.panes.items()):
            for key, entry in pairs:
                known = replaced[key] = merged.get(key)
                if known is None:
                    merged[key] = entry
                elif is_front:
                    merged[key] = merge(entry, known)
                else:
                    merged[key] = merge(known, entry)
            yield

    def popping(self) -> Iterator[None]:
        merged = self.merged
        self.numbers.pop()
        for pairs in in_pieces(self._replaced.pop().items()):
            for key, entry in pairs:
                if entry is None:
                    del merged[key]
                else:
                    merged[key] = entry
            yield

    def clearing(self) -> Iterator[None]:
        self.merged, self.numbers = {}, []
        while self._replaced:
            self._replaced.pop()
            yield


def in_pieces(values: Collection[T]) -> Iterable[Iterable[T]]:
    """Return the values in pieces, each of which is a short piece of work."""
    if len(values) <= _PIECE:
        return (values,)
    rest = iter(values)
    return iter(lambda: list(islice(rest, _PIECE)), [])


def _arrival(pair: tuple[Any, Entry]) -> int:
    return pair[1][0]
