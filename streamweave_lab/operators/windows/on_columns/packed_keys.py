"""PackedKeys: the base class for a dictionary by key in which some values are packed into NumPy arrays.

A packed key stays in the dictionary, and so keeps its place and is counted. Its value there is an `int`, which tells
where its numbers are; no usual value is one. `packing.py` says more. This module does not import NumPy.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import islice
from threading import RLock
from typing import Any

from streamweave_lab.operators.combining.holding import PAUSE
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.slices import SLICE, Pairs, chunks_of
from streamweave_lab.operators.contents.state_views import SeveralView, StateView

CHANGING = RLock()
"""Is held while packed values move, because views read them from other threads."""
_KEYS_AT_ONCE = 256


class PackedKeys(ABC):
    """The packed values of the dictionary `by_key`."""

    def __init__(self, by_key: dict[Any, Any]) -> None:
        self.by_key = by_key

    @abstractmethod
    def _values_at(self, places: list[int]) -> list[Any]:
        """Return the usual values for these packed ones."""

    @abstractmethod
    def _packed_keys(self) -> Iterable[Any]:
        """Return all keys that are packed, and perhaps others."""

    def _replace(self, keys: list[Any], places: list[int]) -> None:
        """Give packed keys their usual values."""
        self.by_key.update(zip(keys, self._values_at(places), strict=True))

    def _places_of(self, keys: Iterable[Any]) -> dict[Any, int]:
        return {key: place for key in keys if type(place := self.by_key.get(key)) is int}

    def unpack(self, keys: Iterable[Any]) -> None:
        """Give those of these keys that are packed their usual values."""
        if places := self._places_of(keys):
            with CHANGING:
                self._replace([*places], [*places.values()])

    def unpacking(self) -> Iterator[None]:
        """Unpack all keys, and yield for pauses."""
        for keys in chunks_of(self._packed_keys(), _KEYS_AT_ONCE):
            self.unpack(keys)
            yield from PAUSE

    def pairs_of(self, keys: list[Any]) -> Pairs:
        """Return those of these keys that are in the dictionary, with their usual values. From any thread."""
        with CHANGING:
            stored = {key: value for key in keys if (value := self.by_key.get(key)) is not None}
            places = {key: value for key, value in stored.items() if type(value) is int}
            stored.update(zip(places, self._values_at([*places.values()]), strict=True))
        return [*stored.items()]


def readable_keys(key_of: Callable[[Any], Any], items: Iterable[Any]) -> set[Any]:
    """Return the keys of items. One that has none is left out, as it will be refused."""
    keys = set()
    for item in items:
        with suppress(Exception):
            keys.add(key_of(item))
    return keys


class PackedView(StateView):
    """Shows the usual values in the place of packed ones."""

    def __init__(self, packed: PackedKeys, describe: Callable[[Any], Held] = Held) -> None:
        super().__init__(packed.by_key, describe)
        self._packed = packed

    def _unpacked(self, pairs: Pairs) -> Pairs:
        return self._packed.pairs_of([key for key, _ in pairs])

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield `(key, value)` in short lists."""
        return map(self._unpacked, super().slices(backwards=backwards))

    def sample(self) -> Iterator[Pairs]:
        """Yield pairs in short lists, and stop early if the node adds or removes a key meanwhile."""
        return map(self._unpacked, super().sample())

    def look_up(self, key: Any) -> Iterator[Held]:
        """Return the value of a key, if it has one."""
        return (self.describe(value) for _, value in self._packed.pairs_of([key]))


class PackedSeveralView(SeveralView):
    """The same for a dictionary in which each key has a collection of entries."""

    def __init__(self, packed: PackedKeys, describe: Callable[[Any], Held]) -> None:
        super().__init__(packed.by_key, describe)
        self._whole = PackedView(packed, lambda entries: entries)

    def parts(self) -> Iterable[StateView]:
        """Return a plain view, in which a key's whole collection is one value."""
        return (self._whole,)

    def count(self) -> int:
        """Return the number of entries of all keys."""
        return sum(len(entries) for pairs in self._whole.slices() for _, entries in pairs)

    def _rows(self, backwards: bool) -> Iterator[tuple[Any, Any]]:
        for pairs in self._whole.slices(backwards=backwards):
            for key, entries in pairs:
                in_order = [*entries][::-1] if backwards else entries
                yield from ((key, entry) for entry in in_order)

    def look_up(self, key: Any) -> Iterator[Held]:
        """Return the entries of a key, at most `SLICE` of them."""
        return map(self.describe, [*islice(next(self._whole.look_up(key), ()), SLICE)])
