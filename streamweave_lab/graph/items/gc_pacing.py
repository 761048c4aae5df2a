"""Have Python collect garbage less often while batches of items are made."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

YOUNG_OBJECTS = 20_000
"""How many new objects Python may make between two garbage collections while a run works.

The default is 700 (2,000 from Python 3.12 on). In most nodes a batch of 4,096 items makes more than that, and nearly
all of them live until the batch has left the graph. Scanning them repeatedly can take a third of a job's time.
"""

Thresholds = tuple[int, int, int]

_threads: list[None] = []
"""An entry for each thread that is in `collecting_less_often`."""
_left: list[Thresholds] = []
"""Thresholds that were to be restored meanwhile."""


def collect_less_often() -> Thresholds | None:
    """Raise the threshold, unless it is higher or the user has turned the collector off. Return the old thresholds."""
    before = gc.get_threshold()
    if not 0 < before[0] < YOUNG_OBJECTS or not gc.isenabled():
        return None
    gc.set_threshold(YOUNG_OBJECTS, before[1], before[2])
    return before


def collect_as_before(before: Thresholds | None) -> None:
    """Restore the thresholds that `collect_less_often` returned, unless they were changed since."""
    if before is None:
        return
    if _threads:
        _left[:] = [before]
    elif gc.get_threshold()[0] == YOUNG_OBJECTS:
        gc.set_threshold(*before)


@contextmanager
def collecting_less_often() -> Iterator[None]:
    """Keep the threshold raised for a thread that makes items, even if the event loop runs out of work meanwhile."""
    _threads.append(None)
    before = collect_less_often()
    try:
        yield
    finally:
        _threads.pop()
        left, _left[:] = _left[:1], []
        collect_as_before(before or next(iter(left), None))
