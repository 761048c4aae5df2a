"""Tell whether late items are really old, or a few wrong times have pushed the source's watermark too far ahead.

The watermark is the newest event time so far, minus the source's `lag`. So one item with a time far in the future makes
all later items late. The source notes each batch here, and the Status asks two questions to word its diagnosis. Times
are compared with the real clock, also when the run uses virtual time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from itertools import islice
from math import inf

from streamweave_lab.helpers.clock import SYSTEM_CLOCK

_SKEW_SECONDS = 2.0
"""Seconds by which correct clocks may differ."""
_LIVE_SECONDS = 600.0
"""An item that is less than so many seconds old when it comes is live, and its time is trusted."""
_FEW = 16
"""Fewer items than this may be strays. More are the stream itself."""
_REMEMBERED_SECONDS = 60.0
"""For so many seconds, an item that is not in the future proves that a watermark in the future is wrong."""


class Advances:
    """The last batches that have advanced the event time of one source."""

    def __init__(self, lag: float) -> None:
        self.lag = lag
        self._batches: deque[tuple[float, Sequence[float]]] = deque(maxlen=_FEW)
        """For each batch: the newest event time before it, and its own times."""
        self._newest_ahead_seconds = -inf
        """By how many seconds the newest item was ahead of the clock when it came."""
        self._overtaken_at = -inf
        """When an item with a plausible time last came while the watermark was in the future."""

    def note(self, newest: float, times: Sequence[float], batch_newest: float) -> None:
        """Note a batch with these `times`, up to `batch_newest`. Before it, event time had reached `newest`."""
        now = SYSTEM_CLOCK.wall()
        if batch_newest > newest:
            self._batches.append((newest, times))
            self._newest_ahead_seconds = batch_newest - now
        is_watermark_in_future = newest - self.lag > now + _SKEW_SECONDS
        if is_watermark_in_future and min(times[:_FEW]) <= now + _SKEW_SECONDS:  # a few items are enough as a sample
            self._overtaken_at = now

    def has_overtaken_clock(self, newest: float) -> bool:
        """Return whether the watermark is in the future, and so makes correct items late. From any thread."""
        now = SYSTEM_CLOCK.wall()
        return newest - self.lag > now + _SKEW_SECONDS and now - self._overtaken_at < _REMEMBERED_SECONDS

    def was_stray(self, latest: float) -> bool:
        """Return whether a few stray items have leapt ahead of the stream. From any thread.

        `latest` is the event time of the last item, and so shows where the stream really is.
        """
        # The clock may say that the time of the newest item was right.
        if -_LIVE_SECONDS < self._newest_ahead_seconds <= _SKEW_SECONDS:
            return False
        limit = latest + self.lag
        ahead: list[float] = []  # the times that make the stream's items late
        for before, times in reversed(list(self._batches)):
            ahead += islice((time for time in times if time > limit), _FEW)
            if len(ahead) >= _FEW:
                return False
            if ahead and before <= limit:  # this batch was the first to pass the limit
                # Strays lie after a gap. Without one, the source is repeating its input, and has almost caught up.
                last_normal = max(before, *(time for time in times if time <= limit), -inf)
                leap = min(ahead) - last_normal
                spread_of_strays = max(ahead) - min(ahead)
                return leap > self.lag + spread_of_strays / 2
        return False
