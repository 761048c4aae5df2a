"""SlotWatch: follow for how long the slots of one node have been full, and how its calls went meanwhile.

A slot is room for one concurrent call. `Recent` tells the watch about twice a second how full they are. A *stretch* is
a time in which they are full without a break. It is measured in *legs*, which grow from 2 to 15 seconds, and the end of
each leg renews the `FullSlots` that the Status shows. A runner drives one node, and a channel is the queue of an edge.
"""

from __future__ import annotations

from functools import partial
from itertools import takewhile
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.walks import edges_after, nodes_before
from streamweave_lab.operators.replay.replay import Replay
from streamweave_lab.status.full_slots import Calls, FullSlots, NextLimit

if TYPE_CHECKING:
    from streamweave_lab.engine.core.interfaces import Turns
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.helpers.clock import Clock

_FULL = 0.9
"""Slots are full if this share of them is in use, as for the bottleneck."""
_WAVES_SECONDS = 6.0
"""Items from other shards come in waves. There empty slots do not end a stretch, and a leg spans a few waves."""
_SHORTEST_LEG_SECONDS = 2.0
_LONGEST_LEG_SECONDS = 15.0
_ROUNDS = 3
_FEWEST_CALLS = 6
"""A leg goes on until each slot has had `_ROUNDS` calls, and the node this many."""
_REMEMBER_SECONDS = 600.0
"""For so long after a change of the concurrency, a new stretch is compared with the calls before that change."""
_PROBE_SECONDS = (0.037, 0.131, 0.293)
"""After these times timers measure how far the event loop is behind. They are odd, to keep step with no call."""


class _CountsAround(NamedTuple):
    """The totals of the node, of the sources before it, and of the other nodes that these feed, at one moment."""

    at: float
    """The time on a clock that stands still during pauses."""
    worked: float
    calls: int
    failed: int
    waited: float
    """Seconds in which senders have waited for the node."""
    read: int
    """Items of the sources that know their backlog."""
    backlog: int | None
    others: list[tuple[float, int]]
    """The seconds of work and the finished items of each."""


