"""Unite the distinct values of slices for `sw.count_distinct`, without a set for each window."""

from __future__ import annotations

from itertools import islice
from typing import Any, NamedTuple


class _SharedPrefix(NamedTuple):
    """The distinct values of some slices: the first `size` keys of `shared`.

    The unions of ever more slices share one dict. With a set for each, every value would be kept once for each window.
    """

    shared: dict[Any, None]
    size: int


def union(one: set[Any] | _SharedPrefix, other: set[Any] | _SharedPrefix) -> set[Any] | _SharedPrefix:
    """Return the values of both, for `sw.count_distinct`.

    Extending a `_SharedPrefix` invalidates the unions that were made of it before. That is safe because slices are
    merged on stacks: those unions have been popped by then.
    """
    if isinstance(one, _SharedPrefix):
        if isinstance(other, set):
            return _extended(one, other)
        return as_set(one) | as_set(other)
    if not isinstance(other, _SharedPrefix):
        other = _SharedPrefix(dict.fromkeys(other), len(other))
    return _extended(other, one)


def _extended(known: _SharedPrefix, values: set[Any]) -> _SharedPrefix:
    """Return `known` with more values. Whatever was added to the shared dict after `known` is discarded first."""
    shared = known.shared
    while len(shared) > known.size:
        shared.popitem()
    shared.update(dict.fromkeys(values))
    return _SharedPrefix(shared, len(shared))


def as_set(values: set[Any] | _SharedPrefix) -> set[Any]:
    """Return a new set of these values."""
    return set(islice(values.shared, values.size) if isinstance(values, _SharedPrefix) else values)
