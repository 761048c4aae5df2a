"""Warn if `sw.first` or `sw.last` gets the items of a pane out of time order."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.sizes import Sliding, Tumbling
from streamweave_lab.operators.windows.window_state import WindowOptions


def folds_by_arrival(how: object) -> list[str]:
    """Return the names of the folds in `how` whose result depends on the order of arrival."""
    if not isinstance(how, Fold):
        return []
    names = {part.name for part in (how.parts or {"": how}).values()}
    return sorted(names & {"first", "last"})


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
    """Watches the items of tumbling or sliding windows, and is false once it has warned.

    It has the newest event time of each key in each interval whose items share all their panes. Checkpoints do not.
    """

    def __init__(self, node: Node, options: WindowOptions) -> None:
        self._node, self._options, self.key = node, options, options.key
        self._size: Tumbling | Sliding = options.size
        self.interval = self._size.cell if isinstance(self._size, Sliding) else self._size.bounds
        """Returns the start and the end of the interval of a time."""
        self._times: dict[float, dict[Any, float]] = {}
        """By the start of the interval, and by key."""
        self._start = self._end = self._newest = self.frontier = -inf
        self._has_warned = False

    def __bool__(self) -> bool:
        return not self._has_warned

    def watch(self, items: Iterable[Any], times: Iterable[float]) -> None:
        """Note items in the order in which they arrived."""
        key, note = self.key, self.note
        for item, time in zip(items, times, strict=True):
            try:  # `suppress` would take as long as the rest
                note(key(item), time)
            except user_failure():  # the window has rejected this item
                pass

    def note(self, key: Any, time: float) -> None:
        """Note one item. A late one is in no pane, and does not count."""
        if self._has_warned:
            return
        if not self._start <= time < self._end:
            self._start, self._end = self.interval(time)
        if time >= self._newest:
            self._newest = time
        elif self.closes(time) <= max(self.frontier, getattr(time, "watermark", -inf)):
            return
        elif self._has_later(key, time):
            self._has_warned, self._times = True, {}
            warn_of_arrival_order(self._node, self._options.how)
            return
        self._times.setdefault(self._start, {})[key] = time

    def closes(self, time: float) -> float:
        """Return the watermark from which on an item of this time is late."""
        return self._size.bounds(time)[1] + self._options.allowed_lateness + self._options.wait

    def advance(self, frontier: float) -> None:
        """Forget the intervals whose windows are closed."""
        self.frontier = frontier
        while self._times:
            start = next(iter(self._times))  # about the earliest
            if self.closes(start) > frontier:
                return
            del self._times[start]

    def _has_later(self, key: Any, time: float) -> bool:
        """Return whether an item of a later time has arrived in a pane of this one."""
        start, end, reach = self._start, self._end, self._size.bounds(time)[1]
        while start < min(reach, end) and start <= self._newest:
            if time < self._times.get(start, {}).get(key, -inf):
                return True
            start, end = end, self.interval(end)[1]
        return False
