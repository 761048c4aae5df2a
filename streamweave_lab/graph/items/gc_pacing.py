"""Have Python collect garbage less often while batches of items are made.

The engine calls `collect_less_often` when it begins to work, and `collect_as_before` when it has nothing to do. The
threshold is one for the whole process, and threads that read input want it raised too. So while any thread is inside
`collecting_less_often`, restoring it is put off, and the last of these threads does it.
"""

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

_active_threads: list[None] = []
"""An entry for each thread that is in `collecting_less_often`. Unlike a counter, a list needs no lock."""
_deferred: list[Thresholds] = []
"""The thresholds whose restoring was put off: one entry, or none."""


def collect_less_often() -> Thresholds | None:
    """Raise the threshold, and return the old thresholds.

    Return None and change nothing if it is high enough already, or if the user has turned the collector off.
    """
    before = gc.get_threshold()
    if not 0 < before[0] < YOUNG_OBJECTS or not gc.isenabled():
        return None
    gc.set_threshold(YOUNG_OBJECTS, before[1], before[2])
    return before


def collect_as_before(before: Thresholds | None) -> None:
    """Restore the thresholds that `collect_less_often` returned, unless they were changed since."""
    if before is None:
        return
    if _active_threads:
        _deferred[:] = [before]
    elif gc.get_threshold()[0] == YOUNG_OBJECTS:
        gc.set_threshold(*before)


@contextmanager
def collecting_less_often() -> Iterator[None]:
    """Keep the threshold raised for a thread that makes items, even if the event loop runs out of work meanwhile."""
    _active_threads.append(None)
    before = collect_less_often()
    try:
        yield
    finally:
        _active_threads.pop()
        deferred = _deferred[:1]  # a slice cannot fail if another thread has just cleared the list
        _deferred.clear()
        if before is None and deferred:  # somebody else had raised the threshold, and has left it to this thread
            before = deferred[0]
        collect_as_before(before)  # puts it off again if other threads are still active
