"""Read a large dictionary a few entries at a time, while its node goes on changing it.

This serves to show the state of a running node. Python's iterator raises RuntimeError once its dictionary changes
size, and there are two ways around that: `slices_of` copies the keys first and misses none, while `sample_of` copies
few at a time and gives up at the first change. Both look each value up when they yield it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from typing import Any

SLICE = 64
"""How many entries are yielded at a time. Measuring so many values is quick, even if they are large."""

KEYS_AT_ONCE = 20_000
"""Copying so many keys takes about a millisecond."""

ABSENT: Any = object()
"""The default for `dict.get`, where None could be a stored value."""

Pairs = list[tuple[Any, Any]]
"""Keys, each with what is stored for it."""


def slices_of(by_key: dict[Any, Any], *, backwards: bool = False) -> Iterator[Pairs]:
    """Yield the entries in short lists. A key that stays in the dictionary is yielded once. Any thread may call this.

    Most callers want only the first entries, so the keys after the first `KEYS_AT_ONCE` are copied only on demand.
    """
    first_keys = _keys(by_key, backwards, KEYS_AT_ONCE)
    yield from _with_values(by_key, first_keys)
    if len(first_keys) == KEYS_AT_ONCE:
        yielded_keys = set(first_keys)
        for pairs in _with_values(by_key, _keys(by_key, backwards, None)):
            yield [pair for pair in pairs if pair[0] not in yielded_keys]


def sample_of(by_key: dict[Any, Any]) -> Iterator[Pairs]:
    """Yield the entries in short lists, and end early if a key is added or removed. No step takes long."""
    with suppress(RuntimeError):  # it has changed
        for keys in chunks_of(dict.keys(by_key), KEYS_AT_ONCE):
            yield from _with_values(by_key, keys)


def chunks_of(values: Iterable[Any], size: int) -> Iterator[list[Any]]:
    """Yield the values in lists of at most `size`, as `itertools.batched` does from Python 3.12 on."""
    remaining = iter(values)
    while chunk := list(islice(remaining, size)):
        yield chunk


def _keys(by_key: dict[Any, Any], backwards: bool, limit: int | None) -> list[Any]:
    """Return a copy of the first `limit` keys, or with None of all. Try again if the dictionary changes meanwhile."""
    iterate: Any = reversed if backwards else iter
    while True:
        with suppress(RuntimeError):  # another thread has added a key just after the iterator was made
            return [*islice(iterate(dict.keys(by_key)), limit)]


def _with_values(by_key: dict[Any, Any], keys: list[Any]) -> Iterator[Pairs]:
    """Yield these keys with their current values, in short lists. Keys that are gone are left out."""
    get = by_key.get  # unlike `by_key[key]`, this adds no entry to a defaultdict
    for start in range(0, len(keys), SLICE):
        yield [(key, stored) for key in keys[start : start + SLICE] if (stored := get(key, ABSENT)) is not ABSENT]
