"""Decide when the items of a paced replay are due.

A replay may send recorded items at the speed at which they happened, or at a multiple of it. `ReplayPace` converts
between the run's clock and event time, the time written in the items. `NextItem` uses it for `Replay(speed=…)` and
`Replay(every=…)`: the source calls `put` with the item that it has read, sleeps for `wait`, and then calls `take`.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from numbers import Real
from typing import Any

from streamweave_lab.errors import user_failure

_EARLY_TOLERANCE = 1e-3
"""Seconds of event time by which an item may be sent early, so that a rounded wait is never just too short."""
_SHORTEST_WAIT = 1e-7
"""Seconds of the clock. A shorter wait is only a rounding error, and counts as none."""


class ReplayPace:
    """Maps the run's clock to event time, at a speed that can change without a jump.

    `speed` is how many seconds of event time pass in a second of the clock; None means as fast as possible. Nothing is
    due before `begin` sets the event time.
    """

    def __init__(self, speed: float | None) -> None:
        self.speed = speed
        self._anchor_event_time = -math.inf
        """The event time at the clock's time `_anchor_clock_time`; minus infinity until `begin`."""
        self._anchor_clock_time = 0.0

    @property
    def begun(self) -> bool:
        """Whether `begin` was called."""
        return self._anchor_event_time != -math.inf

    def begin(self, event: float, now: float) -> None:
        """Set the event time to `event` at the clock's time `now`."""
        self._anchor_event_time = event
        self._anchor_clock_time = now

    def change(self, speed: float | None, now: float, next_item: float = math.inf) -> None:
        """Continue at another speed from the event time that is reached `now`.

        A replay that is behind continues from the time of its `next_item`, so it does not first catch up in a burst.
        """
        if self.begun:
            elapsed = now - self._anchor_clock_time
            self.begin(min(self._anchor_event_time + elapsed * (self.speed or 0.0), next_item), now)
        self.speed = speed

    def due(self, now: float) -> float:
        """Return the event time up to which items are due."""
        if not self.begun:
            return -math.inf
        if self.speed is None:
            return math.inf
        return self._anchor_event_time + (now - self._anchor_clock_time) * self.speed + _EARLY_TOLERANCE

    def wait(self, event: float, now: float) -> float:
        """Return in how many seconds of the clock the event time `event` is due; 0 if it is due already."""
        if self.speed is None:
            return 0.0
        due_after = (event - self._anchor_event_time) / self.speed
        elapsed = now - self._anchor_clock_time
        return max(0.0, due_after - elapsed)

    def sent(self, event: float, now: float) -> None:
        """Note that the item with the time `event` was sent.

        Without a speed, the event time follows the items, so that a later `change` of speed continues from there.
        """
        if self.speed is None:
            self.begin(event, now)


class NextItem:
    """Holds the next item of a replay until it is due. The first item is due at once.

    `speed` is in seconds of `time(item)` a second; without `time` it is in items a second.
    """

    def __init__(self, speed: float, time: Callable[[Any], float | None] | None) -> None:
        self._pace = ReplayPace(speed)
        self._time = time
        self._count = 0
        """How many items were put. Without `time`, this number serves as their event time."""
        self._item: Any = None
        self._event_time: float | None = None
        """That of the held item; None if it has no usable one."""
        self._first = math.inf
        """The event time at which the pace began."""
        self._newest = -math.inf
        """The newest event time of all items that were put."""
        self.has_item = False

    def change_speed(self, speed: float, now: float) -> None:
        """Continue at another speed, without a jump or a burst."""
        self._pace.change(speed, now, next_item=self._newest)

    def put(self, item: Any) -> None:
        """Hold `item`."""
        self._count += 1
        self._item = item
        self._event_time = time = self._time_of(item)
        if time is not None and time > self._newest:
            self._newest = time
        self.has_item = True

    def wait(self, now: float) -> float:
        """Return in how many seconds the item is due; 0 if it is, or if it has no usable event time."""
        if self._event_time is None:
            return 0.0
        if not self._pace.begun:
            self._pace.begin(self._event_time, now)
            self._first = self._event_time
        seconds = self._pace.wait(self._event_time, now)
        return seconds if seconds > _SHORTEST_WAIT else 0.0

    def items_behind(self, now: float) -> int | None:
        """Return about how many further items are due, by the mean gap so far; None if that is not known yet."""
        if not self._newest > self._first:
            return None
        overdue = max(0.0, self._pace.due(now) - _EARLY_TOLERANCE - self._newest)
        items = overdue * self._count / (self._newest - self._first)
        return int(items) if math.isfinite(items) else None

    def take(self) -> Any:
        """Return the item, and hold it no longer."""
        item = self._item
        self._item = None
        self.has_item = False
        return item

    def _time_of(self, item: Any) -> float | None:
        if self._time is None:
            return self._count
        try:
            time: Any = self._time(item)
            is_usable = isinstance(time, Real) and math.isfinite(time)
            return float(time) if is_usable else None
        except user_failure():
            return None  # the engine asks for the time too, and refuses the item with this error
