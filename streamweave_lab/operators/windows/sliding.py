"""SlidingState: puts each item of a Window node into all the overlapping windows that it belongs to.

With windows of 60 s that begin every 20 s, an item of time 70 goes into those that begin at 20, 40 and 60. In each it
updates the pane (the accumulator) of its key. All times from 60 to 80 have these same windows; such an interval is a
cell, and its windows are looked up once for a batch. An item is late if all its windows are closed, and partly late if
only the earlier ones are. Aggregates that can be merged use the faster subclass `SlicedState`.

The base class keeps the windows and sends them when they end. `node.holds` counts the items that wait in the node; an
item counts there, and in the `item_count` of its last window, until that window is sent. To "touch" a key marks it as
changed, so that the next checkpoint writes it. With allowed lateness, a window that was sent still accepts items for a
while, and sends the key's pane again for each.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import item_failure, with_times
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.contents.slices import chunks_of
from streamweave_lab.operators.windows import dealing
from streamweave_lab.operators.windows.open_windows import EventTimeState, OpenWindow, panes_of
from streamweave_lab.operators.windows.sizes import Sliding

MANY_WINDOWS = 1000
"""With so many windows for each item, a Window warns, and pauses within a batch so as not to block the event loop."""

_WINDOWS_PER_CHUNK = 64
"""How many windows to handle between two possible pauses."""


class SlidingState(EventTimeState):
    """Puts each item into a pane of every window that it belongs to and that still accepts items."""

    dealt = staticmethod(dealing.sliding_windows)
    """Divides the saved windows when a run resumes on another number of shards."""

    def take(self, batch: Batch) -> None:
        """Put each item into its panes. It is late if all its windows are closed."""
        if batch.times is None:
            self.reject_timeless(batch.items)
        elif self.options.size.overlap < MANY_WINDOWS:  # the number of windows for each item
            self.take_rows(batch.items, batch.times)
        else:
            self.node.holds += len(batch.items)
            do_in_turns(self.node, self._take_with_pauses(batch.items, batch.times))

    def cell_of(self, time: float) -> _Cell:
        """Return the windows of an instant that still accept items, and open them if necessary."""
        cell = _Cell(self.options.size, time)
        all_bounds = self.options.size.windows(time)
        cell.add(self.windows.open_accepting(all_bounds), len(all_bounds))
        return cell

    def take_rows(self, items: list[Any], times: list[float]) -> None:
        """Put each item into its panes, without a pause."""
        size: Sliding = self.options.size
        key, step = self.options.key, self.fold.step  # `step(accumulator, item)` returns the new accumulator
        cell_seconds = size.cell_seconds
        cells: dict[float, _Cell] = {}  # a cache by `time // cell_seconds`; that may round, so the bounds are checked
        late: list[tuple[Any, float]] = []
        partly_late: list[tuple[Any, float]] = []
        for item, time in with_times(self.node, items, times):
            try:
                cell = cells.get(time // cell_seconds)
                if cell is None or not cell.start <= time < cell.end:
                    cell = cells[time // cell_seconds] = self.cell_of(time)
                if cell.last is None:  # all its windows are closed
                    late.append((item, time))
                    continue
                k = key(item)
                if cell.touchers:
                    cell.touch(k)
                # Calculate all values before storing any, because an item that fails for one window must be in none.
                values = [step(panes[k], item) for panes in cell.panes]
            except item_failure() as error:
                self.reject(item, error, time)
                continue
            for panes, value in zip(cell.panes, values, strict=True):
                panes[k] = value
            if cell.partly_late:
                partly_late.append((item, time))
            if not cell.last.sent:
                cell.last.item_count += 1
                self.node.holds += 1
            for window in cell.sent:
                self.resend(window, [k])
        self.send_late(late, partly_late)

    def restore(self, state: Any) -> None:
        """Continue with these windows. Raises: StateError if they are in slices."""
        if len(state) > 2:  # a SlicedState saves its slices after the frontier and the windows
            raise StateError(
                f"{self.node.name}: its saved windows are in slices, which this fold cannot merge; draw the old fold "
                f"again, or give the node another name and pass allow_changed=True to start it empty"
            )
        super().restore(state)

    # The same as generators, which the engine can pause: an item may have a hundred thousand windows. `take` has
    # counted the whole batch in `node.holds`, so each item that does not stay is subtracted here.

    def _take_with_pauses(self, items: list[Any], times: list[float]) -> Iterator[None]:
        """Do what `take_rows` does, but yield after every few windows."""
        cell: _Cell | None = None
        for item, time in with_times(self.node, items, times):
            try:
                if cell is None or not cell.start <= time < cell.end:
                    cell = _Cell(self.options.size, time)
            except Exception as error:  # the event time is missing, or not finite
                self._reject_held(item, error, time)
                continue
            yield from self._open_windows_of(cell, time)
            if cell.last is None:
                self.node.holds -= 1
                self.send_late([(item, time)])
            else:
                yield from self._put(cell, cell.last, item, time)

    def _open_windows_of(self, cell: _Cell, time: float) -> Iterator[None]:
        """Open the windows of a cell, unless an earlier item has done so."""
        if cell.total == 0:
            for chunk in chunks_of(self.options.size.each_window(time), _WINDOWS_PER_CHUNK):
                cell.add(self.windows.open_accepting(chunk), len(chunk))
                yield

    def _put(self, cell: _Cell, last: OpenWindow, item: Any, time: float) -> Iterator[None]:
        """Put an item into its panes, or into none if it fails for one of them."""
        step = self.fold.step
        values: list[Any] = []
        k: Any = None
        for windows in chunks_of(cell.windows, _WINDOWS_PER_CHUNK):
            try:
                if not values:  # only for the first chunk; it is here because the user's function may raise
                    k = self.options.key(item)
                for window in windows:
                    if window.table is not None:  # it tracks the changed keys for checkpoints
                        window.table.touch((k,))
                    values.append(step(window.panes[k], item))
            except item_failure() as error:
                self._reject_held(item, error, time)
                return
            yield
        for pairs in chunks_of(zip(cell.panes, values, strict=True), _WINDOWS_PER_CHUNK):
            for panes, value in pairs:
                panes[k] = value
            yield
        if cell.partly_late:
            self.note_partly_late([item], [time])
        if last.sent:
            self.node.holds -= 1
        else:
            last.item_count += 1
        # Send the key's pane again in the windows that were sent before.
        yield from self._sending(pane for window in cell.sent for pane in panes_of(window, [k]))

    def _reject_held(self, item: Any, error: BaseException, time: float) -> None:
        """Reject an item that `take` has already counted in `node.holds`."""
        self.node.holds -= 1
        self.reject(item, error, time)


class _Cell:
    """An interval whose instants all belong to the same windows. It is valid for one batch."""

    __slots__ = ("end", "last", "panes", "partly_late", "sent", "start", "total", "touchers", "windows")

    def __init__(self, size: Sliding, time: float) -> None:
        self.start, self.end = size.cell(time)
        self.total = 0
        """How many windows were looked up."""
        self.windows: list[OpenWindow] = []
        """Those that still accept items, the earliest first."""
        self.panes: list[dict[Any, Any]] = []
        """The panes of each of these windows."""
        self.touchers: list[Callable[[Any], None]] = []
        """For each window whose changes a checkpoint tracks, the function that touches a key."""
        self.sent: list[OpenWindow] = []
        """The windows that must be sent again with each item."""
        self.last: OpenWindow | None = None
        """The last window; None if all are closed."""
        self.partly_late = False
        """Whether some of the windows are closed and others are not."""

    def add(self, windows: list[OpenWindow], total: int) -> None:
        """Add the next `total` windows, of which `windows` still accept items."""
        self.total += total
        self.windows += windows
        for window in windows:
            self.panes.append(window.panes)
            if window.sent:
                self.sent.append(window)
            if window.table is not None and (touch := window.table.toucher()):
                self.touchers.append(touch)
        if windows:
            self.last = windows[-1]
        self.partly_late = 0 < len(self.panes) < self.total

    def touch(self, key: Any) -> None:
        """Note that the panes of a key may change."""
        for touch in self.touchers:
            touch(key)
