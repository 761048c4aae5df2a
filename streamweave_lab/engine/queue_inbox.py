"""The items of a Queue, between the threads that put them and the run that takes them."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from threading import RLock
from typing import Any

from streamweave_lab.errors import QueueClosedError, QueueFullError
from streamweave_lab.showing import how_many


@dataclass(eq=False)
class Lane:
    """The items that were accepted for one run."""

    items: deque[Any] = field(default_factory=deque)
    run: str | None = None
    """The name of the run; None until one starts."""
    refusal: str | None = None
    """Why no more items are accepted."""
    wake: Callable[[], None] | None = None
    """Set while the run waits for an item."""


class Inbox:
    """The part of a Queue that all its copies share. Every method may be called from any thread.

    Puts go to the newest lane. There are several while one run replaces another.
    """

    def __init__(self, owner: str, size: int) -> None:
        self._owner, self._size = owner, size
        self.lock = RLock()
        self._lanes = [Lane()]
        self._ended = Lane(refusal="its run has ended")
        self._putters: deque[tuple[asyncio.AbstractEventLoop, asyncio.Event]] = deque()

    @property
    def newest(self) -> Lane:
        """The lane to which puts go."""
        with self.lock:
            return self._lanes[-1] if self._lanes else self._ended

    def put_nowait(self, item: Any) -> None:
        """Accept `item` now. Raises: QueueFullError; QueueClosedError."""
        with self.lock:
            if not self._offer(item):
                raise QueueFullError(
                    f"{self._owner} is full with {how_many(self._size, 'item')}; "
                    "wait for room with `await queue.put(item)`, or give a larger size="
                )

    async def put(self, item: Any) -> None:
        """Accept `item` when there is room, after the puts that already wait. Raises: QueueClosedError."""
        with self.lock:
            if not self._putters and self._offer(item):
                return
            turn = asyncio.Event()
            putter = asyncio.get_running_loop(), turn
            self._putters.append(putter)
            self.notify()
        try:
            while True:
                await turn.wait()
                turn.clear()
                # The putter adds the item itself and awaits nothing after that, so a cancelled put has added nothing.
                with self.lock:
                    if self._offer(item):
                        return
        finally:
            with self.lock:
                if putter in self._putters:
                    self._putters.remove(putter)
                self.notify()

    def refuse(self, lane: Lane, why: str) -> None:
        """Accept no more items for `lane`."""
        with self.lock:
            lane.refusal = lane.refusal or why
            self.notify()

    def take(self, lane: Lane, limit: int) -> list[Any]:
        """Remove and return the oldest items of `lane`."""
        with self.lock:
            items = [lane.items.popleft() for _ in range(min(limit, len(lane.items)))]
            self.notify()
            return items

    def join(self, run: str) -> Lane:
        """Return the lane of a new run, with the items that were put before the start."""
        with self.lock:
            if not self._lanes or self.newest.run is not None:
                self._lanes.append(Lane())
            self.newest.run = run
            self.notify()
            return self.newest

    def leave(self, lane: Lane, *, hand_back: bool) -> None:
        """End `lane`. With `hand_back`, its items go to the run that continues, or else to the next one."""
        with self.lock:
            self._lanes.remove(lane)
            if hand_back and (lane.items or lane.refusal):
                if self.newest.refusal:
                    self._lanes.append(Lane())
                self.newest.items.extend(lane.items)
                self.newest.refusal = lane.refusal
                lane.items.clear()
            lane.wake = None
            self.notify()

    def notify(self) -> None:
        """Wake the run and the first waiting put, if they can continue. Call this with the lock."""
        lane = self.newest
        if lane.wake is not None and (lane.items or lane.refusal):
            wake, lane.wake = lane.wake, None
            wake()
        while self._putters and (lane.refusal or len(lane.items) < self._size):
            loop, turn = self._putters[0]
            try:
                loop.call_soon_threadsafe(turn.set)
                return
            except RuntimeError:  # its loop is closed
                self._putters.popleft()

    def _offer(self, item: Any) -> bool:
        lane = self.newest
        if lane.refusal:
            raise QueueClosedError(
                f"{self._owner} accepts no more items: {lane.refusal}; start the graph again first, or make a new Queue"
            )
        if len(lane.items) >= self._size:
            return False
        lane.items.append(item)
        if lane.wake is not None:
            self.notify()
        return True
