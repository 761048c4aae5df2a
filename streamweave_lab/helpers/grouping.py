"""Collect values by key. Unlike `itertools.groupby`, this does not need them sorted."""

from collections.abc import Iterable
from typing import TypeVar

K = TypeVar("K")
V = TypeVar("V")
N = TypeVar("N", int, float)


def grouped(pairs: Iterable[tuple[K, V]]) -> dict[K, list[V]]:
    """Return the values of (key, value) pairs by key. Keys and values keep the order in which they came."""
    groups: dict[K, list[V]] = {}
    for key, value in pairs:
        groups.setdefault(key, []).append(value)
    return groups


def totals(pairs: Iterable[tuple[K, N]]) -> dict[K, N]:
    """Return the sum of the numbers of (key, number) pairs by key. Keys keep the order in which they came."""
    sums: dict[K, N] = {}
    for key, number in pairs:
        sums[key] = sums.get(key, 0) + number
    return sums
