"""Pass a console's reads of its run on to its *followers*, the single widgets, which set their traits from them."""

from __future__ import annotations

from collections import deque
from math import inf, isfinite
from typing import NamedTuple, Protocol

from streamweave_lab.engine.protocol import Run
from streamweave_lab.engine.readings.frame_numbers import Numbers
from streamweave_lab.jupyter.frames import layout, numbers_of
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED

_PACE_SECONDS = 0.9
"""The least time between two readings in one state: a little under a second, because timers are not exact."""
_RATE_SECONDS = 5.0


class WidgetFigures(NamedTuple):
    """The figures of one moment, from which single widgets set their traits."""

    status: Status
    """It may lack its nodes and edges."""
    items: int
    rate: float | None
    lag: float | None
    errors: dict[str, int]


class Follower(Protocol):
    """A single widget, as its console sees it."""

    @property
    def _is_dismissed(self) -> bool:
        """Whether it was closed or its last output was cleared."""

    def _take(self, reading: WidgetFigures) -> None:
        """Set the traits."""

    def _move_to(self, run: Run) -> None:
        """Follow the console of `run` from now on."""


class _Meter:
    """Makes the readings of one run from the numbers of its frames."""

    def __init__(self, whole: Status) -> None:
        places = layout(whole)
        first = places["newest",] + 1  # where `Numbers.counts` begins in a frame
        sources = [node for node in whole.nodes if node.role == "source"]
        self._inflow = [places[node.name, port, "sent"] - first for node in sources for port in node.items_out]
        self._errors = {node.name: places[node.name, "errors"] - first for node in whole.nodes}
        self._totals: deque[tuple[float, int]] = deque()
        """The uptime and the items of recent readings."""

    def read(self, status: Status, numbers: Numbers) -> WidgetFigures:
        counts = numbers.counts
        items = int(sum(counts[place] for place in self._inflow))
        errors = {name: int(counts[place]) for name, place in self._errors.items() if counts[place]}
        lag = None
        if status.frontier is not None and isfinite(numbers.newest):
            lag = max(0.0, numbers.newest - status.frontier)
        return WidgetFigures(status, items, self._rate(status, items), lag, errors)

    def _rate(self, status: Status, items: int) -> float | None:
        if status.state in ENDED:
            return 0.0
        totals = self._totals
        if status.stale_seconds is not None:
            return None
        if totals and items < totals[-1][1]:  # workers have gone back to a checkpoint
            totals.clear()
        totals.append((status.uptime, items))
        while len(totals) > 1 and status.uptime - totals[1][0] >= _RATE_SECONDS:
            totals.popleft()
        then, items_then = totals[0]
        seconds = status.uptime - then
        return (items - items_then) / seconds if seconds >= _PACE_SECONDS else None


class Followers:
    """The single widgets of one console."""

    def __init__(self) -> None:
        self.widgets: list[Follower] = []
        self.had_any = False
        self._meter: _Meter | None = None
        self._metered: tuple[float | None, int] | None = None
        """The start of the run that the meter was made for, and how many counts it has."""
        self._told_at = -inf
        self._told_state: tuple[str, bool] | None = None

    def add(self, widget: Follower, whole: Status) -> None:
        """Set the traits of `widget` from a whole Status, and from now on with those of the others."""
        reading = self._read(whole, numbers_of(whole))
        self.widgets.append(widget)
        self.had_any = True
        widget._take(reading)

    def discard(self, widget: Follower) -> None:
        """Tell `widget` nothing more."""
        if widget in self.widgets:
            self.widgets.remove(widget)

    def tell(self, status: Status, numbers: Numbers, now: float) -> None:
        """Pass a read on if the state or the readiness has changed, and otherwise once a second."""
        if not self.widgets:
            return
        state = status.state, status.ready
        if state == self._told_state and now - self._told_at < _PACE_SECONDS:
            return
        self._told_state, self._told_at = state, now
        reading = self._read(status, numbers)
        for widget in list(self.widgets):  # an observer may make or close a widget
            widget._take(reading)

    def move_to(self, run: Run) -> None:
        """Hand the widgets that are still in use to the console of `run`. The others keep their last values."""
        widgets, self.widgets = self.widgets, []
        for widget in widgets:
            if not widget._is_dismissed:
                widget._move_to(run)

    def _read(self, status: Status, numbers: Numbers) -> WidgetFigures:
        # Only a run in another process can turn into another one, and its Status always has the nodes.
        run = status.started_at, len(numbers.counts)
        if self._meter is None or (status.nodes and run != self._metered):
            self._meter, self._metered = _Meter(status), run
        return self._meter.read(status, numbers)
