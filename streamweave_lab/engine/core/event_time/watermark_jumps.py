"""When items are behind the watermark of their source: tell whether they are old, or an earlier one was too new."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from itertools import islice
from math import inf

from streamweave_lab.clock import SYSTEM_CLOCK

_SKEW = 2.0
"""Seconds by which correct clocks may differ."""
_LIVE = 600.0
"""An item that is younger than so many seconds when it comes has the present time."""
_FEW = 16
"""Fewer items than this are strays, and more are the stream."""
_REMEMBERED = 60.0
"""For how many seconds an item with the present time shows that the watermark is wrong to be ahead of it."""


class Advances:
    """The last batches that have advanced a source's event time. As for `ahead=`, the clock is always the real one."""

    def __init__(self, lag: float) -> None:
        self._lag = lag
        self._batches: deque[tuple[float, Sequence[float]]] = deque(maxlen=_FEW)
        """The newest event time before each, and its own times."""
        self._lead = -inf
        """By how many seconds the newest item was ahead of the clock when it came."""
        self._overtaken_at = -inf
        """When an item that was not ahead of the clock last came behind a watermark that was."""

    def note(self, newest: float, times: Sequence[float], top: float) -> None:
        """Note a batch whose highest time is `top`, after event time had reached `newest`."""
        now = SYSTEM_CLOCK.wall()
        if top > newest:
            self._batches.append((newest, times))
            self._lead = top - now
        if newest - self._lag > now + _SKEW and min(times[:_FEW]) <= now + _SKEW:
            self._overtaken_at = now

    def has_overtaken_clock(self, newest: float) -> bool:
        """Return whether the watermark is ahead of the clock, and makes items late that are not. From any thread."""
        now = SYSTEM_CLOCK.wall()
        return newest - self._lag > now + _SKEW and now - self._overtaken_at < _REMEMBERED

    def was_stray(self, latest: float) -> bool:
        """Return whether a few items have leapt ahead of a stream that goes on at `latest`. From any thread."""
        if -_LIVE < self._lead <= _SKEW:  # the clock says that the newest item was right
            return False
        limit, ahead = latest + self._lag, list[float]()
        for before, times in reversed(tuple(self._batches)):
            ahead += islice((time for time in times if time > limit), _FEW)
            if len(ahead) >= _FEW:
                return False
            if ahead and before <= limit:
                # Without a leap these are just the last items that a repetition has not reached yet.
                leap = min(ahead) - max(before, *(time for time in times if time <= limit), -inf)
                return leap > self._lag + (max(ahead) - min(ahead)) / 2
        return False
