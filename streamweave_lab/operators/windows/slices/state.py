"""SlicedState: sliding windows in which an item costs the same, however many windows it belongs to."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from itertools import count
from math import inf
from typing import Any, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch, BehindTime
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.values.copies import at_once
from streamweave_lab.operators.values.exact_time import last_instant
from streamweave_lab.operators.windows.open_windows import OpenWindow
from streamweave_lab.operators.windows.slices.merging import FAILED, merging_of
from streamweave_lab.operators.windows.slices.slice import Entry, Slice, SliceGrid, Slices
from streamweave_lab.operators.windows.slices.stacks import Stacks, in_pieces
from streamweave_lab.operators.windows.slices.state_view import SlicesView
from streamweave_lab.operators.windows.sliding import SlidingState
from streamweave_lab.operators.windows.window_state import DuePane, Pane, WindowOptions, free, loader

Cut = tuple[int, float]
"""The index of an item in its batch, and the watermark that was before it."""


class Place(NamedTuple):
    """Where the items of one slice of time go. It is valid for one batch."""

    start: float
    end: float
    slice: Slice | None
    """None if all of their windows are whole, or closed."""
    windows: Sequence[OpenWindow] = ()
    """Their whole windows that accept items."""
    misses_some: bool = False
    """Whether one of their windows is closed."""


class SlicedState(SlidingState):
    """Puts each item into one slice, and merges a window from its slices when it is due.

    The windows before `first_sliced` are whole: they have panes of their own, as in a SlidingState. These are the
    windows that were sent and allow late items, and those that a resume has brought whole.
    """

    def __init__(self, node: Node, options: WindowOptions) -> None:
        super().__init__(node, options)
        self.grid, self.merging = SliceGrid(options.size), merging_of(self.fold)
        self.initial = Accumulators(self.fold.initial)
        """Gives a new accumulator for any valid key."""
        self.first_sliced: float = -inf
        self.arrivals, self._change_numbers = count(), count()
        self._begin_without_slices()

    def _begin_without_slices(self) -> None:
        self._slices = Slices(self.grid)
        self._stacks = Stacks(self._slices, self.merging.merge)
        self.newest: dict[Any, Slice] = {}
        """For each key, the slice in which it has got a pane last."""
        self._changes = Slices(self.grid)
        """For early results: the keys that have got items since the last ones."""

    # Taking items

    def take(self, batch: Batch) -> None:
        """Put each item into its slice. It is late if all its windows are closed."""
        items, times = batch.items, batch.times
        if times is None:
            self.reject_timeless(items)
        elif self.node._outbox_for("take").rows_behind and (cuts := self.cuts(_behind(times))):
            self.take_between(cuts, len(items), lambda part: self.take_rows(items[part], times[part]))
        else:
            self.take_rows(items, times)

    def cuts(self, behind: Iterable[tuple[int, float, float]]) -> list[Cut]:
        """Return where windows must be sent within a batch, because they had ended when an item for them came.

        `behind` has the index, the time and the watermark of items that were behind their source's watermark.
        """
        cuts: list[Cut] = []
        size, ended, next_end = self.options.size, -inf, -inf
        sent = self.windows.frontier
        for index, time, watermark in behind:
            if watermark >= next_end:
                ended, next_end = size.ends_around(watermark)
            if time < ended and sent < ended:
                cuts.append((index, watermark))
                sent = ended
        return cuts

    def take_between(self, cuts: list[Cut], length: int, take: Callable[[slice], None]) -> None:
        """Take the parts of a batch, and send the windows that are due between them."""

        def taking(start: int, end: int) -> Iterator[None]:
            self.node.holds -= end - start
            if start < end:
                take(slice(start, end))
            yield

        self.node.holds += length
        start = 0
        for end, watermark in cuts:
            do_in_turns(self.node, taking(start, end))
            self.advance(watermark)
            start = end
        do_in_turns(self.node, taking(start, length))

    def place_of(self, time: float) -> Place:
        """Return the Place of an instant, and open what it needs. Raises: ValueError if that is not finite."""
        grid, number = self.grid, self.grid.slice_at(time)
        first, last = grid.first_window(number), grid.last_window(number)
        start, end = grid.slice_bounds(number)
        if first >= self.first_sliced:
            return Place(start, end, self._slices.open(number))
        until = int(min(last + 1, self.first_sliced))
        closed_until = grid.first_after(self.windows.frontier - self.options.allowed_lateness) - 1  # for rounding
        maybe_open = range(int(min(until, max(first, closed_until))), until)
        windows = self.windows.among(map(grid.window_bounds, maybe_open))
        own = None
        if last >= self.first_sliced:
            own = self._slices.open(number)
            self._stacks.changed.add(number)
        return Place(start, end, own, windows, len(windows) < until - first)

    def take_rows(self, items: list[Any], times: list[float]) -> None:
        """Put each item into its slice. No window is sent meanwhile."""
        key, step, is_early = self.options.key, self.fold.step, self.options.early
        grain, places = self.options.size.cell_seconds, dict[float, Place]()
        late: list[tuple[Any, float]] = []
        partly: list[tuple[Any, float]] = []
        start, end, own, windows, misses_some = Place(inf, -inf, None)
        for item, time in zip(items, times, strict=True):
            try:
                if not (start <= time and time < end):
                    place = places.get(time // grain)
                    if place is None or not place.start <= time < place.end:
                        place = places[time // grain] = self.place_of(time)
                    start, end, own, windows, misses_some = place
                if own is None and not windows:
                    late.append((item, time))
                    continue
                k = key(item)
                # Calculate all values before storing any, because an item that fails for one window must be in none.
                values = self._stepped(windows, k, item) if windows else ()
                if own is not None:
                    entry = own.panes.get(k)
                    if own.table is not None:
                        own.table.touch((k,))
                    if entry is None:
                        self._add_pane(own, k, step(self.initial[k], item))
                    else:
                        own.panes[k] = entry[0], step(entry[1], item)
            except user_failure() as error:
                self.reject(item, error, time)
                continue
            if own is not None:
                own.held += 1
                self.node.holds += 1
                if is_early:
                    self.note_change(own, k)
            if windows:
                self._store(windows, k, values, is_held=own is not None)
            if misses_some:
                partly.append((item, time))
        if partly:
            self.note_partly_late([item for item, _ in partly], [time for _, time in partly])
        self.send_late(late)

    def _add_pane(self, own: Slice, key: Any, seen: Any) -> None:
        """Give a slice the first item of a key. Raises if its value does not go with those before it in a window."""
        other, check = self.newest.get(key), self.merging.check
        if other is not None and check is not None:
            earlier, later = sorted((own.number, other.number))
            if max(self.first_sliced, self.grid.first_window(later)) <= self.grid.last_window(earlier):
                check(other.panes[key][1], seen)
        own.panes[key] = next(self.arrivals), seen
        self.newest[key] = own

    def note_change(self, own: Slice, key: Any) -> None:
        """Note for early results that a key has got items in a slice."""
        changed = self._changes.open(own.number).panes
        if key not in changed:
            changed[key] = next(self._change_numbers), None

    def _stepped(self, windows: Sequence[OpenWindow], key: Any, item: Any) -> Sequence[Any]:
        for window in windows:
            window.touch((key,))
        return [self.fold.step(window.panes[key], item) for window in windows]

    def _store(self, windows: Sequence[OpenWindow], key: Any, values: Sequence[Any], *, is_held: bool) -> None:
        for window, value in zip(windows, values, strict=True):
            window.panes[key] = value
            if window.sent:
                self.resend(window, [key])
        if not is_held and not windows[-1].sent:
            windows[-1].held += 1
            self.node.holds += 1

    # Sending windows

    def advanced(self, frontier: float) -> None:
        """Send the panes of the windows that end by `frontier`."""
        self.send_in_turns(self._advancing(frontier))

    def finished(self) -> None:
        """Send every pane that was not sent yet."""
        self.send_in_turns(self._finishing())

    def _advancing(self, frontier: float) -> Iterator[DuePane | None]:
        yield from self._closing_whole(self.windows.advance(frontier))
        until = self.grid.first_after(self.windows.frontier)
        for number in self._slices.windows(self.first_sliced, until):
            window = yield from self._merging(number)
            yield from self._counted(window)
            if self.options.allowed_lateness:
                self.windows.add(window)
            yield from free(window.panes)
        self.first_sliced = max(self.first_sliced, until)

    def _finishing(self) -> Iterator[DuePane | None]:
        yield from self._closing_whole(self.windows.close())
        for number in self._slices.windows(self.first_sliced):
            window = yield from self._merging(number)
            yield from self._counted(window)
            yield from free(window.panes)
        self._begin_without_slices()
        self.first_sliced = self.grid.first_after(self.windows.frontier)

    def _closing_whole(self, due: list[OpenWindow]) -> Iterator[DuePane | None]:
        self.due += sum([len(window.panes) for window in due])
        return self._closing(due)

    def _counted(self, window: OpenWindow) -> Iterator[DuePane]:
        self.due += len(window.panes)
        if not window.panes:  # all were rejected
            self.node.holds -= window.held
        return self.counting_down(window.panes, window.start, window.end, last_instant(window.end), window.held)

    def _merging(self, number: int) -> Generator[None, None, OpenWindow]:
        """Return a window whole, and forget the slices that are in no later one."""
        window = OpenWindow(*self.grid.window_bounds(number), False, {})
        pairs = yield from self._stacks.merging(number)
        for some in in_pieces(pairs):
            window.panes.update(self._accumulators(some, window.start, window.end))
            yield
        self.first_sliced, newest = number + 1, self.newest
        self._changes.remove_before((number + 1) * self.grid.stride)
        for gone in self._slices.remove_before((number + 1) * self.grid.stride):
            window.held += gone.held
            for keys in in_pieces(gone.panes):
                for key in keys:
                    if newest.get(key) is gone:
                        del newest[key]
                yield
        return window

    def _accumulators(self, pairs: Iterable[tuple[Any, Entry]], start: float, end: float) -> dict[Any, Any]:
        """Return accumulators that may be changed, by key. Reject the panes whose slices could not be merged."""
        found, copy = {}, self.merging.copy
        for key, (number, seen) in pairs:
            if number == FAILED:
                self.node.reject(Pane(key, start, end, []), seen, last_instant(end))
            else:
                found[key] = seen if copy is None else copy(seen)
        return found

    def send_early(self) -> None:
        """Send the panes that have changed, of windows that were not sent yet."""
        super().send_early()
        self.send_in_turns(self._early_panes())

    def _early_panes(self) -> Iterator[DuePane | None]:
        changes, self._changes = self._changes, Slices(self.grid)
        keys = {key for each in changes.all() for key in each.panes}
        slices = self._slices.copy(lambda panes: {key: panes[key] for key in panes.keys() & keys})
        stacks, orders = Stacks(slices, self.merging.merge), Stacks(changes, min)
        for number in changes.windows(self.first_sliced):
            start, end = self.grid.window_bounds(number)
            entries = dict((yield from stacks.merging(number)))
            changed = yield from orders.merging(number)
            pairs = ((key, entries[key]) for key, _ in changed if entries[key][0] != FAILED)  # rejected when due
            panes = self._accumulators(pairs, start, end)
            self.due += len(panes)
            yield from ((key, start, end, seen, last_instant(end)) for key, seen in panes.items())

    # Looking and saving

    def open_panes(self) -> int:
        """Return about how many panes were not sent yet."""
        grid, windows, pairs, counted_until = self.grid, 0, 0, self.first_sliced
        first_sliced = counted_until
        for each in self._slices.all():
            first, until = max(first_sliced, grid.first_window(each.number)), grid.last_window(each.number) + 1
            pairs += len(each.panes) * max(0, int(until - first))
            windows += max(0, int(until - max(first, counted_until)))
            counted_until = until
        return super().open_panes() + min(pairs, windows * len(self.newest))

    def is_empty(self) -> bool:
        """Return whether no window is open."""
        return super().is_empty() and not self._slices.all()

    def tables(self) -> list[KeyedTable]:
        """Return a table for each whole window and each slice."""
        return super().tables() + [each.as_table(self.fold.save) for each in self._slices.all()]

    def state_views(self) -> Iterable[StateView]:
        """Return a view for each whole window, and one for all others."""
        return [*super().state_views(), SlicesView(self._slices, self.first_sliced, self.merging, self.describe)]

    def snapshot(self) -> Any:
        """Return the frontier, the whole windows, and the slices if there are any: see `dealing.sliding_windows`."""
        whole = super().snapshot()
        slices = [(each.number, each.held, each.as_table(self.fold.save)) for each in self._slices.all()]
        return (*whole, [(self.first_sliced, slices)]) if slices else whole

    def restore(self, state: Any) -> None:
        """Continue with these windows and slices. Whole windows stay whole, so a state without slices continues too."""
        super().restore(state[:2])
        groups = state[2] if len(state) > 2 else []
        after_whole = [self.grid.first_after(window.end) for window in self.windows.all()]
        after_sent = self.grid.first_after(self.windows.frontier)
        first_sliced = max([after_sent, *after_whole, *(first for first, _ in groups)])
        kept: list[Slice] = []
        for first, saved in groups:
            self._begin_without_slices()
            self.first_sliced = first
            self._load(saved)
            self._make_whole(first_sliced)
            kept += self._slices.all()
        self._begin_without_slices()
        self.first_sliced = first_sliced
        self._adopt(kept)

    def keep_closed(self, promised: float) -> None:
        """Keep the windows closed that ended by `promised`."""
        self._make_whole(self.grid.first_after(promised))
        super().keep_closed(promised)

    def _load(self, saved: list[tuple[int, int, dict[Any, Entry]]]) -> None:
        load = loader(self.fold)
        for number, held, panes in saved:
            own = self._slices.open(number)
            own.panes.update({key: (arrival, load(seen)) for key, (arrival, seen) in panes.items()})
            own.held = held
            self.node.holds += held

    def _adopt(self, slices: list[Slice]) -> None:
        """Continue with these slices, of which those with the same number have different keys."""
        last_arrivals: dict[Any, int] = {}
        for each in slices:
            own = self._slices.open(each.number)
            own.panes.update(each.panes)
            own.held += each.held
            for key, (arrival, _) in each.panes.items():
                if arrival >= last_arrivals.get(key, 0):
                    last_arrivals[key], self.newest[key] = arrival, own
        following = max(last_arrivals.values(), default=-1) + 1
        self.arrivals, self._change_numbers = count(following), count(following)
        if self.options.early:
            self._changes = self._slices.copy(lambda panes: {key: (entry[0], None) for key, entry in panes.items()})

    def _make_whole(self, until: float) -> None:
        """Give the windows before this one panes of their own."""
        for number in self._slices.windows(self.first_sliced, until):
            self.windows.add(at_once(self._merging(number)))
        self.first_sliced = max(self.first_sliced, until)


def _behind(times: list[float]) -> Iterator[tuple[int, float, float]]:
    return ((index, time, time.watermark) for index, time in enumerate(times) if type(time) is BehindTime)
