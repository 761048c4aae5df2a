"""The items of a `sw.Queue`, between the threads that put them and the run that takes them.

The Inbox has one *lane* for each run that reads the queue. Usually that is one. While a new run replaces an earlier
one there are two: the earlier run empties its lane, and new items already go to the newer. Items that are put before
any run has started wait in a lane without a run, which the first run takes over.

A put that finds its lane full waits in line, on its own event loop. One lock guards everything.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from threading import RLock
from typing import Any

from streamweave_lab.errors import QueueClosedError, QueueFullError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many


@dataclass(eq=False)
class AcceptedItems:
    """The items that were accepted for one run."""

    items: deque[Any] = field(default_factory=deque)
    put_at: deque[float] = field(default_factory=deque)
    """When the newest of them were put. Those from a checkpoint have no such time."""
    run: str | None = None
    """The name of the run; None until one starts."""
    refusal: str | None = None
    """Why no more items are accepted; None while they are."""
    wake: Callable[[], None] | None = None
    """Makes the run poll again. It is set while the run waits for an item, and called once."""


class Inbox:
    """The part of a Queue that the copies in all runs share. Every method may be called from any thread.

    `owner` names the queue in errors, and `size` is how many items a lane may have.
    """

    def __init__(self, owner: str, size: int) -> None:
        self._owner = owner
        self.size = size
        self.lock = RLock()
        self._lanes = [AcceptedItems()]
        """The oldest first."""
        self._closed_lane = AcceptedItems(refusal="its run has ended")
        """Stands in while there is no lane, and refuses every put."""
        self._waiting_puts: deque[tuple[asyncio.AbstractEventLoop, asyncio.Event]] = deque()
        """For each put that waits for room, in order: its loop, and the event that says that it is its turn."""

    @property
    def newest(self) -> AcceptedItems:
        """The lane to which puts go."""
        with self.lock:
            return self._lanes[-1] if self._lanes else self._closed_lane

    def put_nowait(self, item: Any) -> None:
        """Accept `item` now. Raises: QueueFullError; QueueClosedError."""
        with self.lock:
            if not self._try_append(item):
                raise QueueFullError(
                    f"{self._owner} is full with {how_many(self.size, 'item')}; "
                    "wait for room with `await queue.put(item)`, or give a larger size="
                )

    async def put(self, item: Any) -> None:
        """Accept `item` when there is room, after the puts that already wait. Raises: QueueClosedError."""
        with self.lock:
            if not self._waiting_puts and self._try_append(item):
                return
            turn = asyncio.Event()
            waiting_put = asyncio.get_running_loop(), turn
            self._waiting_puts.append(waiting_put)
            self.notify()
        try:
            while True:
                await turn.wait()
                turn.clear()
                # Nothing is awaited after the item is added, so a cancelled put has added nothing.
                with self.lock:
                    if self._try_append(item):
                        return
        finally:
            with self.lock:
                if waiting_put in self._waiting_puts:
                    self._waiting_puts.remove(waiting_put)
                self.notify()

    def refuse(self, lane: AcceptedItems, why: str) -> None:
        """Accept no more items for `lane`."""
        with self.lock:
            lane.refusal = lane.refusal or why
            self.notify()

    def take(self, lane: AcceptedItems, limit: int) -> list[Any]:
        """Remove and return the oldest items of `lane`."""
        with self.lock:
            items = [lane.items.popleft() for _ in range(min(limit, len(lane.items)))]
            self.notify()
            return items

    def times_of_taken(self, lane: AcceptedItems) -> list[float]:
        """Remove and return the times at which the items were put that have left `lane`."""
        with self.lock:
            return [lane.put_at.popleft() for _ in range(len(lane.put_at) - len(lane.items))]

    def join(self, run: str) -> AcceptedItems:
        """Return the lane of a new run, with the items that were put before the start."""
        with self.lock:
            if not self._lanes or self.newest.run is not None:
                self._lanes.append(AcceptedItems())
            self.newest.run = run
            self.notify()
            return self.newest

    def leave(self, lane: AcceptedItems, *, hand_back: bool) -> None:
        """Remove `lane`, because its run ends.

        `hand_back` says that the run could not start. The lane's items and its `refusal` then pass to the earlier run,
        if that still accepts items, and else to the next run that starts.
        """
        with self.lock:
            self._lanes.remove(lane)
            if hand_back and (lane.items or lane.refusal):
                if self.newest.refusal:
                    self._lanes.append(AcceptedItems())
                self.newest.items.extend(lane.items)
                self.newest.put_at.extend(lane.put_at)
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
        while self._waiting_puts and (lane.refusal or len(lane.items) < self.size):
            loop, turn = self._waiting_puts[0]
            try:
                loop.call_soon_threadsafe(turn.set)
                return
            except RuntimeError:  # its loop is closed
                self._waiting_puts.popleft()

    def _try_append(self, item: Any) -> bool:
        """Add `item` to the newest lane, unless that is full. Return whether it was added. Call this with the lock."""
        lane = self.newest
        if lane.refusal:
            raise QueueClosedError(
                f"{self._owner} accepts no more items: {lane.refusal}; start the graph again first, or make a new Queue"
            )
        if len(lane.items) >= self.size:
            return False
        lane.items.append(item)
        lane.put_at.append(SYSTEM_CLOCK.now())
        if lane.wake is not None:
            self.notify()
        return True
