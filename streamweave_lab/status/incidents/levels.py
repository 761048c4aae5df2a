"""Level: one share or volume, its steady past, and whether it has stepped. It reads only counters and a clock.

A level is `part / whole` of two counters. The whole of a volume is time. The counts are cut into *samples* of a few
seconds, which are longer in a slow stream. Samples that differ from the past are held aside. If they go on, and chance
cannot explain them, the level has stepped. Otherwise they join the past, which slowly forgets, and so follows a drift.
"""

from __future__ import annotations

from math import sqrt
from typing import NamedTuple

_SAMPLE_SECONDS = 3.5
_SAMPLE_ITEMS = 20
_FIRST_SAMPLES = 4
"""A past needs so many samples. These may be half as long."""
_PAST_ITEMS = 100
_MEMORY = 0.95
"""The weight that the past keeps at each sample."""
_LASTING_SECONDS = 15.0
_MOST_ODD_SAMPLES = 15
_ODD, _CERTAIN = 1.5, 6.0
"""In standard deviations: from where a sample is held aside, and from where such samples are a step."""
_BACK = 0.15
"""A step is over when two samples in a row have no more than this share of it."""
_VOLUME_FACTOR = 1.7
_SHARE_STEPS = ((1.25, 0.1), (3.0, 0.02))
"""A share must change by one of these factors, and also by its amount."""


class GrowthSample(NamedTuple):
    """By how much the counters have grown in some seconds."""

    seconds: float = 0.0
    whole: float = 0.0
    part: float = 0.0

    @property
    def level(self) -> float:
        """The share, or the items a second."""
        return self.part / self.whole if self.whole else 0.0

    def plus(self, other: GrowthSample, weight: float = 1.0) -> GrowthSample:
        """Return the sum, in which this one has `weight`."""
        seconds, whole, part = self
        return GrowthSample(seconds * weight + other.seconds, whole * weight + other.whole, part * weight + other.part)


class LevelShift(NamedTuple):
    """A level has left its past."""

    before: GrowthSample
    began: float
    blur: float
    """It may have begun so many seconds later."""


def _total(samples: list[GrowthSample]) -> GrowthSample:
    return GrowthSample(*map(sum, zip(*samples, strict=True)))


def _way(start: GrowthSample, sample: GrowthSample, end: GrowthSample) -> float:
    """Return how much of the way from one level to another a sample has come."""
    return (sample.level - start.level) / (end.level - start.level or 1.0)


class Level:
    """Follows one pair of counters."""

    def __init__(self, *, is_volume: bool = False, inherited: GrowthSample | None = None) -> None:
        self.is_volume = is_volume
        self.past = inherited or GrowthSample()
        """After a step it has only what came since."""
        self.step: LevelShift | None = None
        """None again when the level is back."""
        self.latest: tuple[GrowthSample, ...] = ()
        """The last two samples."""
        self._counters: tuple[float, float, float] | None = None
        self._samples = _FIRST_SAMPLES if inherited else 0
        self._scatter = 0.0
        """The variance of a sample, as a multiple of that which independent items would give."""
        self._odd: list[GrowthSample] = []

    @property
    def has_past(self) -> bool:
        """Whether enough has been seen to tell a step."""
        return (
            self._samples >= _FIRST_SAMPLES and (self.past.part if self.is_volume else self.past.whole) >= _PAST_ITEMS
        )

    def skip(self) -> None:
        """Leave out what has come since the last steady sample, because it says nothing about the level."""
        self._counters, self._odd = None, []

    def follow(self, at: float, whole: float, part: float) -> bool:
        """Note the counters, and return whether they complete a sample."""
        then, now = self._counters, (at, whole, part)
        if then is None or whole < then[1] or part < then[2]:  # a shard may go back
            self._counters = now
            return False
        sample = GrowthSample(at - then[0], whole - then[1], part - then[2])
        items = sample.part and max(sample.part, self.past.level * sample.whole) if self.is_volume else sample.whole
        if items < _SAMPLE_ITEMS or sample.seconds < _SAMPLE_SECONDS / (1 if self._samples >= _FIRST_SAMPLES else 2):
            return False
        self._counters, self.latest = now, (*self.latest[-1:], sample)
        self._take(sample, at)
        if self.step and not self.differs(self.step.before.level, self.past.level, relief=0.6):
            self.step = None
        elif self.step and all(_way(self.step.before, each, self.past) < _BACK for each in self.latest):
            self.past, self.step, self._odd = self.step.before, None, []
        return True

    def differs(self, one: float, other: float, relief: float = 1.0) -> bool:
        """Return whether two levels are far enough apart to matter. With a `relief` below 1, less is enough."""
        low, high = sorted((one, other))
        steps = ((_VOLUME_FACTOR, 0.0),) if self.is_volume else _SHARE_STEPS
        return any(high > low * factor**relief and high - low >= amount * relief for factor, amount in steps)

    def _take(self, sample: GrowthSample, at: float) -> None:
        has_passed = self._odd and _way(self.past, sample, _total(self._odd[1:] or self._odd)) < 1 / 3
        if has_passed or len(self._odd) >= _MOST_ODD_SAMPLES:
            for each in self._odd:
                self._learn(each)
            self._odd = []
        is_odd = self._odd or (
            sample.level != self.past.level
            and (self.has_past or self.step)
            and self._deviations(sample) >= _ODD
            and self.differs(sample.level, self.past.level, relief=0.5)
        )
        if not is_odd:
            self._learn(sample)
            return
        self._odd.append(sample)
        odd_samples = _total(self._odd)
        if len(self._odd) < 3 or odd_samples.seconds < _LASTING_SECONDS:
            return
        since = _total(self._odd[1:])  # the first has some of both levels
        if self.differs(since.level, self.past.level) and self._deviations(since) >= _CERTAIN:
            self.step = self.step or LevelShift(self.past, at - odd_samples.seconds, self._odd[0].seconds)
            self.past, self._odd = since, []

    def _deviations(self, sample: GrowthSample) -> float:
        """Return by how many standard deviations a sample is off the past."""
        level = self.past.plus(sample).level
        variance = max(1.0, self._scatter) * level * (1 / sample.whole + 1 / self.past.whole)
        return abs(sample.level - self.past.level) / sqrt(variance) if variance else 0.0

    def _learn(self, sample: GrowthSample) -> None:
        if self._samples:
            squared = self._deviations(sample) ** 2 * max(1.0, self._scatter)
            self._scatter += (squared - self._scatter) * max(1 - _MEMORY, 1 / self._samples)
        self.past = self.past.plus(sample, _MEMORY)
        self._samples += 1