class SlotWatch:
    """Watches one node that has slots."""

    def __init__(self, core: Turns, runner: NodeRunner) -> None:
        self._core = core
        by_name = {each.node.name: each for each in core.runners}
        self._runner = runner
        before = [by_name[node.name] for node in nodes_before(core.graph, runner.node.name)]
        sources = [each for each in before if not each.ins]
        self._sources = [] if any(each.facts.limits_rate for each in before) else sources
        """The sources whose backlog waits for this node. Before a Throttle it may wait for that."""
        walks = (edges_after(core.graph.edges, source.node.name, None, lambda *_: None) for source in sources)
        fed = dict.fromkeys(by_name[edge.target.node.name] for walk in walks for edge, _ in walk)  # on any branch
        # A node that `hears_marks` sends to other shards, and a source that `gives_marks` receives from them.
        self._others = [each for each in fed if each is not runner and not each.node.hears_marks]
        self._is_fed_in_waves = any(getattr(source.node, "gives_marks", False) for source in sources)
        self.figures: FullSlots | None = None
        """None unless a stretch has completed a leg. Replaced as a whole, because any thread may read it."""
        self._slots = runner.slot_count
        self._tuned = self._count()
        """The totals when the node got its present number of slots."""
        self._before_tuning: Calls | None = None
        self._stretch: _CountsAround | None = None
        """The totals at the beginning of the stretch; None while the slots have room."""
        self._leg = self._tuned
        self._first_leg: list[_CountsAround] = []
        """The totals at each note of the first leg, in which a small buffer fills up."""
        self._calls_kept_up = 0
        self._last_full_at = 0.0
        self._longest_burst = 0.0
        self._loop_delays: list[float] = []

    def note(self, load: float, occupied: float) -> None:
        """Note the share of its slots that the node has lately used, and that of the time in which it was not idle."""
        if self._runner.slot_count != self._slots:
            self._begin_anew()
        elif (load < _FULL and not self._is_fed_in_waves) or self._runner.finished:
            self._end_stretch(has_caught_up=occupied < _FULL or not any(channel.queued for channel in self._runner.ins))
        elif self._stretch is None:
            self._begin_stretch()
        else:
            self._continue_stretch(self._stretch)

    def note_tuning(self) -> None:
        """Note a new concurrency at once. One that `verify` takes back may come and go between two notes."""
        if self._runner.slot_count != self._slots:
            self._begin_anew()

    def _begin_anew(self) -> None:
        """Keep how the calls went until the concurrency was changed, and forget the rest."""
        counts = self._count()
        has_failures = counts.failed > self._leg.failed  # these may have begun after the last leg
        if self.figures is not None and not has_failures:
            self._before_tuning = self.figures.lately
        else:
            self._before_tuning = self._calls_between(self._tuned, counts)
        self._slots = self._runner.slot_count
        self._tuned = self._leg = counts
        self._stretch = self.figures = None
        self._longest_burst = 0.0
        self._calls_kept_up = 0

    def _begin_stretch(self) -> None:
        self._stretch = self._leg = self._count()
        self._first_leg = [self._stretch]
        self._last_full_at = self._stretch.at
        self._loop_delays.clear()
        if self._stretch.at - self._tuned.at > _REMEMBER_SECONDS:
            self._before_tuning = None

    def _end_stretch(self, *, has_caught_up: bool) -> None:
        if has_caught_up:
            self._calls_kept_up = self._runner.done - self._tuned.calls
        if self._stretch is not None and has_caught_up:
            self._longest_burst = max(self._longest_burst, self._last_full_at - self._stretch.at)
        self._stretch = self.figures = None

    def _continue_stretch(self, began: _CountsAround) -> None:
        self._last_full_at = self._core.held_clock.now()
        self._probe_loop()
        leg = self._leg
        if leg is began and self._last_full_at - began.at < _LONGEST_LEG_SECONDS:
            self._first_leg.append(self._count())
        shortest = _WAVES_SECONDS if self._is_fed_in_waves else _SHORTEST_LEG_SECONDS
        leg_seconds = min(max(shortest, (leg.at - began.at) / 2), _LONGEST_LEG_SECONDS)
        fewest_calls = 1 if self._is_fed_in_waves else max(_FEWEST_CALLS, _ROUNDS * self._slots)  # shards add up
        has_calls = self._runner.done - leg.calls >= fewest_calls * self._runner.items_in_a_call
        if has_calls and self._last_full_at - leg.at >= leg_seconds:
            self._leg = self._count()
            self.figures = self._figures_of(began, leg, self._leg)
            self._loop_delays.clear()

    def _figures_of(self, began: _CountsAround, first: _CountsAround, last: _CountsAround) -> FullSlots | None:
        """Return the figures of the stretch since `began`, whose newest leg is from `first` to `last`."""
        if (lately := self._calls_between(first, last)) is None:
            return None
        seconds, read = last.at - first.at, last.read - first.read
        backlog_seconds = demand = None
        peak_demand = self.figures.peak_demand if self.figures else None
        if first.backlog is not None and last.backlog is not None and read > 0:
            backlog_seconds = last.backlog / read * seconds
            demand = 1 + (last.backlog - first.backlog) / read
            peak_demand = max(demand, peak_demand or 0.0)
            if first is began and _has_filled_up(self._first_leg):
                peak_demand = 1 + _growth_until_full(self._first_leg) * seconds / read
        return FullSlots(
            seconds=last.at - began.at,
            calls=last.calls - began.calls,
            lately=lately,
            waited=min(1.0, (last.waited - first.waited) / seconds),
            loop_delay=sum(self._loop_delays) / max(1, len(self._loop_delays)),
            backlog_seconds=backlog_seconds,
            demand=demand,
            peak_demand=peak_demand,
            longest_burst=self._longest_burst,
            before_tuning=self._before_tuning,
            calls_kept_up=self._calls_kept_up,
            next_limit=self._next_limit(began, last),
            is_fed_in_waves=self._is_fed_in_waves,
        )

    def _next_limit(self, first: _CountsAround, last: _CountsAround) -> NextLimit | None:
        limits = (
            NextLimit(other.node.name, min(1.0, seconds / (last.at - first.at)))
            for other, then, now in zip(self._others, first.others, last.others, strict=True)
            if (seconds := _seconds_for_items(other, now[0] - then[0], now[1] - then[1])) > 0 and not other.finished
        )
        return max(limits, key=lambda each: each.load, default=None)

    def _calls_between(self, first: _CountsAround, last: _CountsAround) -> Calls | None:
        seconds, calls = last.at - first.at, last.calls - first.calls
        if seconds <= 0 or calls <= 0:
            return None
        load = min(1.0, (last.worked - first.worked) / seconds)
        failed = min(1.0, (last.failed - first.failed) / calls)
        return Calls(self._slots, calls / seconds, load, failed, calls)

    def _count(self) -> _CountsAround:
        runner, now = self._runner, self._core.clock.now()
        backlogs = [(source, _backlog_of(source)) for source in self._sources]
        known = [(sum(source.items_out.values()), backlog) for source, backlog in backlogs if backlog is not None]
        return _CountsAround(
            at=self._core.held_clock.now(),
            worked=runner.seconds_run(now),
            calls=runner.done,
            failed=runner.failed_items,
            waited=sum(channel.seconds_blocked(now) for channel in runner.ins),
            read=sum(read for read, _ in known),
            backlog=sum(backlog for _, backlog in known) if known else None,
            others=[(other.seconds_run(now), other.done) for other in self._others],
        )

    def _probe_loop(self) -> None:
        """Measure how late a timer comes. Calls that block the loop keep their slots too, and more would not help."""
        clock = self._core.clock
        for seconds in _PROBE_SECONDS:
            due = clock.now() + seconds
            self._core.host.call_at(due, partial(_note_delay, self._loop_delays, clock, due))


