"""Remember which iterators the runs of this process have read from, because those items are gone for a later run."""

from __future__ import annotations

import gc
from dataclasses import dataclass
from sys import getrefcount
from threading import RLock
from typing import Any
from weakref import finalize

_DEPTH = 3
"""Through how many wrappers, such as `map` or a generator expression, an iterator is recognised."""


@dataclass
class Use:
    """How many items runs have taken from one iterator."""

    items: int = 0
    kept: Any = None
    """The iterator, if it cannot be referred to weakly. Otherwise another object could get its id."""


_USES: dict[int, Use] = {}
_LOCK = RLock()


def use_of(iterator: Any) -> Use:
    """Return the account of an iterator, to which a source adds what it reads."""
    with _LOCK:
        _forget_unused()
        if (use := _USES.get(id(iterator))) is None:
            use = _USES[id(iterator)] = Use()
            try:
                finalize(iterator, _USES.pop, id(iterator), None).atexit = False
            except TypeError:
                use.kept = iterator
        return use


def items_gone(iterator: Any, depth: int = _DEPTH) -> int:
    """Return how many items earlier runs have taken from an iterator, or from one that it wraps."""
    if (use := _USES.get(id(iterator))) is not None and use.items:
        return use.items
    return max((items_gone(inner, depth - 1) for inner in _wrapped_by(iterator)), default=0) if depth else 0


def _wrapped_by(iterator: Any) -> list[Any]:
    parts: list[Any] = []
    for part in gc.get_referents(iterator):
        is_few = type(part) is tuple and len(part) < 10  # `map` and `zip` keep their iterators in a tuple
        parts += part if is_few else [part]
    return [part for part in parts if hasattr(type(part), "__next__") or hasattr(type(part), "__anext__")]


def _references(use: Use) -> int:
    return getrefcount(use.kept)


_ONLY_HERE = _references(Use(kept=iter([])))


def _forget_unused() -> None:
    for key, use in list(_USES.items()):
        if use.kept is not None and _references(use) <= _ONLY_HERE:
            del _USES[key]
