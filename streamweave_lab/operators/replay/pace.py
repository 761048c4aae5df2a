"""Decide when the items of a replay are due."""

from __future__ import annotations

import math
from collections.abc import Callable
from numbers import Real
from typing import Any

from streamweave_lab.errors import user_failure

_EARLY = 1e-3
"""By how many seconds of event time an item may come early, because a wait is rounded and must still reach its item."""
_ROUNDING = 1e-7
"""Seconds of the clock. A shorter wait is what rounding has left of a longer one."""


class Pace:
    """Maps the run's clock to event time, at a speed that can change without a jump.

    `speed` is how many seconds of event time pass in a second of the clock; None means as fast as possible. Nothing is
    due before `begin` sets the event time.
    """

    def __init__(self, speed: float | None) -> None:
        self.speed = speed
        self._event = -math.inf
        self._clock = 0.0

    @property
    def begun(self) -> bool:
        """Whether `begin` was called."""
        return self._event != -math.inf

    def begin(self, event: float, now: float) -> None:
        """Set the event time to `event` at the clock's time `now`."""
        self._event, self._clock = event, now

    def change(self, speed: float | None, now: float) -> None:
        """Continue at another speed from the event time that is reached `now`."""
        if self.begun:
            self.begin(self._event + (now - self._clock) * (self.speed or 0.0), now)
        self.speed = speed

    def due(self, now: float) -> float:
        """Return the event time up to which items are due."""
        if not self.begun or self.speed is None:
            return math.inf if self.begun else -math.inf
        return self._event + (now - self._clock) * self.speed + _EARLY

    def wait(self, event: float, now: float) -> float:
        """Return in how many seconds of the clock `event` is due; 0 if it is."""
        if self.speed is None:
            return 0.0
        return max(0.0, (event - self._event) / self.speed - (now - self._clock))

    def sent(self, event: float, now: float) -> None:
        """Note that the item with the time `event` was sent. Without a speed, this sets the event time."""
        if self.speed is None:
            self.begin(event, now)


class NextItem:
    """Holds the next item of a replay until it is due. The first item is due at once.

    `speed` is in seconds of `time(item)` a second; without `time` it is in items a second.
    """

    def __init__(self, speed: float, time: Callable[[Any], float | None] | None) -> None:
        self._pace, self._time = Pace(speed), time
        self._count = 0
        self._item: Any = None
        self._at: float | None = None
        self.is_there = False

    def put(self, item: Any) -> None:
        """Hold `item`."""
        self._count += 1
        self._item, self._at, self.is_there = item, self._time_of(item), True

    def wait(self, now: float) -> float:
        """Return in how many seconds the item is due; 0 if it is, or if it has no usable event time."""
        if self._at is None:
            return 0.0
        if not self._pace.begun:
            self._pace.begin(self._at, now)
        seconds = self._pace.wait(self._at, now)
        return seconds if seconds > _ROUNDING else 0.0

    def take(self) -> Any:
        """Return the item, and hold it no longer."""
        item, self._item, self.is_there = self._item, None, False
        return item

    def _time_of(self, item: Any) -> float | None:
        if self._time is None:
            return self._count
        try:
            time: Any = self._time(item)
            return float(time) if isinstance(time, Real) and math.isfinite(time) else None
        except user_failure():
            return None  # the engine asks for the time too, and refuses the item with this error
