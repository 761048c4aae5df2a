"""Restore a node without copying its saved state, so that a resume does not hold that state twice.

Usually `restore` must leave its argument as it is, and share nothing with it that will change. But state that the
engine has just read from a store is restored inside `giving_away`. There the functions below work in place, and
everywhere else they copy.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import local
from typing import Any, TypeVar

from streamweave_lab.operators.deep_copies.copies import copy_state

T = TypeVar("T")


class _Thread(local):
    is_given = False


_THREAD = _Thread()
"""Not a context variable, which the timers that `restore` sets would inherit."""


@contextmanager
def giving_away() -> Iterator[None]:
    """Say that the state which is restored in this context belongs to the node."""
    _THREAD.is_given = True
    try:
        yield
    finally:
        _THREAD.is_given = False


def own_state(saved: T) -> T:
    """Return a saved value of which the node may change every part."""
    return saved if _THREAD.is_given else copy_state(saved)


def own_dict(saved: dict[Any, Any]) -> dict[Any, Any]:
    """Return a saved dict whose entries the node may add, replace and remove."""
    return saved if _THREAD.is_given and type(saved) is dict else dict(saved)


def own_converted(saved: dict[Any, Any], convert: Callable[[Any], Any]) -> dict[Any, Any]:
    """Do what `own_dict` does, and convert each value."""
    table = own_dict(saved)
    for key, value in table.items():
        table[key] = convert(value)
    return table


def used_up(saved: Any) -> Iterator[Any]:
    """Yield the entries of a saved list, or the pairs of a dict, and free each one if that is allowed."""
    if not _THREAD.is_given or not saved:
        yield from saved.items() if isinstance(saved, dict) else saved
    elif isinstance(saved, dict):  # it would not shrink, as lists do
        keys, values = [*saved], [*saved.values()]
        saved.clear()
        yield from zip(used_up(keys), used_up(values), strict=True)
    else:
        saved.reverse()
        while saved:
            yield saved.pop()
