"""The windows of `ProcessingTime(seconds)`, where an item belongs to the window in which it arrives.

With 5 seconds, an item that arrives at 12:00:03 opens the window from 12:00:00 to 12:00:05, and a timer sends it at its
end. At most one window is open. It has a pane, the accumulator of a fold, for each key. The base class makes and sends
the results; `node.holds` counts the items that wait here.

Items may have event times too. Results then get the latest of these, and the frontier (the promise to later nodes that
no earlier item follows) is held back there, so that the results are not late.

After a resume on another number of shards (parallel copies of the graph), the state may include "overdue" windows:
earlier ones that an old shard had not sent yet. They are sent first.
"""

from __future__ import annotations

from functools import partial
from itertools import chain
from math import inf, isfinite
from typing import Any

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import each_item, item_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.clock import TICK
from streamweave_lab.operators.clocked.timers import WallTime
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.keyed.table import KeyedTable
from streamweave_lab.operators.reduce import Accumulators
from streamweave_lab.operators.windows import dealing
from streamweave_lab.operators.windows.sizes import Tumbling
from streamweave_lab.operators.windows.window_state import (
    TrackedAccumulators,
    WindowOptions,
    WindowState,
    free,
    load_accumulators,
    touching,
)


class ProcessingTimeState(WindowState):
    """Has one open window or none, and a wakeup for its end."""

    dealt = staticmethod(dealing.clock_windows)  # divides snapshots by key, for a resume on another number of shards

    def __init__(self, node: Node, options: WindowOptions) -> None:
        super().__init__(node, options)
        self._bounds = Tumbling(seconds=options.size.seconds).bounds
        """Returns the start and the end of the window of a time of day."""
        self._wall_time = WallTime(node)
        """The time of day, which never goes back."""
        self._sent_until = -inf
        """The end of the last window that was sent."""
        self._promised = -inf
        """The frontier that was passed on last. It must not go back."""
        self._overdue: list[tuple[float, float, float, int, dict[Any, Any]]] = []
        """Earlier windows that other shards had not sent yet: start, end, latest event time, items, saved panes."""
        self._open_none()

    def _open_none(self) -> None:
        """Have no open window, which is stored as an empty one with bounds of -inf."""
        self._open(-inf, -inf)

    def _open(self, start: float, end: float) -> None:
        initial = self.fold.initial
        self._start = start
        self._end = end
        # Early results are sent before the window ends, for the keys that have changed. So these must be tracked.
        self._panes: Accumulators = TrackedAccumulators(initial) if self.options.early else Accumulators(initial)
        self._table = KeyedTable(self._panes, save=self.fold.save)
        """Tracks which keys were "touched" (changed), so that a checkpoint can write only those."""
        self._latest_event_time = -inf
        """The latest event time in the window; -inf if its items have none."""
        self._item_count = 0
        """How many items the window has."""

    def take(self, batch: Batch) -> None:
        """Put each item into the window that is open now."""
        self._send_if_over()
        if not self._panes:
            # Not before the end of the last one: a wakeup may be slightly early, and no window may be sent twice.
            self._open(*self._bounds(max(self._wall_time.now(), self._sent_until)))
            self._set_wakeup()
        key = touching(self._table, self.options.key)  # gives an item's key, and notes it in the table as changed
        step = self.fold.step
        panes = self._panes
        times = batch.times
        taken = 0
        for index, item in enumerate(each_item(self.node, batch.items, times)):
            try:
                if times is not None and not isfinite(times[index]):
                    raise ValueError(f"{times[index]} is not a valid event time")
                k = key(item)
                panes[k] = step(panes[k], item)
                if times is not None and times[index] > self._latest_event_time:
                    self._latest_event_time = times[index]
                taken += 1
            except item_failure() as error:
                self.needed_rows.make_whole()
                self.node.reject(item, error, None if times is None else times[index])
        self.node.holds += taken
        self._item_count += taken

    def woken(self, now: float) -> None:
        """Send the window if it is over."""
        if not self._send_if_over() and self._panes:
            self._set_wakeup()

    def advanced(self, frontier: float) -> None:
        """Send the overdue windows before the frontier passes their results."""
        self._send_overdue()

    def finished(self) -> None:
        """Send the window as far as it has come."""
        self._send_overdue()
        self._send_open_window()

    def open_panes(self) -> int:
        """Return how many keys the open window has."""
        return len(self._panes)

    def frontier_out(self, frontier: float) -> float:
        """Return the frontier to pass on. It stays at the open window's latest event time, which its results need."""
        if self._panes and self._latest_event_time > -inf:
            frontier = min(frontier, self._latest_event_time)
        self._promised = max(self._promised, frontier)
        return self._promised

    def send_early(self) -> None:
        """Send the panes that have changed, as far as they have come."""
        assert isinstance(self._panes, TrackedAccumulators)  # noqa: S101 - they are if early results are wanted
        changed = self._panes.changed
        self._panes.changed = {}
        self._table.touch(changed)  # a fold's `result` may change an accumulator
        panes, start, end = self._panes, self._start, self._end
        time = self._time_of_results()
        self.send_in_turns((key, start, end, panes[key], time) for key in changed)

    def tables(self) -> list[KeyedTable]:
        """Return the table of the open window."""
        return [self._table]

    def state_views(self) -> list[StateView]:
        """Return the view of the open window."""
        return [StateView(self._panes, partial(self.describe, (self._start, self._end)))]

    def snapshot(self) -> Any:
        """Return one flat tuple: five times, the item count and the panes of the open window, and each overdue one."""
        times = self._start, self._end, self._sent_until, self._promised, self._latest_event_time
        return *times, self._item_count, self._table, *self._overdue

    def restore(self, state: Any) -> None:
        """Continue with this window. If it has ended meanwhile, it is sent soon."""
        start, end, self._sent_until, self._promised, latest, items, panes, *self._overdue = state
        self.node.holds = items + sum(count for _, _, _, count, _ in self._overdue)
        if self._overdue:
            self.node.wake_at(self.node.clock.now())
        # If the clock was set back since, no window waits until it has caught up, and none is sent twice.
        self._wall_time.continue_from(max(start, self._sent_until))
        self._open(start, end)
        self._latest_event_time = latest
        self._item_count = items
        self._panes.update(load_accumulators(self.fold, panes))
        if self._panes:
            self._set_wakeup()

    def _send_overdue(self) -> None:
        """Send the windows before the open one, at once."""
        overdue = self._overdue
        self._overdue = []
        for start, end, latest, items, saved in overdue:
            panes = load_accumulators(self.fold, saved)
            self.send(self.counting_down(panes, start, end, None if latest == -inf else latest, items))

    def _set_wakeup(self) -> None:
        self._wall_time.wake_at(max(self._wall_time.now(), self._end))

    def _send_if_over(self) -> bool:
        """Send the overdue windows, and the open one if its time is over. Return whether the open one was sent."""
        self._send_overdue()
        is_over = bool(self._panes) and self._wall_time.now() >= self._end - TICK  # a microsecond of tolerance
        if is_over:
            self._sent_until = max(self._sent_until, self._end)
            self._send_open_window()
        return is_over

    def _send_open_window(self) -> None:
        """Send the open window, and then free its panes in small steps."""
        panes = self._panes
        # `counting_down` yields the panes, and takes their items off `node.holds` as it goes.
        due = self.counting_down(panes, self._start, self._end, self._time_of_results(), self._item_count)
        self._open_none()
        self.send_in_turns(chain(due, free(panes)), len(panes))

    def _time_of_results(self) -> float | None:
        return None if self._latest_event_time == -inf else self._latest_event_time
