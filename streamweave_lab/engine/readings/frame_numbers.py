"""Read the numbers of all nodes and edges in one pass, for the console's frames.

An object for each node and edge, as a Status has, would take most of a frame's time in a large graph.
"""

from __future__ import annotations

from math import inf, nan
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.engine.core.interfaces import BLOCKED
from streamweave_lab.engine.core.runners.async_node import AsyncRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.events.event_log import reading
from streamweave_lab.engine.readings.read_splits import newest_of
from streamweave_lab.errors import user_failure

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

NODE_STATES = {"idle": 0, "busy": 1, "blocked": 2, "ended": 3, "failed": 4}
"""The first three are the values of Activity."""


class Numbers(NamedTuple):
    """The numbers of all nodes and edges, in the order of a frame. Unknown ones are NaN."""

    newest: float
    counts: list[float]
    """These change only when something happens."""
    clocks: list[float]
    """These change with time alone. So does a node's state: a source that finds no items is busy for a moment."""


class NumberReader:
    """Reads the numbers of a run that has not ended, as its Status has them."""

    def __init__(self, run: Execution) -> None:
        self.run = run
        # Views follow their dicts, so none of this has to be looked up for each frame.
        self._nodes = [
            (
                state,
                state.items_in.values(),
                state.items_out.values(),
                state.seconds,
                isinstance(state, SourceRunner),
                isinstance(state, AsyncRunner) or state.works_apart,
            )
            for state in (run.core.by_name[name] for name in run.core.graph.nodes)
        ]

    def read(self) -> Numbers:
        """Return the present numbers. From any thread."""
        core, timed = self.run.core, self.run.started_now is not None
        now, flowing, current = core.clock.now(), timed and not core.paused, core.current
        waiting = {core.runners[channel.sender] for channel in core.channels if channel.waiting}
        never = newest = -inf
        counts: list[float] = []
        clocks: list[float] = []
        for state, received, sent, seconds, is_source, is_async in self._nodes:
            frontier, activity = state.frontier, state.activity
            _, _, blocked = seconds
            if activity is BLOCKED and flowing:
                blocked += max(0.0, now - state.since)
            if (own := newest_of(state) if is_source else state.newest) > newest:
                newest = own
            try:
                held = state.holds if is_async or state in waiting else state.node.holds  # the same, without a call
            except user_failure():
                held = reading(state.node, "holds") or 0
            counts += (nan if frontier == never else frontier, state.errors, state.late_items)
            counts += received
            counts += sent
            counts += (held, state.dropped, nan, nan)
            if is_source:
                counts[-2:] = or_nan(reading(state.node, "backlog")), or_nan(reading(state.node, "total"))
            worked = state.seconds_run(now) if timed and (is_async or state is current) else state.run_seconds
            clocks += (NODE_STATES["ended"] if state.ended else activity, worked, blocked)
        for channel in core.channels:
            since = channel.blocked_since  # read only once, because the run may change it in another thread
            counts += (channel.queued, channel.capacity, channel.peak, channel.dropped, 0.0 if since is None else 1.0)
            clocks.append(channel.blocked_seconds if since is None else channel.blocked_seconds + max(0.0, now - since))
        return Numbers(nan if newest == never else newest, counts, clocks)


def or_nan(number: Any) -> float:
    """Return a number for a frame. `total` and `backlog` come from users' sources and may be anything."""
    try:
        return nan if number is None else float(number)
    except (TypeError, ValueError, OverflowError):
        return nan
