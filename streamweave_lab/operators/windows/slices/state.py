"""SlicedState: sliding windows in which an item costs the same, however many windows it belongs to.

With windows of an hour that begin every minute, an item belongs to 60 windows. Here it is added only to its slice, the
minute that it is in. When the frontier (the event time before which no more items are expected) reaches the end of a
window, `Stacks` merges its 60 slices, and slices that no later window needs are dropped. Windows and slices have
consecutive numbers, which `grid` converts to times. A slice has an Entry for each key: `(arrival number, accumulator)`,
where the number keeps the keys of a result in the order in which they arrived.

Some windows are "whole" instead: they have an accumulator (a pane) of their own for each key, and the base class keeps
them in `self.windows`. These are the windows that were sent and still allow late items, and those that a checkpoint had
in this form. All windows from number `first_sliced` on exist only as slices.

Generators yield None where the engine may pause them. To "touch" a key marks it as changed for the next checkpoint, and
`node.holds` counts the items that wait in the node. The `fold` is the aggregation: `step` adds an item to an
accumulator. Early results are previews of windows that are still open.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from itertools import count
from math import inf
from typing import Any, NamedTuple

from streamweave_lab.graph.batch import Batch, BehindTime
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.deep_copies.copies import at_once
from streamweave_lab.operators.deep_copies.restoring import own_converted
from streamweave_lab.operators.exact_time import last_instant
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows.open_windows import OpenWindow
from streamweave_lab.operators.windows.slices.merging import FAILED, merging_of
from streamweave_lab.operators.windows.slices.slice import Entry, Slice, SliceGrid, Slices
from streamweave_lab.operators.windows.slices.stacks import Stacks, in_chunks
from streamweave_lab.operators.windows.slices.state_view import SlicesView
from streamweave_lab.operators.windows.sliding import SlidingState
from streamweave_lab.operators.windows.window_state import Due, Pane, WindowOptions, free, loader

Cut = tuple[int, float]
"""The index of an item in its batch, and the watermark that was before it."""
_MOST_PACKED_SLICES = 32
"""A packed merge reads all slices of its window. With more than these, the stacks are quicker."""
_FEWEST_PACKED_KEYS = 128
"""It pays if the slices have so many keys on average."""


class SlicePlace(NamedTuple):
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
    """Puts each item into one slice, and into its whole windows if any. Merges a window when it is due."""

    def __init__(self, node: Node, options: WindowOptions) -> None:
        super().__init__(node, options)
        self.grid = SliceGrid(options.size)
        self.merging = merging_of(self.fold)
        """The functions that merge, copy and check the accumulators of this fold."""
        self.initial = Accumulators(self.fold.initial)
        """Gives a new accumulator for any valid key."""
        self.first_sliced: float = -inf
        """The number of the first window that exists only as slices."""
        self.last_unknown_slice: float = -inf
        """Later slices have had only columns of numbers, whose accumulators can always be merged."""
        self.arrivals = count()
        """Gives the arrival number of each new Entry."""
        self._change_numbers = count()
        """Numbers the entries in `_changes`, in the order of the changes."""
        self._begin_without_slices()

    def _begin_without_slices(self) -> None:
        self._slices = Slices(self.grid)
        self._stacks = Stacks(self._slices, self.merging.merge)
        self._key_codes: dict[Any, int] = {}
        """A number for each key of the slices that were packed."""
        self.newest: dict[Any, Slice] = {}
        """For each key, the slice that most recently got a new Entry for it."""
        self._changes = Slices(self.grid)
        """For early results: the keys that have got items since the last ones, in entries without accumulators."""

    # Taking items

    def take(self, batch: Batch) -> None:
        """Put each item into its slice. It is late if all its windows are closed."""
        items, times = batch.items, batch.times
        if times is None:
            self.reject_timeless(items)
            return
        # A BehindTime is a time that was behind its source's watermark. The engine knows whether there may be any.
        may_be_behind = self.node._outbox_for("take").rows_behind
        if may_be_behind and (cuts := self.cuts(_behind(times))):
            self.take_between(cuts, items, times, self.take_rows)
        else:
            self.take_rows(items, times)

    def cuts(self, behind: Iterable[tuple[int, float, float]]) -> list[Cut]:
        """Return where to interrupt a batch to send windows, because they had ended when an item for them came.

        A source sends its watermark (its promise that no earlier item follows) only between batches here. An item that
        was already behind it must miss the windows that had ended, however the batches fall. `behind` has the index,
        the time and the watermark of each such item.
        """
        cuts: list[Cut] = []
        size = self.options.size
        ended = next_end = -inf  # the ends of windows just before and after the watermark
        sent_until = self.windows.frontier
        for index, time, watermark in behind:
            if watermark >= next_end:
                ended, next_end = size.ends_around(watermark)
            if time < ended and sent_until < ended:
                cuts.append((index, watermark))
                sent_until = ended
        return cuts

    def take_between(self, cuts: list[Cut], items: Any, times: Any, take: Callable[[Any, Any], None]) -> None:
        """Take the parts of a batch of rows or columns, and send the windows that are due between them."""
        stopper, length = stopper_of(self.node), len(items)

        def taking(start: int, end: int) -> Iterator[None]:
            self.node.holds -= end - start
            if stopper.given_back:
                stopper.given_back.append(Batch(items[start:end], times[start:end]))
            elif start < end:
                take(items[start:end], times[start:end])
            yield

        self.node.holds += length  # the parts wait in the node until their turn
        start = 0
        for end, watermark in cuts:
            do_in_turns(self.node, taking(start, end))  # it waits until the windows of the last cut are sent
            if not stopper.given_back:
                self.advance(watermark)
            start = end
        do_in_turns(self.node, taking(start, length))

    def place_of(self, time: float) -> SlicePlace:
        """Return the place of a time, and open its slice and windows. Raises: ValueError if the time is not finite."""
        grid, number = self.grid, self.grid.slice_at(time)
        first, last = grid.first_window(number), grid.last_window(number)
        start, end = grid.slice_bounds(number)
        if first >= self.first_sliced:
            return SlicePlace(start, end, self._slices.open(number))
        # The windows from `first` to before `until` are whole or closed. Skip those that are surely closed, but look at
        # one more, in case the subtraction has rounded.
        until = int(min(last + 1, self.first_sliced))
        closed_until = grid.first_after(self.windows.frontier - self.options.allowed_lateness) - 1
        maybe_open = range(int(min(until, max(first, closed_until))), until)
        windows = self.windows.open_accepting(map(grid.window_bounds, maybe_open))
        time_slice = None
        if last >= self.first_sliced:
            time_slice = self._slices.open(number)
            self._stacks.changed.add(number)  # it may be in the stacks already, from an earlier window
            time_slice.packed = None
        return SlicePlace(start, end, time_slice, windows, misses_some=len(windows) < until - first)

    def take_rows(self, items: list[Any], times: list[float]) -> None:
        """Put each item into its slice. No window is sent meanwhile."""
        key = self.options.key
        step = self.fold.step
        sends_early = self.options.early
        cell_seconds = self.options.size.cell_seconds
        places: dict[
            float, SlicePlace
        ] = {}  # a cache by `time // cell_seconds`; that may round, so the bounds are checked
        late: list[tuple[Any, float]] = []
        partly_late: list[tuple[Any, float]] = []
        start, end, time_slice, windows, misses_some = SlicePlace(inf, -inf, None)  # no time is within these bounds
        for item, time in with_times(self.node, items, times):
            try:
                if not (start <= time and time < end):
                    place = places.get(time // cell_seconds)
                    if place is None or not place.start <= time < place.end:
                        place = places[time // cell_seconds] = self.place_of(time)
                        if place.slice is not None:
                            self.last_unknown_slice = max(self.last_unknown_slice, place.slice.number)
                    start, end, time_slice, windows, misses_some = place
                if time_slice is None and not windows:
                    late.append((item, time))
                    continue
                k = key(item)
                # Calculate all values before storing any, because an item that fails for one window must be in none.
                values = self._stepped(windows, k, item) if windows else ()
                if time_slice is not None:
                    entry = time_slice.panes.get(k)
                    if time_slice.table is not None:
                        time_slice.table.touch((k,))
                    if entry is None:
                        self._add_pane(time_slice, k, step(self.initial[k], item))
                    else:
                        time_slice.panes[k] = entry[0], step(entry[1], item)
            except item_failure() as error:
                self.reject(item, error, time)
                continue
            if time_slice is not None:
                time_slice.item_count += 1
                self.node.holds += 1
                if sends_early:
                    self.note_change(time_slice, k)
            if windows:
                self._store(windows, k, values, is_in_slice=time_slice is not None)
            if misses_some:
                partly_late.append((item, time))
        self.send_late(late, partly_late)

    def _add_pane(self, time_slice: Slice, key: Any, accumulator: Any) -> None:
        """Give a slice the first item of a key.

        This raises if the value cannot be merged with that of the key's newest slice and the two share a window, as
        with text after numbers. So the one item is rejected now, and not the whole window later.
        """
        other = self.newest.get(key)
        check = self.merging.check
        if other is not None and check is not None:
            earlier, later = sorted((time_slice.number, other.number))
            # Whether a window that is still in slices has both.
            if max(self.first_sliced, self.grid.first_window(later)) <= self.grid.last_window(earlier):
                check(other.panes[key][1], accumulator)
        time_slice.panes[key] = next(self.arrivals), accumulator
        self.newest[key] = time_slice

    def unknown_slices(self) -> list[Slice]:
        """Return the slices that may have other values than numbers."""
        return self._slices.between(-inf, self.last_unknown_slice + 1)

    def note_change(self, time_slice: Slice, key: Any) -> None:
        """Note for early results that a key has got items in a slice."""
        changed = self._changes.open(time_slice.number).panes
        if key not in changed:
            changed[key] = next(self._change_numbers), None

    def _stepped(self, windows: Sequence[OpenWindow], key: Any, item: Any) -> Sequence[Any]:
        """Return the accumulator of a key in each whole window after this item, without storing it."""
        for window in windows:
            window.touch((key,))
        return [self.fold.step(window.panes[key], item) for window in windows]

    def _store(self, windows: Sequence[OpenWindow], key: Any, values: Sequence[Any], *, is_in_slice: bool) -> None:
        """Store accumulators in whole windows, and correct those that were sent. Count the item unless a slice has."""
        for window, value in zip(windows, values, strict=True):
            window.panes[key] = value
            if window.sent:
                self.resend(window, [key])
        if not is_in_slice and not windows[-1].sent:
            windows[-1].item_count += 1
            self.node.holds += 1

    # Sending windows

    def advanced(self, frontier: float) -> None:
        """Send the panes of the windows that end by `frontier`."""
        self.send_in_turns(self._advancing(frontier))

    def finished(self) -> None:
        """Send every pane that was not sent yet."""
        self.send_in_turns(self._finishing())

    def _advancing(self, frontier: float) -> Iterator[Due]:
        """Yield the panes that are due at `frontier`: those of whole windows, and then those merged from slices."""
        if stopper_of(self.node).given_back:  # those items come before this frontier
            return
        yield from self._closing_whole(self.windows.advance(frontier))
        until = self.grid.first_after(self.windows.frontier)
        for number in self._slices.windows(self.first_sliced, until):
            window = yield from self._merging_window(number, is_due=True)
            yield from self._sending_merged(window)
            if self.options.allowed_lateness:
                self.windows.add(window)  # it stays as a whole window, for late items
            yield from free(window.panes)  # releases the memory in small steps
        self.first_sliced = max(self.first_sliced, until)

    def _finishing(self) -> Iterator[Due]:
        """Yield the panes of all windows that were not sent yet."""
        yield from self._closing_whole(self.windows.close())
        for number in self._slices.windows(self.first_sliced):
            window = yield from self._merging_window(number, is_due=True)
            yield from self._sending_merged(window)
            yield from free(window.panes)
        self._begin_without_slices()
        self.first_sliced = self.grid.first_after(self.windows.frontier)

    def _closing_whole(self, due: list[OpenWindow]) -> Iterator[Due]:
        """Return the panes of whole windows that are due, and count them as being sent."""
        self.panes_to_send += sum([len(window.panes) for window in due])
        return self._closing(due)

    def _sending_merged(self, window: OpenWindow) -> Iterator[Due]:
        """Return the panes of a window that was just merged, and count them as being sent."""
        self.panes_to_send += len(window.panes)
        if not window.panes:  # all were rejected
            self.node.holds -= window.item_count
        time = last_instant(window.end)
        # This yields the panes, and subtracts their items from `node.holds` on the way.
        return self.counting_down(window.panes, window.start, window.end, time, window.item_count, window.packed)

    def _merging_window(self, number: int, *, is_due: bool = False) -> Generator[None, None, OpenWindow]:
        """Merge window `number` from its slices and return it. Forget the slices that are in no later window."""
        window = OpenWindow(*self.grid.window_bounds(number), sent=False, panes={})
        if is_due:
            yield from self._merging_packed(number, window)
        if window.packed is None:
            for chunk in in_chunks((yield from self._stacks.merging(number))):
                self._add_accumulators(window.panes, chunk, window.start, window.end)
                yield
        self.first_sliced = number + 1
        first_needed_slice = (number + 1) * self.grid.stride  # the first slice of the next window
        newest = self.newest
        self._changes.remove_before(first_needed_slice)
        for gone in self._slices.remove_before(first_needed_slice):
            window.item_count += gone.item_count  # an item counts for the last window that it is in
            for keys in in_chunks(gone.panes):
                for key in keys:
                    if newest.get(key) is gone:
                        del newest[key]
                yield
        return window

    def _merging_packed(self, number: int, window: OpenWindow) -> Iterator[None]:
        """Give a window packed panes, if that pays and works."""
        if not (self.may_pack and self.sends_columns and self.grid.width <= _MOST_PACKED_SLICES):
            return
        low, border, high = self.grid.slices_of(number)
        front, back = self._slices.between(low, border), self._slices.between(border, high)
        if sum(len(each.panes) for each in (*front, *back)) < _FEWEST_PACKED_KEYS * self.grid.width:
            return
        from streamweave_lab.operators.windows.on_columns.packed_slices import merging_packed  # it imports NumPy

        try:
            window.packed = yield from merging_packed(self.fold, self._key_codes, front, back)
        except NeedsRows:
            self.may_pack = False
        else:
            window.panes = window.packed.by_key
            self._stacks = Stacks(self._slices, self.merging.merge)  # the old ones would keep their slices' entries

    def _add_accumulators(self, by_key: dict[Any, Any], pairs: Iterable[Any], start: float, end: float) -> None:
        """Add an accumulator that may be changed for each `(key, Entry)`. Reject the panes that could not be merged."""
        copy = self.merging.copy
        for key, (arrival, accumulator) in pairs:
            if arrival == FAILED:  # then the error is in the place of the accumulator
                self.node.reject(Pane(key, start, end, []), accumulator, last_instant(end))
            else:
                by_key[key] = accumulator if copy is None else copy(accumulator)

    def send_early(self) -> None:
        """Send the panes that have changed, of windows that were not sent yet."""
        super().send_early()
        self.send_in_turns(self._early_panes())

    def _early_panes(self) -> Iterator[Due]:
        """Yield the panes that have changed since the last early results. They are merged from copies of slices."""
        changes = self._changes
        self._changes = Slices(self.grid)
        keys = {key for each in changes.all() for key in each.panes}
        slices = self._slices.copy(lambda panes: {key: panes[key] for key in panes.keys() & keys})
        stacks = Stacks(slices, self.merging.merge)
        orders = Stacks(changes, min)  # gives the changed keys of a window, in the order of their first change
        for number in changes.windows(self.first_sliced):
            start, end = self.grid.window_bounds(number)
            entries = dict((yield from stacks.merging(number)))
            changed = yield from orders.merging(number)
            # A pane whose merge has failed is left out here, and rejected once, when it is due.
            pairs = ((key, entries[key]) for key, _ in changed if entries[key][0] != FAILED)
            panes: dict[Any, Any] = {}
            self._add_accumulators(panes, pairs, start, end)
            self.panes_to_send += len(panes)
            yield from ((key, start, end, accumulator, last_instant(end)) for key, accumulator in panes.items())

    # Showing and saving

    def open_panes(self) -> int:
        """Return about how many panes were not sent yet."""
        grid = self.grid
        first_sliced = counted_until = self.first_sliced
        # Two upper bounds: each key of each slice in each of its windows, and all keys in all windows.
        pairs = 0
        windows = 0
        for each in self._slices.all():
            first = max(first_sliced, grid.first_window(each.number))
            until = grid.last_window(each.number) + 1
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

    def entry_count(self) -> int:
        """Return the number of panes, of which a key has one in each slice."""
        return super().entry_count() + sum([len(each.panes) for each in self._slices.all()])

    def state_views(self) -> Iterable[StateView]:
        """Return a view for each whole window, and one for all others."""
        return [*super().state_views(), SlicesView(self._slices, self.first_sliced, self.merging, self.describe)]

    def snapshot(self) -> Any:
        """Return `(frontier, whole windows)`, and if there are slices, a third member: `[(first_sliced, slices)]`.

        That is a list because a resume on other shards gives a shard one such group from each old shard.
        """
        whole = super().snapshot()
        slices = [(each.number, each.item_count, each.as_table(self.fold.save)) for each in self._slices.all()]
        return (*whole, [(self.first_sliced, slices)]) if slices else whole

    def restore(self, state: Any) -> None:
        """Continue with these windows and slices. Whole windows stay whole, so a state without slices continues too."""
        super().restore(state[:2])
        groups = state[2] if len(state) > 2 else []
        after_whole = [self.grid.first_after(window.end) for window in self.windows.all()]
        after_sent = self.grid.first_after(self.windows.frontier)
        first_sliced = max([after_sent, *after_whole, *(first for first, _ in groups)])
        # The groups may have come to different windows. Bring each to the latest, by making earlier windows whole.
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
        """After a resume, keep the windows closed that ended by `promised`, the frontier that was sent on before."""
        self._make_whole(self.grid.first_after(promised))
        super().keep_closed(promised)

    def _load(self, saved: list[tuple[int, int, dict[Any, Entry]]]) -> None:
        """Add saved slices, each `(number, item count, panes)`."""
        load = loader(self.fold)
        for number, item_count, panes in saved:
            time_slice = self._slices.open(number)
            time_slice.panes = own_converted(panes, lambda entry: (entry[0], load(entry[1])))
            time_slice.item_count = item_count
            self.node.holds += item_count

    def _adopt(self, slices: list[Slice]) -> None:
        """Continue with these slices. Those with the same number come from different shards, and share no key."""
        next_arrival = 0
        for each in slices:
            time_slice = self._slices.open(each.number)
            if time_slice.panes:
                time_slice.panes.update(each.panes)
            else:
                time_slice.panes = each.panes
            time_slice.item_count += each.item_count
            self.last_unknown_slice = max(self.last_unknown_slice, each.number)
            for key, (arrival, _) in each.panes.items():
                if key not in self.newest or arrival >= self.newest[key].panes[key][0]:
                    self.newest[key] = time_slice
                next_arrival = max(next_arrival, arrival + 1)
        self.arrivals = count(next_arrival)
        self._change_numbers = count(next_arrival)
        if self.options.early:
            self._changes = self._slices.copy(lambda panes: {key: (entry[0], None) for key, entry in panes.items()})

    def _make_whole(self, until: float) -> None:
        """Merge the sliced windows before number `until` into whole ones."""
        for number in self._slices.windows(self.first_sliced, until):
            self.windows.add(at_once(self._merging_window(number)))
        self.first_sliced = max(self.first_sliced, until)


def _behind(times: list[float]) -> Iterator[tuple[int, float, float]]:
    """Yield index, time and watermark of the items that were behind their source's watermark."""
    return (
        (index, time, time.watermark)
        for index, time in enumerate(times)
        if type(time) is BehindTime and time < time.watermark
    )