def _seconds_for_items(runner: NodeRunner, seconds: float, items: int) -> float:
    """Return the part of a node's `seconds` of work that would grow with its `items`.

    A node on the loop takes more items in larger batches, so the fixed cost of its turns does not grow. If the node
    runs no code of the user's, the rest is too small to matter next to slow calls.
    """
    if runner.slot_count:
        return seconds
    if not runner.facts.functions:
        return 0.0
    per_item = runner.cost._per_item
    return seconds if per_item is None else min(seconds, per_item * items)


def _note_delay(delays: list[float], clock: Clock, due: float) -> None:
    """Note how late a timer has come. As a method, this would let a timer keep an ended run alive."""
    delays.append(max(0.0, clock.now() - due))


def _has_filled_up(leg: list[_CountsAround]) -> bool:
    """Return whether the backlog has ended at its highest value and stood there, as that of a full buffer does."""
    backlogs = [each.backlog or 0 for each in leg]
    return backlogs[-2:] == [max(backlogs)] * 2


def _growth_until_full(leg: list[_CountsAround]) -> float:
    """Return by how many items a second the backlog grew while it had room; 0 if that went too fast to be seen."""
    rising = [(each.at, each.backlog or 0) for each in takewhile(lambda each: each.backlog != leg[-1].backlog, leg)]
    if not rising:
        return 0.0
    (first_at, first), (last_at, last) = rising[0], rising[-1]
    return (last - first) / (last_at - first_at) if last_at > first_at else 0.0


def _backlog_of(source: Any) -> int | None:
    """Return how many items wait outside a source, or are overdue in a paced replay; None if that is not known."""
    node = source.node
    if isinstance(node, Replay) and node._next_item is not None:
        return node._next_item.items_behind(node.clock.now())
    try:
        backlog = node.backlog
    except user_failure():  # the Status warns of a property that raises
        return None
    return backlog if type(backlog) is int else None
