"""Trail: the event times of a source that are still on their way, to find the watermark before an item."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice, takewhile
from math import inf
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from streamweave_lab.engine.core.channel import Channel

_MOST_ITEMS = 500_000
_MOST_SEARCHED = 20_000
_FEW = 1000


class Piece(NamedTuple):
    """A batch as its source sent it."""

    times: Sequence[float]
    first: int
    """How many items the source had sent before."""
    before: float
    """The watermark before the batch."""
    after: float


_AFTER = attrgetter("after")


class Trail:
    """The batches of one source whose watermarks have not reached all gauges."""

    def __init__(self, lag: float) -> None:
        self.lag = lag
        self.readers: list[Channel] = []
        self.keeps_all = False
        """Whether items may overtake watermarks on their way, so that batches count which do not move the watermark."""
        self.forgotten = -inf
        """The watermark after the last batch that was dropped for lack of room."""
        self._pieces: deque[Piece] = deque()
        self._behind: dict[float, float] = {}
        self._most_behind = _FEW
        self._checked = -1
        """The `first` of the last piece that `behind` has looked at."""

    def add(self, times: Sequence[float], first: int, before: float, after: float) -> None:
        """Note a batch, and forget those that have arrived."""
        pieces = self._pieces
        if pieces:
            arrived = min([channel.watermark for channel in self.readers])
            while pieces and pieces[0].after < arrived:
                pieces.popleft()
            while pieces and first - pieces[0].first > _MOST_ITEMS:
                self.forgotten = pieces.popleft().after
        pieces.append(Piece(times, first, before, after))

    def behind(self, arrived: float) -> dict[float, float]:
        """Return the times of items that were sent behind the source's watermark, each with that watermark.

        Those with a watermark before `arrived` may be missing. This needs `keeps_all`. It is asked only when items are
        late, and looks at each batch once.
        """
        new = list(takewhile(lambda piece: piece.first > self._checked, reversed(self._pieces)))
        for piece in reversed(new):
            self._behind.update(_items_behind(piece, self.lag))
            self._checked = piece.first
        if len(self._behind) > self._most_behind:
            self._behind = {time: watermark for time, watermark in self._behind.items() if watermark >= arrived}
            self._most_behind = _FEW + 2 * len(self._behind)
        return self._behind

    def moving(self, watermark: float) -> Piece | None:
        """Return the batch that moved the watermark on from here; None if there is none yet, or it had one item."""
        index = bisect_right(self._pieces, watermark, key=_AFTER)
        piece = self._pieces[index] if index < len(self._pieces) else None
        return piece if piece is not None and piece.before <= watermark else None

    def between(self, low: float, high: float) -> list[Piece]:
        """Return the batches with items whose watermarks are from `low` to before `high`; none if they are too many."""
        found: list[Piece] = []
        for piece in islice(self._pieces, bisect_left(self._pieces, low, key=_AFTER), None):
            if piece.before >= high:
                break
            if found and piece.first - found[0].first > _MOST_SEARCHED:
                return []
            found.append(piece)
        return found


def _items_behind(piece: Piece, lag: float) -> Iterator[tuple[float, float]]:
    watermark = piece.before
    for time in piece.times:
        if time < watermark:
            yield time, watermark
        elif time - lag > watermark:
            watermark = min(time - lag, piece.after)


def by_value(piece: Piece, lag: float, latest: float) -> dict[float, float]:
    """Return for each time up to `latest` the watermark before the last item that has it."""
    found: dict[float, float] = {}
    newest, watermark = -inf, piece.before
    for time in piece.times:
        if time <= latest:
            found[time] = watermark
        elif time > newest:
            newest, watermark = time, max(watermark, min(time - lag, piece.after))
    return found


def in_order(piece: Piece, lag: float, start: int, latest: float, count: int) -> list[tuple[float, int]] | None:
    """Return the watermarks before the next `count` items from `start` on whose times are up to `latest`.

    Each comes with the number of these items that it is the watermark for. This is faster than `by_value`, because most
    late items follow soon after the end of their window.
    """
    found: list[tuple[float, int]] = []
    times, after, seen = iter(piece.times), piece.after, 0
    newest = max(latest, piece.before + lag, max(islice(times, start), default=-inf))
    for time in times:
        if time <= latest:
            seen += 1
        elif time > newest:
            if seen >= count:
                break
            if seen:
                found.append((newest - lag if newest - lag < after else after, seen))
                count, seen = count - seen, 0
            newest = time
    return [*found, (min(newest - lag, after), count)] if seen >= count else None
