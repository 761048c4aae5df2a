"""Go through a large dictionary a few entries at a time, while its node goes on changing it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import Any

SLICE = 64
"""Entries. Even large values can be measured so many at a time."""

KEYS_AT_ONCE = 20_000
"""Copying so many keys takes about a millisecond."""

ABSENT: Any = object()

Pairs = list[tuple[Any, Any]]
"""Keys, each with what is stored for it."""


def slices_of(held: dict[Any, Any], *, backwards: bool = False) -> Iterator[Pairs]:
    """Yield each entry once that is there all the time. Can be used from any thread.

    An iterator fails when its dictionary changes size. So reading past the first keys copies all keys.
    """
    first = _keys(held, backwards, KEYS_AT_ONCE)
    yield from _with_values(held, first)
    if len(first) == KEYS_AT_ONCE:
        done = set(first)
        for pairs in _with_values(held, _keys(held, backwards, None)):
            yield [pair for pair in pairs if pair[0] not in done]


def sample_of(held: dict[Any, Any]) -> Iterator[Pairs]:
    """Yield the first entries, and the others until a key is added or removed. No step takes long."""
    rest = iter(dict.keys(held))
    with suppress(RuntimeError):  # it has changed
        while keys := [*islice(rest, KEYS_AT_ONCE)]:
            yield from _with_values(held, keys)


def _keys(held: dict[Any, Any], backwards: bool, most: int | None) -> list[Any]:
    way: Any = reversed if backwards else iter
    while True:
        with suppress(RuntimeError):  # another thread has added a key just after the iterator was made
            return [*islice(way(dict.keys(held)), most)]


def _with_values(held: dict[Any, Any], keys: list[Any]) -> Iterator[Pairs]:
    get = held.get  # which makes no entry, also where `held[key]` would
    for start in range(0, len(keys), SLICE):
        yield [(key, stored) for key in keys[start : start + SLICE] if (stored := get(key, ABSENT)) is not ABSENT]
