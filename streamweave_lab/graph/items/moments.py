"""When items were read, from which their latency counts.

A batch usually carries one moment of reading. If its items were read at different times, it carries a sample: each
moment stands for an equal share of the items, in their order. So it still fits after a node has dropped or added some.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

Moments = tuple[float, ...]
"""Times of the run's clock. Empty if they are not known, as for what a timer or a checkpoint has released."""
Stay = tuple[int, Moments, float]
"""Items that wait somewhere: how many they are, when they were read, and when they came there."""

_MOST = 64
_FOR_EACH_PART = 4
_ALIKE = 0.1
"""Ages that differ by this share need not be told apart."""


def sampled(moments: Sequence[float]) -> Moments:
    """Return the moments of a batch, from that of each item."""
    step = len(moments) // _MOST + 1
    return tuple(moments[step // 2 :: step])


def thinned(moments: Sequence[float], now: float) -> Sequence[float]:
    """Return a smaller sample if the ages are alike. Each moment costs time at every later node."""
    if len(moments) < 2 or (newest := max(moments)) >= now:
        return moments
    needed = 1 + int((newest - min(moments)) / (_ALIKE * (now - newest)))
    if needed >= len(moments):
        return moments
    return [moments[(2 * part + 1) * len(moments) // (2 * needed)] for part in range(needed)]


def part_of(moments: Moments, start: int, stop: int, items: int) -> Moments:
    """Return the moments for a slice of so many `items`."""
    size = len(moments)
    if size < 2:
        return moments
    first = min(size - 1, start * size // items)
    return moments[first : max(first + 1, -(-stop * size // items))]


def divided(moments: Moments, first: int, rest: int) -> tuple[Moments, Moments]:
    """Return the moments of the `first` items of a batch, and those of the `rest`.

    A slow node takes many small parts. So the sample is first stretched until a part is worth a few whole moments.
    """
    size, items = len(moments), first + rest
    if size < 2:
        return moments, moments
    if 2 * size <= (stretched := min(2 * items, _FOR_EACH_PART * items // first)):
        moments = tuple([moments[index * size // stretched] for index in range(stretched)])
    cut = round(len(moments) * first / items)
    return moments[:cut] or moments[:1], moments[cut:] or moments[-1:]


def joined(stays: Sequence[Stay]) -> Stay:
    """Return one stay for all these items, with the mean of the times at which they came. There must be some."""
    if len(stays) == 1:
        return stays[0]
    items = sum([count for count, _, _ in stays])
    came = sum([count * time for count, _, time in stays]) / items
    if stays[0][1] == stays[-1][1] == stays[len(stays) // 2][1]:  # as the results of one batch
        return items, stays[0][1], came
    step = items / min(items, _MOST, _FOR_EACH_PART * sum([len(moments) for _, moments, _ in stays]))
    sample = []
    position = step / 2
    for count, moments, time in stays:
        while position < count:
            sample.append(moments[int(position * len(moments) // count)] if moments else time)
            position += step
        position -= count
    return items, tuple(sample), came


class StayLedger:
    """The stays of items that leave in the order in which they came."""

    def __init__(self) -> None:
        self._stays: deque[Stay] = deque()
        self._items = 0

    def add(self, stay: Stay) -> None:
        """Note items that have come."""
        self._stays.append(stay)
        self._items += stay[0]

    def oldest(self) -> Moments:
        """Return when the items were read that will leave next. From any thread."""
        try:
            _, moments, _ = self._stays[0]
        except IndexError:
            return ()
        return moments

    def take_all_but(self, left: int) -> list[Stay]:
        """Remove and return the oldest stays, until only so many items are left."""
        taken = []
        while (leaving := self._items - left) > 0:
            count, moments, came = self._stays.popleft()
            if count > leaving:
                moments, later = divided(moments, leaving, count - leaving)
                self._stays.appendleft((count - leaving, later, came))
                count = leaving
            self._items -= count
            taken.append((count, moments, came))
        return taken
