"""The life of windows with a fixed start and end in event time, shared by tumbling and sliding windows.

A window has one pane for each key: the accumulator of that key's items. The frontier, the event time before which no
more items are expected, moves it through its life. For the window from 0 to 60 with 10 s of allowed lateness:

    frontier below 60   open: it takes items
    frontier 60 to 70   due, and so sent; it still takes items, and sends a correction for each
    frontier from 70    closed and forgotten; its items are late

`OpenWindows` keeps this account, and `EventTimeState` sends the panes for the Window node. Its generators yield None
where the engine may pause them. To "touch" a key marks it as changed, so that the next checkpoint writes it.

The base class `WindowState` does the sending. Its `fold` is the aggregate: `initial` is an empty accumulator, and
`save` prepares one for a checkpoint. `node.holds` counts the items of the windows that were not sent yet. "Early"
results are those sent before a window is due.

A rare case: a run resumes on another number of shards (parallel copies of the graph), and all continue from the
earliest of their frontiers. Panes that an old shard with a later frontier had sent are "ahead". They are kept apart
from their window, so that they are sent again only if they get a new item.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from heapq import heappop, heappush
from typing import Any

from streamweave_lab.graph.batch import BehindTime
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.exact_time import Grid, common, last_instant
from streamweave_lab.operators.function_base import check_key
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows import dealing
from streamweave_lab.operators.windows.on_columns.packed_keys import PackedView
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling
from streamweave_lab.operators.windows.window_state import (
    KEEP_ITEMS,
    Due,
    DuePane,
    TrackedAccumulators,
    WindowOptions,
    WindowState,
    free,
    load_accumulators,
)


class EventTimeState(WindowState):
    """The state of tumbling and sliding windows, which differ only in how they take items."""

    dealt = staticmethod(dealing.fixed_windows)

    def __init__(self, node: Node, options: WindowOptions) -> None:
        super().__init__(node, options)
        size: Tumbling | Sliding = options.size
        self.keeps_items = self.fold is KEEP_ITEMS and not options.early
        """Whether panes are lists, to which items are added without calling the fold."""
        # Each of these is a dict of panes that gives a missing key the fold's initial value.
        panes_class: type[Accumulators] = Accumulators
        if options.early:
            panes_class = TrackedAccumulators  # also notes which keys have changed since the last early results
        elif self.keeps_items:
            panes_class = _ItemLists
        self.windows = OpenWindows(size, options.allowed_lateness, new_panes=panes_class(self.fold.initial).fresh)

    def advanced(self, frontier: float) -> None:
        """Send the panes of the windows that end by `frontier`."""
        due = self.windows.advance(frontier)
        if due or self.windows.closed:
            self.send_in_turns(self._closing(due), _count_panes(due))

    def finished(self) -> None:
        """Send every pane that was not sent yet."""
        due = self.windows.close()
        self.send_in_turns(self._closing(due), _count_panes(due))

    def open_panes(self) -> int:
        """Return how many panes were not sent yet."""
        return _count_panes(window for window in self.windows.all() if not window.sent)

    def _closing(self, due: list[OpenWindow]) -> Iterator[Due]:
        """Yield the panes of the windows that are due, and then free the closed ones."""
        for window in due:
            time = last_instant(window.end)  # the event time of its results
            # This yields each pane, and subtracts the window's items from `node.holds` on the way.
            yield from self.counting_down(
                window.panes, window.start, window.end, time, window.item_count, window.packed
            )
            if self.options.allowed_lateness:
                self.windows.rejoin(window)
                window.touch(window.panes)  # the window stays open, and a fold's `result` may change an accumulator
        closed = self.windows.closed
        self.windows.closed = []
        for window in closed:
            yield from free(window.panes, [] if window.packed is None else window.packed.keys)

    def frontier_out(self, frontier: float) -> float:
        """Return the watermark to send on: the frontier, but not beyond a window that may still send corrections."""
        if not self.options.allowed_lateness or not math.isfinite(frontier):
            return frontier
        return min(frontier, last_instant(self.windows.earliest_end(frontier)))

    def send_early(self) -> None:
        """Send the panes that have changed, of windows that were not sent yet."""
        for window in self.windows.unsent():
            assert isinstance(window.panes, TrackedAccumulators)  # noqa: S101 - they are if early results are wanted
            changed = window.panes.changed
            window.panes.changed = {}
            if changed:
                window.touch(changed)  # a fold's `result` may change an accumulator
                self.send_in_turns(panes_of(window, changed), len(changed))

    def resend(self, window: OpenWindow, keys: Iterable[Any]) -> None:
        """Send the panes of a few `keys` again."""
        self.send(panes_of(window, keys))

    def is_empty(self) -> bool:
        """Return whether no window is open."""
        return not self.windows

    def tables(self) -> list[KeyedTable]:
        """Return the panes of each window, in the wrapper that tracks their changes for checkpoints."""
        return [window.as_table(self.fold.save) for window in self.windows.all()]

    def entry_count(self) -> int:
        """Return the number of panes."""
        return sum([len(window.panes) for window in self.windows.all()])

    def state_views(self) -> Iterable[StateView]:
        """Return a view of each window, by which a user can inspect its panes."""
        for window in self.windows.all():
            describe = partial(self.describe, (window.start, window.end))
            yield StateView(window.panes, describe) if window.packed is None else PackedView(window.packed, describe)

    def unpacking(self) -> Iterator[None]:
        """Give all packed panes their usual accumulators."""
        for window in self.windows.all():
            if window.packed is not None:
                yield from window.packed.unpacking()

    def snapshot(self) -> Any:
        """Return the frontier and the open windows."""
        return self.windows.save(self.fold.save)

    def restore(self, state: Any) -> None:
        """Continue with the windows of a `snapshot`."""
        self.windows.load(state, lambda panes: load_accumulators(self.fold, panes))
        for window in self.windows.unsent():
            self.node.holds += window.item_count

    def keep_closed(self, promised: float) -> None:
        """Keep the windows closed that ended by `promised`."""
        self.windows.promised = promised


class _ItemLists(Accumulators):
    """Lists of items by key. A key without a list gets an empty one when it is looked up."""

    def __missing__(self, key: object) -> list[Any]:
        check_key(key)
        items = self[key] = []
        return items


class _Continued(TrackedAccumulators):
    """The panes of a window that is not due here, although an old shard has sent some of its panes (`sent`).

    A key that gets a new item continues from its accumulator in `sent`, and so is sent again with this window.
    """

    def __init__(self, sent: OpenWindow) -> None:
        super().__init__(None)  # no initial value, because `sent` supplies it
        self._sent = sent

    def __missing__(self, key: object) -> Any:
        panes = self._sent.panes
        self._sent.touch((key,))
        value = panes[key]
        if isinstance(panes, _ItemLists):
            self[key] = panes.pop(key)  # the caller appends to a list, and does not store it back
        return value


@dataclass(eq=False, slots=True)
class OpenWindow:
    """One window that still accepts items."""

    start: float
    end: float
    sent: bool
    """Whether it was sent once, and is open only for late items that are allowed."""
    panes: dict[Any, Any]
    """The accumulator, or the list of items, of every key."""
    item_count: int = 0
    """How many items have this as their last window. The node counts them in `holds` until it is sent."""
    table: KeyedTable | None = None
    """Tracks the changed panes for checkpoints. None until one needs it, as many windows close before that."""
    packed: Any = None
    """The PackedPanes, once a batch of columns has packed some of the panes."""

    def bounds_and_panes(self) -> tuple[float, float, dict[Any, Any], Callable[[Any], Any]]:
        """Return for one batch: start, end, panes, and a function that touches a key and returns its accumulator."""
        pane = self.panes.__getitem__
        if self.table is None or (touch := self.table.toucher()) is None:
            return self.start, self.end, self.panes, pane
        return self.start, self.end, self.panes, partial(_touched_pane, touch, pane)

    def touch(self, keys: Iterable[Any]) -> None:
        """Note that the panes of some keys may change."""
        if self.table is not None:
            self.table.touch(keys)

    def as_table(self, save: Callable[[Any], Any] | None) -> KeyedTable:
        """Return the table of the panes."""
        if self.table is None:
            self.table = KeyedTable(self.panes, save=save)
        return self.table

    @classmethod
    def placeholder(cls) -> OpenWindow:
        """Return a window that no instant belongs to."""
        return cls(math.inf, -math.inf, sent=True, panes={})


def _touched_pane(touch: Callable[[Any], None], pane: Callable[[Any], Any], key: Any) -> Any:
    value = pane(key)
    touch(key)
    return value


def _count_panes(windows: Iterable[OpenWindow]) -> int:
    return sum([len(window.panes) for window in windows])


def panes_of(window: OpenWindow, keys: Iterable[Any]) -> Iterator[DuePane]:
    """Yield the panes of these keys, to be sent."""
    start, end, panes = window.start, window.end, window.panes
    time = last_instant(end)
    return ((key, start, end, panes[key], time) for key in keys)


_SavedWindows = tuple[float, list[tuple[float, float, bool, int, Any]]]
"""The frontier, and for each window: start, end, sent, item count, panes."""


class OpenWindows:
    """The open windows, by their start. Only the frontier decides which of them are due, and which items are late."""

    def __init__(
        self, size: Tumbling | Sliding, allowed_lateness: float, new_panes: Callable[[], dict[Any, Any]]
    ) -> None:
        self._size = size
        self._allowed_lateness = allowed_lateness
        # The greatest length that divides all starts, ends and closing times. `grain` divides the starts and ends.
        spacing = common(size.grain, allowed_lateness) if allowed_lateness else None
        self._watermark_grid = None if spacing is None else Grid(spacing)
        """The event times at which sources send exact watermarks; None without allowed lateness."""
        self._new_panes = new_panes
        self._windows: dict[float, OpenWindow] = {}
        self.frontier = -math.inf
        """The latest frontier that the windows have had."""
        self._deadlines: list[tuple[float, float]] = []
        """A heap with `(time, start)` for each window: when it becomes due, or if it was sent, when it closes."""
        self.closed: list[OpenWindow] = []
        """Closed windows. The caller of `advance` and `close` must free them, piece by piece if they are large."""
        self._ahead: dict[float, OpenWindow] = {}
        """By start, the panes that are ahead: not due here, but sent by an old shard with a later frontier."""
        self.on_time = -math.inf
        """The start of the earliest tumbling window that is not due yet. Items from then on are on time."""
        self._on_time_until = -math.inf
        """The frontier at which `on_time` changes next."""
        self._around_watermark = math.inf, -math.inf
        """A cache for `had_ended`: the bounds of the window of the watermark that it saw last."""
        self.promised = -math.inf
        """After a resume, the frontier that the earlier run had promised downstream.

        Windows that ended by then stay closed. Otherwise a greater lateness than before would open them again, empty,
        and send results that lack items.
        """

    def __len__(self) -> int:
        return len(self._windows)

    def add(self, merged: OpenWindow) -> None:
        """Add the panes of `merged` to the window with the same bounds, unless that is closed. The keys must be new.

        A sliding window may be merged from slices: short stretches of time that overlapping windows share.
        """
        if merged.panes and self._closes_at(merged.end) > self.frontier:
            window = self._open(merged.start, merged.end)
            window.touch(merged.panes)
            window.panes.update(merged.panes)
            window.item_count += merged.item_count

    def is_closed(self, instant: float) -> bool:
        """Return whether the last window of `instant` is closed, so that an item of that time is late.

        Sliding windows overlap. The *last* window of an instant is the latest one that contains it.
        """
        return self._accepts_nothing(*self._size.bounds(instant))

    def had_ended(self, time: BehindTime) -> bool:
        """Return whether the last window of `time` had already ended when its item left the source.

        A `BehindTime` is a float that also carries the watermark of the source at that moment.
        """
        start, end = self._around_watermark
        if not start <= time.watermark < end:  # often, many items in a row were behind watermarks of the same window
            self._around_watermark = self._size.bounds(time.watermark)
            start, _ = self._around_watermark
        return time < start

    def packed_at(self, instant: float) -> Any:
        """Return the PackedPanes of the last window of `instant`, if it is open and has them."""
        window = self._windows.get(self._size.bounds(instant)[0])
        return window and window.packed

    def at(self, instant: float) -> OpenWindow:
        """Return the last window of `instant`, and open it if necessary.

        Raises: ValueError if `instant` is not finite.
        """
        return self._open(*self._size.bounds(instant))

    def open_accepting(self, bounds: Iterable[tuple[float, float]]) -> list[OpenWindow]:
        """Return the windows with these starts and ends that still accept items, and open them if necessary."""
        return [self._open(start, end) for start, end in bounds if not self._accepts_nothing(start, end)]

    def advance(self, frontier: float) -> list[OpenWindow]:
        """Advance to `frontier`. Close what has ended, and return the windows that are now due, the earliest first."""
        # A resumed run begins with an earlier frontier than its windows have already had.
        self.frontier = frontier = max(frontier, self.frontier)
        if frontier >= self._on_time_until:
            self.on_time, self._on_time_until = self._bounds_around(frontier)
        due: list[OpenWindow] = []
        while self._deadlines and self._deadlines[0][0] <= frontier:
            _, start = heappop(self._deadlines)
            window = self._windows[start]
            if not window.sent:
                window.sent = True
                due.append(window)
            if self._closes_at(window.end) <= frontier:
                self.closed.append(self._windows.pop(start))
                self._ahead.pop(start, None)
            else:
                self._schedule(window)
        return due

    def all(self) -> tuple[OpenWindow, ...]:
        """Return the open windows, and their parts that were sent ahead. From any thread."""
        return (*self._windows.values(), *self._ahead.values())

    def unsent(self) -> list[OpenWindow]:
        """Return the windows that were not sent yet, the earliest first."""
        return [w for _, w in sorted(self._windows.items()) if not w.sent]

    def close(self) -> list[OpenWindow]:
        """Close all windows, and return those that were not sent yet, the earliest first."""
        due = self.unsent()
        self.closed += self._windows.values()
        self._windows = {}
        self._deadlines = []
        self._ahead = {}
        return due

    def earliest_end(self, frontier: float) -> float:
        """Return the earliest end of a window that is not closed at `frontier`."""
        before, after = self._size.ends_around(frontier - self._allowed_lateness)
        # The answer is `after`, unless the subtraction has rounded across the end of a window.
        if self._closes_at(before) > frontier:
            return before
        return after if self._closes_at(after) > frontier else self._size.ends_around(after)[1]

    def save(self, save_pane: Callable[[Any], Any] | None) -> _SavedWindows:
        """Return everything as plain data and tables."""
        rows = [(w.start, w.end, w.sent, w.item_count, w.as_table(save_pane)) for w in self.all()]
        return self.frontier, rows

    def load(self, saved: _SavedWindows, load_panes: Callable[[Any], dict[Any, Any]]) -> None:
        """Continue from what `save` returned."""
        frontier, rows = saved
        for start, end, sent, item_count, panes in rows:
            window = OpenWindow(start, end, sent, self._new_panes())
            window.item_count = item_count
            window.panes.update(load_panes(panes))
            if sent and end > frontier:  # an old shard with a later frontier has sent it
                self._ahead[start] = window
            else:
                self._windows[start] = window
                self._schedule(window)
        for ahead in self._ahead.values():
            window = self._open(ahead.start, ahead.end)
            continued = _Continued(ahead)
            continued.update(window.panes)
            window.panes = continued
        if frontier > -math.inf:
            self.advance(frontier)

    def rejoin(self, window: OpenWindow) -> None:
        """Give a window that has just been sent its panes that were ahead, so that late items can correct them too."""
        if (ahead := self._ahead.pop(window.start, None)) is not None:
            window.panes.update({key: value for key, value in ahead.panes.items() if key not in window.panes})

    def _accepts_nothing(self, start: float, end: float) -> bool:
        """Return whether a window is closed, by the frontier or because the run before a resume had closed it."""
        if self._closes_at(end) <= self.frontier:
            return True
        return end <= self.promised and start not in self._windows

    def _open(self, start: float, end: float) -> OpenWindow:
        window = self._windows.get(start)
        if window is None:
            window = OpenWindow(start, end, sent=end <= self.frontier, panes=self._new_panes())
            self._windows[start] = window
            self._schedule(window)
        return window

    def _closes_at(self, end: float) -> float:
        """Return when a window stops accepting items, as the exact float at which sources send a watermark."""
        return end if self._watermark_grid is None else self._watermark_grid.nearest(end + self._allowed_lateness)

    def _bounds_around(self, frontier: float) -> tuple[float, float]:
        """Return the start and end of the last window of `frontier`, which may be infinite."""
        return self._size.bounds(frontier) if math.isfinite(frontier) else (frontier, frontier)

    def _schedule(self, window: OpenWindow) -> None:
        """Note in the heap when a window becomes due, or when it closes if it was sent."""
        time = self._closes_at(window.end) if window.sent else window.end
        heappush(self._deadlines, (time, window.start))
