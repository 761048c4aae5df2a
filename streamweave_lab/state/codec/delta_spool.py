"""Take the frames of snapshots from the event loop, and move them to a spool (a temporary file) in a thread.

A frame is a few keys of a node with their values. The thread runs only while many bytes wait, so a small checkpoint
has none. `encoded` moves the remaining frames itself.
"""

from __future__ import annotations

from _thread import start_new_thread
from collections import deque
from collections.abc import Generator
from contextlib import suppress
from threading import Event, Lock
from typing import TypeVar, cast

from streamweave_lab.state.codec.deltas import DeltaFrame, frames_in
from streamweave_lab.state.spool import IN_MEMORY_BYTES, Spool, SpoolSpan

T = TypeVar("T")

_LONGEST_WAIT_SECONDS = 0.002
"""How long the loop waits for the thread at a time. If the disk is slower than that, frames pile up in memory."""


class FrameSpool:
    """Frames in their order, numbered from 0."""

    def __init__(self) -> None:
        self.count = 0
        self.size = 0
        """About how many bytes the frames have."""
        self._spool = Spool()
        self._offsets = [0]
        """Where each frame in the spool begins, and where the last one ends."""
        self._waiting: deque[DeltaFrame] = deque()
        self._new_bytes = 0
        """The size of the frames that were added since the thread last started."""
        self._thread_ended = Event()
        self._thread_ended.set()
        self._moving = Lock()

    def add(self, frame: DeltaFrame) -> None:
        """Add a frame. If it is not encoded yet, it counts as large, and a thread will encode it."""
        self._waiting.append(frame)
        self.count += 1
        size = len(frame.content) if isinstance(frame.content, bytes) else IN_MEMORY_BYTES
        self.size += size
        self._new_bytes += size
        if self._new_bytes >= IN_MEMORY_BYTES and self._thread_ended.is_set():
            self._new_bytes = 0
            self._thread_ended.clear()
            try:  # `Thread.start` would block the loop until the thread runs, and for ever if that lacks memory
                start_new_thread(self._try_to_move, (self.count,))
            except RuntimeError:  # Python is ending, or may have no more threads
                self._thread_ended.set()

    def paced(self, work: Generator[None, None, T]) -> Generator[None, None, T]:
        """Do work that adds frames, and let the thread catch up at its pauses. Else it would rarely get the GIL."""
        while True:
            try:
                next(work)
            except StopIteration as done:
                return cast("T", done.value)
            if self._new_bytes >= IN_MEMORY_BYTES:
                self._thread_ended.wait(_LONGEST_WAIT_SECONDS)
            yield

    def encoded(self, numbers: range) -> SpoolSpan:
        """Return some frames as they are stored. This blocks. Raises: StateError if one cannot be encoded."""
        self._move(numbers.stop)
        return SpoolSpan(self._spool, self._offsets[numbers.start], self._offsets[numbers.stop])

    def first(self, count: int) -> list[DeltaFrame]:
        """Return the first frames, also those that cannot be encoded."""
        with self._moving:
            return [*frames_in(SpoolSpan(self._spool, 0, self._spool.size)), *self._waiting][:count]

    def _try_to_move(self, count: int) -> None:
        with suppress(Exception):  # the frame stays, so `encoded` gets the same error
            self._move(count)
        self._thread_ended.set()

    def _move(self, count: int) -> None:
        """Move frames until the spool has so many."""
        with self._moving:
            while len(self._offsets) <= count:
                self._spool.write(self._waiting[0].encoded())
                self._offsets.append(self._spool.size)
                self._waiting.popleft()
