"""Remember which iterators the runs of this process have read from, because those items are gone for a later run.

In a notebook it is easy to replay the same generator twice and silently miss its first items. So Replay counts what it
takes in `use_of(iterator)`, and a later Replay asks `items_gone` and warns.

The counts are kept by `id(iterator)`, and must go when their iterator does. A weak reference tells that for generators.
Other iterators allow none, so they are kept alive here, and dropped once nothing else refers to them.
"""

from __future__ import annotations

import gc
from dataclasses import dataclass
from sys import getrefcount
from threading import RLock
from typing import Any
from weakref import finalize

_MAX_WRAPPERS = 3
"""Through how many wrappers, such as `map` or a generator expression, an iterator is recognised."""


@dataclass
class IteratorUse:
    """How many items runs have taken from one iterator."""

    items: int = 0
    kept: Any = None
    """The iterator, if it allows no weak reference. Keeping it alive stops another object from getting its id."""


_USES: dict[int, IteratorUse] = {}
"""By the id of the iterator."""
_LOCK = RLock()


def use_of(iterator: Any) -> IteratorUse:
    """Return the counter of an iterator, to which a source adds what it reads."""
    with _LOCK:
        _forget_unused()
        if (use := _USES.get(id(iterator))) is None:
            use = _USES[id(iterator)] = IteratorUse()
            try:
                finalizer = finalize(iterator, _USES.pop, id(iterator), None)
                finalizer.atexit = False
            except TypeError:  # it allows no weak reference
                use.kept = iterator
        return use


def items_gone(iterator: Any, depth: int = _MAX_WRAPPERS) -> int:
    """Return how many items earlier runs have taken from an iterator, or from one that it wraps."""
    if (use := _USES.get(id(iterator))) is not None and use.items:
        return use.items
    if not depth:
        return 0
    return max((items_gone(inner, depth - 1) for inner in _wrapped_by(iterator)), default=0)


def _wrapped_by(iterator: Any) -> list[Any]:
    """Return the iterators to which this one refers directly."""
    parts: list[Any] = []
    for part in gc.get_referents(iterator):
        if type(part) is tuple and len(part) < 10:  # `map` and `zip` keep their iterators in a short tuple
            parts.extend(part)
        else:
            parts.append(part)
    return [part for part in parts if hasattr(type(part), "__next__") or hasattr(type(part), "__anext__")]


def _reference_count(use: IteratorUse) -> int:
    return getrefcount(use.kept)


_REFERENCES_IF_UNUSED = _reference_count(IteratorUse(kept=iter([])))
"""The reference count of an iterator that only its IteratorUse refers to. It depends on Python's version."""


def _forget_unused() -> None:
    """Drop the kept iterators that nothing else refers to."""
    for key, use in _USES.copy().items():
        if use.kept is not None and _reference_count(use) <= _REFERENCES_IF_UNUSED:
            del _USES[key]
