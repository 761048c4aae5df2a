"""Estimate the memory of a whole state, in a time that does not depend on its size. Any thread may do that.

The state is read level by level. Only a sample of each level is kept, in which an object has a *weight*: the number of
objects for which it stands. Large objects are likelier to be opened, so one long list among short ones is not missed.

A state often refers to one object several times, as to a key from a dict and from a heap. A sample does not show that,
but the object's reference count does: each reference bears an equal share. So nodes that keep the same rows share their
bytes too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from gc import is_tracked
from typing import Any

from streamweave_lab.graph.copying.ownership import OF_COUNTING, reference_count
from streamweave_lab.operators.contents.layouts import layout_of

_MAX_DEPTH = 14
_OPENED = 24
"""About how many objects of one class are opened on a level."""
_PARTS = 192
"""About how many parts of them are measured, all together."""
_LEAST_PARTS = 16
_MANY_REFERENCES = 32
_GOLDEN_RATIO = 0.618034


def memory_of(values: Iterable[Any]) -> int:
    """Return about how many bytes some values take together. Raises: RuntimeError if one changes at a bad moment."""
    level = _Level(set())
    level.add(values, 1.0)
    total = 0.0
    for _ in range(_MAX_DEPTH):
        own_bytes, level = level.measured()
        total += own_bytes
        if not level.objects:
            break
    return round(total)


class _Level:
    """A sample of the objects at one depth, by their ids. It refers to each only once, so references can be counted."""

    def __init__(self, counted: set[int]) -> None:
        self.objects: dict[int, Any] = {}
        self._weights: defaultdict[int, float] = defaultdict(float)
        self._is_top = not counted
        self._counted = counted
        """The objects of earlier levels that stood only for themselves."""

    def add(self, parts: Iterable[Any], weight: float) -> None:
        for part in parts:
            key = id(part)
            self.objects[key] = part
            self._weights[key] += weight

    def measured(self) -> tuple[float, _Level]:
        """Return the bytes of this level, and the next level."""
        total = 0.0
        below = _Level(self._counted)
        for (kind, _), keys in self._groups().items():
            if layout := layout_of(kind):
                masses = [self._weights[key] * layout.allocated(self.objects[key]) for key in keys]
                total += sum(masses)
                if layout.sample:
                    for key, share, chance in _chosen(keys, masses):
                        for parts, count in layout.sample(self.objects[key], max(_LEAST_PARTS, int(share * _PARTS))):
                            below.add(parts, self._weights[key] / chance * count / (len(parts) or 1))
        return total, below

    def _groups(self) -> dict[tuple[type, bool], list[int]]:
        """Share out the weights, and return the objects by their class and by whether they stand for others."""
        groups = defaultdict(list)
        for key, weight in self._weights.items():
            if key not in self._counted:
                share = self._weights[key] = self._share(key, weight)
                groups[type(self.objects[key]), share != 1].append(key)
                if share == 1:
                    self._counted.add(key)
        return groups

    def _share(self, key: int, weight: float) -> float:
        """Return for how many objects one stands, given for how many references to such objects the sample stands.

        That is at least one, because the other references may be local variables. But a container with very many is
        reached on other levels too, where it gets the rest.
        """
        references = reference_count(self.objects, key) - OF_COUNTING or 1
        is_hub = references > _MANY_REFERENCES and not self._is_top and is_tracked(self.objects[key])
        return max(weight / references, 0.0 if is_hub else min(1.0, weight))


def _chosen(keys: list[int], masses: list[float]) -> Iterator[tuple[int, float, float]]:
    """Yield the objects to open, each with its share of the bytes and the chance that it had. Nothing is random."""
    total = sum(masses)
    chances = 0.0
    drawn = 0
    for key, mass in zip(keys, masses, strict=True):
        chance = _OPENED * max(mass / total, 1 / len(keys))
        if chance >= 1:
            yield key, mass / total, 1.0
            continue
        chances += chance
        if chances > drawn + (drawn + 1) * _GOLDEN_RATIO % 1:  # uneven steps, because the data may repeat
            drawn += 1
            yield key, mass / total, chance
