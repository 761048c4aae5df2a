"""Watermarks: how a source makes them (`Watermarker`), and how a node combines those of its inputs (`InputFrontier`).

A watermark promises that no item with an earlier event time follows. It is the newest time so far, minus the source's
lag. An item is late if the watermark before it has passed the end of its window.

That must not depend on the size of batches. So a batch is cut wherever the watermark passes a possible end of a window,
and a watermark is sent there. But with few items in each window, that makes tiny batches. A tumbling window needs no
cuts if the nodes before it keep event times unchanged. It "judges rows" instead: each item that was behind the
watermark at the source carries that watermark with it, in a time of the class `BehindTime`. For timers, every item
does: see `item_watermarks.py`. Merges and joins need only the cuts before late items: see `spared_cuts.py`.

The lag may change between two batches. The Watermarker then works as if it had always had the new one. So after a raise
its watermarks are for a while earlier than one that was sent. The source's runner sends that one again instead, and
nodes keep it too when they judge rows.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from math import inf
from operator import length_hint
from typing import Any, Generic, TypeVar

from streamweave_lab.engine.core.event_time.watermark_jumps import Advances
from streamweave_lab.graph.batch import Barrier, Batch, BehindTime, Watermark, all_behind
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.event_time import event_times
from streamweave_lab.graph.items.stopping import Stopper
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.source import TimeOrigin
from streamweave_lab.graph.walks import edges_from_origins, time_origins
from streamweave_lab.operators.exact_time import Grid, grid_of

K = TypeVar("K", bound=Hashable)

_ROWS_PER_CUT = 256
"""With so many rows between the ends of two windows, cutting a batch is faster than marking its rows."""


class InputFrontier(Generic[K]):
    """The minimum, over all inputs, of the event time (seconds) before which nothing more will come.

    Inputs that have ended or are idle do not count. An input that has promised nothing yet holds the frontier where it
    is. The frontier only moves forward, and stays where it is when no input counts.
    """

    __slots__ = ("_idle", "_promised", "time")

    def __init__(self, inputs: Iterable[K]) -> None:
        self._promised: dict[K, float | None] = dict.fromkeys(inputs)
        """By input: its newest watermark; None if it has sent none."""
        self._idle: set[K] = set()
        self.time: float | None = None
        """Seconds of event time; None until every input that counts has promised something."""

    def promise(self, source: K, time: float) -> None:
        """Note that nothing earlier than `time` will come from `source`."""
        if source not in self._promised:
            return
        before = self._promised[source]
        if before is None or time > before:
            self._promised[source] = time
        self._idle.discard(source)
        self._move()

    def idle(self, source: K) -> None:
        """Stop counting `source` until it promises something again."""
        if source in self._promised:
            self._idle.add(source)
        self._move()

    def mark(self, source: K, mark: Watermark | Barrier) -> None:
        """Note a mark from `source`. A watermark without a time means idle, and a `last` barrier ends the input."""
        if isinstance(mark, Barrier):
            if mark.last:
                self.end(source)
        elif mark.time is None:
            self.idle(source)
        else:
            self.promise(source, mark.time)

    def end(self, source: K) -> None:
        """Note that nothing more will come from `source`."""
        self._promised.pop(source, None)
        self._idle.discard(source)
        self._move()

    def holders(self) -> tuple[K, ...]:
        """Return the inputs that hold the frontier where it is; none if no input counts. From any thread."""
        counting = {source: time for source, time in self._promised.copy().items() if source not in self._idle}
        if silent := tuple(source for source, time in counting.items() if time is None):
            return silent
        lowest = min((time for time in counting.values() if time is not None), default=None)
        return tuple(source for source, time in counting.items() if time == lowest)

    def _move(self) -> None:
        """Move the frontier to the least promise of the inputs that count."""
        lowest: float | None = None
        for source, time in self._promised.items():
            if source in self._idle:
                continue
            if time is None:
                return
            if lowest is None or time < lowest:
                lowest = time
        if lowest is not None and (self.time is None or lowest > self.time):
            self.time = lowest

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

    `time` returns the event time of an item; with None, items get no times and no watermarks. A `Grid` numbers the
    multiples of a granularity: `at(n)` is the time of multiple n, and `passed(time)` the last n that it has reached.
    """

    def __init__(
        self,
        time: Callable[[Any], float] | None,
        lag: float,
        granularity: float | None,
        row_granularity: float | None = None,
        refuse: Refuse | None = None,
        ahead: float | None = None,
        *,
        spares_cuts: bool = False,
    ) -> None:
        self._spares_cuts = spares_cuts
        """Whether a multiple of `granularity` needs a cut only if an earlier item follows it."""
        self._ahead = ahead
        self._refuse = refuse
        self.stopper = Stopper()
        """That of the source, which stops at an item without a valid time if that fails the run."""
        self._time = time
        self._granularity = granularity
        self._row_granularity = row_granularity
        self.rows_behind = False
        """Whether some event times were a `BehindTime`. The caller may reset this."""
        self.marks_all = False
        """Whether every event time is to be a `BehindTime`."""
        self.newest = -inf
        """The newest event time seen, in seconds, but at most `time_cap`."""
        self.time_cap = inf
        """Later event times move the watermark only this far, because a slower file or partition is still here."""
        self.advances = Advances(lag)
        """The last batches that have advanced event time. The Status uses them to explain late items."""
        self.set_lag(lag)

    def set_lag(self, lag: float) -> None:
        """Keep the watermark `lag` seconds behind the newest time, from the next batch on."""
        self._lag = self.advances.lag = lag
        passes_windows = lag < inf
        self._grid = grid_of(self._granularity) if self._granularity and passes_windows else None
        self._next_cut = -inf
        """No cut is needed until the watermark reaches this time. Minus infinity if that is not known."""
        self._row_grid = grid_of(self._row_granularity) if self._row_granularity and passes_windows else None
        self._next_row_cut = -inf
        """The same as `_next_cut`, for `row_granularity`."""

    @property
    def watermark(self) -> float:
        """The newest event time minus the present lag."""
        return self.newest - self._lag

    def stamp(self, items: list[Any], times: list[float] | None = None) -> Iterator[Batch | Watermark]:
        """Yield the batches and watermarks to send for `items`. `times` are their event times, if those are known.

        An item is rejected and left out if it has no valid event time, or one more than `ahead` seconds in the future.
        """
        if self._time is None:
            return iter((Batch(items),))
        if self.stopper.given_back:  # these items must not overtake those
            self.stopper.given_back.append(Batch(items))
            return iter(())
        if times is None:
            items, times = self._with_times(items, self._time)
        if not items:
            return iter(())
        batch_newest = max(times)
        capped_times = times
        if batch_newest > self.time_cap:
            batch_newest = self.time_cap
            capped_times = [min(time, batch_newest) for time in times]
        cuts: list[int] = []  # after how many items a watermark must come
        if self.marks_all:
            times = self._all_marked(times, capped_times)
        elif (
            (row_grid := self._row_grid) is not None
            and batch_newest > -inf
            and batch_newest - self._lag >= self._next_row_cut
        ):
            self._next_row_cut = self._next_multiple(row_grid, batch_newest)
            max_cuts = 1 + len(times) // _ROWS_PER_CUT
            cuts = list(islice(self._cuts(row_grid, capped_times, batch_newest), max_cuts + 1))
            if len(cuts) > max_cuts:  # the parts would be tiny, so mark the rows instead
                cuts = []
                self._mark_behind(times, batch_newest)
        if (grid := self._grid) is not None and batch_newest > -inf and batch_newest - self._lag >= self._next_cut:
            self._next_cut = self._next_multiple(grid, batch_newest)
            if self._spares_cuts:
                cuts += self._cuts_before_late(grid, self._items_behind(capped_times))
            else:
                cuts += self._cuts(grid, capped_times, batch_newest)
            cuts = sorted(set(cuts))
        return self._cut_batch(items, times, capped_times, cuts, batch_newest)

    def _cut_batch(
        self, items: list[Any], times: list[float], capped_times: Sequence[float], cuts: list[int], batch_newest: float
    ) -> Iterator[Batch | Watermark]:
        """Yield the parts between `cuts`, each with a watermark. `capped_times` are limited to `time_cap`."""
        self.advances.note(self.newest, times, batch_newest)
        start = 0
        for cut in cuts:
            yield Batch(items[start:cut], times[start:cut])
            self.newest = capped_times[cut - 1]
            yield Watermark(self.newest - self._lag)
            start = cut
        if start < len(items):
            yield Batch(items[start:], times[start:]) if start else Batch(items, times)
            self.newest = max(self.newest, batch_newest)
            yield Watermark(self.newest - self._lag)

    def _with_times(self, items: list[Any], time: Callable[[Any], float]) -> tuple[list[Any], list[float]]:
        """Return the items that have an event time, and the times. Reject the others."""
        times, errors = event_times(time, self._ahead, items)
        if not errors:
            return items, times
        if self.stopper.stops_for(items[first := min(errors)], errors[first]):
            self.stopper.given_back.append(Batch(items[first:]))
            return items[:first], times[:first]
        for index, error in errors.items():
            if self._refuse is None:
                raise error
            self._refuse(items[index], error)
        valid = [index for index in range(len(items)) if index not in errors]
        return [items[index] for index in valid], [times[index] for index in valid]

    def _all_marked(self, times: list[float], capped_times: list[float]) -> list[float]:
        """Return each time with the watermark before its item."""
        self.rows_behind = True
        lag, newest = self._lag, self.newest
        # `max` would take as long as all the rest.
        after_each = [(newest := time if time > newest else newest) - lag for time in capped_times]
        return all_behind(times, [self.watermark, *after_each])

    def _mark_behind(self, times: list[float], batch_newest: float) -> None:
        """Replace the time of each item that came behind the watermark by a `BehindTime`."""
        lag, newest = self._lag, self.newest
        watermark, remaining = newest - lag, iter(times)
        for time in remaining:
            if time > newest:
                # `batch_newest` may be capped by `time_cap`.
                newest = time if time < batch_newest else max(batch_newest, newest)
                watermark = newest - lag
            elif time < watermark:
                # The iterator knows the index, which is faster than `enumerate` for all the items on time.
                times[len(times) - length_hint(remaining) - 1] = behind = BehindTime(time)
                behind.plain = time
                behind.watermark = watermark
                self.rows_behind = True

    def _cuts(self, grid: Grid, times: list[float], batch_newest: float) -> Iterator[int]:
        """Yield after how many items the watermark passes a multiple of `grid`."""
        passed = self._multiples_passed(grid, self.newest)
        highest = self._multiples_passed(grid, batch_newest)
        remaining = iter(times)
        if highest <= passed:
            return
        threshold = self._just_before(grid, passed + 1)
        for time in remaining:
            if time >= threshold and (reached := self._multiples_passed(grid, time)) > passed:
                yield len(times) - length_hint(remaining)  # the items so far; faster than `enumerate`
                if reached >= highest:
                    return
                passed = reached
                threshold = self._just_before(grid, reached + 1)

    def _items_behind(self, times: list[float]) -> Iterator[tuple[float, float, int]]:
        """For each item behind the watermark, yield its time, the newest time, and how many items go up to that."""
        lag, newest, cut = self._lag, self.newest, 0
        for count, time in enumerate(times, 1):
            if time > newest:
                newest = time
                cut = count
            elif time < newest - lag:
                yield time, newest, cut

    def _cuts_before_late(self, grid: Grid, behind: Iterable[tuple[float, float, int]]) -> Iterator[int]:
        """Yield the cuts that give each late item its watermark. `behind` is as from `_items_behind`."""
        passed = self._multiples_passed(grid, self.newest)
        for time, newest, cut in behind:
            reached = grid.passed(newest - self._lag)
            if reached > passed and time < grid.at(reached):
                passed = reached
                yield cut

    def _next_multiple(self, grid: Grid, batch_newest: float) -> float:
        """Return the first multiple that the watermark has not reached after this batch."""
        return grid.at(grid.passed(max(batch_newest, self.newest) - self._lag) + 1)

    def _just_before(self, grid: Grid, multiple: float) -> float:
        """Return a little less than the event time that takes the watermark to a multiple, as a quick first test."""
        if multiple == -inf:
            return -inf
        time = grid.at(int(multiple)) + self._lag
        return time - 1e-9 * max(1.0, abs(time))  # allows for rounding

    def _multiples_passed(self, grid: Grid, newest: float) -> float:
        """Return how many whole granularities fit before the watermark. Minus infinity before the first item."""
        if newest == -inf:
            return -inf
        return grid.passed(newest - self._lag)


def judge_by_row(nodes: Sequence[Node], graph: Graph) -> set[str]:
    """Return the names of the nodes that need no cuts, because each row tells them whether it is late."""
    by_name = {node.name: node for node in nodes}
    return {node.name for node in nodes if node.judges_rows and gets_times_as_stamped(node, graph, by_name)}


def has_own_source(graph: Graph, name: str) -> bool:
    """Return whether some of a node's items come from a source of this run, and not from other shards."""
    return graph._whole is None or not all(source.gives_marks for source in time_origins(graph, name))


def gets_times_as_stamped(node: Node, graph: Graph, by_name: Mapping[str, Node]) -> bool:
    """Return whether a node's items come from one source, by a single path on which no node changes their times."""
    way = edges_from_origins(graph, node.name)
    is_single_path = len({edge.target.node.name for edge in way}) == len(way)
    if not way or not is_single_path:
        return False
    *between, first = [by_name[edge.source.node.name] for edge in way]
    # A source that `gives_marks` brings its own watermarks, as from another shard.
    return isinstance(first, TimeOrigin) and not first.gives_marks and all(each.keeps_times for each in between)
