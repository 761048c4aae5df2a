"""Warn once if `sw.first` or `sw.last` gets the items of one key and window out of time order.

Without `by=`, these aggregates go by arrival. If a price of 10:05 arrives before one of 10:02, `sw.first` gives the one
of 10:05, which is probably not what the user wants. A tumbling or sliding Window with such an aggregate shows all its
items to an `ArrivalOrder`; session windows notice the disorder themselves. Results are not affected.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import inf
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.windows.folds.reads import folds_by_arrival
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling
from streamweave_lab.operators.windows.window_state import WindowOptions


def warn_of_arrival_order(node: Node, how: object) -> None:
    """Say that the result of some folds in `how` is not the one by time."""
    names = folds_by_arrival(how)
    node.tell(
        "data.arrival_order",
        f"{node.name}: the items of a window arrived out of time order, and the result of "
        f"{' and '.join(f'sw.{name}' for name in names)} goes by arrival. To go by time, name its field with by=, as "
        f'in sw.{names[0]}("price", by="at")',
        "warning",
    )


class ArrivalOrder:
    """Watches the items of tumbling or sliding windows. It is false once it has warned, so callers can skip it.

    It keeps the newest event time of each key in each interval. An interval is a stretch of time whose items all have
    the same windows: a tumbling window, or the `cell` between two neighbouring bounds of sliding windows. None of this
    is saved in checkpoints.
    """

    def __init__(self, node: Node, options: WindowOptions) -> None:
        self._node = node
        self._options = options
        self.key = options.key
        self._size: Tumbling | Sliding = options.size
        self.interval = self._size.cell if isinstance(self._size, Sliding) else self._size.bounds
        """Returns the start and the end of the interval of a time."""
        self._newest_by_interval: dict[float, dict[Any, float]] = {}
        """The newest event time, by the start of the interval and by key."""
        # The bounds of the interval of the item that was noted last.
        self._start = -inf
        self._end = -inf
        self._newest = -inf
        """The newest event time of all keys."""
        self.frontier = -inf
        """The event time before which the Window expects no more items."""
        self._has_warned = False

    def __bool__(self) -> bool:
        return not self._has_warned

    def watch(self, items: Iterable[Any], times: Iterable[float]) -> None:
        """Note items in the order in which they arrived."""
        key, note = self.key, self.note
        for item, time in zip(items, times, strict=True):
            try:  # `suppress` would double the time of this loop
                note(key(item), time)
            except user_failure():  # the window has rejected this item
                pass

    def note(self, key: Any, time: float) -> None:
        """Note one item, and warn if it is out of order. A late item is in no window, and does not count."""
        if self._has_warned:
            return
        if not self._start <= time < self._end:
            self._start, self._end = self.interval(time)
        if time >= self._newest:
            self._newest = time
        elif self.closes(time) <= max(self.frontier, getattr(time, "watermark", -inf)):
            return  # late; a time that was behind its source's watermark carries that watermark
        elif self._has_later(key, time):
            self._has_warned = True
            self._newest_by_interval = {}
            warn_of_arrival_order(self._node, self._options.how)
            return
        self._newest_by_interval.setdefault(self._start, {})[key] = time

    def closes(self, time: float) -> float:
        """Return the watermark from which on an item of this time is late."""
        _, last_end = self._size.bounds(time)
        # With final=True, the user's allowed lateness is in `wait` instead.
        return last_end + self._options.allowed_lateness + self._options.wait

    def advance(self, frontier: float) -> None:
        """Forget the intervals whose windows are closed."""
        self.frontier = frontier
        while self._newest_by_interval:
            # Take the interval that was opened first, which is usually the earliest.
            start = next(iter(self._newest_by_interval))
            if self.closes(start) > frontier:
                return
            del self._newest_by_interval[start]

    def _has_later(self, key: Any, time: float) -> bool:
        """Return whether an item of this key with a later time has already arrived in a window of `time`."""
        start, end = self._start, self._end
        _, last_end = self._size.bounds(time)
        # Go through the intervals up to the end of the item's last window. `start < end` fails only for huge times.
        while start < min(last_end, end) and start <= self._newest:
            if time < self._newest_by_interval.get(start, {}).get(key, -inf):
                return True
            start = end
            _, end = self.interval(start)
        return False
