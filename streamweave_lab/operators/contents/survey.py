"""Count, measure and find the keys on a node's views. The generators here yield after each short piece of work."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from heapq import nlargest
from typing import Any

from streamweave_lab.operators.contents.facts import Due, Held
from streamweave_lab.operators.contents.key_texts import can_be_typed, key_text, meanings_of
from streamweave_lab.operators.contents.sizes import sizes_of
from streamweave_lab.operators.contents.state_views import StateView

MOST_SHOWN = 20
"""How many windows, and how many timers, of a key are read."""

_MOST_COUNTED = 25_000
"""With more keys than this, only the sizes of the largest are remembered."""
_KEPT = 200


@dataclass
class Census:
    """How many keys some views have, and how large these are. It can be read before `take` has ended."""

    views: Sequence[StateView]
    _sizes: dict[Any, int] = field(default_factory=dict)
    _entries: int = 0
    _measured: int = 0
    _bytes: int = 0
    _least_keys: int = 0
    _has_forgotten: bool = False
    _is_one_dictionary: bool = False

    def __post_init__(self) -> None:
        self.views = [part for view in self.views for part in view.parts()]
        self._entries = sum(view.count() for view in self.views)
        self._least_keys = max((view.least_keys() for view in self.views), default=0)
        self._is_one_dictionary = len(self.views) == 1 and self._least_keys == self._entries

    def take(self) -> Iterator[None]:
        """Measure the entries."""
        for view in self.views:
            for pairs in view.sample():
                sizes, keys = self._sizes, [key for key, _ in pairs]
                for key, own, size in zip(keys, sizes_of(keys), sizes_of([each for _, each in pairs]), strict=True):
                    sizes[key] = sizes.get(key, 0) + own + size
                    self._bytes += own + size
                self._measured += len(pairs)
                self._least_keys = max(self._least_keys, len(sizes))
                if len(sizes) > _MOST_COUNTED:
                    yield
                    self._sizes, self._has_forgotten = dict(self.largest(_KEPT)), True
                yield

    @property
    def keys(self) -> int:
        """How many keys there are; at least, unless `has_counted_all`."""
        return self._least_keys

    @property
    def has_counted_all(self) -> bool:
        """Whether `keys` is exact."""
        return self._is_one_dictionary or (self.share == 1 and not self._has_forgotten)

    @property
    def share(self) -> float:
        """The share of the entries that was measured."""
        return min(1.0, self._measured / self._entries) if self._entries else 1.0

    @property
    def bytes(self) -> int:
        """About how much memory all keys and values take."""
        return round(self._bytes / self.share) if self.share else 0

    def largest(self, n: int) -> list[tuple[Any, int]]:
        """Return the largest of the measured keys, with their bytes."""
        return [(key, self._sizes[key]) for key in nlargest(n, self._sizes, key=self._sizes.__getitem__)]


@dataclass
class Found:
    """What a node holds for one key."""

    key: Any
    values: list[Held] = field(default_factory=list)
    timers: list[Due] = field(default_factory=list)
    has_more: bool = False


def look_up(
    key: Any, views: Sequence[StateView], timers_of: Callable[[Any], Iterable[Due]]
) -> Generator[None, None, Found]:
    """Return the first values and timers of a key."""
    found = Found(key)
    for view in views:
        for each in view.look_up(key):
            if each is not None:
                known: list[Any] = found.timers if isinstance(each, Due) else found.values
                if len(known) == MOST_SHOWN:
                    found.has_more = True
                    break
                known.append(each)
            yield
        yield
    if found.values:
        found.timers += timers_of(key)
    return found


def search(text: str, views: Sequence[StateView], found: list[Any]) -> Generator[None, None, bool]:
    """Add the key to `found` that is written as `text`, where keys are objects that nobody can type.

    Return whether the search was complete.
    """
    is_complete, text = True, text.strip()
    for view in (part for each in views for part in each.parts()):
        left = view.count()
        for pairs in view.sample():
            left -= len(pairs)
            others = [key for key, _ in pairs if not can_be_typed(key)]
            found += [key for key in others if key_text(key) == text][:1]
            yield
            if found:
                return True
            if not others:  # keys are of one kind, so the look-up by value would have found it
                left = 0
                break
        is_complete &= left <= 0
    return is_complete


def keys_meant(text: str) -> list[Any]:
    """Return the different keys that a typed text may mean."""
    return [*dict.fromkeys(meanings_of(text))]
