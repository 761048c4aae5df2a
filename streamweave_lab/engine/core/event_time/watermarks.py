"""Event time: how sources stamp items, and how far the inputs of a node have come.

Whether an item is late must not depend on the size of batches. For any node that is ensured by cutting a batch wherever
the watermark passes the end of a window, but if items are sparse the pieces hold only a few rows each. A tumbling
window behind nodes that keep event times unchanged can do without such cuts: each row that was behind the watermark
when it left the source then carries that watermark with it, as a `BehindTime`.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from math import inf
from operator import length_hint
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from streamweave_lab.engine.core.event_time.watermark_jumps import Advances
from streamweave_lab.graph.batch import Barrier, Batch, BehindTime, Watermark
from streamweave_lab.graph.items.event_time import event_times
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.values.exact_time import Grid, grid_of

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node
    from streamweave_lab.graph.port import Edge


K = TypeVar("K", bound=Hashable)

_ROWS_PER_CUT = 256
"""With so many rows between the ends of two windows, cutting a batch is faster than marking its rows."""


class Frontier(Generic[K]):
    """The minimum, over all inputs, of the event time (seconds) before which nothing more will come.

    Inputs that have ended or are idle do not count. An input that has promised nothing yet holds the frontier where it
    is. The frontier only moves forward, and stays where it is when no input counts.
    """

    __slots__ = ("_idle", "_promised", "time")

    def __init__(self, inputs: Iterable[K]) -> None:
        self._promised: dict[K, float | None] = dict.fromkeys(inputs)
        self._idle: set[K] = set()
        self.time: float | None = None
        """Seconds of event time; None until every input that counts has promised something."""

    def promise(self, source: K, time: float) -> bool:
        """Note that nothing earlier than `time` will come from `source`. Return whether the frontier moved."""
        if source not in self._promised:
            return False
        before = self._promised[source]
        if before is None or time > before:
            self._promised[source] = time
        self._idle.discard(source)
        return self._move()

    def idle(self, source: K) -> bool:
        """Stop counting `source` until it promises something again. Return whether the frontier moved."""
        if source in self._promised:
            self._idle.add(source)
        return self._move()

    def mark(self, source: K, mark: Watermark | Barrier) -> None:
        """Note a watermark, idleness, or the last barrier that has come from `source`."""
        if isinstance(mark, Barrier):
            if mark.last:
                self.end(source)
        elif mark.time is None:
            self.idle(source)
        else:
            self.promise(source, mark.time)

    def wake(self, source: K) -> None:
        """Count `source` again, because an item has come from it."""
        self._idle.discard(source)

    def end(self, source: K) -> bool:
        """Note that nothing more will come from `source`. Return whether the frontier moved."""
        self._promised.pop(source, None)
        self._idle.discard(source)
        return self._move()

    def holders(self) -> tuple[K, ...]:
        """Return the inputs that hold the frontier where it is; none if no input counts. From any thread."""
        counting = {k: t for k, t in self._promised.copy().items() if k not in self._idle}
        silent = tuple(k for k, t in counting.items() if t is None)
        lowest = min((t for t in counting.values() if t is not None), default=None)
        return silent or tuple(k for k, t in counting.items() if t == lowest)

    @property
    def is_idle(self) -> bool:
        """Whether there are inputs, and all of them are idle."""
        return bool(self._promised) and self._idle >= self._promised.keys()

    def state(self) -> tuple[dict[K, float | None], list[K], float | None]:
        """Return what a new Frontier needs to continue from here."""
        return dict(self._promised), list(self._idle), self.time

    def restore(self, state: tuple[dict[K, float | None], list[K], float | None]) -> None:
        """Continue from what `state` returned."""
        promised, idle, self.time = state
        self._promised, self._idle = dict(promised), set(idle)

    def less_than(self, time: float) -> bool:
        """Return whether the frontier is before `time`. Before its first value it is before every time."""
        return self.time is None or self.time < time

    def less_equal(self, time: float) -> bool:
        """Return whether the frontier is not after `time`."""
        return self.time is None or self.time <= time

    def _move(self) -> bool:
        lowest: float | None = None
        for source, time in self._promised.items():
            if source in self._idle:
                continue
            if time is None:
                return False
            if lowest is None or time < lowest:
                lowest = time
        if lowest is None or not self.less_than(lowest):
            return False
        self.time = lowest
        return True

    def __repr__(self) -> str:
        return f"Frontier({self.time!r})"


Refuse = Callable[[Any, BaseException], None]
"""Takes an item that has no event time, and the error that says why. May raise."""


class Watermarker:
    """Gives items their event times, and follows them with watermarks.

    A batch is cut where the watermark passes a multiple of `granularity` (seconds), and a watermark is sent there and
    after every batch. So whether a window finds an item late does not depend on the size of batches.

    Windows that judge rows have ends that are multiples of `row_granularity`. For these a batch is cut in the same way
    if a few cuts are enough. Otherwise each item that was behind the watermark gets a `BehindTime`.
    """

    def __init__(
        self,
        time: Callable[[Any], float] | None,
        lag: float,
        granularity: float | None,
        row_granularity: float | None = None,
        refuse: Refuse | None = None,
        ahead: float | None = None,
    ) -> None:
        self._ahead = ahead
        self._refuse = refuse
        self._time = time
        self._lag = lag
        if lag == inf:  # the watermark passes nothing
            granularity = row_granularity = None
        self._grid = None if granularity is None else grid_of(granularity)
        self._next = -inf
        """The next watermark that passes a multiple is not before this one. Minus infinity if that is not known."""
        self._rows = None if row_granularity is None else grid_of(row_granularity)
        self._next_row = -inf
        """The same as `_next`, for `row_granularity`."""
        self.rows_behind = False
        """Whether some event times were a `BehindTime`. The caller may reset this."""
        self.newest = -inf
        """The newest event time seen, in seconds, as far as it counts."""
        self.time_cap = inf
        """Later event times count as this one, because a slower split of the source is here."""
        self.advances = Advances(lag)

    def stamp(self, items: list[Any], times: list[float] | None = None) -> Iterator[Batch | Watermark]:
        """Yield the batches and watermarks to send for `items`. `times` are their event times, if those are known.

        An item is rejected and left out if it has no valid event time, or one more than `ahead` seconds in the future.
        """
        if self._time is None:
            return iter((Batch(items),))
        if times is None:
            items, times = self._with_times(items, self._time)
        if not items:
            return iter(())
        top, marks = max(times), times
        if top > self.time_cap:
            top = self.time_cap
            marks = [min(time, top) for time in times]
        cuts: list[int] = []
        if (rows := self._rows) is not None and top > -inf and top - self._lag >= self._next_row:
            self._next_row = self._next_multiple(rows, top)
            most = 1 + len(times) // _ROWS_PER_CUT
            cuts = list(islice(self._cuts(rows, marks, top), most + 1))
            if len(cuts) > most:
                cuts = []
                self._mark_behind(times, top)
        if (grid := self._grid) is not None and top > -inf and top - self._lag >= self._next:
            self._next = self._next_multiple(grid, top)
            cuts = sorted({*cuts, *self._cuts(grid, marks, top)})
        return self._in_pieces(items, times, marks, cuts, top)

    def _in_pieces(
        self, items: list[Any], times: list[float], marks: Sequence[float], cuts: list[int], top: float
    ) -> Iterator[Batch | Watermark]:
        """Yield the pieces between `cuts`, each with a watermark. `marks` has the times as far as they count."""
        self.advances.note(self.newest, times, top)
        start = 0
        for cut in cuts:
            yield Batch(items[start:cut], times[start:cut])
            self.newest = marks[cut - 1]
            yield Watermark(self.newest - self._lag)
            start = cut
        if start < len(items):
            yield Batch(items[start:], times[start:]) if start else Batch(items, times)
            self.newest = max(self.newest, top)
            yield Watermark(self.newest - self._lag)

    def _with_times(self, items: list[Any], time: Callable[[Any], float]) -> tuple[list[Any], list[float]]:
        """Return the items that have an event time, and the times. Reject the others."""
        times, errors = event_times(time, self._ahead, items)
        if not errors:
            return items, times
        for index, error in errors.items():
            if self._refuse is None:
                raise error
            self._refuse(items[index], error)
        kept = [index for index in range(len(items)) if index not in errors]
        return [items[index] for index in kept], [times[index] for index in kept]

    def _mark_behind(self, times: list[float], top: float) -> None:
        """Replace the event time of each item that was behind the watermark when the item came."""
        lag, newest = self._lag, self.newest
        watermark, rest = newest - lag, iter(times)
        for time in rest:
            if time > newest:
                newest = time if time < top else max(top, newest)
                watermark = newest - lag
            elif time < watermark:
                times[len(times) - length_hint(rest) - 1] = behind = BehindTime(time)
                behind.watermark = watermark
                self.rows_behind = True

    def _cuts(self, grid: Grid, times: list[float], top: float) -> Iterator[int]:
        """Yield after how many items the watermark passes a multiple of the granularity; the newest comes last."""
        now, highest, rest = self._multiple(grid, self.newest), self._multiple(grid, top), iter(times)
        if highest <= now:
            return
        about = self._before(grid, now + 1)
        for time in rest:
            if time >= about and (reached := self._multiple(grid, time)) > now:
                yield len(times) - length_hint(rest)
                if reached >= highest:
                    return
                now, about = reached, self._before(grid, reached + 1)

    def _next_multiple(self, grid: Grid, top: float) -> float:
        """Return the first multiple that the watermark has not reached after a batch whose newest time is `top`."""
        return grid.at(grid.passed(max(top, self.newest) - self._lag) + 1)

    def _before(self, grid: Grid, multiple: float) -> float:
        """Return a time a little before the watermark reaches a multiple. Comparing with it is faster than dividing."""
        if multiple == -inf:
            return -inf
        there = grid.at(int(multiple)) + self._lag
        return there - 1e-9 * max(1.0, abs(there))

    def _multiple(self, grid: Grid, newest: float) -> float:
        """Return how many whole granularities fit before the watermark. Minus infinity before the first item."""
        if newest == -inf:
            return -inf
        return grid.passed(newest - self._lag)


def without_watermarks(times: Any) -> Any:
    """Return the event times of rows or columns as plain ones, because only their window may judge by a BehindTime."""
    return list(map(float, times)) if isinstance(times, list) else type(times)(times.seconds)


def judge_by_row(nodes: Sequence[Node], edges: Sequence[Edge]) -> set[str]:
    """Return the names of the nodes that need no cuts, because each row tells them whether it is late."""
    into: dict[str, list[Node]] = {}
    for edge in edges:
        into.setdefault(edge.target.node.name, []).append(edge.source.node)
    by_name = {node.name: node for node in nodes}
    return {node.name for node in nodes if node.judges_rows and _gets_times_as_stamped(node, into, by_name)}


def _gets_times_as_stamped(node: Node, into: Mapping[str, list[Node]], by_name: Mapping[str, Node]) -> bool:
    while True:
        senders = into.get(node.name, [])
        if len(senders) != 1:
            return False
        node = by_name[senders[0].name]
        if isinstance(node, Source):
            return not node.gives_marks
        if not node.keeps_times:
            return False


__all__ = ["judge_by_row"]
