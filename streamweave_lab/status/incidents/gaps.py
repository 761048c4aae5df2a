"""Gap: for how long a counter has stood still, and whether that is unusual for it."""

from __future__ import annotations

_LEAST_SECONDS = 14.0
_MISSING_ITEMS = 20
_TIMES_LONGEST = 3
_FEWEST_MOVES = 4
_STEADY_SECONDS = 5.0
_REGULAR_GAPS, _ALIKE = 3, 1.25
"""So many unusual gaps of about one length are a rhythm."""
_MEMORY = 0.9
_HALF_LIFE = 3600.0
"""The longest gap counts half as much after so many seconds, or after 20 such gaps."""


class Gap:
    """Follows one counter. `rate` and `longest` are what is known of its past."""

    def __init__(self, at: float, count: float, rate: float = 0.0, longest: float = 0.0) -> None:
        self.began = at
        """When it was last seen to have moved."""
        self.seconds = 0.0
        self.longest = longest
        self.is_accepted = False
        """Whether the present gap was declared normal."""
        self._count = count
        self._outages: tuple[float, ...] = ()
        self._items, self._seconds = rate, 1.0 if rate else 0.0
        self._moves, self._first_at = (_FEWEST_MOVES, -float("inf")) if rate else (int(bool(count)), at)

    @property
    def rate(self) -> float:
        """By how much the counter has lately grown each second, before this gap."""
        return self._items / self._seconds if self._seconds else 0.0

    @property
    def _long_seconds(self) -> float:
        return max(_LEAST_SECONDS, _TIMES_LONGEST * self.longest)

    @property
    def is_long(self) -> bool:
        """Whether the present gap is far longer than the earlier ones."""
        return self.seconds >= self._long_seconds and not self.is_accepted

    @property
    def was_steady(self) -> bool:
        """Whether the counter has moved regularly before this gap."""
        watched = self.began - self._first_at
        return self._moves >= _FEWEST_MOVES and watched >= max(_STEADY_SECONDS, _TIMES_LONGEST * self.longest)

    @property
    def misses_many(self) -> bool:
        """Whether so many items are missing that chance cannot explain it."""
        return self.rate * self.seconds >= _MISSING_ITEMS

    @property
    def is_unusual(self) -> bool:
        """Whether a long gap with many missing items follows a steady past."""
        return self.is_long and self.was_steady and self.misses_many

    def allows(self, seconds: float) -> bool:
        """Return whether chance could explain a gap of this length."""
        return seconds < self._long_seconds or self.rate * seconds < _MISSING_ITEMS

    def follow(self, at: float, count: float) -> None:
        """Note the counter."""
        if count == self._count:
            self.seconds = at - self.began
            return
        passed = at - self.began
        if self.is_unusual:
            self._outages = (*self._outages[1 - _REGULAR_GAPS :], passed)
        is_regular = len(self._outages) == _REGULAR_GAPS and max(self._outages) < _ALIKE * min(self._outages)
        if not self._moves:
            self._first_at = at
        elif is_regular or not self.is_unusual:  # an outage must not hide the next one
            faded = self.longest * 0.5 ** (passed / max(_HALF_LIFE, 20 * self.longest))
            self.longest = max(faded, passed if self.seconds else 0.0)
            self._items = self._items * _MEMORY + max(0.0, count - self._count)
            self._seconds = self._seconds * _MEMORY + passed
        self._moves += 1
        self._count, self.began, self.seconds, self.is_accepted = count, at, 0.0, False
