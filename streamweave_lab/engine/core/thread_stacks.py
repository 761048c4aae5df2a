"""Read the stacks of threads that are running, without crashing Python 3.11.

Python makes the object of a frame only when somebody asks for it. In 3.11 that may start the garbage collector, whose
finalizers let other threads run. If the function returns meanwhile, the new object points to freed memory. So stacks of
other threads are read only here, with the collector off.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Container, Iterator
from threading import RLock
from types import FrameType

_COLLECTOR_LOCK = RLock()
"""Keeps one reader from switching the collector on while another still reads."""


def stacks_of_threads(wanted: Container[int] | None = None) -> dict[int, list[FrameType]]:
    """Return the frames of each living thread by its ident, the innermost first; only the `wanted` ones if given."""
    with _COLLECTOR_LOCK:
        must_pause_collector = sys.version_info < (3, 12) and gc.isenabled()
        try:
            if must_pause_collector:
                gc.disable()
            return {
                thread: list(stack_of(frame))
                for thread, frame in sys._current_frames().items()
                if wanted is None or thread in wanted
            }
        finally:
            if must_pause_collector:
                gc.enable()


def stack_of(frame: FrameType | None) -> Iterator[FrameType]:
    """Yield a frame of the calling thread, and its callers."""
    while frame is not None:
        yield frame
        frame = frame.f_back
